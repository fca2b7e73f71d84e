import { useQuery } from "@tanstack/react-query";
import { type CSSProperties, useState } from "react";
import type { Totals } from "../../../api/tempo";
import { Name } from "../../../trace/Name";
import { chosenValues, exclude, withValues } from "../../../traceql/filter";
import { measured, type Query, selected, withSelected } from "../../../traceql/query";
import { isNil, literalOf, valueText } from "../../../traceql/values";
import { Bare } from "../../../ui/controls";
import { bounds } from "../range";
import css from "./Facets.module.css";
import { fetchValues } from "./fields";
import { Notes } from "./Notes";
import { askMetrics, exceededLimit } from "./rangeLimit";
import type { Scope } from "./scope";
import { formatNumber } from "./series";

const FEW = 6;
const MAX_VALUES = 100;

type FacetValue = { text: string; literal: string; spans?: number };
type Listing = { values: FacetValue[]; remarks: (string | undefined)[] };

/** Counts the spans for each of the most frequent values of a field. */
async function countValues(field: string, query: Query, { range, tenant }: Scope, signal: AbortSignal) {
  const q = measured(query, `count_over_time() by (${field}) | topk(${MAX_VALUES})`);
  const { series = [], status, message } = await askMetrics<Totals>("query", { q, ...bounds(range) }, tenant, signal);
  const byLiteral = new Map<string, Required<FacetValue>>();
  for (const { labels, value: spans = 0 } of series) {
    const label = labels?.[0]?.value;
    if (!label || isNil(label) || spans === 0) continue;
    // A comparison with an array matches any of its elements.
    for (const value of label.arrayValue?.values ?? [label]) {
      const literal = literalOf(field, value);
      if (literal === undefined) continue;
      byLiteral.set(literal, { text: valueText(value), literal, spans: spans + (byLiteral.get(literal)?.spans ?? 0) });
    }
  }
  return {
    values: [...byLiteral.values()].sort((a, b) => b.spans - a.spans),
    remarks: [status === "PARTIAL" ? message : undefined],
    isTruncated: series.length >= MAX_VALUES,
  };
}

/** Lists the values of a field as checkboxes that edit the query. */
export function FacetValues({ scope, field }: { scope: Scope; field: string }) {
  const { query, range, tenant, onQuery } = scope;
  const [isExpanded, setExpanded] = useState(false);
  // The counts ignore the field's own filter, so that the user can add other values to it.
  const others = withValues(query, field, []);
  const { data, error } = useQuery({
    queryKey: ["over", "facet", field, measured(others, ""), range, tenant],
    queryFn: ({ signal }): Promise<Listing & { isTruncated?: boolean }> =>
      countValues(field, others, scope, signal).catch((error: unknown) => {
        // Metrics queries allow a shorter time range than searches do. The values are useful without their counts.
        if (!exceededLimit(error)) throw error;
        return fetchValues(field, { q: others.stages[0], ...bounds(range) }, tenant);
      }),
    placeholderData: (previous) => previous,
  });
  if (error) return <Notes notes={[error.message.split("\n")[0]]} />;
  if (!data) return <p className={css.note}>Loading…</p>;

  const chosen = chosenValues(query, field);
  const unlisted = chosen.filter((literal) => !data.values.some((value) => value.literal === literal));
  const values: FacetValue[] = [
    ...data.values.filter(({ literal }, at) => isExpanded || at < FEW || chosen.includes(literal)),
    ...unlisted.map((literal) => ({ literal, text: literal.replace(/^"|"$/g, "") })),
  ];
  const max = Math.max(1, ...values.map(({ spans = 0 }) => spans));
  const columns = selected(query);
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
                onChange={() => onQuery(withValues(query, field, toggle(chosen, literal)))}
              />
              <Name>{text || "(empty)"}</Name> {spans !== undefined && <small>{formatNumber(spans)}</small>}
            </label>
            <Bare label={`Exclude ${text}`} icon="minus" onClick={() => onQuery(exclude(query, field, literal))} />
          </li>
        ))}
      </ul>
      {values.length === 0 && <p className={css.note}>No matching span has a value.</p>}
      {isExpanded && data.isTruncated && <p className={css.note}>Rarer values are not listed.</p>}
      <Notes notes={data.remarks} />
      <p className={css.more}>
        {data.values.length > FEW && (
          <button type="button" onClick={() => setExpanded(!isExpanded)}>
            {isExpanded ? "Show fewer" : `Show ${data.values.length - FEW} more`}
          </button>
        )}
        {!query.metric && values.length > 0 && (
          <button type="button" onClick={() => onQuery(withSelected(query, toggle(columns, field)))}>
            {columns.includes(field) ? "Remove column" : "Add column"}
          </button>
        )}
      </p>
    </>
  );
}
