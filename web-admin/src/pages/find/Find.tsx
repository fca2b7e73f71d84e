import { Link, Navigate, useNavigate } from "@tanstack/react-router";
import { type FormEvent, useCallback, useMemo, useRef } from "react";
import { type FindResponse, type MatchingTrace, useFind } from "../../api/find";
import { Refused } from "../../api/tempo";
import { several } from "../../format/quantity";
import { capital } from "../../format/text";
import { find as route } from "../../routes";
import { containsFilter } from "../../trace/filters";
import { Button, Search } from "../../ui/controls";
import { Empty } from "../../ui/Empty";
import page from "../../ui/Page.module.css";
import { QueryError } from "../../ui/QueryError";
import { Table } from "../../ui/Table";
import { useZone } from "../../ui/useZone";
import { Missing } from "../explain/Missing";
import { RangePicker } from "../traces/RangePicker";
import { type Range, rangeOf, type TracesSearch } from "../traces/range";
import { OfTenant, Whose } from "../traces/Whose";
import { columnsFor } from "./columns";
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
  const range = search.since || search.from !== undefined ? rangeOf(search) : undefined;
  const { data, failureReason: error, refetch } = useFind(value, range, tenant);
  const setTenant = (tenant?: string) => navigate({ search: (was) => ({ ...was, tenant }) });
  const setRange = (range?: Range) => navigate({ search: { value, tenant, ...range } });
  const submit = (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    const next = String(new FormData(event.currentTarget).get("value")).trim();
    if (next !== value) void navigate({ search: (was) => ({ ...was, value: next }) });
    else if (value) void refetch();
  };
  if (error instanceof Refused && error.wantsTenant) return <Whose onChoose={setTenant} />;
  if (data?.traceId && data.traces.length === 0)
    return <Navigate to="/traces/$trace" params={{ trace: data.traceId }} search={search} replace />;
  if (data?.traces.length === 0 && !range && looksLikeTraceId(value))
    return (
      <>
        <p className={css.note}>This value was not found in any attribute, or as a trace ID.</p>
        <Missing id={value} tenant={tenant} remarks={data.remarks} onLook={refetch} onLeave={setTenant} />
      </>
    );
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Find</h1>
        <OfTenant tenant={tenant} onLeave={setTenant} />
        <div className={css.range}>
          {range ? (
            <RangePicker range={range} onChange={setRange} tenant={tenant} />
          ) : (
            <span className={page.faint}>All stored traces</span>
          )}
          <Button onClick={() => setRange(range ? undefined : { since: "86400" })}>
            {range ? "Search all stored traces" : "Limit time range"}
          </Button>
        </div>
      </header>
      <form className={css.form} onSubmit={submit}>
        <Search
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
          {capital(remark)}
        </p>
      ))}
      {data && <Results found={data} value={value} search={search} />}
      {!data && !error && (
        <Empty>{value ? "Searching…" : "Paste a trace ID, an order ID, an e-mail address or any other value."}</Empty>
      )}
    </div>
  );
}

function Results({ found, value, search }: { found: FindResponse; value: string; search: TracesSearch }) {
  const { traceId, traces, dropped, query } = found;
  const scroller = useRef<HTMLDivElement>(null);
  const zone = useZone();
  const columns = useMemo(() => columnsFor(zone), [zone]);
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
          Found in the attributes of {several(traces.length, "trace")}
          {dropped && " that sampling dropped"}.{" "}
          <Link to="/traces" search={{ ...search, ...range, q: query }}>
            Open as a query
          </Link>
        </p>
      )}
      <div ref={scroller} className={page.body}>
        <Table
          label="Matching traces"
          columns={columns}
          rows={traces}
          id={(trace) => trace.traceId}
          scroller={scroller}
          to={to}
          empty={
            <>
              <b>No trace has this value.</b> The whole value must match, in the same case.{" "}
              <Link to="/traces" search={{ ...search, ...range, q: containsFilter(value) }}>
                Search for names and attributes that contain it
              </Link>
            </>
          }
        />
      </div>
    </>
  );
}
