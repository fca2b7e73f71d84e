import { hexId, type Span } from "../span";
import { type Call, callOf, type Message } from "./calls";

/** A call in a conversation. The first `repeated` messages of its input were part of earlier calls. */
export type Turn = Call & { spanId: string; repeated: number };

const identity = ({ role, parts }: Message) => JSON.stringify([role, parts]);

/** Returns the calls of a trace in the order in which they started. */
export function conversation(spans: readonly Span[]): Turn[] {
  const start = (span: Span) => BigInt(span.startTimeUnixNano ?? 0);
  const seen = new Set<string>();
  return spans
    .toSorted((a, b) => Number(start(a) - start(b)))
    .flatMap((span) => {
      const call = callOf(span);
      if (!call) return [];
      // An agent sends the whole history with each call. The last message is the prompt, so it always counts as new.
      const firstNew = call.input.findIndex((it, at) => at === call.input.length - 1 || !seen.has(identity(it)));
      for (const message of [...call.input, ...call.output]) seen.add(identity(message));
      return [{ ...call, spanId: hexId(span.spanId), repeated: Math.max(0, firstNew) }];
    });
}
