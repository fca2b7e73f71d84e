import { useQuery } from "@tanstack/react-query";
import { authHeaders, QueryApiError, UnreachableError } from "../../api/queryApi";
import type { ResponseOf } from "../../api/types";
import { escapeBidi } from "../../format/text";
import { recordScope } from "../incidents/records";
import { useIncidentRecord } from "../incidents/useRecord";
import { useReport } from "../traces/useReport";
import {
  type FailingRule,
  type FiringAlert,
  failingRules,
  firingAlerts,
  incidentScope,
  overlappingIncident,
} from "./firing";

const REFRESH_MS = 30_000;

/** `unavailable` says why the list is empty: no ruler runs, the token may not read alerts, or no tenant is chosen. */
type AlertsResult = {
  alerts: FiringAlert[];
  failing?: FailingRule[];
  unavailable?: "disabled" | "forbidden" | "tenant";
};

/** Unlike `queryApi`, this leaves the session unchanged if it is rejected, because alerts need a scope of their own. */
async function fetchAlerts(tenant: string | undefined, signal: AbortSignal): Promise<AlertsResult> {
  const request: RequestInit = { headers: authHeaders(tenant), credentials: "omit", signal };
  const response = await fetch("/prometheus/api/v1/rules?type=alert", request).catch((error: unknown) => {
    throw error instanceof TypeError ? new UnreachableError() : error;
  });
  const text = escapeBidi(await response.text()).trim();
  if (response.ok) {
    const { data }: ResponseOf<"/prometheus/api/v1/rules"> = JSON.parse(text);
    return { alerts: firingAlerts(data), failing: failingRules(data) };
  }
  // The ruler responds with JSON, and the gateway with plain text.
  const error = new QueryApiError(response.status, text.startsWith("{") ? JSON.parse(text).error : text);
  if (error.needsTenant) return { alerts: [], unavailable: "tenant" };
  if (error.status === 404) return { alerts: [], unavailable: "disabled" };
  if (error.status === 401 || error.status === 403) return { alerts: [], unavailable: "forbidden" };
  throw error;
}

export const useFiringAlerts = (tenant: string | undefined) =>
  useQuery({
    queryKey: ["alerts", tenant],
    queryFn: ({ signal }) => fetchAlerts(tenant, signal),
    // Each rejected request is logged, so only a working API is polled.
    refetchInterval: ({ state }) => !state.data?.unavailable && REFRESH_MS,
  });

/** Loads the record that an alert names, or else finds the incident that overlaps it. `search` is its scope. */
export function useAlertIncident(alert: FiringAlert, tenant: string | undefined) {
  const record = useIncidentRecord(alert.incidentId, tenant);
  const hasRecord = alert.incidentId !== undefined && !record.isMissing;
  const search = incidentScope(alert, tenant);
  const overlap = useReport("incidents", search, { enabled: !hasRecord });
  if (hasRecord) {
    const { report, error } = record;
    return { incident: report?.incidents[0], search: report ? recordScope(report, tenant) : search, report, error };
  }
  const { data: report, error } = overlap;
  return { incident: report && overlappingIncident(alert, report.incidents), search, report, error };
}
