import { type QueryClient, skipToken, useQuery } from "@tanstack/react-query";
import { QueryApiError, queryApi } from "../../api/queryApi";
import { REFRESH_MS } from "../traces/useReport";
import { canChange } from "./records";

const QUERY_KEY = ["over", "incidents"];

/** Loads the record `id`, and keeps it current while it can change. Without an ID it loads nothing. */
export function useIncidentRecord(id: string | undefined, tenant: string | undefined) {
  const { data, failureReason } = useQuery({
    queryKey: [...QUERY_KEY, tenant, id],
    queryFn: id
      ? ({ signal }) => queryApi("incidents/{incidentId}", { incidentId: id }, tenant, { signal })
      : skipToken,
    refetchInterval: ({ state }) =>
      state.data?.incidents.some((it) => canChange(it, Date.now() / 1000)) ? REFRESH_MS : false,
  });
  const isMissing = failureReason instanceof QueryApiError && failureReason.status === 404;
  return { report: isMissing ? undefined : data, error: isMissing ? null : failureReason, isMissing };
}

export const acceptIncident = (id: string, tenant: string | undefined) =>
  queryApi("incidents/accept/{incidentId}", { incidentId: id }, tenant, { body: new Uint8Array() });

export const undoAcceptance = (id: string, tenant: string | undefined) =>
  queryApi("incidents/accept/{incidentId}", { incidentId: id }, tenant, { method: "DELETE" });

/** Reloads all records, lists of incidents and alerts. */
export const reloadIncidents = (queries: QueryClient) =>
  Promise.all([QUERY_KEY, ["alerts"]].map((queryKey) => queries.invalidateQueries({ queryKey })));
