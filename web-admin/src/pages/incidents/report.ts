import type { ReportStatus } from "../traces/useReport";

export type SymptomKind = "errors" | "queueDelay" | "latency" | "traffic" | "calls";
/** `baseline` and `current` are the measure before and during the incident, in the unit of `kind`. */
export type Symptom = {
  kind: SymptomKind;
  service: string;
  namespace?: string;
  endpoint?: string;
  summary: string;
  baseline: number;
  current: number;
};
export type IncidentCause = {
  kind: "service" | "consumer" | "database" | "queue" | "external" | "node" | "zone" | "telemetry";
  name: string;
  namespace?: string;
  summary: string;
  version?: string;
  pod?: string;
  endpoint?: string;
  statement?: string;
  exception?: string;
  /** The attribute values that set the affected requests apart. */
  conditions?: { key: string; value: string }[];
  evidence: string[];
  examples: string[];
};
/** The user who accepted an incident's symptoms as normal, and the time in Unix seconds. */
export type Acceptance = { by: string; at: number };
/** Times are Unix seconds. An incident without an end lasts until the end of the report. */
export type Incident = {
  /** The ID of the record. Minor changes have none, and incidents that are computed on request may have none. */
  id?: string;
  accepted?: Acceptance;
  /** Absent if the affected services name no environment. */
  environment?: string;
  start: number;
  end?: number;
  baselineStart: number;
  summary: string;
  /** Estimates beyond the usual numbers. */
  failedRequests: number;
  delayedRequests: number;
  symptoms: [Symptom, ...Symptom[]];
  endpoints: { service: string; namespace?: string; name: string }[];
  causes: IncidentCause[];
  /** The first symptom's measure in each step from `start`. */
  chart: { start: number; values: (number | null)[] };
};

/** The response of `/api/incidents`, and of `/api/incidents/ID` with exactly one incident. */
export type IncidentReport = ReportStatus & {
  start: number;
  end: number;
  stepSeconds: number;
  incidents: Incident[];
  /** Changes that harm too few requests to be incidents. */
  minorChanges: Incident[];
};

/** The name of a `telemetry` cause that affects all services. */
const PIPELINE = "telemetry pipeline";

/** Whether the name of a cause is that of a service. */
export const isService = ({ kind, name }: IncidentCause) =>
  kind === "service" || kind === "consumer" || (kind === "telemetry" && name !== PIPELINE);

/** Whether spans are missing, and nothing shows that the application has a fault. */
export const isMissingSpans = ({ causes }: Incident) => causes[0]?.kind === "telemetry";

/** Removes the incidents that repeat the notice that spans have stopped. */
export const withoutOngoingSilence = (incidents: readonly Incident[]) =>
  incidents.filter((incident) => !isMissingSpans(incident) || incident.end !== undefined);

/** Returns the service that is the first cause, or else the one with the first symptom. */
export function responsibleService({ causes: [cause], symptoms: [symptom] }: Incident) {
  return cause && isService(cause) ? cause : { name: symptom.service, namespace: symptom.namespace };
}

export const involves = ({ symptoms, endpoints, causes }: Incident, services: readonly string[]) =>
  [...symptoms, ...endpoints].some(({ service }) => services.includes(service)) ||
  causes.some(({ name }) => services.includes(name));

type Named = { name: string; namespace?: string | undefined };

/** Whether a service or a backend has a symptom of an incident, or is one of its causes. */
export function affects({ symptoms, endpoints, causes }: Incident, { name, namespace = "" }: Named) {
  const affected = [...symptoms, ...endpoints].map(({ service, namespace }) => ({ name: service, namespace }));
  return [...affected, ...causes].some((it) => it.name === name && (it.namespace ?? "") === namespace);
}

/**
 * Returns the incident that began closest to `start`, because the start of an incident without a record can move.
 * Incidents that involve one of `services` take precedence.
 */
export function nearestIncident(incidents: readonly Incident[], start: number, services: readonly string[] = []) {
  const involved = incidents.filter((incident) => involves(incident, services));
  const distance = (incident: Incident) => Math.abs(incident.start - start);
  return (involved.length > 0 ? involved : incidents).toSorted((a, b) => distance(a) - distance(b))[0];
}
