import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useMemo } from "react";
import { ask, type Series } from "../../api/tempo";
import { Chart, type Line } from "../../ui/Chart";
import { measured } from "./meant";
import { bounds, type Range, step } from "./range";

type Props = {
  q: string;
  range: Range;
  tenant: string | undefined;
  title: string;
  /** What is counted; each asked for by itself. */
  by: readonly string[];
  format: (value: number) => string;
  tenfold?: boolean;
  /** Then what the server says of its error stands below it. */
  isCount?: boolean;
  colours: Record<string, string>;
  names?: Record<string, string>;
  onRange: (from: number, to: number) => void;
};

/** Numbers of what was found, over time. Where nothing was, and for a query that is more than a filter, there are none. */
export function Over({ q, range, tenant, title, by, format, tenfold, isCount, colours, names, onRange }: Props) {
  const { data, isPending } = useQuery({
    queryKey: ["over", q, range, by, tenant],
    queryFn: async ({ signal }) => {
      const when = { ...bounds(range), step: `${step(range)}s` };
      const answers = await Promise.all(
        by.map((one) => ask<Series>("metrics/query_range", { q: measured(q, one), ...when }, tenant, { signal })),
      );
      return { ...when, series: answers.flatMap(({ series = [] }) => series), message: answers[0]?.message };
    },
    placeholderData: keepPreviousData,
  });
  const { times, lines } = useMemo(() => asLines(data, colours, names), [data, colours, names]);
  if (times.length === 0 && !isPending) return null;
  return (
    <Chart
      note={isCount ? data?.message : undefined}
      title={title}
      times={times}
      lines={lines}
      format={format}
      tenfold={tenfold}
      onRange={onRange}
    />
  );
}

type Answer = { start: number; end: number; series: NonNullable<Series["series"]> };

/** All charts of a range are as wide, wherever in it something was. */
function asLines(
  { start, end, series }: Answer = { start: 0, end: 0, series: [] },
  colours: Record<string, string>,
  names: Record<string, string> = {},
): { times: number[]; lines: Line[] } {
  const sampled = series.flatMap(({ samples }) => samples.map(({ timestampMs }) => Number(timestampMs) / 1000));
  // An end between two samples would break their line.
  const ends = [Math.min(start, ...sampled), Math.max(end, ...sampled)];
  const times = sampled.length ? [...new Set([...sampled, ...ends])].sort((a, b) => a - b) : [];
  const lines = series.map(({ labels, samples }): Line => {
    const name = String(Object.values(labels[0]?.value ?? { stringValue: "all" })[0]);
    const at = new Map(samples.map(({ timestampMs, value }) => [Number(timestampMs) / 1000, value ?? 0]));
    return {
      name: names[name] ?? name,
      colour: colours[name] ?? "--service-1",
      values: times.map((time) => at.get(time) ?? null),
    };
  });
  return { times, lines };
}
