import { spanId, type Trace } from "./columns";
import { HTTP_STATUS, RPC_STATUS } from "./semconv";

const KIND = { internal: 1, client: 3, consumer: 5 };

const isClientError = (field: string) => `(${field} >= 400 && ${field} < 500 && ${field} != 408 && ${field} != 429)`;

/** The RPC statuses that the service model counts as declined: gRPC's numbers, names in any style, and JSON-RPC's codes. */
const DECLINED_CODES = [1, 3, 5, 6, 9, 11];
const DECLINED_TEXTS =
  "canceled|cancelled|invalid_?argument|bad_?request|not_?found|already_?exists|failed_?precondition|out_?of_?range|-32(700|60[02])";

function isDeclined(field: string): string {
  if (!field.includes("grpc")) return `${field} =~ "(?i)${DECLINED_TEXTS}"`;
  const asNumber = DECLINED_CODES.map((code) => `${field} = ${code}`);
  return [...asNumber, `${field} =~ "${DECLINED_CODES.join("|")}"`].join(" || ");
}

const CLIENT_ERRORS = [
  ...HTTP_STATUS.map((key) => isClientError(`span.${key}`)),
  ...RPC_STATUS.map((key) => isDeclined(`span.${key}`)),
];

/** The filter for failed calls with a response such as "not found". Timeouts and rate limits are real failures. */
export const CLIENT_ERROR_FILTER = `{ status = error && (${CLIENT_ERRORS.join(" || ")}) }`;

export const hasFailedCall = ({ failed, kind }: Trace) => failed.some((is, row) => is && kind[row] === KIND.client);

/** How well a failed span explains the failure of its trace. */
const RELEVANCE = { incidental: 0, handled: 1, propagated: 2 };

/**
 * Returns the row of the span in which a trace's failure began, or 0 if no span failed. That is the deepest span whose
 * failure reached the root. Next come failures that a caller handled, and last declined calls and asynchronous consumers.
 */
export function failureOrigin(trace: Trace, clientErrors: ReadonlySet<string> | undefined): number {
  const { parent, kind, failed } = trace;
  const relevance = new Uint8Array(trace.length);
  // Counts only failed spans, because layers of middleware say nothing about a failure.
  const depth = new Uint32Array(trace.length);
  let origin = -1;
  for (let row = 0; row < trace.length; row++) {
    const above = parent[row]!;
    const isAsynchronous = above >= 0 && kind[row] === KIND.consumer && kind[above] !== KIND.consumer;
    const isRejected = failed[row] && kind[row] === KIND.client && clientErrors?.has(spanId(trace, row));
    // Libraries often leave the status of an internal span unset while an exception passes through it.
    const passesFailure = failed[row] || kind[row]! <= KIND.internal;
    const own =
      isAsynchronous || isRejected ? RELEVANCE.incidental : passesFailure ? RELEVANCE.propagated : RELEVANCE.handled;
    relevance[row] = Math.min(own, relevance[above] ?? own);
    depth[row] = (depth[above] ?? 0) + failed[row]!;
    if (failed[row] && (origin < 0 || (relevance[row]! - relevance[origin]! || depth[row]! - depth[origin]!) > 0))
      origin = row;
  }
  return Math.max(0, origin);
}
