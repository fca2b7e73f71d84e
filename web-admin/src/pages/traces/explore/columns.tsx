import type { Value } from "../../../api/tempo";
import { count } from "../../../format/quantity";
import { duration, millis } from "../../../format/time";
import { momentIn, type Zone } from "../../../format/zone";
import { OperationName } from "../../../trace/Name";
import { withValues } from "../../../traceql/filter";
import { literalOf, valueText } from "../../../traceql/values";
import { State } from "../../../ui/controls";
import page from "../../../ui/Page.module.css";
import type { Column } from "../../../ui/Table";
import { chance } from "../chance";
import css from "../Search.module.css";
import { FilterCell } from "./FilterCell";
import { fieldLabel, SERVICE } from "./fields";
import { attribute, type Hit, lacksSpanName, type Row, selectedValue } from "./rows";
import type { Scope } from "./scope";
import { isDuration } from "./series";
import type { Failure } from "./useHits";

type Layout = {
  scope: Scope;
  hits: Hit[];
  /** The fields of `select()`. */
  fields: string[];
  /** The `by()` expressions and aggregates. */
  keys: string[];
  failuresOf: (hit: Hit) => Failure[];
  zone: Zone;
};

const total = (hit: Hit, of: "spanCount" | "errorCount") =>
  Object.values(hit.serviceStats ?? {}).reduce((sum, one) => sum + (one[of] ?? 0), 0);

/** Returns the columns of the result table. */
export function columnsFor({ scope, hits, fields, keys, failuresOf, zone }: Layout): Column<Row>[] {
  const isPerTrace = fields.length === 0 && keys.length === 0;
  const hasErrors = hits.some((hit) => total(hit, "errorCount") > 0);
  const filterBy = (field: string, value: Value) => {
    const literal = isDuration(field) ? undefined : literalOf(field, value);
    return literal === undefined ? undefined : () => scope.onQuery(withValues(scope.query, field, [literal]));
  };
  const valueCell = (field: string | undefined, value: Value | undefined) =>
    value && <FilterCell text={valueText(value)} onFilter={field ? filterBy(field, value) : undefined} />;

  const spanSetColumns = keys.map((key): Column<Row> => {
    const field = /^by\(([^\s()]+)\)$/.exec(key)?.[1];
    return {
      name: field ? `By ${fieldLabel(field)}` : key,
      hint: key,
      width: key.startsWith("by(") ? "minmax(96px, 2fr)" : "minmax(72px, 1fr)",
      cell: ({ spanSet }) => valueCell(field, attribute(spanSet, key)),
    };
  });
  const selectColumns = fields.map(
    (field): Column<Row> => ({
      name: fieldLabel(field),
      hint: field,
      width: /^(?:status|kind)$/.test(field) ? "80px" : "minmax(96px, 2fr)",
      cell: (row) => valueCell(field, selectedValue(row, field)),
    }),
  );
  const failedIn: Column<Row> = {
    name: "Failed in",
    hint: "The service and span in which the error began",
    width: "minmax(72px, 4fr)",
    small: false,
    cell: ({ hit }) => {
      const failures = failuresOf(hit);
      const [first] = failures;
      if (!first) return null;
      const services = [...new Set(failures.map(({ service }) => service))];
      const detail = services.length === 1 ? [first.name, first.message].filter(Boolean).join(": ") : undefined;
      return (
        <FilterCell text={first.service} onFilter={filterBy(SERVICE, { stringValue: first.service })}>
          <b className={css.failed}>{services.join(", ")}</b>{" "}
          <span className={css.soft} title={detail}>
            {detail}
          </span>
        </FilterCell>
      );
    },
  };
  const slowest = Math.max(1, ...hits.map((hit) => hit.durationMs ?? 0));
  // The server sorts these two columns, so that the order covers all pages.
  const traceDuration: Column<Row> = {
    name: isPerTrace ? "Duration" : "Trace duration",
    width: isPerTrace ? "minmax(60px, 1.5fr)" : "88px",
    small: "64px",
    number: true,
    order: ["duration", ({ hit }) => hit.durationMs],
    cell: ({ hit }) =>
      isPerTrace ? (
        <span className={css.took}>
          <i style={{ width: `${(100 * (hit.durationMs ?? 0)) / slowest}%` }} />
          <span>{millis(hit.durationMs)}</span>
        </span>
      ) : (
        millis(hit.durationMs)
      ),
  };
  const start: Column<Row> = {
    name: zone === "utc" ? "Start (UTC)" : "Start (local)",
    width: "112px",
    small: false,
    number: true,
    order: ["start", ({ hit }) => hit.startTimeUnixNano],
    cell: ({ hit }) => <span className={page.faint}>{momentIn(Number(hit.startTimeUnixNano ?? 0) / 1e9, zone)}</span>,
  };
  return [
    lacksSpanName(fields) ? spanName : trace,
    ...(isPerTrace && hasErrors ? [failedIn] : []),
    ...spanSetColumns,
    ...selectColumns,
    ...(fields.length > 0 ? [spanDuration] : keys.length > 0 && !keys.includes("count()") ? [matched] : []),
    traceDuration,
    ...(hits.some(chance) ? [sampled] : []),
    ...(isPerTrace ? [spans, errors] : []),
    start,
  ];
}

const trace: Column<Row> = {
  name: "Trace",
  width: "minmax(112px, 3fr)",
  small: "minmax(0, 1fr)",
  // Without the label, the accessible name of the row's link would have a space where a long name is split.
  cell: ({ hit: { rootServiceName = "", rootTraceName = "" } }) => (
    <span role="group" aria-label={`${rootServiceName} ${rootTraceName}`}>
      <OperationName service={rootServiceName} name={rootTraceName} />
    </span>
  ),
};

const spanName: Column<Row> = {
  ...trace,
  name: "Span",
  width: "minmax(112px, 4fr)",
  cell: ({ span }) => (
    <OperationName service={valueText(attribute(span, "service.name") ?? {})} name={span?.name ?? ""} />
  ),
};

const spanDuration: Column<Row> = {
  name: "Span duration",
  width: "84px",
  small: false,
  number: true,
  cell: ({ span }) => span && duration(Number(span.durationNanos ?? 0)),
};

const matched: Column<Row> = {
  name: "Matching spans",
  width: "92px",
  small: false,
  number: true,
  cell: ({ spanSet }) => spanSet && count(spanSet.matched),
};

const sampled: Column<Row> = {
  name: "Sampled",
  hint: "Fraction of similar traces that sampling keeps. Empty if sampling keeps all similar traces",
  width: "minmax(52px, 84px)",
  small: false,
  number: true,
  cell: ({ hit }) => <span className={page.faint}>{chance(hit)}</span>,
};

const spans: Column<Row> = {
  name: "Spans",
  width: "44px",
  small: false,
  number: true,
  cell: ({ hit }) => count(total(hit, "spanCount")),
};

const errors: Column<Row> = {
  name: "Errors",
  width: "44px",
  small: "40px",
  number: true,
  cell: ({ hit }) => (total(hit, "errorCount") ? <State tone="bad">{count(total(hit, "errorCount"))}</State> : null),
};
