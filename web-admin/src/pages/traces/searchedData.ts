import { formatRangeInZone, type TimeZone } from "../../format/timeZone";
import { hintValue, parseQuery } from "../../traceql/query";
import { chosenEnvironment } from "./environment";
import { formatSince, rangeFromSearch, type TimeRange, type TracesSearch } from "./range";

/** The data that a request has read. Without a range or an environment, it has read all of them. */
export type SearchedData = {
  range?: TimeRange | undefined;
  environment?: string | undefined;
  traces: "kept" | "dropped" | "both";
};

/** Returns the data that a page's report reads. Reports ignore the hint `dropped`. */
export const searchedByReport = (search: TracesSearch): SearchedData => ({
  range: rangeFromSearch(search),
  environment: chosenEnvironment(search),
  traces: "kept",
});

/** Returns the data that a page's TraceQL query reads. */
export const searchedByQuery = (search: TracesSearch): SearchedData => ({
  ...searchedByReport(search),
  traces: hintValue(parseQuery(search.q ?? ""), "dropped") === "true" ? "dropped" : "kept",
});

const TRACES = {
  kept: "without traces that sampling dropped",
  dropped: "but only traces that sampling dropped",
  both: "including traces that sampling dropped",
};

function describeRange(range: TimeRange | undefined, zone: TimeZone): string {
  if (!range) return "all stored traces";
  if ("from" in range) return formatRangeInZone(range.from, range.to, zone);
  return `the last ${formatSince(range.since).replace(/^1 (?=hour|day)/, "")}`;
}

/** `Searched the last hour in all environments, without traces that sampling dropped.` */
export function describeSearched({ range, environment, traces }: SearchedData, zone: TimeZone): string {
  const where = environment === undefined ? "all environments" : `the environment “${environment}”`;
  return `Searched ${describeRange(range, zone)} in ${where}, ${TRACES[traces]}.`;
}
