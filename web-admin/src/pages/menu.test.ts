import { create } from "@bufbuild/protobuf";
import { LeaseSchema, NodeSchema, NodeState } from "takt-admin/gen/takt/admin/v1/nodes_pb";
import { expect, test } from "vitest";
import { buildMenu, type Deployment } from "./menu";

const operator = { may: ["ring:read", "node:read", "job:read"], tenants: [] };
const node = (...roles: string[]) => create(NodeSchema, { node: "a", state: NodeState.JOINED, roles });
const lease = (lease: string) => create(LeaseSchema, { lease, node: "a" });

function cluster(deployment: Partial<Deployment>, who = operator) {
  const groups = buildMenu(who, { nodes: [], leases: [], hasRings: false, ...deployment });
  return groups.find(([group]) => group === "Cluster")?.[1].map(([, name]) => name);
}

test("a single process has no entries for partitions and lanes", () => {
  expect(cluster({})).toEqual(["Jobs"]);
  expect(cluster({ nodes: [node("ingester", "live_store")], leases: [lease("compaction")] })).toEqual([
    "Nodes",
    "Jobs",
  ]);
});

test("a cluster with journals has lanes", () => {
  const leases = [lease("journal/a.1700000000000.0")];
  expect(cluster({ nodes: [node("ingester", "live_store")], leases })).toEqual(["Nodes", "Lanes", "Jobs"]);
});

test("partitions appear with a ring, and with Kafka before the ring exists", () => {
  expect(cluster({ hasRings: true })).toEqual(["Partitions", "Jobs"]);
  expect(cluster({ nodes: [node("live_store")] })).toEqual(["Partitions", "Nodes", "Jobs"]);
});

test("an entry with content still needs its permission", () => {
  expect(cluster({ hasRings: true }, { may: [], tenants: [] })).toBeUndefined();
});

test("incidents and alerts need no permission of the control plane", () => {
  const [[, links] = []] = buildMenu({ may: [], tenants: [] }, { nodes: [], leases: [], hasRings: false });
  expect(links?.slice(0, 3).map(([, name]) => name)).toEqual(["Services", "Incidents", "Alerts"]);
});
