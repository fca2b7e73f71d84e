import { reads, text, whole } from "../address";

/** A time range: the last `since` seconds, or a fixed range in Unix seconds. */
export type Range = { since: string } | { from: number; to: number };
export type TracesSearch = ReturnType<typeof words>;

export const LAST = [
  ["900", "15 min"],
  ["3600", "1 hour"],
  ["21600", "6 hours"],
  ["86400", "1 day"],
] as const;
const STEPS = 90;
/** The latest time that the query API accepts, because it uses 32-bit seconds. */
export const LAST_SECOND = 2 ** 32 - 1;

const ago = (value: unknown) => (/^[1-9]\d{0,8}$/.test(String(value)) ? String(value) : undefined);
const words = reads({ q: text, since: ago, from: whole, to: whole, tenant: text });

export function readSearch(search: Record<string, unknown>): TracesSearch {
  const { from, to, since, ...rest } = words(search);
  return from !== undefined && to !== undefined && from < to && to <= LAST_SECOND
    ? { ...rest, since: undefined, from, to }
    : { ...rest, since, from: undefined, to: undefined };
}

export const rangeOf = ({ since = "3600", from, to }: TracesSearch): Range =>
  from !== undefined && to !== undefined ? { from, to } : { since };

/** Returns the search parameters for a range. Spread them over the current ones to replace the range. */
export const rangeParams = (range: Range) => ({ since: undefined, from: undefined, to: undefined, ...range });

/** Returns the start and end of a range in Unix seconds, for the query API. */
export function bounds(range: Range): { start: number; end: number } {
  if ("from" in range) return { start: range.from, end: range.to };
  const end = Math.ceil(Date.now() / 1000);
  return { start: end - Number(range.since), end };
}

/** Seconds from one point of a chart to the next. Longer steps are whole minutes, so that the server can use rollups. */
export function step(range: Range): number {
  const { start, end } = bounds(range);
  const seconds = Math.max(1, Math.ceil((end - start) / STEPS));
  return seconds > 30 ? 60 * Math.ceil(seconds / 60) : seconds;
}
