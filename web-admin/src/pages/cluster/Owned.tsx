import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { type Partition, RingService } from "takt-admin/gen/takt/admin/v1/ring_pb";
import { count } from "../../format/quantity";
import { Plain } from "../../ui/Plain";
import { Section } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import css from "./cluster.module.css";
import { partitionStates, purposeOf, purposes } from "./words";

/** The partitions of a ring that a node owns, or is about to own. */
export function Owned({ ring, node }: { ring: Partition["ring"]; node: string }) {
  const { data } = useQuery(RingService.method.listPartitions, { ring, node });
  const purpose = purposeOf(ring);
  if (!data?.partitions.length || !purpose) return null;
  const columns: readonly Column<Partition>[] = [
    {
      name: "Partition",
      width: "160px",
      cell: ({ partition }) => (
        <Link to="/ring/$purpose" params={{ purpose }} className={css.link}>
          {purposes[purpose].name} {count(partition)}
        </Link>
      ),
    },
    { name: "State", width: "160px", cell: ({ state }) => partitionStates[state] },
    {
      name: "Role",
      width: "auto",
      cell: ({ seats }) => {
        const seat = seats.find(({ owner, heir }) => owner?.node === node || heir?.node === node);
        if (seat?.heir?.node === node) return seat.owner ? `Taking over from ${seat.owner.node}` : "Taking over";
        return seat?.heir ? `Handing over to ${seat.heir.node}` : "Owner";
      },
    },
  ];
  return (
    <Section title={`Partitions: ${purposes[purpose].name}`}>
      <Plain
        label={`Partitions of ${purposes[purpose].name}`}
        columns={columns}
        rows={data.partitions}
        id={({ partition }) => String(partition)}
        empty=""
      />
    </Section>
  );
}
