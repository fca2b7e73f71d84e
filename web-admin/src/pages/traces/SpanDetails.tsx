import { useMemo } from "react";
import { useLogsTemplate, useSpans } from "../../api/trace";
import { useWhose } from "../../api/whose";
import { duration, later } from "../../format/time";
import type { RowAnalysis } from "../../trace/analysis";
import { spanId, type Trace } from "../../trace/columns";
import { callOf } from "../../trace/llm/calls";
import { Messages } from "../../trace/llm/Messages";
import { logsUrl } from "../../trace/logs";
import { type Event, type SpanWithResource, truncatedKeys } from "../../trace/span";
import { bounds, rangeOf, type TracesSearch } from "./range";
import { Attributes } from "./SpanDetailsAttributes";
import { IncomingLinks, OutgoingLinks } from "./SpanDetailsLinks";
import css from "./Trace.module.css";

type Props = { trace: Trace; analysis: RowAnalysis | undefined; row: number; search: TracesSearch };

/** The panel of the selected span. The outline has no attributes, so the panel loads the span by its ID. */
export function SpanDetails({ trace, analysis, row, search }: Props) {
  const id = spanId(trace, row);
  const { data, failureReason: error } = useSpans(trace, `{ span:id = "${id}" }`, search.tenant);
  const template = useLogsTemplate();
  const tenant = useWhose(search.tenant) || (search.tenant ?? "");
  const logs = template && logsUrl(template, trace, row, tenant);
  const name = trace.names[trace.name[row]!];
  return (
    <aside className={css.side} aria-label="Span" tabIndex={0}>
      <h2 className={css.some} title={name}>
        {name}
      </h2>
      <p className={css.some}>
        {trace.services[trace.service[row]!]}, {duration(trace.took[row]!)}, {later(trace.start[row]!, "the start")}
      </p>
      {analysis && (
        <p>
          Self time {duration(analysis.self[row]!)}
          {analysis.critical[row]! > 0 && `, ${duration(analysis.critical[row]!)} on the critical path`}
        </p>
      )}
      {logs && (
        <p>
          <a href={logs} target="_blank" rel="noreferrer" className={css.link}>
            Open logs
          </a>
        </p>
      )}
      {error && <p role="alert">{error.message}</p>}
      {data?.[0] && <Contents key={id} found={data[0]} trace={trace} row={row} search={search} />}
    </aside>
  );
}

function Contents({ found, trace, row, search }: { found: SpanWithResource } & Omit<Props, "analysis">) {
  const { span, resource, library } = found;
  const id = spanId(trace, row);
  const call = useMemo(() => callOf(span), [span]);
  const began = BigInt(span.startTimeUnixNano ?? 0);
  const common = { truncated: truncatedKeys(span), search: including(trace, search) };
  const details = { id, kind: kind(span.kind), status: trace.failed[row] ? "error" : "", library };
  return (
    <>
      {span.status?.message && <p className={css.wrong}>{span.status.message}</p>}
      {call && (
        <>
          <h3>Messages</h3>
          <Messages messages={call.input} />
          <Messages messages={call.output} isOutput />
        </>
      )}
      {span.attributes && <Attributes title="Span attributes" scope="span" of={span.attributes} {...common} />}
      {span.events?.map((event, at) => (
        <Attributes key={at} title={happened(event, began)} scope="event" of={event.attributes ?? []} {...common} />
      ))}
      <OutgoingLinks links={span.links ?? []} {...common} />
      <IncomingLinks trace={trace} span={id} search={search} />
      <Attributes title="Resource attributes" scope="resource" of={resource} search={common.search} />
      <Attributes
        title="Span details"
        of={Object.entries(details).flatMap(([key, stringValue]) =>
          stringValue ? [{ key, value: { stringValue } }] : [],
        )}
        search={search}
      />
    </>
  );
}

/** Returns the search with a time range that includes the trace: its own, or else the hour around the trace's start. */
function including(trace: Trace, search: TracesSearch): TracesSearch {
  const began = Number(trace.began / 1_000_000_000n);
  const { start, end } = bounds(rangeOf(search));
  if (start <= began && began <= end) return search;
  return { ...search, since: undefined, from: Math.max(1, began - 1800), to: began + 1800 };
}

function happened({ name = "Event", timeUnixNano }: Event, began: bigint): string {
  return timeUnixNano ? `${name} ${later(Number(BigInt(timeUnixNano) - began), "the span start")}` : name;
}

const kind = (name = "") => name.replace("SPAN_KIND_", "").toLowerCase() || "unspecified";
