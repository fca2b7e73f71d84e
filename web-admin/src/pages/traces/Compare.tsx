import { useQuery } from "@tanstack/react-query";
import { Link, useNavigate } from "@tanstack/react-router";
import { ask, Refused } from "../../api/tempo";
import { several } from "../../format/quantity";
import { duration, millis } from "../../format/time";
import { against as route } from "../../routes";
import page from "../../ui/Page.module.css";
import css from "./Compare.module.css";
import { type Composed, type Place, rows, type Side, said } from "./difference";
import { OfTenant, Whose } from "./Whose";

/** Compares a trace with a baseline trace, and shows the spans that were added, removed or changed. */
export function Compare() {
  const { trace, other } = route.useParams();
  const search = route.useSearch();
  const { tenant } = search;
  const navigate = useNavigate({ from: "/traces/$trace/against/$other" });
  const look = (tenant?: string) => navigate({ search: (was) => ({ ...was, tenant }) });
  const { data, failureReason: error } = useQuery({
    queryKey: ["diff", trace, other, tenant],
    queryFn: () => {
      const body = { base: { traceId: other }, compare: { traceId: trace }, format: "trace-summary-v0-composed" };
      return ask<Composed>("v2/traces/diff", {}, tenant, { body });
    },
    staleTime: Number.POSITIVE_INFINITY,
  });
  if (error instanceof Refused && error.wantsTenant) return <Whose onChoose={look} />;
  if (error)
    return (
      <div className={css.alone}>
        <p role="alert">{error.message}</p>
        <OfTenant says="Searched in tenant" tenant={tenant} onLeave={look} />
      </div>
    );
  if (!data) return null;
  const { summary, patch, patchOmitted } = data;
  const side = (name: string, side: Side) => (
    <Link to="/traces/$trace" params={{ trace: side.traceId }} search={search} className={css.side}>
      <small>
        {name}, {side.traceId}
      </small>
      <b>
        {side.rootService} {side.rootName}
      </b>
      <span>
        {millis(side.durationMs)}, {several(side.spanCount, "span")}
        {side.errorSpanCount > 0 && `, ${several(side.errorSpanCount, "error")}`}
      </span>
    </Link>
  );
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1 className={css.said}>{said(summary)}</h1>
        <OfTenant tenant={tenant} onLeave={look} />
      </header>
      <div className={css.sides}>
        {side("Compared with", summary.base)}
        {side("This trace", summary.compare)}
      </div>
      <section className={page.body} aria-label="Differences" tabIndex={0}>
        {patchOmitted && <p className={css.alone}>The traces differ too much to list the differences by span.</p>}
        {patch && rows(patch).length === 0 && <p className={css.alone}>The spans of the two traces do not differ.</p>}
        {patch && rows(patch).length > 0 && (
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
              {rows(patch).map((row) => (
                <Row key={row.key} row={row} />
              ))}
            </tbody>
          </table>
        )}
      </section>
    </div>
  );
}

const took = (nanos: number | null | undefined) =>
  nanos === undefined ? "missing" : nanos === null ? "" : duration(nanos);

const lines = (all: string[]) => all.map((one) => <small key={one}>{one}</small>);

function Row({ row }: { row: Place }) {
  const { delta } = row;
  return (
    <tr className={row.isWorse ? css.worse : undefined}>
      <th scope="row">
        <b>{row.service}</b> {row.name}
        {lines(row.fields)}
        {row.attributes.length > 0 && (
          <details>
            <summary>{several(row.attributes.length, "other attribute")}</summary>
            {lines(row.attributes)}
          </details>
        )}
      </th>
      <td>{took(row.before)}</td>
      <td>{took(row.after)}</td>
      <td>{delta !== 0 && `${delta > 0 ? "+" : "−"}${duration(Math.abs(delta))}`}</td>
    </tr>
  );
}
