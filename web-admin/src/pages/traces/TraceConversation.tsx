import { Link } from "@tanstack/react-router";
import { useMemo } from "react";
import { useSpans } from "../../api/trace";
import { formatCount, pluralize } from "../../format/quantity";
import { formatDuration, formatTimeOffset } from "../../format/time";
import { findSpanRow, type Trace } from "../../trace/columns";
import { LLM_SPAN_FILTER } from "../../trace/llm/calls";
import { buildConversation, type ConversationTurn } from "../../trace/llm/conversation";
import { Messages } from "../../trace/llm/Messages";
import { EmptyState } from "../../ui/EmptyState";
import page from "../../ui/Page.module.css";
import { QueryError } from "../../ui/QueryError";
import type { TracesSearch } from "./range";
import css from "./Trace.module.css";

/** The messages of all model and tool calls of a trace, in time order. */
export function TraceConversation({ trace, search }: { trace: Trace; search: TracesSearch }) {
  const { data, failureReason: error } = useSpans(trace, LLM_SPAN_FILTER, search.tenant);
  const turns = useMemo(() => data && buildConversation(data), [data]);
  return (
    <section className={page.body} aria-label="Conversation" tabIndex={0}>
      <QueryError error={error} />
      {turns?.length === 0 && (
        <EmptyState>
          <b>This trace has no messages.</b> Most LLM instrumentation records messages only if you enable content
          capture.
        </EmptyState>
      )}
      {turns?.map((turn, at) => (
        <ConversationTurnView key={at} turn={turn} trace={trace} search={search} />
      ))}
    </section>
  );
}

function ConversationTurnView({ turn, trace, search }: { turn: ConversationTurn; trace: Trace; search: TracesSearch }) {
  const { spanId, target, inputTokens, outputTokens, input, output, repeated } = turn;
  const row = findSpanRow(trace, spanId) ?? 0;
  const facts = [
    target,
    inputTokens !== undefined && `${formatCount(inputTokens)} input tokens`,
    outputTokens !== undefined && `${formatCount(outputTokens)} output tokens`,
    `${formatDuration(trace.durations[row]!)}, ${formatTimeOffset(trace.start[row]!, "the start")}`,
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
            <summary>{pluralize(repeated, "message")} from earlier calls</summary>
            <Messages messages={input.slice(0, repeated)} />
          </details>
        )}
        <Messages messages={input.slice(repeated)} />
        <Messages messages={output} isOutput />
      </div>
    </article>
  );
}
