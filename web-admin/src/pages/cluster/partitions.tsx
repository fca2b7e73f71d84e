import { Link } from "@tanstack/react-router";
import { type Node, NodeState } from "takt-admin/gen/takt/admin/v1/nodes_pb";
import { type Partition, type PartitionHolder, PartitionState } from "takt-admin/gen/takt/admin/v1/ring_pb";
import { asMoment } from "../../format/time";
import { Act } from "../../ui/Act";
import { State } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import type { Column } from "../../ui/Table";
import { Activate, Deactivate, Keep, Move, Remove } from "./ChangePartition";
import css from "./cluster.module.css";
import { partitionStates } from "./words";

type Nodes = ReadonlyMap<string, Node>;
export const isGone = (node: Node | undefined) => node?.state === NodeState.LOST || node?.state === NodeState.LEFT;

/** Returns the columns of the partition table, including one for each zone with an assignment. */
export function columns(
  partitions: readonly Partition[],
  nodes: Nodes,
  { roles }: { roles: readonly string[] },
): readonly Column<Partition>[] {
  const zones = [...new Set(partitions.flatMap(({ seats }) => seats.map(({ zone }) => zone)))].sort();
  const able = [...nodes.values()].filter((node) => !isGone(node) && node.roles.some((role) => roles.includes(role)));
  return [
    { name: "No.", width: "48px", number: true, cell: ({ partition }) => partition },
    {
      name: "State",
      width: "136px",
      cell: ({ state, since }) => <span title={`Since ${asMoment(since)}`}>{partitionStates[state]}</span>,
    },
    ...zones.map(
      (name): Column<Partition> => ({
        name,
        width: "auto",
        cell: ({ seats }) => {
          const seat = seats.find(({ zone }) => zone === name);
          return (
            <>
              {seat?.owner ? <Holder of={seat.owner} nodes={nodes} /> : <span className={page.faint}>No owner</span>}
              {seat?.heir && (
                <small>
                  moves to <Holder of={seat.heir} nodes={nodes} /> when that node is ready
                </small>
              )}
            </>
          );
        },
      }),
    ),
    {
      name: "(Actions)",
      width: "1px",
      number: true,
      cell: (it) => (
        <span className={`${page.offer} ${page.acts}`}>
          {it.seats.some(({ heir }) => heir) ? (
            <Act key="keep" form={(close) => <Keep partition={it} onClose={close} />}>
              Keep owner
            </Act>
          ) : (
            <Act key="move" form={(close) => <Move partition={it} able={able} nodes={nodes} onClose={close} />}>
              Move
            </Act>
          )}
          {it.state === PartitionState.ACTIVE ? (
            <Act form={(close) => <Deactivate partition={it} onClose={close} />}>Deactivate</Act>
          ) : (
            <>
              <Act form={(close) => <Activate partition={it} onClose={close} />}>Activate</Act>
              <Act form={(close) => <Remove partition={it} onClose={close} />}>Remove</Act>
            </>
          )}
        </span>
      ),
    },
  ];
}

function Holder({ of: { node }, nodes }: { of: PartitionHolder; nodes: Nodes }) {
  const link = (
    <Link to="/nodes/$node" params={{ node }} className={css.link}>
      {node}
    </Link>
  );
  return isGone(nodes.get(node)) ? <State tone="bad">{link} is unavailable</State> : link;
}
