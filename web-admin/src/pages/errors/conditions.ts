// Translates an error group into TraceQL conditions.

import { escapeRegex } from "../../format/text";
import type { ErrorGroupKey } from "./report";

/** Returns the condition for the spans that an error group counts, in any service. */
export function failureCondition({ type, message, frames = [] }: Omit<ErrorGroupKey, "service">): string {
  const lines = frames.length > 0 ? [type, message, frames.join("\t")] : [type, message];
  return `span:errorGroup = ${JSON.stringify(lines.join("\n"))}`;
}

/** Returns the condition for the spans of these operations, or none if the list is empty. */
export function operationConditions(operations: readonly { name: string }[]): string[] {
  const names = operations.map(({ name }) => name.split("{id}").map(escapeRegex).join(".+"));
  return names.length > 0 ? [`name =~ ${JSON.stringify(`(?:${names.join("|")})`)}`] : [];
}
