import type { Link } from "./layout";
import { type Edge, type Node, nodeId, type Report, type Service } from "./report";

/** `service` is absent for a database or a queue. */
export type GraphNode = Node & { id: string; service?: Service };
export type GraphEdge = Edge & Link;
export type Graph = { nodes: GraphNode[]; edges: GraphEdge[] };

/** Returns all services of a report, and the calls of its current period with their databases and queues. */
export function graphOf(report: Report): Graph {
  const edges = report.edges
    .filter(({ current }) => current)
    .map((edge) => ({ ...edge, from: nodeId(edge.caller), to: nodeId(edge.callee) }));
  const ends = edges.flatMap(({ caller, callee }) => [caller, callee]);
  const services = report.services.map((service) => ({ kind: "service" as const, name: service.name, service }));
  const nodes = new Map([...ends, ...services].map((node) => [nodeId(node), { ...node, id: nodeId(node) }]));
  // The layout depends on the order. Sorting by name keeps the map in place when the rates change.
  return {
    nodes: [...nodes.values()].sort((a, b) => a.id.localeCompare(b.id, "en", { numeric: true })),
    edges: edges.sort((a, b) => a.from.localeCompare(b.from) || a.to.localeCompare(b.to)),
  };
}

export const subgraph = ({ nodes, edges }: Graph, ids: ReadonlySet<string>): Graph => ({
  nodes: nodes.filter(({ id }) => ids.has(id)),
  edges: edges.filter(({ from, to }) => ids.has(from) && ids.has(to)),
});
