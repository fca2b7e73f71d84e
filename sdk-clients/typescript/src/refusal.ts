/** The one error of a call. */

import { fromBinary } from "@bufbuild/protobuf";
import { BytesValueSchema, DurationSchema, durationMs } from "@bufbuild/protobuf/wkt";
import { Code, type ConnectError } from "@connectrpc/connect";
import { Reason, ReasonSchema } from "./gen/index.js";

/** The error of a failed call: the server rejected the request, or did not respond in time. */
export class Refusal extends Error {
  override readonly name = "Refusal";
  /** The gRPC status code. */
  readonly code: Code;
  /** Machine-readable reason. `UNSPECIFIED` if the server gave no reason, or one that this package does not know. */
  readonly reason: Reason;
  /** The reason as the server sent it, such as `TENANT_UNKNOWN`. Empty if there is none. */
  readonly reasonText: string;
  /** The invalid field of the request. Empty if there is none. */
  readonly field: string;
  /** How long the server asks the client to wait before a retry, in milliseconds. */
  readonly retryAfterMs: number | undefined;

  constructor(
    code: Code,
    message: string,
    details: Partial<Pick<Refusal, "reasonText" | "field" | "retryAfterMs" | "cause">> = {},
  ) {
    super(message, details);
    this.code = code;
    this.reasonText = details.reasonText ?? "";
    this.reason = ReasonSchema.values.find((it) => it.localName === this.reasonText)?.number ?? Reason.UNSPECIFIED;
    this.field = details.field ?? "";
    this.retryAfterMs = details.retryAfterMs;
  }
}

/** What Connect calls a connection that broke, depending on the moment. */
const BROKEN = [Code.Aborted, Code.Canceled, Code.Internal, Code.InvalidArgument, Code.Unknown, Code.Unavailable];

export function refusalOf(error: ConnectError): Refusal {
  if (!error.metadata.has("grpc-status")) {
    const code = BROKEN.includes(error.code) ? Code.Unavailable : error.code;
    return new Refusal(code, error.rawMessage, { cause: error.cause });
  }
  const detail = (name: string) => {
    const found = error.details.find((it) => "type" in it && it.type === `google.rpc.${name}`);
    return found && firstField(found.value as Uint8Array);
  };
  const [reason, delay, violation] = [detail("ErrorInfo"), detail("RetryInfo"), detail("BadRequest")];
  return new Refusal(error.code, error.rawMessage, {
    reasonText: new TextDecoder().decode(reason),
    field: new TextDecoder().decode(violation && firstField(violation)),
    retryAfterMs: delay && durationMs(fromBinary(DurationSchema, delay)),
  });
}

/** All that is needed of `google.rpc`'s details is their field 1, so their schemas are not brought along. */
function firstField(message: Uint8Array): Uint8Array {
  return fromBinary(BytesValueSchema, message).value;
}
