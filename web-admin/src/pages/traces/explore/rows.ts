// Turns the traces of a search into table rows.

import type { Attribute, Found, FoundSpan, SpanSet, Value } from "../../../api/tempo";
import { duration } from "../../../format/time";

export type Hit = NonNullable<Found["traces"]>[number];
/** A trace, one of its spansets (with `by()` or an aggregate), or one of its spans (with `select()`). */
export type Row = { id: string; hit: Hit; spanSet?: SpanSet; span?: FoundSpan };

/** Returns the `by()` expressions and aggregates in a result, as the server names them. */
export const spanSetKeys = (hits: Hit[]) => [
  ...new Set(
    hits
      .flatMap(({ spanSets = [] }) => spanSets.flatMap(({ attributes = [] }) => attributes))
      .map(({ key }) => key)
      .filter((key) => key.endsWith(")")),
  ),
];

/** Whether `select()` lists spans without their names. The table then adds the service and the name of each span. */
export const lacksSpanName = (fields: string[]) =>
  fields.length > 0 && !fields.some((field) => /^(?:span:)?name$/.test(field));

export function toRows(hits: Hit[], per: "trace" | "spanset" | "span"): Row[] {
  return hits.flatMap((hit): Row[] => {
    if (per === "trace" || !hit.spanSets?.length) return [{ id: hit.traceID, hit }];
    return hit.spanSets.flatMap((spanSet, at): Row[] => {
      const id = `${hit.traceID}/${at}`;
      if (per === "spanset" || !spanSet.spans?.length) return [{ id, hit, spanSet }];
      return spanSet.spans.map((span, index) => ({ id: `${id}/${index}`, hit, spanSet, span }));
    });
  });
}

export const attribute = (of: { attributes?: Attribute[] } | undefined, key: string) =>
  of?.attributes?.find((one) => one.key === key)?.value;

const text = (stringValue: string | undefined) => (stringValue === undefined ? undefined : { stringValue });
const nanos = (value: number) => text(duration(value).replaceAll(" ", ""));

/** Returns the value of a selected field. The server omits scopes, and reports some intrinsics outside the attributes. */
export function selectedValue({ hit, span }: Row, field: string): Value | undefined {
  switch (field.replace(/^span:/, "")) {
    case "name":
      return text(span?.name);
    case "id":
      return text(span?.spanID);
    case "duration":
      return nanos(Number(span?.durationNanos ?? 0));
    case "trace:id":
      return text(hit.traceID);
    case "rootName":
    case "trace:rootName":
      return text(hit.rootTraceName);
    case "rootServiceName":
    case "trace:rootService":
      return text(hit.rootServiceName);
    case "traceDuration":
    case "trace:duration":
      return nanos((hit.durationMs ?? 0) * 1e6);
  }
  const key = field
    .replace(/^(?:span:|(?:span|resource|event|link|instrumentation)?\.)/, "")
    .replace(/"((?:[^"\\]|\\.)*)"/g, (_, quoted: string) => quoted.replace(/\\(.)/g, "$1"));
  return attribute(span, key) ?? attribute(span, field);
}
