import { type Lease, type Node, NodeState } from "../../api/gen/takt/admin/v1/nodes_pb";
import type { AuditEntry } from "../../api/gen/takt/admin/v1/resources_pb";

/** The journal that a lease is for, `journal/NODE.MILLISECONDS.SLOT`; nothing for other leases. */
export function journalOf(lease: string) {
  const [, writer, began] = /^journal\/(.+)\.(\d+)\.\d+$/.exec(lease) ?? [];
  return writer && began ? { writer, began: BigInt(began) * 1_000_000n } : undefined;
}

/** One process has set out to bring another's journal into blocks. */
export type Takeover = {
  fence: bigint;
  writer: string;
  by: string;
  from: bigint;
  /** Nothing while it goes on. `lost`: the one that took it over is gone itself. */
  end?: { at: bigint; how: "released" | "lost" };
};

/** From the history of leases; both newest first. */
export function takeovers(entries: readonly AuditEntry[]): Takeover[] {
  const ends = new Map<bigint, Takeover["end"]>();
  const all: Takeover[] = [];
  for (const { at, events } of entries) {
    for (const { event } of [...events].reverse()) {
      const about = event.case === "nodes" ? event.value.event : undefined;
      if (about?.case === "leaseReleased") ends.set(about.value.fence, { at, how: "released" });
      if (about?.case === "leaseLost") ends.set(about.value.fence, { at, how: "lost" });
      if (about?.case !== "leaseGranted") continue;
      const { lease, node, fence } = about.value;
      const journal = journalOf(lease);
      if (journal) all.push({ fence, writer: journal.writer, by: node, from: at, end: ends.get(fence) });
    }
  }
  return all;
}

/** The recent spans of one journal, and the process that answers for them: nobody, while its writer is lost and it is not taken over. */
export type Lane = { id: string; writer: string; zone: string; by?: string; since: bigint };

/** What nobody answers for first, then what is taken over. */
export function lanes(nodes: readonly Node[], leases: readonly Lease[], past: readonly Takeover[]): Lane[] {
  const zoneOf = (name: string) => nodes.find(({ node }) => node === name)?.zone ?? "";
  const taken = leases.flatMap(({ lease, node, grantedAt }) => {
    const writer = journalOf(lease)?.writer;
    return writer ? [{ id: lease, writer, zone: zoneOf(writer), by: node, since: grantedAt }] : [];
  });
  const writers = nodes.filter(({ roles }) => roles.includes("live_store"));
  const isSeenTo = ({ node, joinedAt }: Node) =>
    taken.some(({ writer }) => writer === node) ||
    past.some(({ writer, from, end }) => writer === node && from > joinedAt && end?.how === "released");
  const waiting = writers
    .filter((node) => node.state === NodeState.LOST && !isSeenTo(node))
    .map(({ node, zone, since }) => ({ id: node, writer: node, zone, since }));
  const own = writers
    .filter(({ state }) => state === NodeState.JOINED || state === NodeState.DRAINING)
    .map(({ node, zone, joinedAt }) => ({ id: node, writer: node, zone, by: node, since: joinedAt }));
  return [...waiting, ...taken, ...own];
}
