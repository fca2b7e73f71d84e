import { useQuery } from "@connectrpc/connect-query";
import { type Lease, NodeService } from "takt-admin/gen/takt/admin/v1/nodes_pb";
import { RingService } from "takt-admin/gen/takt/admin/v1/ring_pb";
import { asMoment } from "../../format/time";
import { node as route } from "../../routes";
import { Crumb } from "../../ui/Crumb";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Refusal } from "../../ui/Refusal";
import { Facts, Section, Sections } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import { NodeActs } from "./NodeActs";
import { roleName } from "./Nodes";
import { Owned } from "./Owned";
import { nodeStates } from "./words";

const { getNode, listLeases } = NodeService.method;

/** The page of one node, with its partitions and leases. */
export function NodePage() {
  const { node } = route.useParams();
  const { data, error } = useQuery(getNode, { node });
  const rings = useQuery(RingService.method.listRings, {}).data?.rings ?? [];
  const leases = useQuery(listLeases, { node }).data?.leases;
  const it = data?.node;
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>
          <Crumb to="/nodes">Nodes</Crumb>
          {node}
        </h1>
        {it && nodeStates[it.state]}
        {it && <NodeActs node={node} state={it.state} version={it.version} />}
      </header>
      {error && <Refusal error={error} />}
      {it && (
        <Sections>
          <Facts
            of={[
              ["Roles", it.roles.map(roleName).join(", ")],
              ["Zone", it.zone],
              ["Address", it.address],
              ["Version", it.build],
              ["Joined", asMoment(it.joinedAt)],
              ["State since", asMoment(it.since)],
            ]}
          />
          {rings.map(({ ring }) => (
            <Owned key={ring} ring={ring} node={node} />
          ))}
          {leases && leases.length > 0 && (
            <Section title="Leases">
              <Plain label="Leases" columns={leased} rows={leases} id={({ lease }) => lease} empty="" />
            </Section>
          )}
        </Sections>
      )}
    </div>
  );
}

const leased: readonly Column<Lease>[] = [
  { name: "Lease", width: "auto", cell: ({ lease }) => lease },
  { name: "Since", width: "200px", number: true, cell: ({ grantedAt }) => asMoment(grantedAt) },
];
