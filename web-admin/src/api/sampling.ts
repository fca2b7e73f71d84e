import { useQuery } from "@tanstack/react-query";
import { rest } from "./rest";
import { ask } from "./tempo";
import { useHasTraces } from "./whose";

/** What became of a trace, and what the policies of today do with one like it. Times are Unix seconds; shares go from 0 to 1. */
export type Fate = {
  traceID: string;
  /** `unknown`: never acknowledged here, or dropped longer ago than such traces are kept. */
  outcome: "kept" | "dropped" | "waiting" | "refused" | "unknown";
  /** Beside another outcome: some of its spans were. */
  refused?: { at: number; reason: string };
  /** The revision of the policies that decided. */
  version?: number;
  /** Absent if no policy had a say. */
  decidedAt?: number;
  /** Who decided; absent from a dropped one that nobody kept. One that was deleted has no name. */
  policy?: { id: number; name?: string };
  /** So many of the traces like this one are kept. */
  share?: number;
  trace?: {
    rootServiceName?: string;
    rootTraceName?: string;
    startTimeUnixNano?: string;
    durationMs?: number;
    spanCount: number;
    errorCount?: number;
    /** Spans that came after it was decided. */
    lateSpans?: number;
    /** Spans whose parent never came. */
    missingParents?: number;
    hasRoot?: boolean;
  };
  /** It was dropped, and somebody brought it back. */
  restored?: boolean;
  /** It was `policy` that did, because of a late span. */
  revived?: boolean;
  /** Until then a dropped one can be looked at and brought back. */
  keptUntil?: number;
  policies?: Says[];
};
export type Says = {
  id: number;
  name: string;
  /** `adapt`: keeps such traces or not, by what else comes, and so has no share. */
  effect: "keep" | "drop" | "pass" | "adapt";
  share?: number;
  isShadow?: boolean;
};

const AGAIN = 2_000;

export const fateKey = (trace: string) => ["fate", trace];

/** What became of a trace; asked again as long as that is open. */
export const useFate = (trace: string, tenant: string | undefined) =>
  useQuery({
    queryKey: [...fateKey(trace), tenant],
    queryFn: () => ask<Fate>(`sampling/explain/${encodeURIComponent(trace)}`, {}, tenant),
    refetchInterval: ({ state }) => state.data?.outcome === "waiting" && AGAIN,
  });

/** Brings a dropped trace back for good. */
export const restore = (trace: string, tenant: string | undefined) =>
  ask<{ traces: number; spans: number }>(`sampling/restore/${encodeURIComponent(trace)}`, {}, tenant, {
    body: new Uint8Array(),
  });

type Amount = { traces: number; spans: number; bytes: number };

/** What policies would have kept of a time. */
export type Simulated = {
  /** All there was. */
  seen: Amount;
  kept: Amount;
  /** What the policies that are in force keep. */
  now: Amount;
  /** Traces with a failed span. */
  errors: { traces: number; kept: number };
  /** Distinct sets of calls. */
  patterns: { seen: number; kept: number };
  /** By how many there are, at most 100. */
  kinds?: { rootServiceName?: string; rootTraceName?: string; traces: number; kept: number }[];
  /** `alone`: kept by no other. */
  policies?: { name: string; kept: number; alone: number }[];
  /** Which part of the traces was looked at; the numbers are scaled up to all. */
  share: number;
};

/** What was decided from a midnight on, UTC. A trace counts for the one policy that decided it. */
export type Day = {
  start: number;
  traces: number;
  kept: number;
  policies?: { id: number; effect: "kept" | "dropped" | "would_keep" | "would_drop"; traces: number }[];
};

/** Milliseconds in which a row that is only scrolled past is out of sight again. */
const PASSING = 150;

/** Today and yesterday, as far as traces came. */
export const useDays = (tenant: string, enabled = true) =>
  useQuery({
    enabled: useHasTraces(tenant) && enabled,
    queryKey: ["days", tenant],
    queryFn: async ({ signal }) => {
      await rest(PASSING, signal);
      return (await ask<{ days?: Day[] }>("sampling/days", {}, tenant, { signal })).days ?? [];
    },
    retry: false,
  });

/** Something unusual, and the policy that keeps more because of it. */
export type Anomaly = {
  policy: { id: number; name: string };
  symptom: string;
  service: string;
  operation: string;
  why: string;
  since: number;
  until: number;
};
