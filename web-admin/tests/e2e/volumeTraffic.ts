import type { Takt } from "./server";
import { sendTraces, type TestSpan } from "./spans";

const MINUTE = 60_000;
const DAY = 24 * 60 * MINUTE;

function checkoutTrace(version: string, body: string | undefined): TestSpan[] {
  const checkout = { service: "checkout", resource: { "service.version": version } };
  const order = { "http.route": "/orders", ...(body && { "http.request.body": body }) };
  const query = { "db.query.text": "SELECT id, state, total FROM orders WHERE customer_id = ?" };
  return [
    {
      name: "POST /checkout",
      service: "storefront",
      attributes: { "user_agent.original": "Mozilla/5.0 (Android 15)" },
    },
    { name: "POST /orders", parent: 0, ...checkout, attributes: order },
    { name: "SELECT orders", parent: 1, kind: 3, ...checkout, attributes: query },
    { name: "Reserve", parent: 1, service: "stock", attributes: { "rpc.system": "grpc" } },
  ];
}

/** Sends one trace a minute for some days. In the last 26 hours, checkout 3.2 adds a large attribute. */
export async function sendGrowingTraffic(takt: Takt, tenant: string, token: string, days: number) {
  const now = Date.now();
  const deployedAt = now - 26 * 60 * MINUTE;
  for (let day = days; day > 0; day--) {
    const traces = Array.from({ length: DAY / MINUTE }, (_, minute) => {
      const began = now - day * DAY + minute * MINUTE;
      const spans = began < deployedAt ? checkoutTrace("3.1", undefined) : checkoutTrace("3.2", "x".repeat(1_150));
      return { id: began, spans, began };
    });
    await sendTraces(takt.otlp, traces, tenant, token);
  }
}
