import { type Lease, type Node, NodeState } from "takt-admin/gen/takt/admin/v1/nodes_pb";
import type { AuditEntry } from "takt-admin/gen/takt/admin/v1/resources_pb";

/** Returns the node in a journal lease's name, `journal/NODE.MILLISECONDS.SLOT`, or undefined for other leases. */
const writerOf = (lease: string) => /^journal\/(.+)\.\d+\.\d+$/.exec(lease)?.[1];

/** A takeover, in which the process `by` writes the journal of the process `writer` to blocks. */
export type Takeover = {
  id: string;
  writer: string;
  by: string;
  from: bigint;
  /** Undefined while the takeover runs. `isLost` means that the process that took over lost the lease too. */
  end: { at: bigint; isLost: boolean } | undefined;
};

/**
 * Extracts the takeovers from the history of leases. Input and result are newest first. It parses the entries'
 * sentences, because the console does not decode events.
 */
export function takeovers(entries: readonly Pick<AuditEntry, "at" | "sentences">[]): Takeover[] {
  const ends = new Map<string, Takeover["end"]>();
  const all: Takeover[] = [];
  for (const { at, sentences } of entries) {
    for (const sentence of [...sentences].reverse()) {
      const [, by = "", verb, lease = ""] = /^Node (\S+) (has|gives back|loses) the lease (\S+)$/.exec(sentence) ?? [];
      const writer = writerOf(lease);
      // A process also leases its own journal, which is not a takeover.
      if (!writer || writer === by) continue;
      if (verb === "has") all.push({ id: `${lease} ${at}`, writer, by, from: at, end: ends.get(lease) });
      else ends.set(lease, { at, isLost: verb === "loses" });
    }
  }
  return all;
}

/** A journal and the process `by` that serves its spans. `by` is absent if the writer is lost and not taken over. */
export type Lane = { id: string; writer: string; zone: string; by?: string; since: bigint };

/** Returns whether the cluster uses Kafka. Without Kafka, every live store also has the ingester role. */
export function isOverKafka(nodes: readonly Node[]): boolean {
  return nodes.some(({ roles }) => roles.includes("live_store") && !roles.includes("ingester"));
}

/** Returns all lanes: first those that no process serves, then those that are taken over, then the normal ones. */
export function lanes(nodes: readonly Node[], leases: readonly Lease[], past: readonly Takeover[]): Lane[] {
  const zoneOf = (name: string) => nodes.find(({ node }) => node === name)?.zone ?? "";
  const held = leases.flatMap(({ lease, node, grantedAt }) => {
    const writer = writerOf(lease);
    return writer ? [{ id: lease, writer, zone: zoneOf(writer), by: node, since: grantedAt }] : [];
  });
  const isSeenTo = ({ node, joinedAt }: Node) =>
    held.some(({ writer }) => writer === node) ||
    past.some(({ writer, from, end }) => writer === node && from > joinedAt && end?.isLost === false);
  const waiting = nodes
    .filter((node) => node.state === NodeState.LOST && node.roles.includes("live_store") && !isSeenTo(node))
    .map(({ node, zone, since }) => ({ id: node, writer: node, zone, since }));
  return [
    ...waiting,
    ...held.filter(({ writer, by }) => writer !== by),
    ...held.filter(({ writer, by }) => writer === by),
  ];
}
