import { Link } from "@tanstack/react-router";
import { LabelChip } from "../../ui/controls";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import { NoResults } from "../traces/NoResults";
import { readTracesSearch, type TracesSearch } from "../traces/range";
import { searchedByReport } from "../traces/searchedData";
import { ErrorRate, formatLatency, LatencyPercentile, RequestRate } from "./metrics";
import { NodeLink } from "./NodeLink";
import { nodeId, type ServiceEdge, type ServiceNode } from "./report";
import css from "./Services.module.css";

/** Shows the other end of a call: its name, what it is, and how long messages wait if it is a queue. */
function Peer({ node, edge: { delay }, search }: { node: ServiceNode; edge: ServiceEdge; search: TracesSearch }) {
  return (
    <>
      <NodeLink node={node} search={search} /> {node.kind !== "service" && <LabelChip>{node.kind}</LabelChip>}
      {node.server && <small className={css.detail}>{node.server}</small>}
      {delay?.current && (
        <small className={css.detail}>Time in the queue: p95 {formatLatency(delay.current.p95)}</small>
      )}
    </>
  );
}

/** Lists the callers and the callees of the node with the ID `of`. */
export function CallersAndCallees({
  of,
  edges,
  search,
}: {
  of: string;
  edges: readonly ServiceEdge[];
  search: TracesSearch;
}) {
  const list = (title: string, own: "caller" | "callee", other: "caller" | "callee", empty: string) => (
    <Section title={title}>
      <SimpleTable
        label={title}
        rows={edges.filter((edge) => nodeId(edge[own]) === of)}
        id={(edge) => nodeId(edge[other])}
        isMinor
        empty={<NoResults isMinor title={empty} searched={searchedByReport(search)} />}
        columns={[
          { name: "Name", width: "auto", cell: (edge) => <Peer edge={edge} node={edge[other]} search={search} /> },
          { name: "Rate", width: "20%", number: true, cell: (edge) => <RequestRate of={edge} /> },
          { name: "Errors", width: "20%", number: true, cell: (edge) => <ErrorRate of={edge} /> },
          { name: "p95", width: "20%", number: true, cell: (edge) => <LatencyPercentile of={edge} name="p95" /> },
        ]}
      />
    </Section>
  );
  return (
    <div className={`${css.calls} ${css.measures}`}>
      {list("Callers", "callee", "caller", "No calls from other services.")}
      {list("Callees", "caller", "callee", "No calls to other services, databases or queues.")}
      <p className={css.note}>
        Calls are measured at the caller, so p95 includes the network. To find time lost between services, open{" "}
        <Link to="/slower" search={readTracesSearch(search)} className={css.link}>
          Why is it slower?
        </Link>
      </p>
    </div>
  );
}
