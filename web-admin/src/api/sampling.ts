import { useQuery } from "@tanstack/react-query";
import { delay } from "./delay";
import { queryApi } from "./queryApi";
import { useServesTenantTraces } from "./traceTenant";

/**
 * The sampling decision for a trace, and how the current policies would treat a similar trace. Times are Unix seconds,
 * and shares range from 0 to 1.
 */
export type SamplingDecision = {
  traceID: string;
  /** `unknown` means that Takt never acknowledged the trace, or that its retention as a dropped trace has ended. */
  outcome: "kept" | "dropped" | "waiting" | "refused" | "unknown";
  /** When and why spans were rejected. If the outcome is not `refused`, Takt rejected only some spans. */
  refused?: { at: number; reason: string };
  /** The revision of the policies that decided. */
  version?: number;
  /** The time of the decision. Absent if no policy applied. */
  decidedAt?: number;
  /** The policy that decided. Absent if the trace was dropped because no policy kept it. A deleted one has no name. */
  policy?: { id: number; name?: string };
  /** The sample rate of traces like this one. */
  share?: number;
  trace?: {
    rootServiceName?: string;
    rootTraceName?: string;
    startTimeUnixNano?: string;
    durationMs?: number;
    spanCount: number;
    errorCount?: number;
    /** Number of spans that arrived after the decision. */
    lateSpans?: number;
    /** Number of spans whose parent never arrived. */
    missingParents?: number;
    hasRoot?: boolean;
  };
  /** Whether the trace was dropped and later restored. */
  restored?: boolean;
  /** Whether `policy` restored the trace because of a late span. */
  revived?: boolean;
  /** The time until which a dropped trace can be viewed and restored. */
  keptUntil?: number;
  policies?: PolicyEffect[];
};
export type PolicyEffect = {
  id: number;
  name: string;
  /** `adapt` means that the decision depends on other traffic, so there is no `share`. */
  effect: "keep" | "drop" | "pass" | "adapt";
  share?: number;
  isShadow?: boolean;
};

const POLL_MS = 2_000;

export const decisionQueryKey = (trace: string) => ["fate", trace];

/** Loads the sampling decision for a trace, and polls while the decision is pending. */
export const useSamplingDecision = (trace: string, tenant: string | undefined) =>
  useQuery({
    queryKey: [...decisionQueryKey(trace), tenant],
    queryFn: () => queryApi<SamplingDecision>(`sampling/explain/${encodeURIComponent(trace)}`, {}, tenant),
    refetchInterval: ({ state }) => state.data?.outcome === "waiting" && POLL_MS,
  });

/** Restores a dropped trace permanently. */
export const restoreTrace = (trace: string, tenant: string | undefined) =>
  queryApi<{ traces: number; spans: number }>(`sampling/restore/${encodeURIComponent(trace)}`, {}, tenant, {
    body: new Uint8Array(),
  });

/** Returns those of `ids` that sampling dropped and that are now among the kept traces too. */
export async function findRestoredTraces(ids: string[], tenant: string | undefined, signal: AbortSignal) {
  const body = new URLSearchParams({ ids: ids.join() });
  const { traces } = await queryApi<{ traces: SamplingDecision[] }>("sampling/decisions", {}, tenant, { body, signal });
  return ids.filter((_, at) => traces[at]?.restored);
}

type TrafficVolume = { traces: number; spans: number; bytes: number };

/** The result of a backtest: what a set of policies would have kept in a time range. */
export type BacktestResult = {
  /** All traffic in the time range. */
  seen: TrafficVolume;
  kept: TrafficVolume;
  /** The traffic that the current policies keep. */
  now: TrafficVolume;
  /** Traces with a failed span. */
  errors: { traces: number; kept: number };
  /** Distinct sets of calls. */
  patterns: { seen: number; kept: number };
  /** Trace counts by root service and name, most frequent first. At most 100 entries. */
  kinds?: { rootServiceName?: string; rootTraceName?: string; traces: number; kept: number }[];
  /**
   * Trace counts by policy. `alone` counts the traces that no other policy keeps. Only a shadow policy has `would`,
   * the traces that it would keep or drop.
   */
  policies?: { name: string; kept: number; alone: number; dropped: number; would?: number }[];
  /** The fraction of traces that the backtest read. The counts are scaled up to all traces. */
  share: number;
};

/** The sampling decisions of one UTC day. A trace counts only for the policy that decided it. */
export type DailySamplingStats = {
  start: number;
  traces: number;
  kept: number;
  policies?: { id: number; effect: "kept" | "dropped" | "would_keep" | "would_drop"; traces: number }[];
};

/** Delay in milliseconds before a row loads its data, so that rows that are only scrolled past send no request. */
const SCROLL_DELAY_MS = 150;
/** Decisions are not in the control log, so no live update announces them. */
const STATS_REFRESH_MS = 15_000;

type SamplingHistory = {
  /** Today and yesterday, newest first. Days without traces are omitted. */
  days?: DailySamplingStats[];
  /** Reasons why the counts may be too low. */
  missing?: string[];
};

/** Loads a tenant's sampling statistics for today and yesterday. */
export const useDailySamplingStats = (tenant: string, enabled = true) =>
  useQuery({
    enabled: useServesTenantTraces(tenant) && enabled,
    queryKey: ["days", tenant],
    queryFn: async ({ signal }) => {
      await delay(SCROLL_DELAY_MS, signal);
      return queryApi<SamplingHistory>("sampling/days", {}, tenant, { signal });
    },
    refetchInterval: STATS_REFRESH_MS,
    retry: false,
  });

/** A detected anomaly, and the policy that keeps more traces because of it. */
export type Anomaly = {
  policy: { id: number; name: string };
  symptom: string;
  service: string;
  operation: string;
  why: string;
  since: number;
  until: number;
};
