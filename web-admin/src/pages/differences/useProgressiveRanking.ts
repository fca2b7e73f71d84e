import { useInfiniteQuery, useQueryClient } from "@tanstack/react-query";
import { useEffect, useState } from "react";
import { queryApi } from "../../api/queryApi";
import type { Schemas } from "../../api/types";
import { printQuery } from "../../traceql/query";
import { inEnvironment } from "../traces/environment";
import { rangeBounds, rangeFromSearch } from "../traces/range";
import type { DifferencesSearch } from "./search";
import { baseSpanQuery } from "./selections";

export type FractionEstimate = Schemas["FractionWithInterval"];
export type AttributeCondition = Schemas["SpanProperty"];
export type AttributeDifference = Schemas["AttributeDifference"];
export type DifferencesResponse = Schemas["AttributeDifferences"];

const FIRST_SAMPLE = 1_000_000;
const GROWTH = 4;
/** Beyond this many spans, the user decides whether to read more. */
const AUTOMATIC_SPANS = 16_000_000;
const MAX_SAMPLE = 2 ** 32 - 1;
const ALL_SPANS = 0;

function nextSampleSize({ sample }: DifferencesResponse): number | undefined {
  if (!sample) return undefined;
  return sample.spans * GROWTH > MAX_SAMPLE ? ALL_SPANS : sample.spans * GROWTH;
}

/** Requests ever larger samples, and returns the latest ranking. The caller must remount when `search` changes. */
export function useProgressiveRanking(search: DifferencesSearch) {
  const { selection, selectionFrom: selectionStart, selectionTo: selectionEnd, tenant } = search;
  // Every round has the same time range, so that the server can reuse what it has counted.
  const [range] = useState(() => rangeBounds(rangeFromSearch(search)));
  const [maxSpans, setMaxSpans] = useState(AUTOMATIC_SPANS);
  const q = inEnvironment(printQuery(baseSpanQuery(search)), search);
  const params = { q, selection, selectionStart, selectionEnd, ...range };
  const queryKey = ["differences", params, tenant];
  const { data, failureReason, isError, isFetching, fetchNextPage } = useInfiniteQuery({
    queryKey,
    queryFn: ({ pageParam, signal }) =>
      queryApi("differences", { ...params, sampleSpans: pageParam }, tenant, { signal }),
    initialPageParam: FIRST_SAMPLE,
    getNextPageParam: nextSampleSize,
    maxPages: 1,
    staleTime: Number.POSITIVE_INFINITY,
  });
  const ranked = data?.pages.at(-1);
  const readSpans = ranked?.sample?.spans;
  const wantsMore = readSpans !== undefined && readSpans < maxSpans && !isError;
  useEffect(() => {
    if (wantsMore && readSpans !== undefined) void fetchNextPage({ cancelRefetch: false });
  }, [wantsMore, readSpans, fetchNextPage]);
  const queries = useQueryClient();
  return {
    ranked,
    error: failureReason,
    isRefining: wantsMore || isFetching,
    stop() {
      setMaxSpans(0);
      void queries.cancelQueries({ queryKey });
    },
    readAll() {
      setMaxSpans(Number.POSITIVE_INFINITY);
      void fetchNextPage();
    },
  };
}
