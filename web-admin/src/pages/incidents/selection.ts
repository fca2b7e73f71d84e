// Finds the incident or the minor change that a URL selects.

import { rangeFromSearch, rangeParams, type TracesSearch } from "../traces/range";
import { incidentLink } from "./links";
import { type Incident, type IncidentReport, involves, nearestIncident } from "./report";
import type { IncidentsSearch } from "./search";

/** The number of steps by which the start of one incident can differ between two requests. */
const MAX_DRIFT_STEPS = 5;

/** Distinguishes the minor changes of one service that began at the same time. */
const symptomKey = ({ symptoms: [{ kind, namespace, endpoint }] }: Incident) =>
  [kind, namespace, endpoint].filter(Boolean).join(" ");

export function minorChangeLink(change: Incident, search: TracesSearch) {
  const link = incidentLink(change, search);
  return { ...link, search: { ...link.search, minor: symptomKey(change) } };
}

/** `isExact` is false if nothing began at the requested time, and `incident` is only the nearest one. */
export type SelectedIncident = { incident: Incident; isMinor: boolean; isExact: boolean };

/**
 * Searches the list that the link came from, and then the other list, because a minor change can grow
 * into an incident. A notification's link names no service, and never selects a minor change.
 */
export function selectIncident(
  { incidents, minorChanges, stepSeconds }: IncidentReport,
  { began, service, minor }: Pick<IncidentsSearch, "began" | "service" | "minor">,
): SelectedIncident | undefined {
  if (began === undefined) return undefined;

  const services = service ? [service] : [];
  const isExact = ({ start }: Incident) => Math.abs(start - began) <= MAX_DRIFT_STEPS * stepSeconds;
  const matches = (it: Incident) => isExact(it) && involves(it, services);
  const nearest = (list: readonly Incident[]) => nearestIncident(list, began, services);

  const [linked, other] = minor ? [minorChanges, incidents] : [incidents, minorChanges];
  const sameSymptom = linked.filter((it) => it.symptoms[0].service === service && symptomKey(it) === minor);
  const exact = [sameSymptom, linked, other].map((list) => nearest(list.filter(matches))).find(Boolean);
  const incident = exact ?? nearest(linked);
  return incident && { incident, isMinor: minorChanges.includes(incident), isExact: isExact(incident) };
}

/**
 * Returns a link with a fixed time range, if the selected incident has left the relative range of `report`.
 * The new range has the same length, and therefore the same steps.
 */
export function searchForPastIncident(report: IncidentReport, search: IncidentsSearch): IncidentsSearch | undefined {
  const { began } = search;
  const range = rangeFromSearch(search);
  if (began === undefined || began >= report.start || "from" in range) return undefined;
  if (selectIncident(report, search)?.isExact) return undefined;

  return { ...search, ...rangeParams({ from: began, to: began + Number(range.since) }) };
}
