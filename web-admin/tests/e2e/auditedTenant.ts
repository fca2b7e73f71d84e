import { createServer } from "node:http";
import {
  createAttributeRules,
  createToken,
  sendBatch,
  setLimits,
  settleSettings,
  WITH_AUTHENTICATION,
} from "./platformTeam";
import { freePort } from "./ports";
import { seed } from "./seed";
import type { startServer } from "./server";

export const TENANT = "alder-bank";
export const SLOW_QUERY = '{ span.http.url =~ ".*checkout.*" } >> { status = error }';

/** Starts a server whose tenant has a few logged queries, and one that runs until it is cancelled. */
export async function startAuditedTenant(start: typeof startServer) {
  // This cell never responds.
  const port = await freePort();
  const cell = createServer().listen(port, "127.0.0.1").unref();
  const endpoint = `"http://127.0.0.1:${port}"`;
  const takt = await start(`${WITH_AUTHENTICATION}
routing: { cells: { silent: { otlp_endpoint: ${endpoint}, query_endpoint: ${endpoint}, timeout: 1h } } }`);
  await seed(takt.url, takt.token, 30);

  const auditor = await createToken(takt, "auditor", ["queries:audit"], TENANT);
  const grafana = await createToken(takt, "grafana", ["traces:read"], TENANT);
  const collector = await createToken(takt, "shop-collector", ["traces:write"], TENANT);
  await createAttributeRules(takt, TENANT, { name: "user", action: "mask", keys: ["user.email"] });
  await settleSettings(takt);
  await sendBatch(takt, TENANT, collector, 50);

  const get = (path: string, token = grafana) =>
    fetch(`${takt.url}/api/${path}`, { headers: { authorization: `Bearer ${token}` } });
  const search = (q: string, token?: string) => get(`search?${new URLSearchParams({ q, limit: "20" })}`, token);
  await get("v2/search/tag/resource.service.name/values");
  await search('{ name = "GET /orders" && duration > 1ms }');
  await get("v2/traces/4bf92f3577b34da6a3ce929d0e0e4736");
  await search("{ status = broken }");
  await search('{ span.user.email = "ada@example.com" }');
  await search("{ }", collector);

  await setLimits(takt, TENANT, { "routing.read_also": "silent" });
  const forwarded = new Promise<{ closed: Promise<unknown> }>((resolve) =>
    cell.once("request", ({ socket }) => resolve({ closed: new Promise((done) => socket.once("close", done)) })),
  );
  const slow = search(SLOW_QUERY);
  // A test may end while the query runs.
  slow.catch(() => undefined);
  return { takt, auditor, slow, cellRequest: await forwarded };
}
