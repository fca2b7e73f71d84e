import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { Fragment } from "react";
import { ask } from "../../api/tempo";
import { duration, later } from "../../format/time";
import { spanId, type Trace } from "../../trace/columns";
import { type Attribute, type Event, first, hexId, type Otlp, text } from "../../trace/span";
import type { TracesSearch } from "./range";
import css from "./Trace.module.css";

/** All that a span said. The outline has none of it, so it is asked for by the id of the span. */
export function SpanDetails({ trace, row, search }: { trace: Trace; row: number; search: TracesSearch }) {
  const { tenant } = search;
  const id = spanId(trace, row);
  const {
    data,
    failureReason: error,
    isPlaceholderData,
  } = useQuery({
    queryKey: ["span", trace.id, id, tenant],
    queryFn: async () => {
      const { trace: found } = await ask<{ trace: Otlp }>(
        `v2/traces/${encodeURIComponent(trace.id)}`,
        { q: `{ span:id = "${id}" }` },
        tenant,
      );
      return first(found) ?? null;
    },
    placeholderData: keepPreviousData,
    staleTime: Number.POSITIVE_INFINITY,
  });
  const { span, resource, library } = (!isPlaceholderData && data) || {};
  const began = BigInt(span?.startTimeUnixNano ?? 0);
  return (
    <aside className={css.side} aria-label="Span" tabIndex={0}>
      <h2 className={css.some} title={trace.names[trace.name[row]!]}>
        {trace.names[trace.name[row]!]}
      </h2>
      <p className={css.some}>
        {trace.services[trace.service[row]!]}, {duration(trace.took[row]!)}, {later(trace.start[row]!, "the start")}
      </p>
      {error && <p role="alert">{error.message}</p>}
      {span?.status?.message && <p className={css.wrong}>{span.status.message}</p>}
      <Attributes name="Span attributes" of={span?.attributes} />
      {span?.events?.map((event, at) => (
        <Attributes key={at} name={happened(event, began)} of={event.attributes ?? []} />
      ))}
      {span?.links?.length ? (
        <>
          <h3>Links</h3>
          {span.links.map((link, at) => (
            <Link
              key={at}
              className={css.link}
              to="/traces/$trace"
              params={{ trace: hexId(link.traceId) }}
              search={{ ...search, span: hexId(link.spanId) }}
            >
              {hexId(link.traceId)}
            </Link>
          ))}
        </>
      ) : null}
      <Attributes name="Resource attributes" of={resource} />
      <Attributes
        name="Span details"
        of={
          span && [
            { key: "id", value: { stringValue: id } },
            { key: "kind", value: { stringValue: kind(span.kind) } },
            ...(trace.failed[row] ? [{ key: "status", value: { stringValue: "error" } }] : []),
            ...(library ? [{ key: "library", value: { stringValue: library } }] : []),
          ]
        }
      />
    </aside>
  );
}

function happened({ name = "Event", timeUnixNano }: Event, began: bigint): string {
  return timeUnixNano ? `${name} ${later(Number(BigInt(timeUnixNano) - began), "the span start")}` : name;
}

const kind = (name = "") => name.replace("SPAN_KIND_", "").toLowerCase() || "unspecified";

function Attributes({ name, of }: { name: string; of: Attribute[] | undefined }) {
  if (!of) return null;
  return (
    <>
      <h3>{name}</h3>
      <dl>
        {of.map(({ key = "", value }, place) => (
          <div key={place}>
            <dt>
              {key.split(/(?<=\.)/).map((part, at) => (
                <Fragment key={at}>
                  <wbr />
                  {part}
                </Fragment>
              ))}
            </dt>
            <dd>{text(value)}</dd>
          </div>
        ))}
      </dl>
    </>
  );
}
