import type { Fate, Says } from "../../api/sampling";
import { part, several } from "../../format/quantity";
import { spaced } from "../../format/text";
import { asMoment, seconds } from "../../format/time";

/** Of one that was deleted, the number is left. */
export const called = ({ id, name }: NonNullable<Fate["policy"]>) => name ?? `policy ${id}`;

/** What became of a trace, as short as it can be said. */
export function became({
  outcome,
  policy,
  restored,
  revived,
}: Pick<Fate, "outcome" | "policy" | "restored" | "revived">): string {
  if (revived && policy) return `Dropped, then restored by “${called(policy)}”`;
  if (restored) return "Dropped, then restored";
  switch (outcome) {
    case "kept":
      return policy ? `Kept by “${called(policy)}”` : "Kept";
    case "dropped":
      return policy ? `Dropped by “${called(policy)}”` : "Dropped because no policy kept it";
    case "waiting":
      return "Not decided yet";
    case "refused":
      return "Rejected";
    case "unknown":
      return "Not found";
  }
}

/** How many traces one stands for whose like are kept in part: itself, and those that were dropped. */
export const standsFor = (share: number) => Number((1 / share).toPrecision(2)).toLocaleString("en-GB");

/** How likely that was, and what follows from it; nothing if nobody knows. */
export function likely({
  outcome,
  share,
  restored,
  revived,
}: Pick<Fate, "outcome" | "share" | "restored" | "revived">): string | undefined {
  if (revived) return "A late span, which arrived after the first decision, caused a policy to keep this trace.";
  if (share === undefined) return undefined;
  if (share >= 1) return "All similar traces are kept.";
  if (share <= 0) return "No similar traces are kept.";
  const all = `${part(share)} of similar traces are kept`;
  return outcome === "kept" && !restored
    ? `${all}, so each kept trace represents ${standsFor(share)} traces.`
    : `${all}; this trace was not selected.`;
}

/** What a policy does with traces like one. */
export function does({ effect, share = 1, isShadow }: Omit<Says, "id" | "name">): string {
  if (effect === "pass") return "Does not apply";
  if (effect === "adapt") return `${isShadow ? "Would keep" : "Keeps"} some of them, depending on traffic`;
  const verb = isShadow ? `Would ${effect}` : effect === "keep" ? "Keeps" : "Drops";
  return `${verb} ${share < 1 ? part(share) : "all"} of them`;
}

/** When and why spans of it were not taken, if any were not. */
export function refusal({ outcome, refused }: Pick<Fate, "outcome" | "refused">): string | undefined {
  const which = outcome === "refused" ? "The trace's spans" : "Some of the trace's spans";
  return refused && `${which} were rejected on ${asMoment(seconds(refused.at))}: ${spaced(refused.reason)}.`;
}

/** What policies could not see of a trace. */
export const gaps = ({ lateSpans, missingParents, hasRoot }: Partial<NonNullable<Fate["trace"]>> = {}): string =>
  [
    lateSpans && `${several(lateSpans, "span")} arrived after the decision.`,
    hasRoot === false && "The root span has not arrived.",
    missingParents &&
      `The ${missingParents === 1 ? "parent" : "parents"} of ${several(missingParents, "span")} never arrived.`,
  ]
    .filter(Boolean)
    .join(" ");
