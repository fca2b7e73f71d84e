import { Link, Navigate, useNavigate } from "@tanstack/react-router";
import { type FormEvent, type ReactNode, useCallback, useMemo, useRef } from "react";
import { type FindResponse, type MatchingTrace, useFindValue } from "../../api/find";
import { QueryApiError } from "../../api/queryApi";
import { pluralize } from "../../format/quantity";
import { capitalize } from "../../format/text";
import { find as route } from "../../routes";
import { containsFilter } from "../../trace/filters";
import { Button, SearchField } from "../../ui/controls";
import { EmptyState } from "../../ui/EmptyState";
import page from "../../ui/Page.module.css";
import { QueryError } from "../../ui/QueryError";
import { VirtualTable } from "../../ui/Table";
import { useTimeZone } from "../../ui/useTimeZone";
import { TraceNotFound } from "../explain/TraceNotFound";
import { NoResults } from "../traces/NoResults";
import { TimeRangePicker } from "../traces/RangePicker";
import { ALL_ENVIRONMENTS, rangeFromSearch, type TimeRange, type TracesSearch } from "../traces/range";
import { TenantPicker, TenantSwitcher } from "../traces/TenantPicker";
import { findResultColumns } from "./columns";
import css from "./Find.module.css";
import { looksLikeTraceId } from "./traceId";

/** The default of `read.max_search_duration`. */
const LONGEST_SEARCH = { since: "604800" };

/** Finds a value as a trace ID and in any attribute. If only a trace ID matches, it opens that trace. */
export function FindPage() {
  const { value: typed = "", ...search } = route.useSearch();
  const { tenant } = search;
  const value = typed.trim();
  const navigate = useNavigate({ from: "/find" });
  const range = search.since || search.from !== undefined ? rangeFromSearch(search) : undefined;
  const { data, failureReason: error, refetch } = useFindValue(value, range, tenant);
  const setTenant = (tenant?: string) => navigate({ search: (was) => ({ ...was, tenant }) });
  const setRange = (range?: TimeRange) => navigate({ search: { value, tenant, ...range } });
  const submit = (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    const next = String(new FormData(event.currentTarget).get("value")).trim();
    if (next !== value) void navigate({ search: (was) => ({ ...was, value: next }) });
    else if (value) void refetch();
  };
  if (error instanceof QueryApiError && error.needsTenant) return <TenantPicker onChoose={setTenant} />;
  if (data?.traceId && data.traces.length === 0)
    return <Navigate to="/traces/$trace" params={{ trace: data.traceId }} search={search} replace />;
  const nothingFound = (title: string, isMinor: boolean) => (
    <NoResults title={title} searched={{ range, traces: "both" }} isMinor={isMinor}>
      {range && (
        <Link to="/find" search={{ value, tenant }}>
          Search all stored traces
        </Link>
      )}
    </NoResults>
  );
  if (data?.traces.length === 0 && looksLikeTraceId(value))
    return (
      <>
        <p className={css.note}>{nothingFound("No attribute has this value.", true)}</p>
        <TraceNotFound id={value} tenant={tenant} remarks={data.remarks} onRetry={refetch} onSwitchTenant={setTenant} />
      </>
    );
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Find</h1>
        <TenantSwitcher tenant={tenant} onSwitchTenant={setTenant} />
        <div className={css.range}>
          {range ? (
            <TimeRangePicker range={range} onChange={setRange} tenant={tenant} />
          ) : (
            <span className={page.faint}>All stored traces</span>
          )}
          <Button onClick={() => setRange(range ? undefined : { since: "86400" })}>
            {range ? "Search all stored traces" : "Limit time range"}
          </Button>
        </div>
      </header>
      <form className={css.form} onSubmit={submit}>
        <SearchField
          key={value}
          name="value"
          label="Trace ID or attribute value"
          width={480}
          defaultValue={value}
          autoFocus={!value}
        />
        <Button main type="submit">
          Find
        </Button>
      </form>
      <QueryError error={error} />
      {data?.remarks.map((remark) => (
        <p key={remark} role="status" className={css.remark}>
          {capitalize(remark)}
        </p>
      ))}
      {data && (
        <FindResults
          found={data}
          value={value}
          search={search}
          empty={nothingFound("No matches for this value.", false)}
        />
      )}
      {!data && !error && (
        <EmptyState>
          {value ? "Searching…" : "Paste a trace ID, an order ID, an e-mail address or any other value."}
        </EmptyState>
      )}
    </div>
  );
}

type ResultsProps = { found: FindResponse; value: string; search: TracesSearch; empty: ReactNode };

function FindResults({ found, value, search, empty }: ResultsProps) {
  const { traceId, traces, query } = found;
  const dropped = traces.filter((trace) => trace.dropped).length;
  const isMixed = dropped > 0 && dropped < traces.length;
  const scroller = useRef<HTMLDivElement>(null);
  const zone = useTimeZone();
  const columns = useMemo(() => findResultColumns(zone, dropped > 0), [zone, dropped]);
  const to = useCallback(
    ({ traceId, spans }: MatchingTrace) => ({
      to: "/traces/$trace" as const,
      params: { trace: traceId },
      search: { ...search, span: spans[0]?.spanId, find: value },
    }),
    [search, value],
  );
  // The search page needs a time range. If the user chose none, use one that contains the results.
  const range = useMemo(() => {
    if (search.since || search.from !== undefined) return {};
    if (traces.length === 0) return LONGEST_SEARCH;
    const starts = traces.map((trace) => Math.floor(Number(trace.startTimeUnixNano) / 1e9));
    return { from: Math.max(1, Math.min(...starts) - 900), to: Math.max(...starts) + 900 };
  }, [search, traces]);
  const searchLink = (q: string, label: string) => (
    <Link to="/traces" search={{ ...search, ...range, environment: ALL_ENVIRONMENTS, q }}>
      {label}
    </Link>
  );
  return (
    <>
      {traceId && (
        <p className={css.note}>
          A trace has this ID.{" "}
          <Link to="/traces/$trace" params={{ trace: traceId }} search={search}>
            Open that trace
          </Link>
        </p>
      )}
      {traces.length > 0 && (
        <p className={css.note}>
          Found in the attributes of {pluralize(traces.length, "trace")}
          {isMixed ? `, of which sampling dropped ${dropped}` : found.dropped && " that sampling dropped"}.{" "}
          {searchLink(query, isMixed ? "Open the kept ones as a query" : "Open as a query")}{" "}
          {isMixed && searchLink(`${query} with (dropped=true)`, "Open the dropped ones as a query")}
        </p>
      )}
      <div ref={scroller} className={page.body}>
        <VirtualTable
          label="Matching traces"
          columns={columns}
          rows={traces}
          id={(trace) => trace.traceId}
          scroller={scroller}
          to={to}
          empty={
            <>
              {empty} <br /> The whole value must match, in the same case.{" "}
              {searchLink(containsFilter(value), "Search for names and attributes that contain it")}
            </>
          }
        />
      </div>
    </>
  );
}
