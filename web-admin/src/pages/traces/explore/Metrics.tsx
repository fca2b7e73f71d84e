import { useMemo } from "react";
import type { TimeSeries } from "../../../api/tempo";
import { argumentsOf } from "../../../traceql/query";
import { Empty } from "../../../ui/Empty";
import page from "../../../ui/Page.module.css";
import { QueryError } from "../../../ui/QueryError";
import css from "../Search.module.css";
import { Comparison } from "./Comparison";
import { Lines, narrowTo } from "./Lines";
import { NarrowRange } from "./NarrowRange";
import { Notes } from "./Notes";
import { SpanHeatMap } from "./SpanHeatMap";
import type { Scope } from "./scope";
import { groupLabels, seriesName, toGrid } from "./series";
import { type SeriesResult, useSeries } from "./useSeries";

const MAX_HEAT_MAPS = 12;

/** Draws a metrics query in the form that suits its function. */
export function Metrics({ scope, metric }: { scope: Scope; metric: string }) {
  const selection = argumentsOf("compare", metric)?.[0];
  if (selection) return <Comparison scope={scope} selection={selection} />;
  // The key keeps the result of one function from being drawn as that of another.
  return <OverTime key={/^\w*(?:\([^)]*\))?/.exec(metric)?.[0]} scope={scope} metric={metric} />;
}

function OverTime({ scope, metric }: { scope: Scope; metric: string }) {
  const { data, failureReason } = useSeries(scope.q, scope);
  const field = argumentsOf("histogram_over_time", metric)?.[0];
  return (
    <>
      <QueryError error={failureReason} />
      <NarrowRange scope={scope} error={failureReason} />
      <Notes notes={[data?.message]} />
      {data &&
        (data.series.length === 0 ? (
          <Empty>
            <b>No spans match.</b> Widen the time range or remove a filter.
          </Empty>
        ) : field ? (
          <Histograms scope={scope} result={data} field={field} />
        ) : (
          <Lines scope={scope} result={data} metric={metric} />
        ))}
    </>
  );
}

/** Draws one heat map for each group of a histogram, starting with the group that has the most spans. */
function Histograms({ scope, result, field }: { scope: Scope; result: SeriesResult; field: string }) {
  const groups = useMemo(() => {
    const byLabels = new Map<string, TimeSeries[]>();
    for (const series of result.series) {
      const key = JSON.stringify(groupLabels(series));
      byLabels.set(key, [...(byLabels.get(key) ?? []), series]);
    }
    return [...byLabels]
      .flatMap(([key, series]) => {
        const grid = toGrid(result.steps, series, field);
        return grid ? { key, grid, first: series[0]!, spans: grid.counts.flat().reduce((a, b) => a + b) } : [];
      })
      .sort((a, b) => b.spans - a.spans);
  }, [result, field]);
  return (
    <>
      <Notes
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
            spans={narrowTo(scope.query, first)}
          />
        ))}
      </div>
    </>
  );
}
