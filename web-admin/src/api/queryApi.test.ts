import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { canReadTraces, queryApi } from "./queryApi";
import { session } from "./session";

/** Responses of the query API, by token. Any other token is unknown to it, as the admin token is. */
const RESPONSES: Record<string, [status: number, body: string]> = {
  reader: [200, "{}"],
  "all-tenants": [401, "name a tenant in `X-Scope-OrgID`"],
  operator: [403, "this token does not have the scope `traces:read`"],
  "other-tenant": [403, "this token has no access to tenant `bank`"],
};

beforeEach(() => {
  const stored = new Map<string, string>();
  vi.stubGlobal("localStorage", {
    getItem: (key: string) => stored.get(key) ?? null,
    setItem: (key: string, value: string) => stored.set(key, value),
    removeItem: (key: string) => stored.delete(key),
  });
  vi.stubGlobal("fetch", async (_: string, { headers }: { headers: { authorization: string } }) => {
    const [status, body] = RESPONSES[headers.authorization.replace("Bearer ", "")] ?? [401, "invalid token"];
    return new Response(body, { status });
  });
  session.signIn("admin");
});
afterEach(() => vi.unstubAllGlobals());

test("a second token reads traces while the admin stays signed in", async () => {
  await expect(queryApi("search", {})).rejects.toThrow("cannot read traces");
  expect(session.lacksTraces()).toBe(true);
  session.addTraceToken("reader");
  await expect(queryApi("search", {})).resolves.toEqual({ remarks: [] });
  expect([session.token(), session.lacksTraces()]).toEqual(["admin", false]);
});

test("a late rejection of the admin token does not discard the second token", async () => {
  const rejected = queryApi("search", {});
  session.addTraceToken("reader");
  await expect(rejected).rejects.toThrow();
  expect([session.traceToken(), session.lacksTraces()]).toEqual(["reader", false]);
});

test("a revoked second token is discarded, and signing out discards both", async () => {
  session.addTraceToken("revoked");
  await expect(queryApi("search", {})).rejects.toThrow();
  expect([session.traceToken(), session.lacksTraces()]).toEqual(["admin", true]);
  session.addTraceToken("reader");
  session.signOut();
  expect(session.traceToken()).toBeNull();
});

test("a sign-in ends after 12 hours, and a second token does not extend it", () => {
  const start = Date.now();
  const now = vi.spyOn(Date, "now").mockReturnValue(start + 11 * 3_600_000);
  session.addTraceToken("reader");
  expect(session.token()).toBe("admin");
  now.mockReturnValue(start + 12 * 3_600_000);
  expect(session.traceToken()).toBeNull();
  expect(localStorage.getItem("takt.tokens")).toBeNull();
  now.mockRestore();
});

test("a missing or forbidden tenant does not count against the token", async () => {
  const tokens = ["reader", "all-tenants", "other-tenant", "operator", "admin"];
  expect(await Promise.all(tokens.map(canReadTraces))).toEqual([true, true, true, false, false]);
});

test("parameters go into the path, the query string or a form", async () => {
  const requests: string[] = [];
  vi.stubGlobal("fetch", async (url: string, { method = "GET", body = "" }: RequestInit) => {
    requests.push(`${method} ${url} ${body}`.trim());
    return new Response("{}");
  });
  await queryApi("v2/search/tag/{tag}/values", { tag: "span.a/$&", limit: 5, q: undefined });
  await queryApi("sampling/decisions", { ids: "1,2" }, undefined, { asForm: true });
  expect(requests).toEqual([
    "GET /api/v2/search/tag/span.a%2F%24%26/values?limit=5",
    "POST /api/sampling/decisions ids=1%2C2",
  ]);
});

test("the type check rejects what the OpenAPI document does not have", async () => {
  session.addTraceToken("reader");
  const withUnknown = { q: "{ }", maxTraces: 1 };
  // @ts-expect-error: unknown path
  await queryApi("searches", {});
  // @ts-expect-error: unknown parameter
  await queryApi("search", withUnknown);
  // @ts-expect-error: parameter of a wrong type
  await queryApi("search", { limit: "many" });
  // @ts-expect-error: missing parameter
  await queryApi("incidents/{incidentId}", {});
  // @ts-expect-error: undefined parameter
  await queryApi("incidents/{incidentId}", { incidentId: undefined });
  // @ts-expect-error: unknown field
  expect((await queryApi("search", {})).hits).toBeUndefined();
});
