import { useQuery } from "@tanstack/react-query";
import { type Analysis, byRow } from "../trace/analysis";
import { columns, type Outline, type Trace } from "../trace/columns";
import { containsFilter, linksTo } from "../trace/filters";
import { LLM_SPANS } from "../trace/llm/calls";
import { type Attribute, type Otlp, spansOf } from "../trace/span";
import { saveAs } from "../ui/save";
import { session } from "./session";
import { ask, Refused } from "./tempo";

type Tenant = string | undefined;

const OUTLINE = "application/vnd.takt.outline+json";
const path = (id: string) => `v2/traces/${encodeURIComponent(id)}`;

/** Returns the query key of a result that is valid until the trace gets more spans. */
const keyOf = (name: string, trace: Trace, tenant: Tenant) => [name, trace.id, trace.length, tenant];
const UNTIL_IT_GROWS = { staleTime: Number.POSITIVE_INFINITY, structuralSharing: false };

/** Loads the outline of a trace. It has no spans if the trace does not exist. */
export const useTrace = (id: string, tenant: Tenant) =>
  useQuery({
    queryKey: ["trace", id, tenant],
    queryFn: async () => {
      const outline = await ask<Outline>(path(id), {}, tenant, { accept: OUTLINE });
      return { trace: columns(id, outline), remarks: outline.remarks };
    },
    structuralSharing: false,
  });

/** Loads the critical path, self times, statistics by operation, serial calls and token totals. */
export const useAnalysis = (trace: Trace, tenant: Tenant, enabled: boolean) =>
  useQuery({
    queryKey: keyOf("analysis", trace, tenant),
    queryFn: async ({ signal }) =>
      byRow(trace, await ask<Analysis>(`${path(trace.id)}/analysis`, {}, tenant, { signal })),
    enabled,
    ...UNTIL_IT_GROWS,
  });

/** Loads the spans that match a TraceQL filter, with their attributes, events and links. */
export const useSpans = (trace: Trace, q: string, tenant: Tenant) =>
  useQuery({
    queryKey: [...keyOf("spans", trace, tenant), q],
    queryFn: async ({ signal }) =>
      spansOf((await ask<{ trace: Otlp }>(path(trace.id), { q }, tenant, { signal })).trace),
    ...UNTIL_IT_GROWS,
  });

/** Loads the IDs of the spans that match a TraceQL filter. */
const useSpanIds = (trace: Trace, q: string, tenant: Tenant, enabled: boolean) =>
  useQuery({
    queryKey: [...keyOf("span IDs", trace, tenant), q],
    queryFn: async ({ signal }) => {
      const { ids } = await ask<Outline>(path(trace.id), { q }, tenant, { accept: OUTLINE, signal });
      return new Set(ids.match(/.{16}/g));
    },
    enabled,
    ...UNTIL_IT_GROWS,
  });

/** Loads the IDs of the spans that contain `text` in an attribute. */
export const useSpansContaining = (trace: Trace, text: string, tenant: Tenant) =>
  useSpanIds(trace, containsFilter(text), tenant, text !== "");

export const useHasLlmSpans = (trace: Trace, tenant: Tenant, enabled: boolean) =>
  Boolean(useSpanIds(trace, LLM_SPANS, tenant, enabled).data?.size);

type LinkingTraces = {
  traces?: { traceID: string; spanSet?: { spans?: { spanID: string; name?: string; attributes?: Attribute[] }[] } }[];
};

/** Returns the time range in which to search for links to a trace: from an hour before its start to a day after it. */
export function linkRange(trace: Trace) {
  const start = Number(trace.began / 1_000_000_000n);
  return { from: Math.max(1, start - 3600), to: start + 86_400 };
}

/** Searches for the spans that link to a trace, or only to one of its spans. */
export const useIncomingLinks = (trace: Trace, span: string | undefined, tenant: Tenant, enabled = true) =>
  useQuery({
    queryKey: ["incoming links", trace.id, span, tenant],
    queryFn: ({ signal }) => {
      const { from: start, to: end } = linkRange(trace);
      const q = `${linksTo(trace.id, span)} | select(name, resource.service.name)`;
      return ask<LinkingTraces>("search", { q, start, end, spss: 0 }, tenant, { signal });
    },
    // The panel mounts again for each selected span, and this search covers a day.
    refetchOnMount: false,
    retryOnMount: false,
    enabled,
  });

/** Loads the template of the link to logs, which is `console.logs_url` in the server's configuration. */
export const useLogsTemplate = () =>
  useQuery({
    queryKey: ["console settings"],
    queryFn: async () => (await (await fetch("/console/settings.json")).json()) as { logsUrl: string | null },
    staleTime: Number.POSITIVE_INFINITY,
  }).data?.logsUrl;

/** Saves the server's response byte for byte. `ask` would replace the characters that are unsafe to display. */
export async function downloadTrace(id: string, tenant: Tenant) {
  const token = session.traceToken();
  const headers = { ...(token && { authorization: `Bearer ${token}` }), ...(tenant && { "x-scope-orgid": tenant }) };
  const response = await fetch(`/api/${path(id)}`, { headers, credentials: "omit" });
  if (!response.ok) throw new Refused(response.status, await response.text());
  saveAs(`trace-${id}.json`, "application/json", await response.blob());
}
