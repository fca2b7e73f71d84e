import { useQuery } from "@connectrpc/connect-query";
import { type Lease, NodeService } from "takt-admin/gen/takt/admin/v1/nodes_pb";
import { RingService } from "takt-admin/gen/takt/admin/v1/ring_pb";
import { formatDateTime } from "../../format/time";
import { node as route } from "../../routes";
import { Breadcrumb } from "../../ui/Breadcrumb";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { KeyValueList, Section, SectionList } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { nodeStateBadges } from "./labels";
import { NodeActions } from "./NodeActions";
import { roleName } from "./Nodes";
import { OwnedPartitions } from "./OwnedPartitions";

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
          <Breadcrumb to="/nodes">Nodes</Breadcrumb>
          {node}
        </h1>
        {it && nodeStateBadges[it.state]}
        {it && <NodeActions node={node} state={it.state} version={it.version} />}
      </header>
      {error ? <ErrorMessage error={error} /> : !data && <Loading />}
      {it && (
        <SectionList>
          <KeyValueList
            of={[
              ["Roles", it.roles.map(roleName).join(", ")],
              ["Zone", it.zone],
              ["Address", it.address],
              ["Version", it.build],
              ["Joined", formatDateTime(it.joinedAt)],
              ["State since", formatDateTime(it.since)],
            ]}
          />
          {rings.map(({ ring }) => (
            <OwnedPartitions key={ring} ring={ring} node={node} />
          ))}
          {leases && leases.length > 0 && (
            <Section title="Leases">
              <SimpleTable label="Leases" columns={leaseColumns} rows={leases} id={({ lease }) => lease} empty="" />
            </Section>
          )}
        </SectionList>
      )}
    </div>
  );
}

const leaseColumns: readonly Column<Lease>[] = [
  { name: "Lease", width: "auto", cell: ({ lease }) => lease },
  { name: "Since", width: "200px", number: true, cell: ({ grantedAt }) => formatDateTime(grantedAt) },
];
