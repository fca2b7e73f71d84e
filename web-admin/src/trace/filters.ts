import { escapeRegex } from "../format/text";
import { fieldName, toTraceQlLiteral } from "../traceql/values";
import type { OtlpValue } from "./span";

export type AttributeScope = "span" | "resource" | "event" | "link";

/** Longer values make a URL that some servers reject. */
const MAX_VALUE_LENGTH = 1000;

/** Returns the TraceQL filter for spans with this attribute value, unless TraceQL cannot compare the value. */
export function equalsFilter(scope: AttributeScope, key: string, value: OtlpValue | undefined): string | undefined {
  const field = fieldName(scope, key);
  const literal = toTraceQlLiteral(field, value ?? {});
  if (!key || literal === undefined || literal.length > MAX_VALUE_LENGTH) return undefined;
  return `{ ${field} = ${literal} }`;
}

/** Returns the filter for spans whose name or any attribute contains `text`, ignoring case. */
export function containsFilter(text: string): string {
  const pattern = JSON.stringify(`(?is).*${escapeRegex(text)}.*`);
  const number = /^-?\d{1,18}$/.test(text) ? ` || anyAttribute = ${BigInt(text)}` : "";
  return `{ name =~ ${pattern} || anyAttribute =~ ${pattern}${number} }`;
}

/** Returns the filter for spans that link to a trace, or only to one of its spans. */
export const linksToFilter = (trace: string, span?: string) =>
  `{ link:traceID = ${JSON.stringify(trace)}${span ? ` && link:spanID = "${span}"` : ""} }`;

export const equalsCondition = (field: string, value: string) => `${field} = ${JSON.stringify(value)}`;

/** Returns the conditions for the spans of a service. An empty namespace matches only spans without a namespace. */
export function serviceConditions(name: string, namespace: string | undefined): string[] {
  const named = equalsCondition("resource.service.name", name);
  if (namespace === undefined) return [named];
  return [named, `resource.service.namespace = ${namespace ? JSON.stringify(namespace) : "nil"}`];
}
