import type { Schemas } from "../../api/types";
import { formatPercent } from "../../format/quantity";
import { formatDuration } from "../../format/time";
import { qualifiedName } from "../../trace/serviceName";

export type ExampleTrace = Schemas["ExampleTrace"];

export type LatencyContribution = Schemas["OperationContribution"];

export type SlowdownCause = Schemas["SlowdownCause"];

export type RequestType = Schemas["RequestTypeSummary"];

export type LatencyComparison = Schemas["LatencySampleComparisonResponse"];

/** A change of the request mix is mentioned if it is at least this fraction of the baseline's mean duration. */
const NOTABLE_MIX = 0.1;
/** Requests count as faster overall if their mean duration has dropped by this fraction. */
const NOTABLE_DROP = 0.05;
/** With fewer traces on either side, "Nothing has changed" comes with a warning. */
const FEW_TRACES = 50;

export const causeName = ({ service, namespace }: SlowdownCause) => qualifiedName(service, namespace);

export const formatSignedDuration = (nanos: number) =>
  Math.abs(nanos) < 1 ? "none" : `${nanos < 0 ? "−" : "+"}${formatDuration(Math.abs(nanos))}`;

/** Returns the verdict as a heading and an explanation. */
export function describeVerdict(comparison: LatencyComparison): { heading: string; detail: string } {
  const { verdict, causes, addedNanos, mixNanos, baseline, current } = comparison;
  const mix =
    Math.abs(mixNanos) >= NOTABLE_MIX * baseline.meanNanos
      ? ` A different mix of request types changed the mean duration by ${formatSignedDuration(mixNanos)}.`
      : "";
  const fewest = Math.min(baseline.comparedTraces, current.comparedTraces);
  const caveat = fewest < FEW_TRACES ? ` With only ${fewest} traces on one side, a slowdown can go unnoticed.` : "";
  const [first, ...others] = causes;
  if (first) {
    const also = others.length > 0 ? ` Also slower: ${others.map(causeName).join(", ")}.` : "";
    const affected = formatDuration(first.addedNanos / first.affectedFraction);
    const effect = `It adds ${affected} on average to the requests that use it.${also}${mix}`;
    const saved = baseline.meanNanos - current.meanNanos;
    if (saved < NOTABLE_DROP * baseline.meanNanos)
      return { heading: `The likely cause is ${causeName(first)}`, detail: effect };
    return {
      heading: `Requests are ${formatDuration(saved)} faster overall, but ${causeName(first)} is slower`,
      detail: effect,
    };
  }
  switch (verdict) {
    case "slower":
      return {
        heading: `Requests are ${formatDuration(addedNanos)} slower`,
        detail: `No single service explains the change.${mix}`,
      };
    case "faster":
      return {
        heading: `Requests are ${formatDuration(-addedNanos)} faster`,
        detail: `No service became slower.${mix}`,
      };
    case "unchanged":
      if ([baseline, current].some((side) => Math.round(side.estimatedTraces) > side.sampledTraces))
        return {
          heading: "A sample shows no change",
          detail: `To find a short or rare slowdown, narrow the time range or add a filter.${mix}${caveat}`,
        };
      return {
        heading: "Nothing has changed",
        detail: `Requests of the same type are not measurably slower than in the baseline.${mix}${caveat}`,
      };
    case "moreErrors":
      return {
        heading: "More requests fail",
        detail: `Requests are not slower, but ${formatPercent(current.failedFraction)} have a failure, against ${formatPercent(baseline.failedFraction)} in the baseline.`,
      };
    case "insufficientData":
      return {
        heading: "Too few traces to compare",
        detail: describeInsufficientData(baseline.sampledTraces, current.sampledTraces),
      };
  }
}

function describeInsufficientData(baseline: number, current: number): string {
  if (current === 0) return "No traces match in this time range. Widen the time range or remove a filter.";
  if (baseline === 0) return "The baseline has no traces. Choose another baseline, or a shorter time range.";
  return "Each side needs at least 10 traces of request types that both have. Widen the time range or remove a filter.";
}

/** Describes what changed about an operation or a gap of `cause`. */
export function describeContribution({ change, baseline, current }: LatencyContribution, cause: SlowdownCause): string {
  // The API averages the calls over all requests, including those that never use the service.
  const calls = (number: number) => String(Number((number / cause.affectedFraction).toPrecision(2)));
  const unit = `calls per request that uses ${causeName(cause)}`;
  const each = formatDuration(current.selfNanosPerCall);
  switch (change) {
    case "slowerCalls":
      return `${formatDuration(baseline.selfNanosPerCall)} → ${each} per call`;
    case "lessConcurrency":
      return `Overlaps less with other work; ${each} per call`;
    case "moreCalls":
      return `${calls(baseline.callsPerRequest)} → ${calls(current.callsPerRequest)} ${unit}`;
    case "newCalls":
      return `New; ${calls(current.callsPerRequest)} ${unit}, ${each} each`;
  }
}
