import { Link } from "@tanstack/react-router";
import { useFailureOrigin, useSpans, useTrace } from "../../api/trace";
import { formatDuration } from "../../format/time";
import { spanId, type Trace } from "../../trace/columns";
import { describeFailure } from "../../trace/describeFailure";
import { fullTraceId } from "../../trace/traceId";
import css from "./ExampleTraces.module.css";
import { readTracesSearch, type TracesSearch } from "./range";

/** Lists a few traces with their endpoint, duration and error. Each one is loaded separately. */
export const ExampleTraces = ({ ids, search }: { ids: readonly string[]; search: TracesSearch }) => (
  <ul className={css.examples} aria-label="Example traces">
    {ids.map((id) => (
      <ExampleTrace key={id} id={fullTraceId(id)} search={readTracesSearch(search)} />
    ))}
  </ul>
);

/** Shows only the ID while the trace loads, or if it cannot be read. */
function ExampleTrace({ id, search }: { id: string; search: TracesSearch }) {
  const { data } = useTrace(id, search.tenant);
  const trace = data?.trace.length ? data.trace : undefined;
  return (
    <li>
      <Link to="/traces/$trace" params={{ trace: id }} search={search} title={id}>
        {trace ? `${serviceOf(trace, 0)} ${trace.names[trace.name[0]!]}` : <code>{id}</code>}
      </Link>{" "}
      {trace && <span className={css.duration}>{formatDuration(trace.duration)}</span>}{" "}
      {trace?.failed.includes(1) && <Failure trace={trace} tenant={search.tenant} />}
    </li>
  );
}

const serviceOf = (trace: Trace, row: number) => trace.services[trace.service[row]!];

/** Shows the error of the span in which the trace's failure began. */
function Failure({ trace, tenant }: { trace: Trace; tenant: string | undefined }) {
  const row = useFailureOrigin(trace, tenant);
  const span = useSpans(trace, `{ span:id = "${spanId(trace, row)}" }`, tenant).data?.[0]?.span;
  const text = [`Failed in ${serviceOf(trace, row)}`, span && describeFailure(span)].filter(Boolean).join(" with ");
  return (
    <span className={css.failure} title={text}>
      {text}
    </span>
  );
}
