import type { Day } from "../../api/sampling";
import { count, part, several } from "../../format/quantity";
import { capital, spaced } from "../../format/text";

const DAY = 86_400;

export type Told = Day & { when: "yesterday" | "today so far" };

/** The day to tell of: a whole one if there is one. `days` are the newest first. */
export function told(days: readonly Day[] = [], now = Date.now() / 1000): Told | undefined {
  const day = days.findLast(({ traces }) => traces > 0);
  return day && { ...day, when: day !== days[0] || day.start + DAY <= now ? "yesterday" : "today so far" };
}

/** `12 % of 3,000 traces`. */
export const keptOf = ({ kept, traces }: Day) => `${part(kept / traces)} of ${several(traces, "trace")}`;

/** What a policy decided that day, and which part of all traces that is. */
export const decided = (day: Day, policy: number) =>
  (day.policies ?? [])
    .filter(({ id, traces }) => id === policy && traces > 0)
    .map(({ effect, traces }) => ({
      says: `${capital(spaced(effect))} ${count(traces)}`,
      share: part(traces / day.traces),
    }));
