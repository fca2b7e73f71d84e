import { useQuery } from "@tanstack/react-query";
import { filterConditions, withConditions } from "../../../traceql/filter";
import {
  groupingFields,
  type Query,
  selectedFields,
  spanFilterOnly,
  withGrouping,
  withSelectedFields,
} from "../../../traceql/query";
import { IconButton, Select } from "../../../ui/controls";
import css from "../Search.module.css";
import { attributesQuery, COMMON_FIELDS, fieldLabel, SERVICE_FIELD } from "./fields";
import type { SearchScope } from "./scope";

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
function viewKeyOfQuery(query: Query): string | undefined {
  if (!query.metric) return selectedFields(query).length > 0 ? "spans" : "traces";
  return METRICS.find(([call]) => query.metric?.startsWith(call))?.[0];
}

/** Returns the label of a query's metrics function, if the builder offers that function. */
export const metricLabel = (query: Query) => METRICS.find(([call]) => call === viewKeyOfQuery(query))?.[1];

/** Edits the query without TraceQL: what to show, how to group it, and which conditions to remove. */
export function QueryBuilder({ scope: { query, range, tenant, onQuery } }: { scope: SearchScope }) {
  const { metric } = query;
  const attributes = useQuery(attributesQuery(tenant, range)).data?.fields ?? [];
  const view = viewKeyOfQuery(query);
  const grouping = metric ? groupingFields(metric) : [];
  const show = (next: string) => {
    const spans = spanFilterOnly(query);
    if (next === "traces") onQuery({ ...spans, order: query.order });
    else if (next === "spans")
      onQuery(withSelectedFields({ ...spans, order: query.order }, [SERVICE_FIELD, "name", "status"]));
    else onQuery({ ...spans, metric: withGrouping(next, grouping) });
  };
  const group = grouping.join(", ");
  const groups = [...new Set([...COMMON_FIELDS.keys(), ...attributes, group])].filter(Boolean);
  const all = filterConditions(query);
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
          <IconButton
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
