// The sentences that say which requests the figures of an incident cover.

import { displayName } from "../services/report";
import { type Incident, type IncidentCause, isService, type Symptom } from "./report";

/** Describes the figure in an incident's headline, which is that of its first symptom. */
export const describeSymptomCoverage = ({ service, namespace }: Symptom) =>
  `The first figure covers all versions and pods of ${displayName({ name: service, namespace })}, for the duration of the symptom.`;

/** Describes the evidence for a cause, which covers only the part to which it is narrowed down. */
export function describeEvidenceCoverage(cause: IncidentCause): string {
  const { kind, name, version, pod, endpoint } = cause;
  if (kind === "telemetry") return "Evidence from span counts";
  if (kind === "node" || kind === "zone") return `Evidence from sampled traces, only for the ${kind} ${name}`;
  if (!isService(cause)) return `Evidence from sampled traces, only for calls to ${name}`;

  const parts = [displayName(cause), version, pod && `on pod ${pod}`, endpoint && `in ${endpoint}`];
  return `Evidence from sampled traces, only for ${parts.filter(Boolean).join(" ")}`;
}

/** Whether the server read traces to find a cause. If it found none, the summary says so. */
export const wasExamined = ({ causes, summary }: Incident) => causes.length > 0 || /no clear cause/i.test(summary);
