// Turns the responses of metrics queries into the data of charts.

import type { Attribute, TimeSeries } from "../../../api/queryApi";
import { formatCount } from "../../../format/quantity";
import { formatDuration } from "../../../format/time";
import { codeTokens } from "../../../traceql/tokens";
import { valueText } from "../../../traceql/values";
import { DURATION_INTRINSICS } from "../../../traceql/vocabulary.gen";
import type { HeatMapGrid } from "../../../ui/heatMapGrid";

/** The time range of a request and its step, in seconds. */
export type SteppedRange = { start: number; end: number; step: number };

export const formatNumber = (value: number) =>
  Math.abs(value) >= 1e4
    ? value.toLocaleString("en-US", { notation: "compact", maximumSignificantDigits: 3 })
    : Math.abs(value) >= 100
      ? formatCount(Math.round(value))
      : String(Number(value.toPrecision(3)));

export const formatSeconds = (value: number) => (value === 0 ? "0" : formatDuration(value * 1e9).replace(/\.0+ /, " "));

/** Returns `per 5 min` if the values of a metrics query grow with the length of a step, as counts and sums do. */
export const describeStep = (metric: string, seconds: number) =>
  codeTokens(metric).some(({ text }) => /^(?:count|sum|histogram)_over_time$/.test(text))
    ? `per ${seconds % 60 === 0 ? `${seconds / 60} min` : `${seconds} s`}`
    : undefined;

/** True if no span matched a metrics query. An ungrouped rate or count still has one series then, with only zeros. */
export function matchedNoSpans(metric: string, series: TimeSeries[]): boolean {
  const words = codeTokens(metric).map(({ text }) => text);
  const isPlainCount = /^(?:rate|count_over_time)\(\)$/.test(words.join(""));
  return series.every(({ samples = [] }) => isPlainCount && samples.every(({ value = 0 }) => value === 0));
}

export const isDurationField = (field: string | undefined) => DURATION_INTRINSICS.includes(field ?? "");

/** Returns the end of each step that overlaps the time range. The server aligns steps to multiples of their length. */
export function stepEnds({ start, end, step }: SteppedRange): number[] {
  const first = Math.floor(start / step) + 1;
  return Array.from({ length: Math.ceil(end / step) - first + 1 }, (_, at) => (first + at) * step);
}

/** Returns the value of a series at each time, or null where it has no sample. */
export function valuesAt(times: number[], { samples = [] }: TimeSeries): (number | null)[] {
  // JSON has NaN and the infinities as strings.
  const byTime = new Map(samples.map(({ timestampMs, value = 0 }) => [Number(timestampMs) / 1000, Number(value)]));
  return times.map((time) => byTime.get(time) ?? Number.NaN).map((value) => (Number.isFinite(value) ? value : null));
}

/** Returns the labels that come from the query's `by` clause. */
export const groupLabels = ({ labels = [] }: { labels?: Attribute[] }) =>
  labels.map(({ key = "", value = {} }) => ({ key, value })).filter(({ key }) => key !== "p" && !key.startsWith("__"));

export function seriesName(series: TimeSeries): string {
  const quantile = series.labels?.find(({ key }) => key === "p")?.value;
  const names = groupLabels(series).map(({ value }) => valueText(value));
  if (quantile) names.push(`p${Number((100 * Number(quantile.doubleValue ?? 0)).toPrecision(6))}`);
  return names.join(" · ") || "all spans";
}

/** The colour tokens of the usual percentiles, which are the same on all pages. */
export const PERCENTILE_COLOURS = { p50: "--service-1", p95: "--service-2", p99: "--service-3" } as const;

/** Returns the colour tokens of named lines. The usual percentiles keep their colours, and the other lines get the rest in order. */
export function lineColours(names: readonly string[], colours: number): string[] {
  const fixed = names.map((name) => Object.entries(PERCENTILE_COLOURS).find(([key]) => key === name)?.[1]);
  const free = Array.from({ length: colours }, (_, at) => `--service-${at + 1}`).filter(
    (colour) => !fixed.some((used) => used === colour),
  );
  return fixed.map((colour) => colour ?? free.shift() ?? "--line");
}

/** The largest power of two that is a finite number. */
const MAX_POWER = 1023;

/** Returns the upper bound of a histogram's bucket. */
export const bucketUpperBound = ({ labels }: { labels?: Attribute[] }) =>
  Number(labels?.find(({ key }) => key === "__bucket")?.value?.doubleValue ?? 0);

/**
 * Builds a heat map from the series of `histogram_over_time(field)`. Returns nothing if they count no spans.
 * Each row ends at a power of two, as the buckets do. The finer buckets of a precise histogram share rows.
 * The axis is logarithmic, so all values up to zero, and durations up to a nanosecond, share a row below the others.
 */
export function toHeatMapGrid(steps: SteppedRange, series: TimeSeries[], field: string): HeatMapGrid | undefined {
  const times = stepEnds(steps);
  // Durations are bucketed in nanoseconds, but reported in seconds.
  const unit = isDurationField(field) ? 1e-9 : 1;
  const counted = series
    .map((one) => ({ upper: bucketUpperBound(one) / unit, values: valuesAt(times, one) }))
    .filter(({ values }) => values.some(Boolean));

  const isOnAxis = (upper: number) => upper > (isDurationField(field) ? 1.01 : 0);
  const powerOf = (upper: number) => Math.min(Math.ceil(Math.log2(upper) - 1e-9), MAX_POWER);
  const onAxis = counted.filter(({ upper }) => isOnAxis(upper)).map(({ upper }) => powerOf(upper));
  const belowAxis = onAxis.length > 0 ? Math.min(...onAxis) - 1 : 0;
  const buckets = counted.map(({ upper, values }) => ({ power: isOnAxis(upper) ? powerOf(upper) : belowAxis, values }));
  if (buckets.length === 0) return undefined;
  const powers = buckets.map(({ power }) => power);
  const lowest = Math.min(...powers);
  const rows = Math.max(...powers) - lowest + 1;
  const counts = Array.from({ length: rows }, (_, row) => {
    const inRow = buckets.filter(({ power }) => power === lowest + row);
    return times.map((_, at) => inRow.reduce((sum, { values }) => sum + (values[at] ?? 0), 0));
  });
  const bounds = Array.from({ length: rows + 1 }, (_, row) => unit * 2 ** (lowest + row - 1));
  return { start: times[0]! - steps.step, step: steps.step, columns: times.length, bounds, counts };
}

/** Returns the TraceQL literal of a duration in seconds, to three significant digits. */
export function durationLiteral(seconds: number): string {
  const [scale, unit] = seconds >= 1 ? [1, "s"] : seconds >= 1e-3 ? [1e3, "ms"] : [1e6, "us"];
  return `${Number((seconds * scale).toPrecision(3))}${unit}`;
}
