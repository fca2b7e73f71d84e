import { escapeBidi } from "../format/text";
import { session } from "./session";
import type { ApiPath, KnownParams, ParamsOf, ResponseOf, Schemas } from "./types";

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

export type RequestOptions = {
  accept?: string;
  /** Makes the request a POST. Bytes are sent as protobuf, and other values as JSON. */
  body?: unknown;
  /** Posts the parameters as a form, for values that may be too long for a URL. */
  asForm?: boolean;
  method?: "GET" | "DELETE";
  signal?: AbortSignal | null;
};

/** Returns the headers with the user's token for the query API, and with the tenant. */
export function authHeaders(tenant: string | undefined): Record<string, string> {
  const token = session.traceToken();
  return { ...(token && { authorization: `Bearer ${token}` }), ...(tenant && { "x-scope-orgid": tenant }) };
}

/**
 * Calls the query API. A parameter that `path` names in braces becomes part of the path. `tenant` is required if the
 * server is multi-tenant and the token covers several tenants.
 */
export async function queryApi<Path extends ApiPath, Params extends ParamsOf<Path>>(
  path: Path,
  params: KnownParams<Path, Params>,
  tenant?: string,
  { accept = "application/json", body, asForm, method = "GET", signal = null }: RequestOptions = {},
): Promise<ResponseOf<`/api/${Path}`> & ResponseMetadata> {
  const query = new URLSearchParams();
  let url = `/api/${path}`;
  for (const [name, value] of Object.entries(params)) {
    const placeholder = `{${name}}`;
    if (url.includes(placeholder)) url = url.replace(placeholder, encodeURIComponent(`${value}`));
    else if (value !== undefined) query.set(name, `${value}`);
  }
  const token = session.traceToken();
  const headers: Record<string, string> = { accept, ...authHeaders(tenant) };
  const isMessage = body instanceof Uint8Array;
  if (isMessage) headers["content-type"] = "application/x-protobuf";
  const response = await fetch(asForm ? url : `${url}?${query}`, {
    headers,
    // Prevents the browser's own password prompt when the server rejects the request.
    credentials: "omit",
    signal,
    method,
    ...(asForm && { method: "POST", body: query }),
    ...(body !== undefined && { method: "POST", body: isMessage ? (body as BodyInit) : JSON.stringify(body) }),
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
  return { ...JSON.parse(text), remarks, ...(nextPage && { nextPage }) };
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

export type AttributeValue = Schemas["tempopb.common.v1.AnyValue"];
export type Attribute = Schemas["tempopb.common.v1.KeyValue"];

export type MatchedSpan = Schemas["tempopb.Span"];
export type SpanSet = Schemas["tempopb.SpanSet"];

export type SearchResponse = Schemas["tempopb.SearchResponse"];

/** A timestamp is the end of its step. A missing value is zero. */
export type TimeSeries = Schemas["tempopb.TimeSeries"];
export type InstantQueryResponse = Schemas["tempopb.QueryInstantResponse"];
