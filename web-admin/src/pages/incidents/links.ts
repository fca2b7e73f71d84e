// The pages that an incident links to.

import { serviceConditions } from "../../trace/filters";
import type { DifferencesSearch } from "../differences/search";
import { operationConditions } from "../errors/conditions";
import { searchWithConditions } from "../services/report";
import type { SlowerSearch } from "../slower/search";
import { rangeParams, readTracesSearch, type TracesSearch } from "../traces/range";
import { type Incident, responsibleService } from "./report";
import type { IncidentsSearch } from "./search";

/** Returns the link to an incident that was found in the scope `search`. A record needs that only for the way back. */
export function incidentLink({ id, start, symptoms }: Incident, search: TracesSearch) {
  const selection: IncidentsSearch = id ? { id } : { began: start, service: symptoms[0].service };
  return { to: "/incidents" as const, search: { ...readTracesSearch(search), ...selection } };
}

/** Compares the requests of the first symptom's service before and during an incident that lasts until `end`. */
export function slowerSearch(incident: Incident, end: number, search: TracesSearch): SlowerSearch {
  const { service, namespace } = incident.symptoms[0];
  return {
    ...searchWithConditions(search, ...serviceConditions(service, namespace)),
    ...rangeParams({ from: incident.start, to: end }),
    baselineFrom: incident.baselineStart,
    baselineTo: incident.start,
  };
}

/**
 * Compares the responsible service's requests before and during an incident that lasts until `end`.
 * Among all of its spans, the calls that the requests make would hide the cause.
 */
export function differencesSearch(incident: Incident, end: number, search: TracesSearch): DifferencesSearch {
  const [symptom] = incident.symptoms;
  const { name, namespace } = responsibleService(incident);
  const requests = affectedRequestConditions(incident, name, namespace);
  return {
    ...searchWithConditions(search, ...serviceConditions(name, namespace), ...requests),
    ...rangeParams({ from: incident.baselineStart, to: end }),
    selection: symptom.kind === "errors" ? "{ status = error }" : undefined,
    selectionFrom: incident.start,
    selectionTo: end,
  };
}

/**
 * Returns the conditions for the requests to those endpoints of a service that have the first
 * symptom's kind. Without such endpoints there are none, because the change can be in its calls.
 */
function affectedRequestConditions({ symptoms }: Incident, name: string, namespace = ""): string[] {
  const endpoints = symptoms
    .filter((it) => it.kind === symptoms[0].kind && it.service === name && (it.namespace ?? "") === namespace)
    .flatMap(({ endpoint }) => endpoint ?? []);
  if (endpoints.length === 0) return [];

  // A call often has the same name as the request that makes it.
  return [...operationConditions([...new Set(endpoints)].map((name) => ({ name }))), "kind != client"];
}
