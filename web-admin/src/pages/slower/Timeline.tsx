import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { queryApi } from "../../api/queryApi";
import { type ChartLine, LineChart } from "../../ui/Chart";
import { formatSeconds, stepEnds, valuesAt } from "../traces/explore/series";
import { chartStepSeconds } from "../traces/range";
import css from "./Slower.module.css";
import type { ComparedPeriods } from "./search";
import { timelineQuery, timelineStart } from "./timelineQuery";

type Props = {
  q: string;
  periods: ComparedPeriods;
  tenant: string | undefined;
  onSelect: (from: number, to: number) => void;
};

/** Draws the mean duration over time, so that the user can select an incident. */
export function LatencyTimeline({ q, periods, tenant, onSelect }: Props) {
  const { current } = periods;
  const from = timelineStart(periods);
  const { data, error } = useQuery({
    queryKey: ["slower-timeline", q, from, current, tenant],
    placeholderData: keepPreviousData,
    queryFn: async ({ signal }) => {
      const steps = { start: from, end: current.end, step: chartStepSeconds({ from, to: current.end }) };
      const { series = [] } = await queryApi("metrics/query_range", { q: timelineQuery(q), ...steps }, tenant, {
        signal,
      });
      const times = series[0] ? stepEnds(steps) : [];
      const means = valuesAt(times, series[0] ?? {});
      const firstCurrent = times.filter((time) => time <= current.start).length;
      const values = (keep: (index: number) => boolean) => means.map((mean, index) => (keep(index) ? mean : null));
      const lines: ChartLine[] = [
        { name: "selected range", colour: "--service-1", values: values((i) => i >= firstCurrent - 1) },
      ];
      if (from < current.start)
        lines.unshift({ name: "baseline", colour: "--service-11", values: values((i) => i < firstCurrent) });
      return { times, lines };
    },
  });
  if (error) return <p className={css.remark}>The chart is not available: {error.message}</p>;
  if (data?.times.length === 0) return null;
  return (
    <div className={css.timeline}>
      <LineChart
        title="Mean duration of requests"
        note="Drag across a slow period to explain it."
        times={data?.times ?? []}
        lines={data?.lines ?? []}
        format={formatSeconds}
        onRange={onSelect}
      />
    </div>
  );
}
