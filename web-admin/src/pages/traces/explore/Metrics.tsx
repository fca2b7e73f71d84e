import { useMemo } from "react";
import type { TimeSeries } from "../../../api/queryApi";
import { callArguments } from "../../../traceql/query";
import { EmptyState } from "../../../ui/EmptyState";
import page from "../../../ui/Page.module.css";
import { NoSpansMatch } from "../NoResults";
import css from "../Search.module.css";
import { searchedByQuery } from "../searchedData";
import { TypedQueryError } from "../TypedQueryError";
import { AttributeComparison } from "./Comparison";
import { NarrowRangePrompt } from "./NarrowRange";
import { ResultNotes } from "./Notes";
import { queryForSeries, SeriesChart } from "./SeriesChart";
import { SpanHeatMap } from "./SpanHeatMap";
import type { SearchScope } from "./scope";
import { groupLabels, matchedNoSpans, seriesName, toHeatMapGrid } from "./series";
import { type SeriesResult, useSeries } from "./useSeries";

const MAX_HEAT_MAPS = 12;

/** Draws a metrics query in the form that suits its function. */
export function MetricsResults({ scope, metric }: { scope: SearchScope; metric: string }) {
  const selection = callArguments("compare", metric)?.[0];
  if (selection) return <AttributeComparison scope={scope} selection={selection} />;
  // The key remounts the chart when the function changes, so that it never draws the previous function's result.
  return <RangeQueryResults key={/^\w*(?:\([^)]*\))?/.exec(metric)?.[0]} scope={scope} metric={metric} />;
}

function RangeQueryResults({ scope, metric }: { scope: SearchScope; metric: string }) {
  const { data, failureReason } = useSeries(scope.q, scope);
  const field = callArguments("histogram_over_time", metric)?.[0];
  return (
    <>
      <TypedQueryError error={failureReason} typed={[scope.q]} tenant={scope.tenant} />
      <NarrowRangePrompt scope={scope} error={failureReason} />
      <ResultNotes notes={[data?.message]} />
      {data &&
        (matchedNoSpans(metric, data.series) ? (
          <EmptyState>
            <NoSpansMatch searched={searchedByQuery(scope.search)} />
          </EmptyState>
        ) : field ? (
          <Histograms scope={scope} result={data} field={field} />
        ) : (
          <SeriesChart scope={scope} result={data} metric={metric} />
        ))}
    </>
  );
}

/** Draws one heat map for each group of a histogram, starting with the group that has the most spans. */
function Histograms({ scope, result, field }: { scope: SearchScope; result: SeriesResult; field: string }) {
  const groups = useMemo(() => {
    const byLabels = new Map<string, TimeSeries[]>();
    for (const series of result.series) {
      const key = JSON.stringify(groupLabels(series));
      byLabels.set(key, [...(byLabels.get(key) ?? []), series]);
    }
    return [...byLabels]
      .flatMap(([key, series]) => {
        const grid = toHeatMapGrid(result.steps, series, field);
        return grid ? { key, grid, first: series[0]!, spans: grid.counts.flat().reduce((a, b) => a + b) } : [];
      })
      .sort((a, b) => b.spans - a.spans);
  }, [result, field]);
  return (
    <>
      <ResultNotes
        notes={[groups.length > MAX_HEAT_MAPS && `Showing the ${MAX_HEAT_MAPS} largest of ${groups.length} groups.`]}
      />
      <div className={`${page.scroll} ${css.heatMaps}`}>
        {groups.slice(0, MAX_HEAT_MAPS).map(({ key, grid, first }) => (
          <SpanHeatMap
            key={key}
            scope={scope}
            title={`${field === "duration" ? "Duration" : field}: ${seriesName(first)}`}
            grid={grid}
            height={groups.length === 1 ? 420 : 180}
            field={field}
            spans={queryForSeries(scope.query, first)}
          />
        ))}
      </div>
    </>
  );
}
