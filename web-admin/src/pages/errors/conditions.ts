// Translates an error group into TraceQL conditions.

import { escapeRegex } from "../../format/text";
import { equalsCondition } from "../../trace/filters";
import { HTTP_STATUS } from "../../trace/semconv";
import type { ErrorGroupStats } from "./report";

/** The server truncates a message at 200 bytes, so a pattern of this length may be incomplete. */
const TRUNCATED_BYTES = 196;

function wordsRegex(pattern: string): string {
  const words = pattern.split(" ").map((word) => word.split("?").map(escapeRegex).join(String.raw`[^\n]+`));
  return words.join(String.raw`\s+`);
}

/** Returns a regular expression for the messages whose first line has this pattern. */
export function messageRegex(pattern: string): string {
  const rest = new TextEncoder().encode(pattern).length >= TRUNCATED_BYTES ? ".*" : String.raw`\s*(?:\n.*)?`;
  return String.raw`\s*${wordsRegex(pattern)}${rest}`;
}

const HAS_SERVER_ERROR = HTTP_STATUS.map((key) => `span.${key} >= 500 || span.${key} =~ "5.."`).join(" || ");

/** Proxies such as Envoy and nginx can leave the status unset, and report a failure only in attributes. */
const FAILED_PROXY = `(status = error || (status = unset && (span.error = "true" || span.error = true || ${HAS_SERVER_ERROR})))`;

const inStackTrace = (regex: string) => `event.exception.stacktrace =~ ${JSON.stringify(`(?s).*${regex}.*`)}`;

/**
 * Returns regular expressions for the function and the file of a frame, such as `add (cart.js)`. A stack trace has their
 * words in the same order, but also the parts that the server has removed.
 */
export const frameRegexes = (frame: string): string[] =>
  frame.split(" (").flatMap((part) => part.match(/[\p{L}\p{N}_]+/gu)?.join(String.raw`[^\n]*`) ?? []);

type Failure = Pick<ErrorGroupStats, "type" | "message" | "frames" | "wrappers">;

/**
 * Returns the conditions for a failure of an error group. Its type and message can come from an event or from the span.
 * Those of a wrapped cause are only in the stack trace.
 */
export function failureConditions({ type, message, frames = [], wrappers }: Failure): string[] {
  const regex = JSON.stringify(`(?s)${messageRegex(message)}`);
  const orCause = (regex: string) => (wrappers ? ` || ${inStackTrace(regex)}` : "");
  const isType = `${equalsCondition("event.exception.type", type)} || ${equalsCondition("span.error.type", type)}`;
  return [
    type || message ? "status = error" : FAILED_PROXY,
    type && `(${isType}${orCause(escapeRegex(type))})`,
    message && `(event.exception.message =~ ${regex} || statusMessage =~ ${regex}${orCause(wordsRegex(message))})`,
    ...frames.flatMap(frameRegexes).map(inStackTrace),
  ].filter(Boolean);
}

/** Returns the condition for the spans of these operations, or none if the list is empty. */
export function operationConditions(operations: readonly { name: string }[]): string[] {
  const names = operations.map(({ name }) => name.split("{id}").map(escapeRegex).join(".+"));
  return names.length > 0 ? [`name =~ ${JSON.stringify(`(?:${names.join("|")})`)}`] : [];
}
