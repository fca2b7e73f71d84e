import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { ask, type Series } from "../../api/tempo";
import { duration } from "../../format/time";
import { Chart, type Line } from "../../ui/Chart";
import { step } from "../traces/range";
import css from "./Slower.module.css";
import type { Periods } from "./search";

type Props = {
  q: string | undefined;
  periods: Periods;
  tenant: string | undefined;
  onSelect: (from: number, to: number) => void;
};

const ROOT_SPANS = "{ nestedSetParent < 0 }";
const format = (seconds: number) => duration(seconds * 1e9);

/** Draws the mean duration over time, so that the user can select an incident. Includes the baseline if it is the period before. */
export function Timeline({ q = "{ }", periods: { baseline, current }, tenant, onSelect }: Props) {
  const isAll = /^\{\s*\}$/.test(q);
  // A metrics function cannot follow a hint or an order.
  const isFilter = q.endsWith("}");
  const from = baseline.end === current.start ? baseline.start : current.start;
  const { data, error } = useQuery({
    queryKey: ["slower-timeline", q, from, current, tenant],
    enabled: isFilter,
    placeholderData: keepPreviousData,
    queryFn: async ({ signal }) => {
      const requests = isAll ? ROOT_SPANS : `(${q}) && ${ROOT_SPANS} | ${ROOT_SPANS}`;
      const query = `${requests} | avg_over_time(duration)`;
      const params = { q: query, start: from, end: current.end, step: `${step({ from, to: current.end })}s` };
      const { series = [] } = await ask<Series>("metrics/query_range", params, tenant, { signal });
      const samples = series[0]?.samples ?? [];
      const times = samples.map(({ timestampMs }) => Number(timestampMs) / 1000);
      const firstCurrent = times.filter((time) => time <= current.start).length;
      const values = (keep: (index: number) => boolean) =>
        samples.map(({ value }, index) => (keep(index) && value && Number.isFinite(value) ? value : null));
      const lines: Line[] = [
        { name: "selected range", colour: "--service-1", values: values((i) => i >= firstCurrent - 1) },
      ];
      if (from < current.start)
        lines.unshift({ name: "baseline", colour: "--service-11", values: values((i) => i < firstCurrent) });
      return { times, lines };
    },
  });
  if (error) return <p className={css.remark}>The chart is not available: {error.message}</p>;
  if (!isFilter || data?.times.length === 0) return null;
  return (
    <div className={css.timeline}>
      <Chart
        title="Mean duration of requests"
        note="Drag across a slow period to explain it."
        times={data?.times ?? []}
        lines={data?.lines ?? []}
        format={format}
        onRange={onSelect}
      />
    </div>
  );
}
