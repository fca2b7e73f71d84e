import { useQuery } from "@tanstack/react-query";
import { queryApi } from "../../api/queryApi";
import { reportFilterText } from "../../traceql/query";
import { chosenEnvironment } from "./environment";
import { alignedRangeBounds, rangeFromSearch, type TracesSearch } from "./range";

export const REFRESH_MS = 60_000;

/** `message` has the reasons for a partial result, and warnings. */
export type ReportStatus = { status: "COMPLETE" | "PARTIAL"; message?: string };

type Options = { params?: Record<string, string | undefined>; enabled?: boolean };

/** Returns the parameters that limit a report to the filter and the environment of a page. */
export const reportFilter = (search: TracesSearch) => ({
  q: search.q && reportFilterText(search.q),
  environment: chosenEnvironment(search),
});

/** Loads `/api/PATH` for the tenant, environment, filter and time range of a page. A relative range stays current. */
export function useReport<T>(path: string, search: TracesSearch, { params, enabled = true }: Options = {}) {
  const { tenant } = search;
  const range = rangeFromSearch(search);
  const scope = { ...reportFilter(search), ...params };
  return useQuery({
    queryKey: ["over", path, tenant, scope, range],
    queryFn: ({ signal }) => queryApi<T>(path, { ...scope, ...alignedRangeBounds(range) }, tenant, { signal }),
    refetchInterval: "since" in range && REFRESH_MS,
    enabled,
  });
}
