/** `ResourceService.Watch`, resumed for ever. */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { Code } from "@connectrpc/connect";
import { Attempts } from "./attempts.js";
import { answers, type Caller, type CallOptions, copy } from "./caller.js";
import { ResourceService, type WatchRequest, WatchRequestSchema, type WatchResponse } from "./gen/index.js";
import { Refusal } from "./refusal.js";
import { Scope } from "./scope.js";

/** The server speaks every two seconds. */
const SILENCE_MS = 10_000;

export async function* watch(
  caller: Caller,
  init: MessageInitShape<typeof WatchRequestSchema> = {},
  options?: CallOptions,
): AsyncGenerator<WatchResponse, void> {
  const request = copy(WatchRequestSchema, init);
  const scope = new Scope(options?.signal, caller.closed);
  const attempts = new Attempts(caller.credential, scope, Number.POSITIVE_INFINITY);
  let first = true;
  try {
    for (;;) {
      try {
        for await (const whole of revisions(caller, request, await attempts.headers(), scope.signal)) {
          attempts.succeeded();
          request.afterRevision = whole.revision;
          request.fromNow = false;
          if (first || whole.reset || whole.changes.length > 0) yield whole;
          first = false;
        }
      } catch (error) {
        await attempts.pauseAfter(error);
      }
    }
  } finally {
    scope.end();
  }
}

/** The whole revisions of one stream, until it throws. */
async function* revisions(caller: Caller, request: WatchRequest, headers: Record<string, string>, signal: AbortSignal) {
  // A connection of its own: one that has gone silent would swallow the next stream, too.
  const connection = caller.connect();
  const scope = new Scope(signal);
  const silent = () => new Refusal(Code.Unavailable, "the watch timed out: the server stopped sending heartbeats");
  let parts: WatchResponse[] = [];
  try {
    scope.startTimer(SILENCE_MS, silent);
    for await (const part of answers(connection.transport, ResourceService.method.watch, request, headers, scope)) {
      // The time that the user takes is no silence of the server.
      scope.stopTimer();
      parts.push(part);
      if (!part.more) {
        yield { ...part, reset: parts.some((it) => it.reset), changes: parts.flatMap((it) => it.changes) };
        parts = [];
      }
      scope.startTimer(SILENCE_MS, silent);
    }
    throw new Refusal(Code.Unavailable, "the server closed the watch stream");
  } finally {
    scope.end();
    connection.close();
  }
}
