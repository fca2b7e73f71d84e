import type { Schemas } from "../../api/types";

export type SymptomKind = Schemas["SymptomKind"];
export type Symptom = Schemas["Symptom"];
export type IncidentCause = Schemas["Cause"];
export type Acceptance = Schemas["Acceptance"];
export type Incident = Schemas["Incident"];

export type IncidentReport = Schemas["IncidentReport"];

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
