import type { AttributeValue } from "../../../api/queryApi";
import { formatCount } from "../../../format/quantity";
import { formatDuration, formatMillis } from "../../../format/time";
import { formatDateTimeInZone, type TimeZone } from "../../../format/timeZone";
import { OperationName } from "../../../trace/Name";
import { withFieldValues } from "../../../traceql/filter";
import { toTraceQlLiteral, valueText } from "../../../traceql/values";
import { StatusBadge } from "../../../ui/controls";
import page from "../../../ui/Page.module.css";
import type { Column } from "../../../ui/Table";
import css from "../Search.module.css";
import { formatSampleRate } from "../sampleRate";
import { FilterCell } from "./FilterCell";
import { fieldLabel, SERVICE_FIELD } from "./fields";
import { findAttribute, lacksSpanName, type ResultRow, type SearchHit, selectedFieldValue } from "./rows";
import type { SearchScope } from "./scope";
import { isDurationField } from "./series";
import type { ErrorOrigin } from "./useSearchHits";

type ColumnOptions = {
  scope: SearchScope;
  hits: SearchHit[];
  /** The fields of `select()`. */
  fields: string[];
  /** The fields that share their key with another one. */
  ambiguous: string[];
  /** The `by()` expressions and aggregates. */
  keys: string[];
  failuresOf: (hit: SearchHit) => ErrorOrigin[];
  /** The IDs of the dropped traces that have been restored. */
  restored: ReadonlySet<string>;
  zone: TimeZone;
};

const sumServiceStat = (hit: SearchHit, of: "spanCount" | "errorCount") =>
  Object.values(hit.serviceStats ?? {}).reduce((sum, one) => sum + (one[of] ?? 0), 0);

/** Returns the columns of the result table. */
export function searchResultColumns({
  scope,
  hits,
  fields,
  ambiguous,
  keys,
  failuresOf,
  restored,
  zone,
}: ColumnOptions): Column<ResultRow>[] {
  const isPerTrace = fields.length === 0 && keys.length === 0;
  const hasErrors = hits.some((hit) => sumServiceStat(hit, "errorCount") > 0);
  const filterBy = (field: string, value: AttributeValue) => {
    const literal = isDurationField(field) ? undefined : toTraceQlLiteral(field, value);
    return literal === undefined ? undefined : () => scope.onQuery(withFieldValues(scope.query, field, [literal]));
  };
  const valueCell = (field: string | undefined, value: AttributeValue | undefined) =>
    value && <FilterCell text={valueText(value)} onFilter={field ? filterBy(field, value) : undefined} />;

  const spanSetColumns = keys.map((key): Column<ResultRow> => {
    const field = /^by\(([^\s()]+)\)$/.exec(key)?.[1];
    return {
      name: field ? `By ${fieldLabel(field)}` : key,
      hint: key,
      width: key.startsWith("by(") ? "minmax(96px, 2fr)" : "minmax(72px, 1fr)",
      cell: ({ spanSet }) => valueCell(field, findAttribute(spanSet, key)),
    };
  });
  const selectColumns = fields.map(
    (field): Column<ResultRow> => ({
      name: fieldLabel(field),
      hint: field,
      width: /^(?:status|kind)$/.test(field) ? "80px" : "minmax(96px, 2fr)",
      cell: (row) => valueCell(field, selectedFieldValue(row, field, ambiguous)),
    }),
  );
  const failedIn: Column<ResultRow> = {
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
        <FilterCell text={first.service} onFilter={filterBy(SERVICE_FIELD, { stringValue: first.service })}>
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
  const traceDuration: Column<ResultRow> = {
    name: isPerTrace ? "Duration" : "Trace duration",
    width: isPerTrace ? "minmax(60px, 1.5fr)" : "88px",
    small: "64px",
    number: true,
    order: ["duration", ({ hit }) => hit.durationMs],
    cell: ({ hit }) =>
      isPerTrace ? (
        <span className={css.took}>
          <i style={{ width: `${(100 * (hit.durationMs ?? 0)) / slowest}%` }} />
          <span>{formatMillis(hit.durationMs)}</span>
        </span>
      ) : (
        formatMillis(hit.durationMs)
      ),
  };
  const start: Column<ResultRow> = {
    name: zone === "utc" ? "Start (UTC)" : "Start (local)",
    width: "112px",
    small: false,
    number: true,
    order: ["start", ({ hit }) => hit.startTimeUnixNano],
    cell: ({ hit }) => (
      <span className={page.faint}>{formatDateTimeInZone(Number(hit.startTimeUnixNano ?? 0) / 1e9, zone)}</span>
    ),
  };
  return [
    lacksSpanName(fields) ? spanName(ambiguous) : trace,
    ...(isPerTrace && hasErrors ? [failedIn] : []),
    ...spanSetColumns,
    ...selectColumns,
    ...(fields.length > 0 ? [spanDuration] : keys.length > 0 && !keys.includes("count()") ? [matched] : []),
    traceDuration,
    ...(restored.size > 0 || hits.some(formatSampleRate) ? [sampled(restored)] : []),
    ...(isPerTrace ? [spans, errors] : []),
    start,
  ];
}

const trace: Column<ResultRow> = {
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

const spanName = (ambiguous: string[]): Column<ResultRow> => ({
  ...trace,
  name: "Span",
  width: "minmax(112px, 4fr)",
  cell: (row) => (
    <OperationName
      service={valueText(selectedFieldValue(row, SERVICE_FIELD, ambiguous) ?? {})}
      name={row.span?.name ?? ""}
    />
  ),
});

const spanDuration: Column<ResultRow> = {
  name: "Span duration",
  width: "84px",
  small: false,
  number: true,
  cell: ({ span }) => span && formatDuration(Number(span.durationNanos ?? 0)),
};

const matched: Column<ResultRow> = {
  name: "Matching spans",
  width: "92px",
  small: false,
  number: true,
  cell: ({ spanSet }) => spanSet && formatCount(spanSet.matched ?? 0),
};

const sampled = (restored: ReadonlySet<string>): Column<ResultRow> => ({
  name: "Sampled",
  hint: "Fraction of similar traces that sampling keeps. Empty if sampling keeps all similar traces. Charts of kept traces do not count restored ones",
  width: "minmax(52px, 84px)",
  small: false,
  number: true,
  cell: ({ hit }) => (
    <span className={page.faint}>{restored.has(hit.traceID) ? "restored" : formatSampleRate(hit)}</span>
  ),
});

const spans: Column<ResultRow> = {
  name: "Spans",
  width: "44px",
  small: false,
  number: true,
  cell: ({ hit }) => formatCount(sumServiceStat(hit, "spanCount")),
};

const errors: Column<ResultRow> = {
  name: "Errors",
  width: "44px",
  small: "40px",
  number: true,
  cell: ({ hit }) =>
    sumServiceStat(hit, "errorCount") ? (
      <StatusBadge tone="bad">{formatCount(sumServiceStat(hit, "errorCount"))}</StatusBadge>
    ) : null,
};
