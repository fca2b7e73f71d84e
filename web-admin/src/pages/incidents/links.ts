// The pages that an incident links to.

import { serviceConditions } from "../../trace/filters";
import type { DifferencesSearch } from "../differences/search";
import { searchWithConditions } from "../services/report";
import type { SlowerSearch } from "../slower/search";
import { rangeParams, readTracesSearch, type TracesSearch } from "../traces/range";
import { type Incident, responsibleService } from "./report";

/** Returns the link to an incident that was found in the scope `search`. */
export const incidentLink = ({ start, symptoms }: Incident, search: TracesSearch) => ({
  to: "/incidents" as const,
  search: { ...readTracesSearch(search), began: start, service: symptoms[0].service },
});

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

/** Compares the spans of the responsible service before and during an incident that lasts until `end`. */
export function differencesSearch(incident: Incident, end: number, search: TracesSearch): DifferencesSearch {
  const [symptom] = incident.symptoms;
  const { name, namespace } = responsibleService(incident);
  return {
    ...searchWithConditions(search, ...serviceConditions(name, namespace)),
    ...rangeParams({ from: incident.baselineStart, to: end }),
    selection: symptom.kind === "errors" ? "{ status = error }" : undefined,
    selectionFrom: incident.start,
    selectionTo: end,
  };
}
