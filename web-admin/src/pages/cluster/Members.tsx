import { useQuery } from "@connectrpc/connect-query";
import { useContext } from "react";
import { type Cluster, type ClusterMember, ClusterRole, ClusterService } from "takt-admin/gen/takt/admin/v1/cluster_pb";
import { Then } from "../../api/then";
import { count, several } from "../../format/quantity";
import { Act } from "../../ui/Act";
import { Id, State } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Refusal } from "../../ui/Refusal";
import { Facts, Sections } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import { OnlyNow } from "../OnlyNow";
import { Backup } from "./Backup";
import { AddMember, MemberActs } from "./ChangeMember";

const { getCluster } = ClusterService.method;

/** Lists the members of the control plane with their replication progress. */
export function Members() {
  const isPast = useContext(Then) !== undefined;
  const { data, error } = useQuery(getCluster, {}, { refetchInterval: 2_000, enabled: !isPast });
  const it = data?.cluster;
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Control plane</h1>
        <span className={page.acts}>
          <Backup />
          <Act form={(close) => <AddMember onClose={close} />}>Add member</Act>
        </span>
      </header>
      {isPast && (
        <Sections>
          <OnlyNow what="the leader and members" />
        </Sections>
      )}
      {error && <Refusal error={error} />}
      {it && (
        <Sections>
          <Facts
            of={[
              ["Cluster", it.cluster && <Id key="id">{it.cluster}</Id>],
              [
                "Leader",
                it.leader === undefined ? (
                  <State key="none" tone="bad">
                    No leader: changes are not possible
                  </State>
                ) : (
                  `Node ${it.leader}`
                ),
              ],
              ["Raft term", count(it.term)],
              ["Failure tolerance", loss(it)],
            ]}
          />
          <Plain label="Members" columns={columns(it)} rows={it.members} id={({ node }) => String(node)} empty="" />
        </Sections>
      )}
    </div>
  );
}

/** Formats the failure tolerance: how many more voters can fail before the majority is lost. */
function loss({ members }: Cluster): string {
  const voters = members.filter(({ role }) => role === ClusterRole.LEADER || role === ClusterRole.VOTER);
  const bears = voters.filter(({ answers }) => answers).length - (Math.floor(voters.length / 2) + 1);
  return several(Math.max(0, bears), "node");
}

const roles = {
  [ClusterRole.UNSPECIFIED]: "Unknown",
  [ClusterRole.LEADER]: "Leader",
  [ClusterRole.VOTER]: "Voter",
  [ClusterRole.LEARNER]: "Learner",
};

function columns({ members }: Cluster): readonly Column<ClusterMember>[] {
  const newest = BigInt(Math.max(0, ...members.map(({ revision }) => Number(revision))));
  return [
    { name: "Node", width: "64px", cell: ({ node }) => String(node) },
    { name: "Address", width: "auto", cell: ({ address }) => address },
    { name: "Role", width: "96px", cell: ({ role }) => roles[role] },
    {
      name: "Replication",
      width: "240px",
      cell: ({ answers, revision }) =>
        !answers ? (
          <State tone="bad">Unreachable</State>
        ) : revision === newest ? (
          `Revision ${count(revision)}`
        ) : (
          <State tone="warn">{several(newest - revision, "revision")} behind</State>
        ),
    },
    {
      name: "(Actions)",
      width: "1px",
      number: true,
      cell: (member) => <MemberActs member={member} />,
    },
  ];
}
