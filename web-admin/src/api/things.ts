import type { DescService } from "@bufbuild/protobuf";
import { createClient, type Transport } from "@connectrpc/connect";
import { createConnectQueryKey, useTransport } from "@connectrpc/connect-query";
import { useQuery } from "@tanstack/react-query";
import { type ResourceChange, ResourceService } from "takt-admin/gen/takt/admin/v1/resources_pb";
import type { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";

/** All things of a kind that no call lists: who begins to watch hears first what there is. */
async function read(transport: Transport, resource: Resource, signal: AbortSignal): Promise<ResourceChange[]> {
  const all: ResourceChange[] = [];
  const watching = createClient(ResourceService, transport).watch({ resources: [resource] }, { signal });
  for await (const { changes, more } of watching) {
    all.push(...changes);
    if (!more) break;
  }
  return all;
}

export function useThings(resource: Resource, service: DescService) {
  const transport = useTransport();
  // A key like those of the service's calls: what makes their answers old makes this one old.
  const [kind, key] = createConnectQueryKey({ schema: service, transport, cardinality: undefined });
  return useQuery({ queryKey: [kind, key, "all"], queryFn: ({ signal }) => read(transport, resource, signal) });
}
