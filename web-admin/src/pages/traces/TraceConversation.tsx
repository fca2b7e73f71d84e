import { Link } from "@tanstack/react-router";
import { useMemo } from "react";
import { useSpans } from "../../api/trace";
import { count, several } from "../../format/quantity";
import { duration, later } from "../../format/time";
import { rowOf, type Trace } from "../../trace/columns";
import { LLM_SPANS } from "../../trace/llm/calls";
import { conversation, type Turn } from "../../trace/llm/conversation";
import { Messages } from "../../trace/llm/Messages";
import { Empty } from "../../ui/Empty";
import page from "../../ui/Page.module.css";
import { QueryError } from "../../ui/QueryError";
import type { TracesSearch } from "./range";
import css from "./Trace.module.css";

/** The messages of all model and tool calls of a trace, in time order. */
export function TraceConversation({ trace, search }: { trace: Trace; search: TracesSearch }) {
  const { data, failureReason: error } = useSpans(trace, LLM_SPANS, search.tenant);
  const turns = useMemo(() => data && conversation(data.map(({ span }) => span)), [data]);
  return (
    <section className={page.body} aria-label="Conversation" tabIndex={0}>
      <QueryError error={error} />
      {turns?.length === 0 && (
        <Empty>
          <b>This trace has no messages.</b> Most LLM instrumentation records messages only if you enable content
          capture.
        </Empty>
      )}
      {turns?.map((turn, at) => (
        <TurnOfConversation key={at} turn={turn} trace={trace} search={search} />
      ))}
    </section>
  );
}

function TurnOfConversation({ turn, trace, search }: { turn: Turn; trace: Trace; search: TracesSearch }) {
  const { spanId, target, inputTokens, outputTokens, input, output, repeated } = turn;
  const row = rowOf(trace, spanId);
  const facts = [
    target,
    inputTokens !== undefined && `${count(inputTokens)} input tokens`,
    outputTokens !== undefined && `${count(outputTokens)} output tokens`,
    `${duration(trace.took[row]!)}, ${later(trace.start[row]!, "the start")}`,
  ];
  return (
    <article className={css.turn}>
      <header>
        <h2>
          <Link
            to="/traces/$trace"
            params={{ trace: trace.id }}
            search={{ ...search, span: spanId }}
            className={css.why}
          >
            {trace.names[trace.name[row]!] || spanId}
          </Link>
        </h2>
        {facts.map((fact) => fact && <p key={fact}>{fact}</p>)}
      </header>
      <div>
        {repeated > 0 && (
          <details>
            <summary>{several(repeated, "message")} from earlier calls</summary>
            <Messages messages={input.slice(0, repeated)} />
          </details>
        )}
        <Messages messages={input.slice(repeated)} />
        <Messages messages={output} isOutput />
      </div>
    </article>
  );
}
