import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import type { Takt } from "./server";

const SAMPLE = fileURLToPath(new URL("../../../tests/golden/shop-3k/shop-3k.otlp.zst", import.meta.url));

/** The sample of `make demo`, as if it happened now. */
export const sendSample = (otlp: string, tenant?: string) => sendFile(otlp, SAMPLE, tenant);

/** Sends a file of `tests/data`, as if it happened now. */
export const sendData = (otlp: string, name: string, tenant?: string) =>
  sendFile(otlp, fileURLToPath(new URL(`../../../tests/data/${name}`, import.meta.url)), tenant);

const sendFile = (otlp: string, file: string, tenant: string | undefined) =>
  promisify(execFile)(process.env.TAKT ?? "", [
    ...["send", file, "--now", "--endpoint", otlp],
    ...(tenant ? ["--tenant", tenant] : []),
  ]);

type TestAttributes = { [key: string]: string | number | TestAttributes };

export type TestSpan = {
  name: string;
  parent?: number;
  service?: string;
  /** The span kind as OTLP numbers it. The default is 2, server. */
  kind?: number;
  start?: number;
  took?: number;
  failed?: boolean;
  /** What its status says, if it failed. */
  says?: string;
  attributes?: TestAttributes;
  /** Attributes of its resource, besides the name of the service. */
  resource?: Record<string, string>;
  /** The attributes of an `exception` event. */
  exception?: Record<string, string>;
  /** The keys to list in `takt.truncated_attributes`. */
  truncated?: string[];
  /** `span` is the index of a span in that trace. */
  links?: { trace: number; span: number }[];
};

const hex = (value: number | bigint, digits: number) => value.toString(16).padStart(digits, "0");

function otlpValue(value: TestAttributes[string]): object {
  if (typeof value === "object") return { kvlistValue: { values: otlpAttributes(value) } };
  return typeof value === "string" ? { stringValue: value } : { intValue: String(value) };
}

const otlpAttributes = (fields: TestAttributes) =>
  Object.entries(fields).map(([key, value]) => ({ key, value: otlpValue(value) }));

const truncationMarker = (keys: string[]) => ({
  key: "takt.truncated_attributes",
  value: { arrayValue: { values: keys.map((stringValue) => ({ stringValue })) } },
});

/** One trace; `parent` is the place of another span. Times are milliseconds since it began. */
export async function sendTrace(
  otlp: string,
  id: number | bigint,
  spans: (TestSpan | undefined)[],
  began = Date.now() - 5_000,
  tenant?: string,
  token?: string,
) {
  await sendTraces(otlp, [{ id, spans, began }], tenant, token);
  return hex(id, 32);
}

type TestTrace = { id: number | bigint; spans: (TestSpan | undefined)[]; began: number };

function toResourceSpans({ id, spans, began }: TestTrace) {
  const nanos = (ms: number) => `${BigInt(Math.round((began + ms) * 1000)) * 1000n}`;
  const groups = new Map<string, (TestSpan & { at: number })[]>();
  spans.forEach((span, at) => {
    if (!span) return;
    const resource = JSON.stringify({ "service.name": span.service ?? "shop", ...span.resource });
    groups.set(resource, groups.get(resource) ?? []);
    groups.get(resource)?.push({ ...span, at });
  });
  return [...groups].map(([resource, all]) => ({
    resource: { attributes: otlpAttributes(JSON.parse(resource)) },
    scopeSpans: [
      {
        spans: all.map(
          ({ at, name, parent, start = 0, took = 10, failed, says = "no answer", attributes = {}, ...more }) => ({
            traceId: hex(id, 32),
            spanId: hex(at + 1, 16),
            ...(parent !== undefined && { parentSpanId: hex(parent + 1, 16) }),
            name,
            kind: more.kind ?? 2,
            startTimeUnixNano: nanos(start),
            endTimeUnixNano: nanos(start + took),
            attributes: [...otlpAttributes(attributes), ...(more.truncated ? [truncationMarker(more.truncated)] : [])],
            events: more.exception && [
              { name: "exception", timeUnixNano: nanos(start + took), attributes: otlpAttributes(more.exception) },
            ],
            links: more.links?.map(({ trace, span }) => ({ traceId: hex(trace, 32), spanId: hex(span + 1, 16) })),
            ...(failed && { status: { code: 2, message: says } }),
          }),
        ),
      },
    ],
  }));
}

/** Sends several traces in one request. */
export async function sendTraces(otlp: string, traces: TestTrace[], tenant?: string, token?: string) {
  const resourceSpans = traces.flatMap(toResourceSpans);
  const answer = await fetch(`${otlp}/v1/traces`, {
    method: "POST",
    headers: {
      "content-type": "application/json",
      ...(tenant && { "x-scope-orgid": tenant }),
      ...(token && { authorization: `Bearer ${token}` }),
    },
    body: JSON.stringify({ resourceSpans }),
  });
  const { partialSuccess } = (await answer.json()) as { partialSuccess?: { errorMessage?: string } };
  if (!answer.ok || partialSuccess?.errorMessage)
    throw new Error(`spans are refused: ${answer.status} ${partialSuccess?.errorMessage}`);
}

/** Sends a trace of `size` spans in parts: an import of rows, with 20 failed commits. */
export async function sendImport(otlp: string, id: number, size: number) {
  const began = Date.now() - 60_000;
  const spans: TestSpan[] = [{ name: "import", took: 50_000 }];
  while (spans.length < size) {
    const at = spans.length;
    const name = (at + 1) % (size / 20) === 0 ? "COMMIT" : "INSERT row";
    spans.push({ name, parent: 0, service: "db", start: (at * 50_000) / size, took: 0.4, failed: name === "COMMIT" });
  }
  for (let from = 0; from < size; from += size / 10) {
    // Places are kept: what was sent before is left out of the message only.
    const part = spans.map((span, at) => (at >= from && at < from + size / 10 ? span : undefined));
    await sendTrace(otlp, id, part, began);
  }
}

/** So many traces of one span; `from` tells them from others. */
export const sendMany = (otlp: string, from: number, length: number, span: TestSpan, tenant?: string) =>
  sendTraces(
    otlp,
    Array.from({ length }, (_, at) => ({
      id: BigInt(from + at) * 0x9e3779b97f4a7dn,
      spans: [span],
      began: Date.now() - 5_000,
    })),
    tenant,
  );

/** An incident in the sample's shop: payments fail, and the errors reach the callers. */
export function sendFailedPayments(otlp: string, tenant?: string) {
  const spans = [
    { name: "POST /api/checkout", service: "api-gateway", took: 940, failed: true },
    { name: "orders.Orders/Place", service: "orders", parent: 0, took: 920, failed: true },
    { name: "payment.Payment/Charge", service: "payment", parent: 1, took: 900, failed: true },
  ];
  const traces = Array.from({ length: 40 }, (_, at) => ({
    id: 0xfa1100 + at,
    spans,
    began: Date.now() - 5_000 - 1_000 * at,
  }));
  return sendTraces(otlp, traces, tenant);
}

/** An operation that goes well for long enough to be learned, and then fails. */
export async function sendOutage({ otlp, settle }: Takt, tenant?: string) {
  const span = { name: "POST /transfers", service: "ledger" };
  await sendMany(otlp, 1_000, 200, span, tenant);
  await settle();
  await sendMany(otlp, 2_000, 40, { ...span, failed: true }, tenant);
  await settle();
}
