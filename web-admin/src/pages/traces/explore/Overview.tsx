import { useMemo } from "react";
import { Away } from "../../../api/tempo";
import { measured } from "../../../traceql/query";
import { Chart } from "../../../ui/Chart";
import { hideIncompleteSteps } from "../../../ui/incompleteSteps";
import css from "../Search.module.css";
import { NarrowRange } from "./NarrowRange";
import { Notes } from "./Notes";
import { exceededLimit } from "./rangeLimit";
import { SpanHeatMap } from "./SpanHeatMap";
import type { Scope } from "./scope";
import { formatNumber, seriesName, stepEnds, toGrid, valuesAt } from "./series";
import { useSeries } from "./useSeries";

const HEIGHT = 156;
const STATUS_COLOURS: Record<string, string> = { error: "--bad", ok: "--service-4" };

/** Charts the rate and the durations of the spans that a search matches. */
export function Overview({ scope }: { scope: Scope }) {
  const rate = useSeries(measured(scope.query, "rate() by (status)"), scope);
  const durations = useSeries(measured(scope.query, "histogram_over_time(duration)"), scope);
  const { times, lines } = useMemo(() => {
    if (!rate.data) return { times: [], lines: [] };
    const { steps, series, now } = rate.data;
    const times = stepEnds(steps);
    const lines = series.map((series) => {
      const name = seriesName(series);
      const values = hideIncompleteSteps(valuesAt(times, series), times, now);
      return { name, colour: STATUS_COLOURS[name] ?? "--service-1", values };
    });
    return { times, lines };
  }, [rate.data]);
  const grid = useMemo(
    () => durations.data && toGrid(durations.data.steps, durations.data.series, "duration"),
    [durations.data],
  );
  const failure = [rate, durations].find(({ error }) => error && !(error instanceof Away))?.error;
  return (
    <>
      <div className={css.charts}>
        {(lines.length > 0 || rate.isPending) && (
          <Chart
            title="Spans per second"
            times={times}
            lines={lines}
            height={HEIGHT}
            format={formatNumber}
            onRange={scope.onZoom}
          />
        )}
        {grid && (
          <SpanHeatMap
            scope={scope}
            title="Duration"
            grid={grid}
            height={HEIGHT}
            field="duration"
            spans={scope.query}
          />
        )}
      </div>
      <NarrowRange scope={scope} error={failure} />
      <Notes
        notes={[
          failure && !exceededLimit(failure) ? `Cannot draw the charts: ${failure.message}` : undefined,
          rate.data?.message,
          durations.data?.status === "PARTIAL" && durations.data.message,
        ]}
      />
    </>
  );
}
