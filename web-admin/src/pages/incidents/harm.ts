import { formatCount } from "../../format/quantity";
import { isWithdrawn } from "./records";
import { type Incident, isMissingSpans } from "./report";

/** Describes the estimated numbers of failed and delayed requests. Returns nothing if there are none. */
export function describeHarm(incident: Incident): string | undefined {
  const { failedRequests: failed, delayedRequests: delayed } = incident;
  if (isMissingSpans(incident) || isWithdrawn(incident) || failed + delayed === 0) return undefined;

  const parts = [failed && `${formatCount(failed)} failed`, delayed && `${formatCount(delayed)} delayed`];
  return `About ${parts.filter(Boolean).join(" and ")} ${failed + delayed === 1 ? "request" : "requests"}`;
}
