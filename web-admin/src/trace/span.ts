/** A span with all that it said, as OTLP's JSON has it: what is empty or 0 is left out. */
export type Span = {
  spanId: string;
  parentSpanId?: string;
  name?: string;
  kind?: string;
  startTimeUnixNano?: string;
  endTimeUnixNano?: string;
  attributes?: Attribute[];
  events?: Event[];
  links?: { traceId?: string; spanId?: string; attributes?: Attribute[] }[];
  status?: { code?: string | number; message?: string };
};
export type Event = { name?: string; timeUnixNano?: string; attributes?: Attribute[] };
type Value = {
  stringValue?: string;
  intValue?: string;
  doubleValue?: number;
  boolValue?: boolean;
  bytesValue?: string;
  arrayValue?: { values?: Value[] };
  kvlistValue?: { values?: Attribute[] };
};
export type Attribute = { key?: string; value?: Value };
export type Otlp = {
  resourceSpans?: {
    resource?: { attributes?: Attribute[] };
    scopeSpans?: { scope?: { name?: string; version?: string; attributes?: Attribute[] }; spans?: Span[] }[];
  }[];
};

/** Ids are Base64 in Tempo's JSON, and hexadecimal everywhere else. */
export const hexId = (id = "") =>
  Array.from(atob(id), (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0")).join("");

/** What a span said, where it ran, and which library told of it. */
export type Said = { span: Span; resource: Attribute[]; library: string };

export function first({ resourceSpans = [] }: Otlp): Said | undefined {
  for (const { resource, scopeSpans = [] } of resourceSpans)
    for (const { scope, spans = [] } of scopeSpans)
      for (const span of spans)
        return {
          span,
          resource: resource?.attributes ?? [],
          library: [scope?.name, scope?.version].filter(Boolean).join(" "),
        };
  return undefined;
}

export function text(value: Value | undefined): string {
  if (value?.arrayValue) return (value.arrayValue.values ?? []).map(text).join(", ");
  if (value?.kvlistValue)
    return (value.kvlistValue.values ?? []).map(({ key = "", value }) => `${key}: ${text(value)}`).join(", ");
  return String(Object.values(value ?? {})[0] ?? "");
}
