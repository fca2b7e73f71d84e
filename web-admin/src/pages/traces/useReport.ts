import { useQuery } from "@tanstack/react-query";
import { queryApi } from "../../api/queryApi";
import type { KnownParams, ParamsOf, ResponseOf } from "../../api/types";
import { reportFilterText } from "../../traceql/query";
import { chosenEnvironment } from "./environment";
import { alignedRangeBounds, rangeFromSearch, type TracesSearch } from "./range";

export const REFRESH_MS = 60_000;

type ReportPath = "errors" | "incidents" | "services" | "statements";

/** `message` has the reasons for a partial result, and warnings. */
export type ReportStatus = Pick<ResponseOf<`/api/${ReportPath}`>, "status" | "message">;

/** Returns the parameters that limit a report to the filter and the environment of a page. */
export const reportFilter = (search: TracesSearch) => ({
  q: search.q && reportFilterText(search.q),
  environment: chosenEnvironment(search),
});

/** Loads `/api/PATH` for the tenant, environment, filter and time range of a page. A relative range stays current. */
export function useReport<Path extends ReportPath, Params extends ParamsOf<Path>>(
  path: Path,
  search: TracesSearch,
  { params, enabled = true }: { params?: KnownParams<Path, Params>; enabled?: boolean } = {},
) {
  const { tenant } = search;
  const range = rangeFromSearch(search);
  const scope = { ...reportFilter(search), ...params };
  return useQuery({
    queryKey: ["over", path, tenant, scope, range],
    queryFn: ({ signal }) => {
      // TypeScript cannot check a spread against a generic path, so `satisfies` checks it against all reports.
      const all = { ...scope, ...alignedRangeBounds(range) } satisfies ParamsOf<ReportPath>;
      return queryApi<Path, Params>(path, all as KnownParams<Path, Params>, tenant, { signal });
    },
    refetchInterval: "since" in range && REFRESH_MS,
    enabled,
  });
}
