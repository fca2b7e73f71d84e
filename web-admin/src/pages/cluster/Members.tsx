import { useQuery } from "@connectrpc/connect-query";
import { useContext } from "react";
import { type Cluster, type ClusterMember, ClusterRole, ClusterService } from "takt-admin/gen/takt/admin/v1/cluster_pb";
import { RevisionTimeContext } from "../../api/revisionTime";
import { formatCount, pluralize } from "../../format/quantity";
import { ActionButton } from "../../ui/ActionButton";
import { CopyableId, StatusBadge } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { KeyValueList, SectionList } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { NoHistoryNotice } from "../NoHistoryNotice";
import { BackupButton } from "./Backup";
import { AddMemberForm, MemberActions } from "./MemberActions";

const { getCluster } = ClusterService.method;

/** Lists the members of the control plane with their replication progress. */
export function MembersPage() {
  const isPast = useContext(RevisionTimeContext) !== undefined;
  const { data, error } = useQuery(getCluster, {}, { refetchInterval: 2_000, enabled: !isPast });
  const it = data?.cluster;
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Control plane</h1>
        <span className={page.acts}>
          <BackupButton />
          <ActionButton permission="log:write" form={(close) => <AddMemberForm onClose={close} />}>
            Add member
          </ActionButton>
        </span>
      </header>
      {isPast && (
        <SectionList>
          <NoHistoryNotice what="the leader and members" />
        </SectionList>
      )}
      {error ? <ErrorMessage error={error} /> : !data && !isPast && <Loading />}
      {it && (
        <SectionList>
          <KeyValueList
            of={[
              ["Cluster", it.cluster && <CopyableId key="id">{it.cluster}</CopyableId>],
              [
                "Leader",
                it.leader === undefined ? (
                  <StatusBadge key="none" tone="bad">
                    No leader: changes are not possible
                  </StatusBadge>
                ) : (
                  `Node ${it.leader}`
                ),
              ],
              ["Raft term", formatCount(it.term)],
              ["Failure tolerance", formatFailureTolerance(it)],
            ]}
          />
          <SimpleTable
            label="Members"
            columns={memberColumns(it)}
            rows={it.members}
            id={({ node }) => String(node)}
            empty=""
          />
        </SectionList>
      )}
    </div>
  );
}

/** Formats the failure tolerance: how many more voters can fail before the majority is lost. */
function formatFailureTolerance({ members }: Cluster): string {
  const voters = members.filter(({ role }) => role === ClusterRole.LEADER || role === ClusterRole.VOTER);
  const tolerated = voters.filter(({ answers }) => answers).length - (Math.floor(voters.length / 2) + 1);
  return pluralize(Math.max(0, tolerated), "node");
}

const roles = {
  [ClusterRole.UNSPECIFIED]: "Unknown",
  [ClusterRole.LEADER]: "Leader",
  [ClusterRole.VOTER]: "Voter",
  [ClusterRole.LEARNER]: "Learner",
};

function memberColumns({ members }: Cluster): readonly Column<ClusterMember>[] {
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
          <StatusBadge tone="bad">Unreachable</StatusBadge>
        ) : revision === newest ? (
          `Revision ${formatCount(revision)}`
        ) : (
          <StatusBadge tone="warn">{pluralize(newest - revision, "revision")} behind</StatusBadge>
        ),
    },
    {
      name: "(Actions)",
      width: "1px",
      number: true,
      cell: (member) => <MemberActions member={member} />,
    },
  ];
}
