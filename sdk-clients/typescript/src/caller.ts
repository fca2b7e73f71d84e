/** Carries out calls by the conventions of the contract; it knows no method by name. */

import { randomUUID } from "node:crypto";
import {
  create,
  type DescMessage,
  type DescMethod,
  type DescMethodServerStreaming,
  type DescMethodUnary,
  fromBinary,
  type Message,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";
import { Code, type Transport } from "@connectrpc/connect";
import { createAsyncIterable } from "@connectrpc/connect/protocol";
import { Attempts } from "./attempts.js";
import type { Credential } from "./credentials.js";
import { type Change, ChangeSchema } from "./gen/index.js";
import { Refusal } from "./refusal.js";
import { Scope } from "./scope.js";

export interface CallOptions {
  /** Aborts the call, which then throws the signal's reason. */
  signal?: AbortSignal | undefined;
}

export interface Connection {
  transport: Transport;
  close(): void;
}

/** What the calls of a client have in common. */
export interface Caller {
  transport: Transport;
  /** Makes a connection beside that of `transport`. */
  connect(): Connection;
  credential: string | Credential | undefined;
  timeoutMs: number;
  dryRun: boolean;
  closed: AbortSignal;
}

type Init = MessageInitShape<DescMessage>;

export async function unary(caller: Caller, method: DescMethodUnary, init: Init = {}, options?: CallOptions) {
  const request: Message & { change?: Change } = copy(method.input, init);
  const changes = "change" in method.input.field;
  const reads = /^(Get|List)/.test(method.name);
  if (changes) {
    request.change ??= create(ChangeSchema);
    request.change.commandId ||= randomUUID();
    request.change.dryRun ||= caller.dryRun;
  } else if (!reads) {
    refuseInDryRun(caller, method);
  }
  const deadline = performance.now() + caller.timeoutMs;
  const scope = new Scope(options?.signal, caller.closed);
  scope.startTimer(caller.timeoutMs, () => new Refusal(Code.DeadlineExceeded, `no response in ${caller.timeoutMs} ms`));
  const attempts = new Attempts(caller.credential, scope, changes || reads ? deadline : 0);
  try {
    for (;;) {
      try {
        const headers = await attempts.headers();
        const leftMs = Math.max(1, Math.ceil(deadline - performance.now()));
        return (await scope.wait(caller.transport.unary(method, scope.signal, leftMs, headers, request))).message;
      } catch (error) {
        await attempts.pauseAfter(error);
      }
    }
  } finally {
    scope.end();
  }
}

export async function* items(caller: Caller, method: DescMethodUnary, init: Init = {}, options?: CallOptions) {
  const list = method.output.fields.find((field) => field.fieldKind === "list")!;
  const request: Message & { pageToken?: unknown } = copy(method.input, init);
  do {
    const page: Record<string, unknown> = await unary(caller, method, request, options);
    yield* page[list.localName] as Message[];
    request.pageToken = page.nextPageToken;
  } while (request.pageToken);
}

export async function* stream(
  caller: Caller,
  method: DescMethodServerStreaming,
  init: Init = {},
  options?: CallOptions,
) {
  refuseInDryRun(caller, method);
  const request = copy(method.input, init);
  const scope = new Scope(options?.signal, caller.closed);
  const attempts = new Attempts(caller.credential, scope, 0);
  let begun = false;
  try {
    for (;;) {
      try {
        for await (const answer of answers(caller.transport, method, request, await attempts.headers(), scope)) {
          begun = true;
          yield answer;
        }
        return;
      } catch (error) {
        if (begun) throw attempts.failure(error);
        await attempts.pauseAfter(error);
      }
    }
  } finally {
    scope.end();
  }
}

/** The messages of one stream, which lasts no longer than its scope. */
export async function* answers<I extends DescMessage, O extends DescMessage>(
  transport: Transport,
  method: DescMethodServerStreaming<I, O>,
  request: MessageInitShape<I>,
  headers: Record<string, string>,
  scope: Scope,
): AsyncGenerator<MessageShape<O>, void> {
  const opening = transport.stream(method, scope.signal, undefined, headers, createAsyncIterable([request]));
  yield* (await scope.wait(opening)).message;
}

/** A message of our own. Going by its bytes shows a bad value now, where later it would look like a broken connection. */
export function copy<Schema extends DescMessage>(schema: Schema, init: MessageInitShape<Schema>): MessageShape<Schema> {
  return fromBinary(schema, toBinary(schema, create(schema, init)));
}

function refuseInDryRun(caller: Caller, method: DescMethod): void {
  if (caller.dryRun) {
    const message = `\`${method.parent.name}/${method.name}\` does not support dry runs; use the regular client`;
    throw new Refusal(Code.FailedPrecondition, message);
  }
}
