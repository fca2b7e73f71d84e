import type { AttributeValue } from "../api/queryApi";
import { formatOtlpValue } from "../trace/span";
import { DURATION_INTRINSICS, ENUM_INTRINSICS } from "./vocabulary.gen";

/** Returns the name of an attribute in TraceQL, in quotes if it needs them. */
export const fieldName = (scope: string, key: string) =>
  `${scope}.${/^[^\s{}()=~!<>&|^,"`\\]+$/.test(key) ? key : `"${key.replace(/["\\]/g, "\\$&")}"`}`;

/** Formats a value of the query API for display. */
export const valueText = (value: AttributeValue): string => formatOtlpValue(value);

/** The API returns the values of these fields as strings, but TraceQL writes them without quotes. */
const UNQUOTED = [...ENUM_INTRINSICS, ...DURATION_INTRINSICS];

/** Returns the TraceQL literal for a value of `field`. Arrays, maps, bytes, NaN and the infinities have none. */
export function toTraceQlLiteral(field: string, value: AttributeValue): string | undefined {
  if (value.arrayValue || value.kvlistValue || value.bytesValue || !Number.isFinite(value.doubleValue ?? 0))
    return undefined;
  const text = valueText(value);
  return value.stringValue === undefined || UNQUOTED.includes(field) ? text || undefined : JSON.stringify(text);
}

/** In the labels of a series, the string `nil` stands for a missing attribute. */
export const isNil = (value: AttributeValue) => value.stringValue === "nil";
