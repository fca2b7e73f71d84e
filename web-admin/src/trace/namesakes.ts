import { spanId, type Trace } from "./columns";
import { qualifiedName } from "./serviceName";

type Service = { service: string; namespace?: string };
export type Namesake = { service: string; namespace: string };

/** Returns the services with a namespace whose name also occurs in another namespace, or without one. */
export function findNamesakes(operations: readonly Service[]): Namesake[] {
  return [...Map.groupBy(operations, ({ service }) => service)].flatMap(([service, named]) => {
    const namespaces = [...new Set(named.map(({ namespace = "" }) => namespace))];
    return namespaces.length > 1 ? namespaces.filter(Boolean).map((namespace) => ({ service, namespace })) : [];
  });
}

/** Returns the trace with the spans of each namesake in a service of their own, named `namespace/name`. */
export function splitNamesakes(trace: Trace, namesakes: readonly (Namesake & { ids: Set<string> })[]): Trace {
  const indexes = new Map<string, number>();
  const bareServices: string[] = [];
  const service = trace.service.map((merged, row) => {
    const name = trace.services[merged]!;
    const namesake = namesakes.find((it) => (it.service || "unknown") === name && it.ids.has(spanId(trace, row)));
    const label = qualifiedName(name, namesake?.namespace);
    if (!indexes.has(label)) indexes.set(label, bareServices.push(name) - 1);
    return indexes.get(label)!;
  });
  return { ...trace, service, services: [...indexes.keys()], bareServices };
}
