import { useQuery } from "@tanstack/react-query";
import { useMemo } from "react";
import { type IndexedAnalysis, indexAnalysisByRow } from "../trace/analysis";
import { type Trace, type TraceOutline, traceFromOutline } from "../trace/columns";
import { CLIENT_ERROR_FILTER, failureOrigin, hasFailedCall } from "../trace/failure";
import { containsFilter, equalsCondition, linksToFilter } from "../trace/filters";
import { LLM_SPAN_FILTER } from "../trace/llm/calls";
import { findNamesakes, splitNamesakes } from "../trace/namesakes";
import { flattenSpans, type OtlpTrace } from "../trace/span";
import { saveAs } from "../ui/save";
import { authHeaders, QueryApiError, queryApi, type RequestOptions, type ResponseMetadata } from "./queryApi";
import type { ParamsOf, ResponseOf } from "./types";

type TenantId = string | undefined;

const OUTLINE = "application/vnd.takt.outline+json";

/** Loads a trace, or its spans that match `q`. The OpenAPI document has no schema for an outline or for OTLP. */
const fetchTrace = <Body extends TraceOutline | { trace: OtlpTrace }>(
  params: ParamsOf<"v2/traces/{traceId}">,
  tenant: TenantId,
  options: RequestOptions,
) => queryApi("v2/traces/{traceId}", params, tenant, options) as Promise<Body & ResponseMetadata>;

/** Returns the query key of a result that is valid until the trace gets more spans. */
const traceQueryKey = (name: string, trace: Trace, tenant: TenantId) => [name, trace.id, trace.length, tenant];
const CACHE_UNTIL_TRACE_GROWS = { staleTime: Number.POSITIVE_INFINITY, structuralSharing: false };

/** Loads the outline of a trace. It has no spans if the trace does not exist. */
export const useTrace = (id: string, tenant: TenantId) =>
  useQuery({
    queryKey: ["trace", id, tenant],
    queryFn: async () => {
      const outline = await fetchTrace<TraceOutline>({ traceId: id }, tenant, { accept: OUTLINE });
      return { trace: traceFromOutline(id, outline), remarks: outline.remarks };
    },
    structuralSharing: false,
  });

/** Loads the critical path, self times, statistics by operation, serial calls and token totals. */
export const useTraceAnalysis = (trace: Trace, tenant: TenantId, enabled: boolean) =>
  useQuery({
    queryKey: traceQueryKey("analysis", trace, tenant),
    queryFn: async ({ signal }) =>
      indexAnalysisByRow(
        trace,
        await queryApi("v2/traces/{traceId}/analysis", { traceId: trace.id }, tenant, { signal }),
      ),
    enabled,
    ...CACHE_UNTIL_TRACE_GROWS,
  });

/** Loads the spans that match a TraceQL filter, with their attributes, events and links. */
export const useSpans = (trace: Trace, q: string, tenant: TenantId) =>
  useQuery({
    queryKey: [...traceQueryKey("spans", trace, tenant), q],
    queryFn: async ({ signal }) =>
      flattenSpans((await fetchTrace<{ trace: OtlpTrace }>({ traceId: trace.id, q }, tenant, { signal })).trace),
    ...CACHE_UNTIL_TRACE_GROWS,
  });

async function fetchSpanIds(trace: Trace, q: string, tenant: TenantId, signal: AbortSignal) {
  const { ids } = await fetchTrace<TraceOutline>({ traceId: trace.id, q }, tenant, { accept: OUTLINE, signal });
  return new Set(ids.match(/.{16}/g));
}

