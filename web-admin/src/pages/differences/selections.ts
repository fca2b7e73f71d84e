// The selections that the page offers, and the searches that its results link to.

import { queryApi } from "../../api/queryApi";
import { addConditions, filterConditions, withConditions } from "../../traceql/filter";
import { parseQuery, printQuery, type Query, spanFilterOnly } from "../../traceql/query";
import { inEnvironment } from "../traces/environment";
import { durationLiteral } from "../traces/explore/series";
import { rangeBounds, rangeFromSearch, readTracesSearch, type TracesSearch } from "../traces/range";
import type { DifferencesSearch } from "./search";
import type { AttributeCondition, AttributeDifference } from "./useProgressiveRanking";

/** Matches a condition that only compares the status, such as `status != error` or `(status = ok || status = unset)`. */
const TESTS_STATUS = /^\(?(?:\s*(?:span:)?status\s*!?=\s*\w+\s*(?:\|\|)?)+\)?$/;

/** A percentile can be 2.5 % too high, and then selects nothing if the slow requests all end at one timeout. */
const BELOW_ESTIMATE = 0.97;

const IS_ROOT = "nestedSetParent < 0";
const NEARLY_ALL = 0.9;

/** The query matches no spans from which to select. */
export class NoSpansError extends Error {}

export type SpanSelection = { q: string; selection: string };

/** Returns the part of the page's query that matches spans. */
export const baseSpanQuery = ({ q = "{ }" }: DifferencesSearch) => spanFilterOnly(parseQuery(q));

export const comparesRootSpans = (search: DifferencesSearch) =>
  filterConditions(baseSpanQuery(search)).includes(IS_ROOT);

/** Removes a condition on the status from the query, because the errors need other spans to be compared with. */
export function selectErrors(search: DifferencesSearch): SpanSelection {
  const spans = baseSpanQuery(search);
  const others = filterConditions(spans).filter((condition) => !TESTS_STATUS.test(condition));
  return { q: printQuery(withConditions(spans, others)), selection: "{ status = error }" };
}

/**
 * Selects the slowest 5 % of the requests: the root spans, or the server spans if the query matches no roots.
 * A comparison of all spans would only show that requests take longer than the calls that they make.
 */
export async function selectSlowestRequests(search: DifferencesSearch): Promise<SpanSelection> {
  const spans = baseSpanQuery(search);
  for (const requests of [addConditions(spans, IS_ROOT), addConditions(spans, "kind = server"), spans]) {
    const q = printQuery({ ...requests, metric: "quantile_over_time(duration, 0.95)" });
    const params = { q: inEnvironment(q, search), ...rangeBounds(rangeFromSearch(search)) };
    const { series } = await queryApi("metrics/query", params, search.tenant);
    const seconds = Number(series?.[0]?.value);
    if (!seconds) continue;
    return { q: printQuery(requests), selection: `{ duration > ${durationLiteral(seconds * BELOW_ESTIMATE)} }` };
  }
  throw new NoSpansError();
}

/**
 * Returns the span name or kind that nearly all selected spans have, if it is the top difference. Such a result often only shows
 * that the spans are compared with other operations, such as their own database calls.
 */
export function dominantOperation([top]: readonly AttributeDifference[]): AttributeCondition | undefined {
  // If no other span has the value, a narrower comparison would have no baseline.
  if (!top || top.selection.fraction < NEARLY_ALL || top.baseline.fraction === 0) return undefined;
  const values = [top, ...(top.equivalent ?? [])].filter(({ match }) => match === "value");
  return values.find(({ attribute }) => attribute === "name") ?? values.find(({ attribute }) => attribute === "kind");
}

/** Narrows `spans` down to those that meet `condition`, or else to those in the traces that `query` finds. */
const narrowSpans = (spans: Query, condition: string, query: string | undefined) =>
  printQuery(query ? { ...spans, stages: [`(${query})`, ...spans.stages] } : addConditions(spans, condition));

/** Returns the search for all compared spans that meet `condition`, or else for those that `query` finds. */
export const searchWithCondition = (search: DifferencesSearch, condition: string, query?: string): TracesSearch => ({
  ...readTracesSearch(search),
  q: narrowSpans(baseSpanQuery(search), condition, query),
});

/** Returns the search for the selected spans that meet `condition`, or else for those that `query` finds. */
export function selectionSearchWithCondition(
  search: DifferencesSearch,
  condition: string,
  query?: string,
): TracesSearch {
  const { selection = "{ }", selectionFrom: from, selectionTo: to } = search;
  const selected = addConditions(baseSpanQuery(search), ...filterConditions(parseQuery(selection)));
  return {
    ...readTracesSearch(from === undefined ? search : { ...search, from, to }),
    q: narrowSpans(selected, condition, query),
  };
}
