import { type Lease, type Node, NodeState } from "takt-admin/gen/takt/admin/v1/nodes_pb";
import type { AuditEntry } from "takt-admin/gen/takt/admin/v1/resources_pb";

/** Who wrote the journal that a lease is for, `journal/NODE.MILLISECONDS.SLOT`; nothing for other leases. */
const writerOf = (lease: string) => /^journal\/(.+)\.\d+\.\d+$/.exec(lease)?.[1];

/** One process has set out to bring another's journal into blocks. */
export type Takeover = {
  id: string;
  writer: string;
  by: string;
  from: bigint;
  /** Nothing while it goes on. `isLost`: the one that took it over is gone itself. */
  end: { at: bigint; isLost: boolean } | undefined;
};

/** From the history of leases; both newest first. The console knows decisions by their sentences only. */
export function takeovers(entries: readonly Pick<AuditEntry, "at" | "sentences">[]): Takeover[] {
  const ends = new Map<string, Takeover["end"]>();
  const all: Takeover[] = [];
  for (const { at, sentences } of entries) {
    for (const sentence of [...sentences].reverse()) {
      const [, by = "", verb, lease = ""] = /^Node (\S+) (has|gives back|loses) the lease (\S+)$/.exec(sentence) ?? [];
      const writer = writerOf(lease);
      // Each process has the lease of its own journal, too.
      if (!writer || writer === by) continue;
      if (verb === "has") all.push({ id: `${lease} ${at}`, writer, by, from: at, end: ends.get(lease) });
      else ends.set(lease, { at, isLost: verb === "loses" });
    }
  }
  return all;
}

/** The recent spans of one journal, and the process that answers for them: nobody, while its writer is lost and it is not taken over. */
export type Lane = { id: string; writer: string; zone: string; by?: string; since: bigint };

/** A live store with a journal of its own is an ingester as well. */
export function isOverKafka(nodes: readonly Node[]): boolean {
  return nodes.some(({ roles }) => roles.includes("live_store") && !roles.includes("ingester"));
}

/** What nobody answers for first, then what is taken over. */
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
