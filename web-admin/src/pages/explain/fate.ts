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
  if (revived && policy) return `Dropped, and brought back by “${called(policy)}”`;
  if (restored) return "Dropped, and brought back";
  switch (outcome) {
    case "kept":
      return policy ? `Kept by “${called(policy)}”` : "Kept";
    case "dropped":
      return policy ? `Dropped by “${called(policy)}”` : "Dropped, as no policy keeps it";
    case "waiting":
      return "Not decided yet";
    case "refused":
      return "Refused";
    case "unknown":
      return "Not here";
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
  if (revived) return "A span that came late made it one to keep.";
  if (share === undefined) return undefined;
  if (share >= 1) return "Every trace like it is kept.";
  if (share <= 0) return "No trace like it is kept.";
  const all = `${part(share)} of the traces like it are kept`;
  return outcome === "kept" && !restored
    ? `${all}, and each stands for ${standsFor(share)} of them.`
    : `${all}; this is one of the others.`;
}

/** What a policy does with traces like one. */
export function does({ effect, share = 1, isShadow }: Omit<Says, "id" | "name">): string {
  if (effect === "pass") return "Has no say";
  if (effect === "adapt") return `${isShadow ? "Would keep" : "Keeps"} them or not, by what else comes`;
  const verb = isShadow ? `Would ${effect}` : effect === "keep" ? "Keeps" : "Drops";
  return `${verb} ${share < 1 ? part(share) : "all"} of them`;
}

/** When and why spans of it were not taken, if any were not. */
export function refusal({ outcome, refused }: Pick<Fate, "outcome" | "refused">): string | undefined {
  const which = outcome === "refused" ? "Its spans" : "Some of its spans";
  return refused && `${which} were refused on ${asMoment(seconds(refused.at))}: ${spaced(refused.reason)}.`;
}

/** What policies could not see of a trace. */
export const gaps = ({ lateSpans, missingParents, hasRoot }: Partial<NonNullable<Fate["trace"]>> = {}): string =>
  [
    lateSpans && `${several(lateSpans, "span")} came after it was decided.`,
    hasRoot === false && "Its root span has not come.",
    missingParents &&
      `The ${missingParents === 1 ? "parent" : "parents"} of ${several(missingParents, "span")} never came.`,
  ]
    .filter(Boolean)
    .join(" ");
