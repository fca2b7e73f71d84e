import { useQuery } from "@tanstack/react-query";
import { Link, useNavigate } from "@tanstack/react-router";
import type { ComponentProps } from "react";
import { QueryApiError, queryApi, type ResponseMetadata } from "../../api/queryApi";
import { useTrace } from "../../api/trace";
import type { Schemas } from "../../api/types";
import { pluralize } from "../../format/quantity";
import { capitalize } from "../../format/text";
import { formatDuration, formatMillis } from "../../format/time";
import { compareTraces as route } from "../../routes";
import { fullTraceId } from "../../trace/traceId";
import { Loading } from "../../ui/EmptyState";
import page from "../../ui/Page.module.css";
import { TraceNotFound } from "../explain/TraceNotFound";
import css from "./Compare.module.css";
import { TenantPicker, TenantSwitcher } from "./TenantPicker";
import { type ComparedTrace, describeDiffSummary, listSpanDiffs, type SpanDiff } from "./traceDiff";

/** Compares a trace with a baseline trace, and shows the spans that were added, removed or changed. */
export function CompareTracesPage() {
  const { trace, other } = route.useParams();
  const search = route.useSearch();
  const { tenant } = search;
  const navigate = useNavigate({ from: "/traces/$trace/against/$other" });
  const setTenant = (tenant?: string) => navigate({ search: (was) => ({ ...was, tenant }) });
  const {
    data,
    failureReason: error,
    refetch,
  } = useQuery({
    queryKey: ["diff", trace, other, tenant],
    queryFn: () => {
      const body = { base: { traceId: other }, compare: { traceId: trace }, format: "trace-summary-v0-composed" };
      // The format selects one of the documents that the endpoint can return.
      return queryApi("v2/traces/diff", {}, tenant, { body }) as Promise<
        Schemas["SummaryWithPatch"] & ResponseMetadata
      >;
    },
    staleTime: Number.POSITIVE_INFINITY,
  });
  if (error instanceof QueryApiError && error.needsTenant) return <TenantPicker onChoose={setTenant} />;
  if (error instanceof QueryApiError && error.status === 404)
    return <MissingTrace trace={trace} other={other} tenant={tenant} onRetry={refetch} onSwitchTenant={setTenant} />;
  if (error)
    return (
      <div className={css.alone}>
        <h1>Cannot compare these traces</h1>
        <p role="alert">{error.message}</p>
        <TenantSwitcher label="Searched in tenant" tenant={tenant} onSwitchTenant={setTenant} />
      </div>
    );
  if (!data) return <Loading />;
  const { summary, patch, patchOmitted } = data;
  const remarks = new Set([...data.remarks, ...(summary.warnings ?? []).map(({ message }) => message)]);
  const side = (name: string, side: ComparedTrace) => (
    <Link to="/traces/$trace" params={{ trace: side.traceId }} search={search} className={css.side}>
      <small>
        {name}, {fullTraceId(side.traceId)}
      </small>
      <b>
        {side.rootService} {side.rootName}
      </b>
      <span>
        {formatMillis(side.durationMs)}, {pluralize(side.spanCount, "span")}
        {side.errorSpanCount > 0 && `, ${pluralize(side.errorSpanCount, "error")}`}
      </span>
    </Link>
  );
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1 className={css.said}>{describeDiffSummary(summary)}</h1>
        <TenantSwitcher tenant={tenant} onSwitchTenant={setTenant} />
      </header>
      <div className={css.sides}>
        {side("Compared with", summary.base)}
        {side("This trace", summary.compare)}
      </div>
      {[...remarks].map((remark) => (
        <p key={remark} role="status" className={page.remark}>
          {capitalize(remark)}
        </p>
      ))}
      <section className={page.body} aria-label="Differences" tabIndex={0}>
        {patchOmitted && <p className={css.alone}>The traces differ too much to list the differences by span.</p>}
        {patch && listSpanDiffs(patch).length === 0 && (
          <p className={css.alone}>No span differs notably in its duration, status or attributes.</p>
        )}
        {patch && listSpanDiffs(patch).length > 0 && (
          <table className={css.changes}>
            <thead>
              <tr>
                <th scope="col">Span</th>
                <th scope="col">Compared with</th>
                <th scope="col">This trace</th>
                <th scope="col">Difference</th>
              </tr>
            </thead>
            <tbody>
              {listSpanDiffs(patch).map((row) => (
                <SpanDiffRow key={row.key} row={row} />
              ))}
            </tbody>
          </table>
        )}
      </section>
    </div>
  );
}

type MissingProps = Omit<ComponentProps<typeof TraceNotFound>, "id"> & { trace: string; other: string };

/** Explains a trace that the comparison did not find. The server does not say which of the two it is. */
function MissingTrace({ trace, other, ...props }: MissingProps) {
  const { data, isPending } = useTrace(fullTraceId(trace), props.tenant);
  if (isPending) return <Loading />;
  return <TraceNotFound id={fullTraceId(data?.trace.length === 0 ? trace : other)} {...props} />;
}

const formatSpanDuration = (nanos: number | null | undefined) =>
  nanos === undefined ? "missing" : nanos === null ? "" : formatDuration(nanos);

const renderLines = (all: string[]) => all.map((one) => <small key={one}>{one}</small>);

function SpanDiffRow({ row }: { row: SpanDiff }) {
  const { delta } = row;
  return (
    <tr className={row.isWorse ? css.worse : undefined}>
      <th scope="row">
        <b>{row.service}</b> {row.name}
        {renderLines(row.fields)}
        {row.attributes.length > 0 && (
          <details>
            <summary>{pluralize(row.attributes.length, "other attribute")}</summary>
            {renderLines(row.attributes)}
          </details>
        )}
      </th>
      <td>{formatSpanDuration(row.before)}</td>
      <td>{formatSpanDuration(row.after)}</td>
      <td>{delta !== 0 && `${delta > 0 ? "+" : "−"}${formatDuration(Math.abs(delta))}`}</td>
    </tr>
  );
}
