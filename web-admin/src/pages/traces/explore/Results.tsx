import { Link } from "@tanstack/react-router";
import { useCallback, useMemo, useRef } from "react";
import { pluralize } from "../../../format/quantity";
import { printQuery, withHint } from "../../../traceql/query";
import { Button } from "../../../ui/controls";
import { Loading } from "../../../ui/EmptyState";
import page from "../../../ui/Page.module.css";
import { VirtualTable } from "../../../ui/Table";
import { useTimeZone } from "../../../ui/useTimeZone";
import { NoResults } from "../NoResults";
import css from "../Search.module.css";
import { searchedByQuery } from "../searchedData";
import { searchResultColumns } from "./columns";
import { ResultNotes } from "./Notes";
import { type ResultRow, spanSetKeys, toResultRows } from "./rows";
import type { SearchScope } from "./scope";
import { useRestoredTraces } from "./useRestoredTraces";
import { SPANS_PER_TRACE, useErrorOrigins, type useSearchHits } from "./useSearchHits";

type Props = { scope: SearchScope; found: ReturnType<typeof useSearchHits>; hasDropped: boolean };

/** The table of a search: one row per trace, per spanset or per span, depending on the query. */
export function SearchResults({ scope, found, hasDropped }: Props) {
  const { query, search, onQuery } = scope;
  const searched = searchedByQuery(search);
  const zone = useTimeZone();
  const scroller = useRef<HTMLDivElement>(null);
  const pages = found.data?.pages;
  const { hits, fields, ambiguous, keys, rows } = useMemo(() => {
    // A trace that grows between two requests can appear on both pages.
    const hits = [...new Map(pages?.flatMap(({ hits }) => hits).map((hit) => [hit.traceID, hit])).values()];
    const { fields = [], ambiguous = [] } = pages?.[0] ?? {};
    const keys = spanSetKeys(hits);
    return {
      hits,
      fields,
      ambiguous,
      keys,
      rows: toResultRows(hits, fields.length > 0 ? "span" : keys.length > 0 ? "spanset" : "trace"),
    };
  }, [pages]);
  const failuresOf = useErrorOrigins(fields.length + keys.length === 0 ? (pages ?? []) : [], scope);
  const restored = useRestoredTraces(searched.traces === "dropped" ? (pages ?? []) : [], search.tenant);
  const columns = useMemo(
    () => searchResultColumns({ scope, hits, fields, ambiguous, keys, failuresOf, restored, zone }),
    [scope, hits, fields, ambiguous, keys, failuresOf, restored, zone],
  );
  const to = useCallback(
    ({ hit, spanSet, span = spanSet?.spans?.[0] }: ResultRow) => ({
      to: "/traces/$trace" as const,
      params: { trace: hit.traceID },
      search: { ...search, span: span?.spanID },
    }),
    [search],
  );

  const [key = "", direction] = (query.order ?? "start").split(/\s+/);
  const sort = (order: string) => {
    const next = order.startsWith("-") ? `${order.slice(1)} asc` : `${order} desc`;
    onQuery({ ...query, order: next === "start desc" ? undefined : next });
  };
  const omitsSpans = rows.some(({ spanSet, span }) => span && (spanSet?.matched ?? 0) > SPANS_PER_TRACE);
  return (
    <>
      <ResultNotes notes={pages?.flatMap(({ remarks }) => remarks) ?? []} />
      <div ref={scroller} className={`${page.body} ${css.body}`} aria-busy={found.isPlaceholderData}>
        {found.isLoading && !found.failureReason && <Loading />}
        {pages && (
          <div style={{ minWidth: fields.length + keys.length > 0 ? 130 * columns.length : undefined }}>
            <VirtualTable
              label="Traces"
              columns={columns}
              rows={rows}
              id={(row) => row.id}
              scroller={scroller}
              to={to}
              order={direction === "asc" ? `-${key}` : key}
              onOrder={sort}
              empty={
                found.isPlaceholderData ? (
                  "Loading…"
                ) : (
                  <NoResults title="No traces match." searched={searched}>
                    Widen the time range or remove a filter.{" "}
                    {hasDropped && searched.traces === "kept" && (
                      <Link to="/traces" search={{ ...search, q: printQuery(withHint(query, "dropped=true")) }}>
                        Search dropped traces
                      </Link>
                    )}
                  </NoResults>
                )
              }
            />
          </div>
        )}
      </div>
      {hits.length > 0 && (
        <footer className={css.paging}>
          <span aria-live="polite">
            {found.hasNextPage ? "First " : ""}
            {pluralize(hits.length, "trace")}
            {omitsSpans && `, with up to ${SPANS_PER_TRACE} matching spans of each`}
          </span>
          {found.hasNextPage && (
            <Button aria-busy={found.isFetchingNextPage} onClick={() => found.fetchNextPage({ cancelRefetch: false })}>
              Load more
            </Button>
          )}
        </footer>
      )}
    </>
  );
}
