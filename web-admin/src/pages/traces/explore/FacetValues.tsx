import { useQuery } from "@tanstack/react-query";
import { type CSSProperties, useState } from "react";
import { EllipsizedName } from "../../../trace/Name";
import { excludeValue, filteredValues, withFieldValues } from "../../../traceql/filter";
import { buildMetricsQuery, type Query, selectedFields, withSelectedFields } from "../../../traceql/query";
import { isNil, toTraceQlLiteral, valueText } from "../../../traceql/values";
import { IconButton } from "../../../ui/controls";
import { inEnvironment } from "../environment";
import { NoResults } from "../NoResults";
import { rangeBounds } from "../range";
import { searchedByQuery } from "../searchedData";
import { isInvalidQuery } from "../TypedQueryError";
import css from "./Facets.module.css";
import { fetchFieldValues } from "./fields";
import { ResultNotes } from "./Notes";
import { exceededRangeLimit, queryMetrics } from "./rangeLimit";
import type { SearchScope } from "./scope";
import { formatNumber } from "./series";

const INITIAL_VALUES = 6;
const MAX_VALUES = 100;

type FacetValue = { text: string; literal: string; spans?: number };
type FacetValueList = { values: FacetValue[]; remarks: (string | undefined)[] };

/** Counts the spans for each of the most frequent values of a field. */
async function countValues(field: string, query: Query, { range, tenant, search }: SearchScope, signal: AbortSignal) {
  const q = inEnvironment(buildMetricsQuery(query, `count_over_time() by (${field}) | topk(${MAX_VALUES})`), search);
  const {
    series = [],
    status,
    message,
  } = await queryMetrics("metrics/query", { q, ...rangeBounds(range) }, tenant, signal);
  const byLiteral = new Map<string, Required<FacetValue>>();
  for (const { labels, value: spans = 0 } of series) {
    const label = labels?.[0]?.value;
    if (!label || isNil(label) || spans === 0) continue;
    // A comparison with an array matches any of its elements.
    for (const value of label.arrayValue?.values ?? [label]) {
      const literal = toTraceQlLiteral(field, value);
      if (literal === undefined) continue;
      byLiteral.set(literal, {
        text: valueText(value),
        literal,
        spans: Number(spans) + (byLiteral.get(literal)?.spans ?? 0),
      });
    }
  }
  return {
    values: [...byLiteral.values()].sort((a, b) => b.spans - a.spans),
    remarks: [status === "PARTIAL" ? message : undefined],
    isTruncated: series.length >= MAX_VALUES,
  };
}

/** Lists the values of a field as checkboxes that edit the query. */
export function FacetValues({ scope, field }: { scope: SearchScope; field: string }) {
  const { query, range, tenant, search, onQuery } = scope;
  const [isExpanded, setExpanded] = useState(false);
  // The counts ignore the field's own filter, so that the user can add other values to it.
  const others = withFieldValues(query, field, []);
  const { data, error } = useQuery({
    queryKey: ["over", "facet", field, buildMetricsQuery(others, ""), range, tenant, search.environment],
    queryFn: ({ signal }): Promise<FacetValueList & { isTruncated?: boolean }> =>
      countValues(field, others, scope, signal).catch((error: unknown) => {
        // Metrics queries allow a shorter time range than searches do. The values are useful without their counts.
        if (!exceededRangeLimit(error)) throw error;
        return fetchFieldValues(
          field,
          { q: inEnvironment(others.stages[0] ?? "{ }", search), ...rangeBounds(range) },
          tenant,
        );
      }),
    placeholderData: (previous) => previous,
  });
  // The results say what is wrong with the query.
  if (isInvalidQuery(error)) return null;
  if (error) return <ResultNotes notes={[error.message.split("\n")[0]]} />;
  if (!data) return <p className={css.note}>Loading…</p>;

  const chosen = filteredValues(query, field);
  const unlisted = chosen.filter((literal) => !data.values.some((value) => value.literal === literal));
  const values: FacetValue[] = [
    ...data.values.filter(({ literal }, at) => isExpanded || at < INITIAL_VALUES || chosen.includes(literal)),
    ...unlisted.map((literal) => ({ literal, text: literal.replace(/^"|"$/g, "") })),
  ];
  const max = Math.max(1, ...values.map(({ spans = 0 }) => spans));
  const columns = selectedFields(query);
  const toggle = (all: string[], one: string) => (all.includes(one) ? all.filter((it) => it !== one) : [...all, one]);
  return (
    <>
      <ul>
        {values.map(({ text, literal, spans }) => (
          <li key={literal} className={css.value} style={{ "--share": (spans ?? 0) / max } as CSSProperties}>
            <label title={text}>
              <input
                type="checkbox"
                aria-label={`${text || "(empty)"} ${spans === undefined ? "" : formatNumber(spans)}`}
                checked={chosen.includes(literal)}
                onChange={() => onQuery(withFieldValues(query, field, toggle(chosen, literal)))}
              />
              <EllipsizedName>{text || "(empty)"}</EllipsizedName>{" "}
              {spans !== undefined && <small>{formatNumber(spans)}</small>}
            </label>
            <IconButton
              label={`Exclude ${text}`}
              icon="minus"
              onClick={() => onQuery(excludeValue(query, field, literal))}
            />
          </li>
        ))}
      </ul>
      {values.length === 0 && (
        <p className={css.note}>
          <NoResults isMinor title="No matching span has a value." searched={searchedByQuery(search)} />
        </p>
      )}
      {isExpanded && data.isTruncated && <p className={css.note}>Rarer values are not listed.</p>}
      <ResultNotes notes={data.remarks} />
      <p className={css.more}>
        {data.values.length > INITIAL_VALUES && (
          <button type="button" onClick={() => setExpanded(!isExpanded)}>
            {isExpanded ? "Show fewer" : `Show ${data.values.length - INITIAL_VALUES} more`}
          </button>
        )}
        {!query.metric && values.length > 0 && (
          <button type="button" onClick={() => onQuery(withSelectedFields(query, toggle(columns, field)))}>
            {columns.includes(field) ? "Remove column" : "Add column"}
          </button>
        )}
      </p>
    </>
  );
}
