import type { PolicyEffect, SamplingDecision } from "../../api/sampling";
import { formatPercent, pluralize } from "../../format/quantity";
import { underscoresToSpaces } from "../../format/text";
import { formatMomentInZone, type TimeZone } from "../../format/timeZone";

/** Returns a policy's name, or a label with its ID if the policy was deleted. */
export const policyLabel = ({ id, name }: NonNullable<SamplingDecision["policy"]>) => name ?? `policy ${id}`;

/** Summarises the sampling outcome of a trace in a few words. */
export function describeOutcome({
  outcome,
  policy,
  restored,
  revived,
  share,
}: Pick<SamplingDecision, "outcome" | "policy" | "restored" | "revived" | "share">): string {
  if (revived && policy) return `Dropped, then restored by “${policyLabel(policy)}”`;
  if (restored) return "Dropped, then restored";
  switch (outcome) {
    case "kept":
      if (policy) return `Kept by “${policyLabel(policy)}”`;
      return share === 1 ? "Kept because no policy dropped it" : "Kept";
    case "dropped":
      return policy ? `Dropped by “${policyLabel(policy)}”` : "Dropped because no policy kept it";
    case "waiting":
      return "Not decided yet";
    case "refused":
      return "Rejected";
    case "unknown":
      return "Not found";
  }
}

/** Formats the number of traces that one kept trace represents at the sample rate `share`. */
export const formatSampleWeight = (share: number) => Number((1 / share).toPrecision(2)).toLocaleString("en-GB");

/** Explains the sample rate of similar traces, or a restore by a late span. Returns undefined if neither is known. */
export function describeSampleRate({
  outcome,
  share,
  restored,
  revived,
}: Pick<SamplingDecision, "outcome" | "share" | "restored" | "revived">): string | undefined {
  if (revived) return "A late span, which arrived after the first decision, caused a policy to keep this trace.";
  if (share === undefined) return undefined;
  if (share >= 1) return "All similar traces are kept.";
  if (share <= 0) return "No similar traces are kept.";
  const all = `${formatPercent(share)} of similar traces are kept`;
  return outcome === "kept" && !restored
    ? `${all}, so each kept trace represents ${formatSampleWeight(share)} traces.`
    : `${all}; this trace was not selected.`;
}

/** Describes how a policy treats similar traces. */
export function describePolicyEffect({ effect, share = 1, isShadow }: Omit<PolicyEffect, "id" | "name">): string {
  if (effect === "pass") return "Does not apply";
  if (effect === "adapt") return `${isShadow ? "Would keep" : "Keeps"} some of them, depending on traffic`;
  const verb = isShadow ? `Would ${effect}` : effect === "keep" ? "Keeps" : "Drops";
  return `${verb} ${share < 1 ? formatPercent(share) : "all"} of them`;
}

/** Describes when and why spans of a trace were rejected. Returns undefined if none were. */
export function describeRejection(
  { outcome, refused }: Pick<SamplingDecision, "outcome" | "refused">,
  zone: TimeZone,
): string | undefined {
  const which = outcome === "refused" ? "The trace's spans" : "Some of the trace's spans";
  return (
    refused &&
    `${which} were rejected on ${formatMomentInZone(refused.at, zone)}: ${underscoresToSpaces(refused.reason)}.`
  );
}

/** Describes the parts of a trace that the policies did not see: late spans, a missing root and missing parents. */
export const describeMissingSpans = ({
  lateSpans,
  missingParents,
  hasRoot,
}: Partial<NonNullable<SamplingDecision["trace"]>> = {}): string =>
  [
    lateSpans && `${pluralize(lateSpans, "span")} arrived after the decision.`,
    hasRoot === false && "The root span has not arrived.",
    missingParents &&
      `The ${missingParents === 1 ? "parent" : "parents"} of ${pluralize(missingParents, "span")} never arrived.`,
  ]
    .filter(Boolean)
    .join(" ");
