import type { DailySamplingStats } from "../../api/sampling";
import { formatCount, formatPercent, pluralize } from "../../format/quantity";
import { capitalize, underscoresToSpaces } from "../../format/text";

const DAY = 86_400;

export type LabelledDayStats = DailySamplingStats & { when: "yesterday" | "today so far" };

/** Returns the days that have traces, oldest first. `days` is newest first. */
export const labelDays = (days: readonly DailySamplingStats[] = [], now = Date.now() / 1000): LabelledDayStats[] =>
  days
    .map(
      (day, at): LabelledDayStats => ({
        ...day,
        when: at > 0 || day.start + DAY <= now ? "yesterday" : "today so far",
      }),
    )
    .filter(({ traces }) => traces > 0)
    .toReversed();

/** Returns the day to show: the oldest one with traces, so a complete day if possible. */
export const pickDayToShow = (days?: readonly DailySamplingStats[], now?: number) => labelDays(days, now)[0];

/** Accounts for all traces of a day. The counts by policy omit those that no policy kept. */
export function describeDay({ when, traces, kept, policies }: LabelledDayStats): string {
  const dropped = traces - kept;
  const byPolicy = policies.reduce((sum, one) => sum + (one.effect === "dropped" ? one.traces : 0), 0);
  const causes = [
    [byPolicy, "by a drop policy"],
    [dropped - byPolicy, "because no policy kept them"],
  ] as const;
  const why = causes.filter(([count]) => count > 0).map(([count, cause]) => `${formatCount(count)} ${cause}`);

  const keptPart = `${formatCount(kept)} kept (${formatPercent(kept / traces)})`;
  const droppedPart = `${formatCount(dropped)} dropped${why.length > 0 ? ` (${why.join(", ")})` : ""}`;
  return `${capitalize(when)}: ${pluralize(traces, "trace")}, ${keptPart} and ${droppedPart}.`;
}

/** Describes a policy's decisions on one day, each with its fraction of all traces. */
export const describePolicyDecisions = (day: DailySamplingStats, policy: number) =>
  day.policies
    .filter(({ id, traces }) => id === policy && traces > 0)
    .map(({ effect, traces }) => ({
      text: `${capitalize(underscoresToSpaces(effect))} ${formatCount(traces)}`,
      share: formatPercent(traces / day.traces),
    }));
