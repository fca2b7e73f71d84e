import { useMemo } from "react";
import { useLogsUrlTemplate, useSpans } from "../../api/trace";
import { useTraceTenant } from "../../api/traceTenant";
import { formatDuration, formatTimeOffset } from "../../format/time";
import type { IndexedAnalysis } from "../../trace/analysis";
import { spanId, type Trace } from "../../trace/columns";
import { parseLlmCall } from "../../trace/llm/calls";
import { Messages } from "../../trace/llm/Messages";
import { logsUrl } from "../../trace/logs";
import { type SpanEvent, type SpanWithResource, truncatedKeys } from "../../trace/span";
import { ALL_ENVIRONMENTS, rangeBounds, rangeFromSearch, type TracesSearch } from "./range";
import { AttributeList } from "./SpanDetailsAttributes";
import { IncomingLinks, OutgoingLinks } from "./SpanDetailsLinks";
import css from "./Trace.module.css";

type Props = { trace: Trace; analysis: IndexedAnalysis | undefined; row: number; search: TracesSearch };

/** The panel of the selected span. The outline has no attributes, so the panel loads the span by its ID. */
export function SpanDetails({ trace, analysis, row, search }: Props) {
  const id = spanId(trace, row);
  const { data, failureReason: error } = useSpans(trace, `{ span:id = "${id}" }`, search.tenant);
  const template = useLogsUrlTemplate(search.tenant);
  const tenant = useTraceTenant(search.tenant) || (search.tenant ?? "");
  const logs = template && logsUrl(template, trace, row, tenant);
  const name = trace.names[trace.name[row]!];
  return (
    <aside className={css.side} aria-label="Span" tabIndex={0}>
      <header>
        <h2 className={css.some} title={name}>
          {name}
        </h2>
        <p className={css.some}>
          {trace.services[trace.service[row]!]}, {formatDuration(trace.durations[row]!)},{" "}
          {formatTimeOffset(trace.start[row]!, "the start")}
        </p>
        {analysis && (
          <p>
            Self time {formatDuration(analysis.self[row]!)}
            {analysis.critical[row]! > 0 && `, ${formatDuration(analysis.critical[row]!)} on the critical path`}
          </p>
        )}
        {logs && (
          <p>
            <a href={logs} target="_blank" rel="noreferrer" className={css.link}>
              Open logs
            </a>
          </p>
        )}
      </header>
      {error && <p role="alert">{error.message}</p>}
      {data?.[0] && <SpanContents key={id} found={data[0]} trace={trace} row={row} search={search} />}
    </aside>
  );
}

function SpanContents({ found, trace, row, search }: { found: SpanWithResource } & Omit<Props, "analysis">) {
  const { span, resource, library } = found;
  const id = spanId(trace, row);
  const call = useMemo(() => parseLlmCall(span), [span]);
  const began = BigInt(span.startTimeUnixNano ?? 0);
  // A trace that was opened by its ID can be from any environment.
  const environment = search.environment ?? ALL_ENVIRONMENTS;
  const common = { truncated: truncatedKeys(span), search: searchCoveringTrace(trace, { ...search, environment }) };
  const events = (matches: (event: SpanEvent) => boolean) =>
    span.events
      ?.filter(matches)
      .map((event, at) => (
        <AttributeList
          key={at}
          title={eventTitle(event, began)}
          scope="event"
          of={event.attributes ?? []}
          {...common}
        />
      ));
  const details = { id, kind: formatSpanKind(span.kind), status: trace.failed[row] ? "error" : "", library };
  return (
    <div className={css.contents}>
      {span.status?.message && <p className={css.wrong}>{span.status.message}</p>}
      {events(({ name }) => name === "exception")}
      {call && (
        <section className={css.wide}>
          <h3>Messages</h3>
          <Messages messages={call.input} />
          <Messages messages={call.output} isOutput />
        </section>
      )}
      {span.attributes && <AttributeList title="Span attributes" scope="span" of={span.attributes} {...common} />}
      {events(({ name }) => name !== "exception")}
      <section>
        <OutgoingLinks links={span.links ?? []} {...common} />
        <IncomingLinks trace={trace} span={id} search={search} />
      </section>
      <AttributeList title="Resource attributes" scope="resource" of={resource} search={common.search} />
      <AttributeList
        title="Span details"
        of={Object.entries(details).flatMap(([key, stringValue]) =>
          stringValue ? [{ key, value: { stringValue } }] : [],
        )}
        search={search}
      />
    </div>
  );
}

/** Returns the search with a time range that includes the trace: its own, or else the hour around the trace's start. */
function searchCoveringTrace(trace: Trace, search: TracesSearch): TracesSearch {
  const began = Number(trace.startUnixNanos / 1_000_000_000n);
  const { start, end } = rangeBounds(rangeFromSearch(search));
  if (start <= began && began <= end) return search;
  return { ...search, since: undefined, from: Math.max(1, began - 1800), to: began + 1800 };
}

function eventTitle({ name = "Event", timeUnixNano }: SpanEvent, began: bigint): string {
  return timeUnixNano ? `${name} ${formatTimeOffset(Number(BigInt(timeUnixNano) - began), "the span start")}` : name;
}

const formatSpanKind = (name = "") => name.replace("SPAN_KIND_", "").toLowerCase() || "unspecified";
