import type { Day } from "../../api/sampling";
import { count, part, several } from "../../format/quantity";
import { capital, spaced } from "../../format/text";

const DAY = 86_400;

export type Told = Day & { when: "yesterday" | "today so far" };

/** Returns the day to show: the oldest one with traces, so a complete day if possible. `days` is newest first. */
export function told(days: readonly Day[] = [], now = Date.now() / 1000): Told | undefined {
  const day = days.findLast(({ traces }) => traces > 0);
  return day && { ...day, when: day !== days[0] || day.start + DAY <= now ? "yesterday" : "today so far" };
}

/** Formats the kept fraction of a day's traces: `12 % of 3,000 traces`. */
export const keptOf = ({ kept, traces }: Day) => `${part(kept / traces)} of ${several(traces, "trace")}`;

/** Describes a policy's decisions on one day, each with its fraction of all traces. */
export const decided = (day: Day, policy: number) =>
  (day.policies ?? [])
    .filter(({ id, traces }) => id === policy && traces > 0)
    .map(({ effect, traces }) => ({
      says: `${capital(spaced(effect))} ${count(traces)}`,
      share: part(traces / day.traces),
    }));
