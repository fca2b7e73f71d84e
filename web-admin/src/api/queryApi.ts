import { escapeBidi } from "../format/text";
import type { OtlpValue } from "../trace/span";
import { session } from "./session";

/** An error response of the query API. `message` is the server's text. */
export class QueryApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
  /** Whether the server is multi-tenant and the request named no tenant. */
  get needsTenant(): boolean {
    return this.status === 401 && /^no org id$|X-Scope-OrgID/.test(this.message);
  }
  /** The query API does not know the token, or the token lacks the scope to read traces. */
  get needsToken(): boolean {
    return this.status === 401 ? !this.needsTenant : this.status === 403 && this.message.includes("traces:read");
  }
}

/**
 * The server is unreachable. Queries retry until it responds. Meanwhile this error is their `failureReason`, and pages
 * keep their data.
 */
export class UnreachableError extends Error {
  constructor() {
    super("cannot reach the server");
  }
}

/** Metadata from the response headers. `remarks` has the reasons for a partial result and warnings about the query. */
export type ResponseMetadata = {
  remarks: string[];
  /** The token for the next page of a search, if there may be more traces. */
  nextPage?: string;
};

/** Request options. A `body` makes a POST: bytes as protobuf, `URLSearchParams` as a form, and the rest as JSON. */
type RequestOptions = { accept?: string; body?: unknown; method?: "DELETE"; signal?: AbortSignal };

/** Returns the headers with the user's token for the query API, and with the tenant. */
export function authHeaders(tenant: string | undefined): Record<string, string> {
  const token = session.traceToken();
  return { ...(token && { authorization: `Bearer ${token}` }), ...(tenant && { "x-scope-orgid": tenant }) };
}

/** Calls the query API. `tenant` is required if the server is multi-tenant and the token covers several tenants. */
export async function queryApi<T>(
  path: string,
  params: Record<string, string | number | undefined> = {},
  tenant?: string,
  { accept = "application/json", body, method, signal }: RequestOptions = {},
): Promise<T & ResponseMetadata> {
  const query = new URLSearchParams(
    Object.entries(params).flatMap(([key, value]) => (value === undefined ? [] : [[key, String(value)]])),
  );
  const token = session.traceToken();
  const headers: Record<string, string> = { accept, ...authHeaders(tenant) };
  const isMessage = body instanceof Uint8Array;
  if (isMessage) headers["content-type"] = "application/x-protobuf";
  const isEncoded = isMessage || body instanceof URLSearchParams;
  const response = await fetch(`/api/${path}?${query}`, {
    headers,
    // Prevents the browser's own password prompt when the server rejects the request.
    credentials: "omit",
    ...(signal && { signal }),
    ...(method && { method }),
    ...(body !== undefined && { method: "POST", body: isEncoded ? (body as BodyInit) : JSON.stringify(body) }),
  }).catch((error: unknown) => {
    throw error instanceof TypeError ? new UnreachableError() : error;
  });
  const text = escapeBidi(await response.text());
  if (!response.ok) {
    const rejection = new QueryApiError(response.status, text.trim() || response.statusText);
    if (!rejection.needsToken) throw rejection;
    if (token) session.denyTraces(token);
    else session.requireSignIn();
    // The token may still be valid for the admin API, as the admin token is. If not, the next admin call signs out.
    throw new QueryApiError(
      401,
      "This token cannot read traces. Open the Search page to add a token with the scope traces:read.",
    );
  }
  const remarks = ["x-takt-partial", "x-takt-warning"].flatMap((name) => response.headers.get(name) ?? []);
  const nextPage = response.headers.get("x-takt-next-page");
  return { ...(JSON.parse(text) as T), remarks, ...(nextPage && { nextPage }) };
}

/** Checks a token against the query API without changing the session. Resolves to false only if the server rejects the token itself. */
export async function canReadTraces(token: string | null): Promise<boolean> {
  try {
    const headers: Record<string, string> = token ? { authorization: `Bearer ${token}` } : {};
    // The cheapest request that needs the scope.
    const response = await fetch("/api/refusals", { headers, credentials: "omit", signal: AbortSignal.timeout(5_000) });
    return !new QueryApiError(response.status, (await response.text()).trim()).needsToken;
  } catch {
    // The next page reports an unreachable server.
    return true;
  }
}

/** An attribute value in OTLP's JSON form. One of the fields is set. */
export type AttributeValue = OtlpValue;
export type Attribute = { key: string; value: AttributeValue };

export type MatchedSpan = {
  spanID: string;
  name?: string;
  durationNanos?: string;
  attributes?: Attribute[];
};
/** A group of matching spans. Its attributes hold the results of `by()` and of aggregates. */
export type SpanSet = { matched: number; spans?: MatchedSpan[]; attributes?: Attribute[] };

export type SearchResponse = {
  traces?: {
    traceID: string;
    rootServiceName?: string;
    rootTraceName?: string;
    startTimeUnixNano?: string;
    durationMs?: number;
    spanSet?: SpanSet;
    spanSets?: SpanSet[];
    serviceStats?: Record<string, { spanCount: number; errorCount?: number }>;
  }[];
  metrics?: { inspectedBytes?: string };
};

type MetricsResult<S> = {
  status?: "PARTIAL";
  /** Why the result is partial, or the margin of error if traces are sampled. */
  message?: string;
  series?: S[];
};
export type TimeSeries = {
  labels?: Attribute[];
  /** A timestamp is the end of its step. A missing value is zero. */
  samples?: { timestampMs: string; value?: number }[];
  exemplars?: { labels?: Attribute[]; timestampMs: string; value?: number }[];
};
/** The response of `metrics/query_range`. */
export type RangeQueryResponse = MetricsResult<TimeSeries>;
/** The response of `metrics/query`. */
export type InstantQueryResponse = MetricsResult<{ labels?: Attribute[]; value?: number }>;