/** Separates services of the same name. The outline has no namespaces, so the analysis says which ones to ask for. */
export function useSplitNamesakes(trace: Trace, analysis: IndexedAnalysis | undefined, tenant: TenantId): Trace {
  const namesakes = useMemo(() => findNamesakes(analysis?.operations ?? []), [analysis]);
  const { data } = useQuery({
    queryKey: [...traceQueryKey("namesakes", trace, tenant), namesakes],
    queryFn: ({ signal }) =>
      Promise.all(
        namesakes.map(async (namesake) => {
          const q = `{ ${equalsCondition("resource.service.namespace", namesake.namespace)} }`;
          return { ...namesake, ids: await fetchSpanIds(trace, q, tenant, signal) };
        }),
      ),
    enabled: namesakes.length > 0,
    ...CACHE_UNTIL_TRACE_GROWS,
  });
  return useMemo(() => (data ? splitNamesakes(trace, data) : trace), [trace, data]);
}

/** Loads the IDs of the spans that match a TraceQL filter. */
const useSpanIds = (trace: Trace, q: string, tenant: TenantId, enabled: boolean) =>
  useQuery({
    queryKey: [...traceQueryKey("span IDs", trace, tenant), q],
    queryFn: ({ signal }) => fetchSpanIds(trace, q, tenant, signal),
    enabled,
    ...CACHE_UNTIL_TRACE_GROWS,
  });

/** Loads the IDs of the spans that contain `text` in an attribute. */
export const useSpansContaining = (trace: Trace, text: string, tenant: TenantId) =>
  useSpanIds(trace, containsFilter(text), tenant, text !== "");

export const useHasLlmSpans = (trace: Trace, tenant: TenantId, enabled: boolean) =>
  Boolean(useSpanIds(trace, LLM_SPAN_FILTER, tenant, enabled).data?.size);

/** Returns the row of the span in which the trace's failure began, or 0 if no span failed. */
export function useFailureOrigin(trace: Trace, tenant: TenantId): number {
  const mayHaveClientErrors = useMemo(() => hasFailedCall(trace), [trace]);
  const clientErrors = useSpanIds(trace, CLIENT_ERROR_FILTER, tenant, mayHaveClientErrors).data;
  return useMemo(() => failureOrigin(trace, clientErrors), [trace, clientErrors]);
}

/** Returns the time range in which to search for links to a trace: from an hour before its start to a day after it. */
export function linkSearchRange(trace: Trace) {
  const start = Number(trace.startUnixNanos / 1_000_000_000n);
  return { from: Math.max(1, start - 3600), to: start + 86_400 };
}

/** Searches for the spans that link to a trace, or only to one of its spans. */
export const useIncomingLinks = (trace: Trace, span: string | undefined, tenant: TenantId, enabled = true) =>
  useQuery({
    queryKey: ["incoming links", trace.id, span, tenant],
    queryFn: ({ signal }) => {
      const { from: start, to: end } = linkSearchRange(trace);
      const q = `${linksToFilter(trace.id, span)} | select(name, resource.service.name)`;
      return queryApi("search", { q, start, end, spss: 0 }, tenant, { signal });
    },
    // The panel mounts again for each selected span, and this search covers a day.
    refetchOnMount: false,
    retryOnMount: false,
    enabled,
  });

/** Loads the template of the link to logs, which is `console.logs_url` in the server's configuration. */
export const useLogsUrlTemplate = (tenant: TenantId) =>
  useQuery({
    queryKey: ["console settings"],
    queryFn: async () => {
      const response = await fetch("/console/settings.json", { headers: authHeaders(tenant), credentials: "omit" });
      if (!response.ok) throw new QueryApiError(response.status, await response.text());
      return (await response.json()) as ResponseOf<"/console/settings.json">;
    },
    staleTime: Number.POSITIVE_INFINITY,
  }).data?.logsUrl;

/** Saves the server's response byte for byte. `queryApi` would replace the characters that are unsafe to display. */
export async function downloadTrace(id: string, tenant: TenantId) {
  const headers = authHeaders(tenant);
  const response = await fetch(`/api/v2/traces/${encodeURIComponent(id)}`, { headers, credentials: "omit" });
  if (!response.ok) throw new QueryApiError(response.status, await response.text());
  saveAs(`trace-${id}.json`, "application/json", await response.blob());
}
