import { Link } from "@tanstack/react-router";
import { Label } from "../../ui/controls";
import { Plain } from "../../ui/Plain";
import { Section } from "../../ui/Section";
import type { TracesSearch } from "../traces/range";
import { Errors, Percentile, Rate } from "./measures";
import { type Edge, type Node, nodeId, shared } from "./report";
import css from "./Services.module.css";

/** Links to the page of a service. A database or a queue has no page, so its link selects it on the map. */
function NodeLink({ node, search }: { node: Node; search: TracesSearch }) {
  if (node.kind === "service")
    return (
      <Link to="/services/$service" params={{ service: node.name }} search={shared(search)} className={css.link}>
        {node.name}
      </Link>
    );
  return (
    <>
      <Link to="/map" search={{ ...shared(search), focus: nodeId(node) }} className={css.link}>
        {node.name}
      </Link>{" "}
      <Label>{node.kind}</Label>
    </>
  );
}

/** Lists the callers and the callees of the node with the ID `of`. */
export function Calls({ of, edges, search }: { of: string; edges: readonly Edge[]; search: TracesSearch }) {
  const list = (title: string, own: "caller" | "callee", other: "caller" | "callee", empty: string) => (
    <Section title={title}>
      <Plain
        label={title}
        rows={edges.filter((edge) => nodeId(edge[own]) === of)}
        id={(edge) => nodeId(edge[other])}
        empty={empty}
        columns={[
          { name: "Name", width: "auto", cell: (edge) => <NodeLink node={edge[other]} search={search} /> },
          { name: "Rate", width: "20%", number: true, cell: (edge) => <Rate of={edge} /> },
          { name: "Errors", width: "20%", number: true, cell: (edge) => <Errors of={edge} /> },
          { name: "p95", width: "20%", number: true, cell: (edge) => <Percentile of={edge} name="p95" /> },
        ]}
      />
    </Section>
  );
  return (
    <div className={`${css.calls} ${css.measures}`}>
      {list("Callers", "callee", "caller", "No calls from other services.")}
      {list("Callees", "caller", "callee", "No calls to other services, databases or queues.")}
      <p className={css.note}>
        For calls between services, p95 is the time inside the callee, without network delay. To find time lost between
        services, open{" "}
        <Link to="/slower" search={shared(search)} className={css.link}>
          Why is it slower?
        </Link>
      </p>
    </div>
  );
}
