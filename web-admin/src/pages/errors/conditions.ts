// Translates an error group into TraceQL conditions.

import { equalsCondition, escapeRegex } from "../../trace/filters";
import type { ErrorGroupKey, NamedCount } from "./report";

/** The server truncates a message at 200 bytes, so a pattern of this length may be incomplete. */
const TRUNCATED_BYTES = 196;

/** Returns a regular expression for the messages whose first line has this pattern. */
export function messageRegex(pattern: string): string {
  const words = pattern.split(" ").map((word) => word.split("?").map(escapeRegex).join(String.raw`[^\n]+`));
  const rest = new TextEncoder().encode(pattern).length >= TRUNCATED_BYTES ? ".*" : String.raw`\s*(?:\n.*)?`;
  return String.raw`\s*${words.join(String.raw`\s+`)}${rest}`;
}

/**
 * Returns the conditions for a failure of this type and message. Either can come from an event or from the span. The
 * message `at FUNCTION` can also be the top frame of an exception that has no message.
 */
export function failureConditions({ type, message }: Pick<ErrorGroupKey, "type" | "message">): string[] {
  const regex = JSON.stringify(`(?s)${messageRegex(message)}`);
  const frame = JSON.stringify(`(?s).*${escapeRegex(message.slice(3))}.*`);
  const orFrame = message.startsWith("at ") ? ` || event.exception.stacktrace =~ ${frame}` : "";
  return [
    "status = error",
    type && `(${equalsCondition("event.exception.type", type)} || ${equalsCondition("span.error.type", type)})`,
    message && `(event.exception.message =~ ${regex} || statusMessage =~ ${regex}${orFrame})`,
  ].filter(Boolean);
}

/** Returns the condition for the spans of these operations, or none if the list is empty. */
export function operationConditions(operations: readonly NamedCount[]): string[] {
  const names = operations.map(({ name }) => name.split("{id}").map(escapeRegex).join(".+"));
  return names.length > 0 ? [`name =~ ${JSON.stringify(`(?:${names.join("|")})`)}`] : [];
}
