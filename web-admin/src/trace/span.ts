import type { Schemas } from "../api/types";

/** A span in the JSON form of OTLP, which omits empty and zero fields. */
export type Span = {
  spanId: string;
  parentSpanId?: string;
  name?: string;
  kind?: string;
  startTimeUnixNano?: string;
  endTimeUnixNano?: string;
  attributes?: Attribute[];
  events?: SpanEvent[];
  links?: { traceId?: string; spanId?: string; attributes?: Attribute[] }[];
  status?: { code?: string | number; message?: string };
};
export type SpanEvent = { name?: string; timeUnixNano?: string; attributes?: Attribute[] };
export type OtlpValue = Schemas["tempopb.common.v1.AnyValue"];
export type Attribute = Schemas["tempopb.common.v1.KeyValue"];
export type OtlpTrace = {
  resourceSpans?: {
    resource?: { attributes?: Attribute[] };
    scopeSpans?: { scope?: { name?: string; version?: string; attributes?: Attribute[] }; spans?: Span[] }[];
  }[];
};

/** Converts an ID from Base64, which Tempo's JSON uses, to hexadecimal. */
export const base64ToHex = (id = "") =>
  Array.from(atob(id), (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0")).join("");

/** A span with the attributes of its resource, and the name and version of its instrumentation library. */
export type SpanWithResource = { span: Span; resource: Attribute[]; library: string };

export const flattenSpans = ({ resourceSpans = [] }: OtlpTrace): SpanWithResource[] =>
  resourceSpans.flatMap(({ resource, scopeSpans = [] }) =>
    scopeSpans.flatMap(({ scope, spans = [] }) => {
      const library = [scope?.name, scope?.version].filter(Boolean).join(" ");
      return spans.map((span) => ({ span, resource: resource?.attributes ?? [], library }));
    }),
  );

/** Converts a value to plain JavaScript. An integer stays a string if a number would lose digits. */
export function toPlainValue(value: OtlpValue | undefined): unknown {
  if (value?.arrayValue) return (value.arrayValue.values ?? []).map(toPlainValue);
  if (value?.kvlistValue)
    return Object.fromEntries(
      (value.kvlistValue.values ?? []).map(({ key = "", value }) => [key, toPlainValue(value)]),
    );
  const integer = Number(value?.intValue);
  return Number.isSafeInteger(integer) ? integer : Object.values(value ?? {})[0];
}

/** Returns a value as text. A list of scalars is separated by commas, and nested values are JSON. */
export function formatOtlpValue(value: OtlpValue | undefined): string {
  const content = toPlainValue(value) ?? "";
  const items = Array.isArray(content) ? content : [content];
  return items.some((item) => typeof item === "object") ? JSON.stringify(content) : items.join(", ");
}

/** Returns the keys whose values Takt truncated in a span, its events or its links. */
export function truncatedKeys({ attributes }: Span): Set<string> {
  const marker = attributes?.find(({ key }) => key === "takt.truncated_attributes");
  return new Set(marker?.value?.arrayValue?.values?.map(formatOtlpValue));
}
