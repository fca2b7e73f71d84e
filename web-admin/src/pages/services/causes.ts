import { affects, type Incident } from "../incidents/report";
import { isFailing, nodeId, type ServiceNode, type ServiceStats, serviceNode } from "./report";

/** A node in which failures begin. `service` is absent unless the report lists the node as a service. */
export type FailureCause = { node: ServiceNode; service: ServiceStats | undefined; affected: ServiceStats[] };

/** Follows each failing service's calls to the origin of its failure. The causes keep the order of `services`. */
export function failureCauses(services: readonly ServiceStats[]): FailureCause[] {
  const byId = new Map(services.map((service) => [nodeId(serviceNode(service)), service]));
  const originOf = (service: ServiceStats) => {
    const visited = new Set<string>();
    let node = serviceNode(service);
    while (!visited.has(nodeId(node))) {
      visited.add(nodeId(node));
      node = byId.get(nodeId(node))?.failingCallee ?? node;
    }
    return node;
  };
  const failures = services.filter(isFailing).map((service) => ({ service, origin: originOf(service) }));
  return Array.from(
    Map.groupBy(failures, ({ origin }) => nodeId(origin)),
    ([id, group]) => ({
      node: group[0]!.origin,
      service: byId.get(id),
      affected: group.map(({ service }) => service).filter((service) => service !== byId.get(id)),
    }),
  );
}

/** Whether an incident already reports these failures. An incident about latency alone does not. */
export function isReportedBy(incident: Incident, { node, service, affected }: FailureCause): boolean {
  if (!incident.symptoms.some(({ kind }) => kind === "errors")) return false;
  // An incident can blame a failing statement on the service that runs it, instead of the database.
  return affects(incident, node) || (!service && affected.every((caller) => affects(incident, caller)));
}
