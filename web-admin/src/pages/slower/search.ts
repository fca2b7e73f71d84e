import { reads, text, whole } from "../address";
import { bounds, LAST_SECOND, rangeOf, readSearch } from "../traces/range";

const readBaseline = reads({ baselineQ: text, baselineFrom: whole, baselineTo: whole, baselineOffset: whole });

export const NO_BASELINE = {
  baselineQ: undefined,
  baselineFrom: undefined,
  baselineTo: undefined,
  baselineOffset: undefined,
};

/** Reads the parameters of `/slower`. `baselineOffset` is the number of seconds by which the baseline precedes the time range. */
export function readSlowerSearch(
  search: Record<string, unknown>,
): ReturnType<typeof readSearch> & ReturnType<typeof readBaseline> {
  const baseline = readBaseline(search);
  const { baselineFrom: from = 0, baselineTo: to = 0 } = baseline;
  const isValid = 0 < from && from < to && to <= LAST_SECOND;
  return {
    ...readSearch(search),
    ...baseline,
    ...(isValid ? { baselineOffset: undefined } : { baselineFrom: undefined, baselineTo: undefined }),
  };
}
export type SlowerSearch = ReturnType<typeof readSlowerSearch>;

/** A time range in Unix seconds. */
export type Period = { start: number; end: number };
export type Periods = { baseline: Period; current: Period };

/** Returns the time ranges to compare. */
export function periodsOf(search: SlowerSearch): Periods {
  const current = bounds(rangeOf(search));
  const { baselineFrom, baselineTo, baselineQ } = search;
  if (baselineFrom && baselineTo) return { current, baseline: { start: baselineFrom, end: baselineTo } };
  const offset = search.baselineOffset ?? (baselineQ ? 0 : current.end - current.start);
  // The API reads a time of zero as absent.
  return { current, baseline: { start: Math.max(1, current.start - offset), end: Math.max(2, current.end - offset) } };
}
