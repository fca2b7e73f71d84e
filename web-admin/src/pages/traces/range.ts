import { formatExactDuration } from "../../format/duration";
import { secondsToNanos } from "../../format/time";
import { integerParam, searchParser, textParam } from "../searchParams";

/** A time range: the last `since` seconds, or a fixed range in Unix seconds. */
export type TimeRange = { since: string } | { from: number; to: number };
export type TracesSearch = ReturnType<typeof parseTraceParams>;

/** The value of the parameter `environment` after the user has chosen all environments. */
export const ALL_ENVIRONMENTS = "*";

export const RANGE_PRESETS = [
  ["900", "15 min"],
  ["3600", "1 hour"],
  ["21600", "6 hours"],
  ["86400", "1 day"],
] as const;
export const MORE_PRESETS = [
  ["300", "5 min"],
  ["1800", "30 min"],
  ["10800", "3 hours"],
  ["43200", "12 hours"],
  ["259200", "3 days"],
  ["604800", "7 days"],
] as const;
const STEPS = 90;
const ROLLUP_CELL_SECONDS = [3600, 600, 60];
/** An aligned range has at least this many cells, so that aligning it shifts it only a little. */
const MIN_CELLS = 24;
/** The latest time that the query API accepts, because it uses 32-bit seconds. */
export const MAX_UNIX_SECONDS = 2 ** 32 - 1;

const sinceParam = (value: unknown) => (/^[1-9]\d{0,8}$/.test(String(value)) ? String(value) : undefined);
const parseTraceParams = searchParser({
  q: textParam,
  since: sinceParam,
  from: integerParam,
  to: integerParam,
  tenant: textParam,
  environment: textParam,
});

export function readTracesSearch(search: Record<string, unknown>): TracesSearch {
  const { from, to, since, ...rest } = parseTraceParams(search);
  return from !== undefined && to !== undefined && from < to && to <= MAX_UNIX_SECONDS
    ? { ...rest, since: undefined, from, to }
    : { ...rest, since, from: undefined, to: undefined };
}

export const rangeFromSearch = ({ since = "3600", from, to }: TracesSearch): TimeRange =>
  from !== undefined && to !== undefined ? { from, to } : { since };

/** Formats the length of a relative range: `15 min`, `3 days`. */
export const formatSince = (seconds: string): string =>
  [...RANGE_PRESETS, ...MORE_PRESETS].find(([since]) => since === seconds)?.[1] ??
  formatExactDuration(secondsToNanos(Number(seconds)));

/** Returns the search parameters for a range. Spread them over the current ones to replace the range. */
export const rangeParams = (range: TimeRange) => ({ since: undefined, from: undefined, to: undefined, ...range });

/** Returns the start and end of a range in Unix seconds, for the query API. */
export function rangeBounds(range: TimeRange): { start: number; end: number } {
  if ("from" in range) return { start: range.from, end: range.to };
  const end = Math.ceil(Date.now() / 1000);
  return { start: end - Number(range.since), end };
}

/** Returns the length of the longest rollup cell that is at most `seconds` long, or 1. Whole cells need no scan. */
const rollupCellSeconds = (seconds: number) => ROLLUP_CELL_SECONDS.find((cell) => cell <= seconds) ?? 1;

/** Like `rangeBounds`, but a long relative range ends with the current rollup cell, so that coarse rollups can answer it. */
export function alignedRangeBounds(range: TimeRange): { start: number; end: number } {
  const { start, end } = rangeBounds(range);
  const cell = "from" in range ? 1 : rollupCellSeconds((end - start) / MIN_CELLS);
  const shift = cell > 60 ? cell * Math.ceil(end / cell) - end : 0;
  return { start: start + shift, end: end + shift };
}

/** Seconds from one point of a chart to the next. Steps above half a rollup cell are whole cells. */
export function chartStepSeconds(range: TimeRange): number {
  const { start, end } = rangeBounds(range);
  const seconds = Math.max(1, Math.ceil((end - start) / STEPS));
  const cell = rollupCellSeconds(2 * seconds - 1);
  return cell * Math.ceil(seconds / cell);
}
