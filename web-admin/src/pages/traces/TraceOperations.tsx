import { useMemo, useRef } from "react";
import { count, part } from "../../format/quantity";
import { duration } from "../../format/time";
import type { Operation } from "../../trace/analysis";
import { spanId, type Trace } from "../../trace/columns";
import { OperationName } from "../../trace/Name";
import { State } from "../../ui/controls";
import { ordered } from "../../ui/order";
import page from "../../ui/Page.module.css";
import { type Column, Table } from "../../ui/Table";
import type { TracesSearch } from "./range";
import css from "./Trace.module.css";

const serviceOf = (operation: Operation) => operation.service || "unknown";
const keyOf = (service: string, name: string) => JSON.stringify([service, name]);
const idOf = (operation: Operation) => keyOf(serviceOf(operation), operation.name);

const time = (name: string, key: string, hint: string, of: (operation: Operation) => number): Column<Operation> => ({
  name,
  hint,
  width: "68px",
  small: false,
  number: true,
  order: [key, of],
  cell: (operation) => duration(of(operation)),
});

const columnsOf = (trace: Trace): Column<Operation>[] => [
  {
    name: "Operation",
    width: "minmax(160px, 3fr)",
    small: "minmax(0, 1fr)",
    order: ["name", (operation) => `${operation.service} ${operation.name}`],
    cell: (operation) => <OperationName service={serviceOf(operation)} name={operation.name} />,
  },
  { name: "Spans", width: "56px", number: true, order: ["count", (it) => it.count], cell: (it) => count(it.count) },
  {
    name: "Errors",
    width: "48px",
    small: false,
    number: true,
    order: ["errors", (it) => it.errors],
    cell: ({ errors }) => errors > 0 && <State tone="bad">{count(errors)}</State>,
  },
  time("Total", "total", "Sum of the durations", (it) => it.totalNanos),
  time("Average", "average", "Average duration", (it) => it.totalNanos / it.count),
  time("Maximum", "max", "Longest duration", (it) => it.maxNanos),
  time("Self time", "self", "Time during which no child span was running", (it) => it.selfNanos),
  {
    name: "Critical path",
    hint: "Time that this operation adds to the duration of the trace",
    width: "minmax(160px, 1fr)",
    small: "120px",
    number: true,
    order: ["critical", (it) => it.criticalNanos],
    cell: ({ criticalNanos }) =>
      criticalNanos > 0 && (
        <span className={css.share} title={`${part(criticalNanos / trace.duration)} of the trace`}>
          <i style={{ width: `${(100 * criticalNanos) / trace.duration}%` }} />
          {duration(criticalNanos)}
        </span>
      ),
  },
];

/** Returns the row of the slowest span of each operation. */
function slowestRows(trace: Trace): Map<string, number> {
  const rows = new Map<string, number>();
  for (let row = 0; row < trace.length; row++) {
    const key = keyOf(trace.services[trace.service[row]!]!, trace.names[trace.name[row]!]!);
    const slowest = rows.get(key);
    if (slowest === undefined || trace.took[row]! > trace.took[slowest]!) rows.set(key, row);
  }
  return rows;
}

type Props = {
  trace: Trace;
  operations: readonly Operation[];
  search: TracesSearch;
  order: string | undefined;
  onOrder: (order: string) => void;
};

/** The statistics of a trace by operation. A row opens the operation's slowest span. */
export function TraceOperations({ trace, operations, search, order = "critical", onOrder }: Props) {
  const scroller = useRef<HTMLDivElement>(null);
  const columns = useMemo(() => columnsOf(trace), [trace]);
  const rows = useMemo(() => ordered(operations, columns, order), [operations, columns, order]);
  const slowest = useMemo(() => slowestRows(trace), [trace]);
  const to = (operation: Operation) => ({
    to: "/traces/$trace" as const,
    params: { trace: trace.id },
    search: { ...search, span: spanId(trace, slowest.get(idOf(operation)) ?? 0) },
  });
  return (
    <div ref={scroller} className={page.body}>
      <Table
        label="Operations"
        columns={columns}
        rows={rows}
        id={idOf}
        to={to}
        scroller={scroller}
        order={order}
        onOrder={onOrder}
        empty="This trace has no spans."
      />
    </div>
  );
}
