import { useQuery } from "@tanstack/react-query";
import { delay } from "./delay";
import { queryApi } from "./queryApi";
import { useServesTenantTraces } from "./traceTenant";
import type { Schemas } from "./types";

export type SamplingDecision = Schemas["SamplingExplanation"];
export type PolicyEffect = Schemas["ExplainedPolicyVote"];

const POLL_MS = 2_000;

export const decisionQueryKey = (trace: string) => ["fate", trace];

/** Loads the sampling decision for a trace, and polls while the decision is pending. */
export const useSamplingDecision = (trace: string, tenant: string | undefined) =>
  useQuery({
    queryKey: [...decisionQueryKey(trace), tenant],
    queryFn: () => queryApi("sampling/explain/{traceId}", { traceId: trace }, tenant),
    refetchInterval: ({ state }) => state.data?.outcome === "waiting" && POLL_MS,
  });

/** Restores a dropped trace permanently. */
export const restoreTrace = (trace: string, tenant: string | undefined) =>
  queryApi("sampling/restore/{traceId}", { traceId: trace }, tenant, { body: new Uint8Array() });

/** Returns those of `ids` that sampling dropped and that are now among the kept traces too. */
export async function findRestoredTraces(ids: string[], tenant: string | undefined, signal: AbortSignal) {
  const { traces } = await queryApi("sampling/decisions", { ids: ids.join() }, tenant, { asForm: true, signal });
  return ids.filter((_, at) => traces[at]?.restored);
}

export type BacktestResult = Schemas["BacktestReport"];

export type DailySamplingStats = Schemas["DailySamplingCounts"];

/** Delay in milliseconds before a row loads its data, so that rows that are only scrolled past send no request. */
const SCROLL_DELAY_MS = 150;
/** Decisions are not in the control log, so no live update announces them. */
const STATS_REFRESH_MS = 15_000;

/** Loads a tenant's sampling statistics for today and yesterday. */
export const useDailySamplingStats = (tenant: string, enabled = true) =>
  useQuery({
    enabled: useServesTenantTraces(tenant) && enabled,
    queryKey: ["days", tenant],
    queryFn: async ({ signal }) => {
      await delay(SCROLL_DELAY_MS, signal);
      return queryApi("sampling/days", {}, tenant, { signal });
    },
    refetchInterval: STATS_REFRESH_MS,
    retry: false,
  });

export type Anomaly = Schemas["DetectedAnomaly"];
