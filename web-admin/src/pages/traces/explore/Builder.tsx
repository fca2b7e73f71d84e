import { useQuery } from "@tanstack/react-query";
import { conditions, withConditions } from "../../../traceql/filter";
import {
  groupedBy,
  matching,
  type Query,
  selected,
  withGrouping,
  withPrecise,
  withSelected,
} from "../../../traceql/query";
import { Bare, Select } from "../../../ui/controls";
import css from "../Search.module.css";
import { attributesQuery, COMMON_FIELDS, fieldLabel, SERVICE } from "./fields";
import type { Scope } from "./scope";

const METRICS = [
  ["rate()", "Spans per second"],
  ["count_over_time()", "Span count"],
  ["quantile_over_time(duration, .5, .95, .99)", "Duration percentiles"],
  ["avg_over_time(duration)", "Average duration"],
  ["max_over_time(duration)", "Maximum duration"],
  ["histogram_over_time(duration)", "Duration heat map"],
] as const;
const VIEWS = [["traces", "Traces"], ["spans", "Spans"], ...METRICS] as const;

/** Returns the key of the view that a query shows, unless the query uses another metrics function. */
function viewOf(query: Query): string | undefined {
  if (!query.metric) return selected(query).length > 0 ? "spans" : "traces";
  return METRICS.find(([call]) => query.metric?.startsWith(call))?.[0];
}

/** Returns the label of a query's metrics function, if the builder offers that function. */
export const metricLabel = (query: Query) => METRICS.find(([call]) => call === viewOf(query))?.[1];

/** Edits the query without TraceQL: what to show, how to group it, and which conditions to remove. */
export function Builder({ scope: { query, range, tenant, onQuery } }: { scope: Scope }) {
  const { metric } = query;
  const attributes = useQuery(attributesQuery(tenant, range)).data?.fields ?? [];
  const view = viewOf(query);
  const grouping = metric ? groupedBy(metric) : [];
  const show = (next: string) => {
    const spans = matching(query);
    if (next === "traces") onQuery({ ...spans, order: query.order });
    else if (next === "spans") onQuery(withSelected({ ...spans, order: query.order }, [SERVICE, "name", "status"]));
    else onQuery(withPrecise({ ...spans, metric: withGrouping(next, grouping) }, next.startsWith("quantile")));
  };
  const group = grouping.join(", ");
  const groups = [...new Set([...COMMON_FIELDS.keys(), ...attributes, group])].filter(Boolean);
  const all = conditions(query);
  return (
    <>
      <Select label="Show" of={view ? VIEWS : [["", "Custom metric"], ...VIEWS]} value={view ?? ""} onChoose={show} />
      {metric && !metric.startsWith("compare") && (
        <Select
          label="Group by"
          of={[["", "Not grouped"], ...groups.map((field) => [field, `By ${fieldLabel(field)}`] as const)]}
          value={group}
          onChoose={(field) => onQuery({ ...query, metric: withGrouping(metric, field ? [field] : []) })}
        />
      )}
      {[...new Set(all)].map((condition) => (
        <span key={condition} className={css.chip}>
          <code title={condition}>{condition}</code>
          <Bare
            label={`Remove filter ${condition}`}
            icon="close"
            onClick={() =>
              onQuery(
                withConditions(
                  query,
                  all.filter((one) => one !== condition),
                ),
              )
            }
          />
        </span>
      ))}
    </>
  );
}
