import { keepPreviousData, useInfiniteQuery, useQueries } from "@tanstack/react-query";
import { useMemo } from "react";
import { queryApi } from "../../../api/queryApi";
import { parseQuery, printQuery, selectedFields, withHint, withSelectedFields } from "../../../traceql/query";
import { ambiguousFields } from "../../../traceql/resultKeys";
import { valueText } from "../../../traceql/values";
import { inEnvironment } from "../environment";
import { rangeBounds } from "../range";
import { SERVICE_FIELD } from "./fields";
import { findAttribute, lacksSpanName, type SearchHit } from "./rows";
import type { SearchScope } from "./scope";

const PAGE_SIZE = 100;
export const SPANS_PER_TRACE = 20;

/** All pages of a search must have the same time range, even if that range ends now. */
type PageParams = { start: number; end: number; page: string };
type ResultPage = { hits: SearchHit[]; remarks: string[]; start: number; end: number; nextPage: string | undefined };

/** Matches the server's remark about more results, which the "Load more" button makes redundant. */
const LIMIT_REMARK = /the limit of \d+ traces was reached, and there may be more[;,.]? ?/;

/** Returns the query to send, and those of its columns that the result must identify by their scope. */
function buildSearch({ q, query, search }: SearchScope, fields: string[]) {
  const columns = lacksSpanName(fields) ? [...fields, SERVICE_FIELD, "name"] : fields;
  const text = inEnvironment(columns === fields ? q : printQuery(withSelectedFields(query, columns)), search);
  const ambiguous = ambiguousFields(text, columns);
  return { text: ambiguous.length > 0 ? printQuery(withHint(parseQuery(text), "scoped_keys=true")) : text, ambiguous };
}

/** Runs a search, one page at a time. */
export function useSearchHits(scope: SearchScope) {
  const { q, query, range, tenant, search } = scope;
  return useInfiniteQuery({
    queryKey: ["search", q, range, tenant, search.environment],
    enabled: !query.metric,
    initialPageParam: undefined as PageParams | undefined,
    queryFn: async ({ pageParam, signal }): Promise<ResultPage & { fields: string[]; ambiguous: string[] }> => {
      const fields = selectedFields(query);
      const { text, ambiguous } = buildSearch(scope, fields);
      const when = pageParam ?? rangeBounds(range);
      const params = {
        q: text,
        ...when,
        limit: PAGE_SIZE,
        spss: fields.length > 0 ? SPANS_PER_TRACE : 1,
      };
      const { traces = [], remarks, nextPage } = await queryApi("search", params, tenant, { signal });
      const shown = nextPage ? remarks.map((remark) => remark.replace(LIMIT_REMARK, "")) : remarks;
      return { hits: traces, remarks: shown, start: when.start, end: when.end, nextPage, fields, ambiguous };
    },
    getNextPageParam: ({ start, end, nextPage }) => (nextPage ? { start, end, page: nextPage } : undefined),
    placeholderData: keepPreviousData,
  });
}

/** A failed span with no failed span below it. `name` is missing if only the service is known. */
export type ErrorOrigin = { service: string; name?: string | undefined; message?: string | undefined };

const failedServices = ({ serviceStats = {} }: SearchHit) =>
  Object.keys(serviceStats).filter((service) => serviceStats[service]?.errorCount);

/** Finds the spans in which the errors of each trace began. An error usually also fails all callers, up to the root. */
async function findErrorOrigins(
  hits: SearchHit[],
  { start, end }: ResultPage,
  { query, tenant }: SearchScope,
  signal: AbortSignal,
) {
  const ids = hits.map(({ traceID }) => `trace:id = "${traceID}"`).join(" || ");
  const stages = [
    `{ status = error } !<< { status = error && (${ids}) }`,
    "select(resource.service.name, name, statusMessage)",
  ];
  const params = { q: printQuery({ stages, hints: query.hints }), start, end, limit: PAGE_SIZE, spss: SPANS_PER_TRACE };
  const { traces = [] } = await queryApi("search", params, tenant, { signal });
  return traces.map(({ traceID, spanSet }): [string, ErrorOrigin[]] => [
    traceID,
    (spanSet?.spans ?? []).map((span) => ({
      service: valueText(findAttribute(span, "service.name") ?? findAttribute(span, SERVICE_FIELD) ?? {}),
      name: span.name,
      message: findAttribute(span, "statusMessage")?.stringValue,
    })),
  ]);
}

type ErrorOriginsResult = { data: [string, ErrorOrigin[]][] | undefined; isPending: boolean };
const combineResults = (results: ErrorOriginsResult[]) => ({
  found: results.flatMap(({ data = [] }) => data),
  isPending: results.some(({ isPending }) => isPending),
});

/** Returns a function that lists where a trace failed. If the search for that fails, it lists all services with errors. */
export function useErrorOrigins(pages: ResultPage[], scope: SearchScope): (hit: SearchHit) => ErrorOrigin[] {
  const { found, isPending } = useQueries({
    queries: pages.flatMap((page) => {
      const hits = page.hits.filter((hit) => failedServices(hit).length > 0);
      if (hits.length === 0) return [];
      return {
        queryKey: ["search", "failures", hits.map(({ traceID }) => traceID), scope.query.hints, scope.tenant],
        queryFn: ({ signal }: { signal: AbortSignal }) => findErrorOrigins(hits, page, scope, signal),
      };
    }),
    combine: combineResults,
  });
  return useMemo(() => {
    const byTrace = new Map(found);
    return (hit) => byTrace.get(hit.traceID) ?? (isPending ? [] : failedServices(hit).map((service) => ({ service })));
  }, [found, isPending]);
}
