// Turns the traces of a search into table rows.

import type { Attribute, AttributeValue, MatchedSpan, SearchResponse, SpanSet } from "../../../api/queryApi";
import { formatDuration } from "../../../format/time";
import { fullTraceId } from "../../../trace/traceId";
import { isSameField, unscopedKey } from "../../../traceql/resultKeys";

export type SearchHit = NonNullable<SearchResponse["traces"]>[number];
/** A trace, one of its spansets (with `by()` or an aggregate), or one of its spans (with `select()`). */
export type ResultRow = { id: string; hit: SearchHit; spanSet?: SpanSet; span?: MatchedSpan };

/** Returns the `by()` expressions and aggregates in a result, as the server names them. */
export const spanSetKeys = (hits: SearchHit[]) => [
  ...new Set(
    hits
      .flatMap(({ spanSets = [] }) => spanSets.flatMap(({ attributes = [] }) => attributes))
      .map(({ key = "" }) => key)
      .filter((key) => key.endsWith(")")),
  ),
];

/** Whether `select()` lists spans without their names. The table then adds the service and the name of each span. */
export const lacksSpanName = (fields: string[]) =>
  fields.length > 0 && !fields.some((field) => /^(?:span:)?name$/.test(field));

export function toResultRows(hits: SearchHit[], per: "trace" | "spanset" | "span"): ResultRow[] {
  return hits.flatMap((hit): ResultRow[] => {
    if (per === "trace" || !hit.spanSets?.length) return [{ id: hit.traceID, hit }];
    return hit.spanSets.flatMap((spanSet, at): ResultRow[] => {
      const id = `${hit.traceID}/${at}`;
      if (per === "spanset" || !spanSet.spans?.length) return [{ id, hit, spanSet }];
      return spanSet.spans.map((span, index) => ({ id: `${id}/${index}`, hit, spanSet, span }));
    });
  });
}

export const findAttribute = (of: { attributes?: Attribute[] } | undefined, key: string) =>
  of?.attributes?.find((one) => one.key === key)?.value;

const toStringValue = (stringValue: string | undefined) => (stringValue === undefined ? undefined : { stringValue });
const toDurationValue = (value: number) => toStringValue(formatDuration(value).replaceAll(" ", ""));

/**
 * Returns the value of a selected field. The server reports some intrinsics outside the attributes. The fields in
 * `ambiguous` are only looked up with their scope, because the key without it may belong to another field.
 */
export function selectedFieldValue(
  { hit, span }: ResultRow,
  field: string,
  ambiguous: string[],
): AttributeValue | undefined {
  switch (field.replace(/^span:/, "")) {
    case "name":
      return toStringValue(span?.name);
    case "id":
      return toStringValue(span?.spanID);
    case "duration":
      return toDurationValue(Number(span?.durationNanos ?? 0));
    case "trace:id":
      return toStringValue(fullTraceId(hit.traceID));
    case "rootName":
    case "trace:rootName":
      return toStringValue(hit.rootTraceName);
    case "rootServiceName":
    case "trace:rootService":
      return toStringValue(hit.rootServiceName);
    case "traceDuration":
    case "trace:duration":
      return toDurationValue((hit.durationMs ?? 0) * 1e6);
  }
  const scoped = span?.attributes?.find(({ key = "" }) => isSameField(key, field))?.value;
  return scoped ?? (ambiguous.includes(field) ? undefined : findAttribute(span, unscopedKey(field)));
}
