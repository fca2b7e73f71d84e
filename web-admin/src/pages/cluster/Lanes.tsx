import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { NodeService } from "takt-admin/gen/takt/admin/v1/nodes_pb";
import { ResourceService } from "takt-admin/gen/takt/admin/v1/resources_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { useAllPages } from "../../api/useAllPages";
import { formatDateTime, formatDuration } from "../../format/time";
import { StatusBadge } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { Section, SectionList } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import css from "./cluster.module.css";
import { type JournalTakeover, type Lane, listLanes, parseTakeovers, usesKafka } from "./journals";

/** Shows which process serves the recent spans of each journal, and the history of journal takeovers. */
export function LanesPage() {
  const nodes = useAllPages(NodeService.method.listNodes, {});
  const leases = useAllPages(NodeService.method.listLeases, {});
  const history = useQuery(ResourceService.method.listHistory, { resources: [Resource.LEASE], pageSize: 200 });
  const error = nodes.error ?? leases.error ?? history.error;
  const past = history.data && parseTakeovers(history.data.entries);
  const overKafka = nodes.pages?.some((one) => usesKafka(one.nodes));
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Lanes</h1>
      </header>
      {error ? <ErrorMessage error={error} /> : !overKafka && !(nodes.pages && leases.pages && past) && <Loading />}
      {overKafka && (
        <p>
          With Kafka, each partition is a lane (a stream of recent spans). See{" "}
          <Link to="/ring/$purpose" params={{ purpose: "ingest" }} className={css.link}>
            Partitions
          </Link>{" "}
          for their owners.
        </p>
      )}
      {!overKafka && nodes.pages && leases.pages && past && (
        <SectionList>
          <Section title="Processes that store recent spans until they are written to a block">
            <SimpleTable
              label="Lanes"
              columns={laneColumns}
              rows={listLanes(
                nodes.pages.flatMap((one) => one.nodes),
                leases.pages.flatMap((one) => one.leases),
                past,
              )}
              id={({ id }) => id}
              empty="No lanes to show. This single process handles all recent spans. With cluster.enabled, each process has its own lane (a stream of recent spans)."
            />
            <p className={page.faint}>
              A failed process appears here after it is marked as lost, by default after 30 s.
            </p>
          </Section>
          <Section title="Latest takeovers">
            <SimpleTable
              label="Takeovers"
              columns={takeoverColumns}
              rows={past}
              id={({ id }) => id}
              empty="No takeovers. When a process is lost, another process reads its journal from the bucket and writes the spans to blocks."
            />
          </Section>
        </SectionList>
      )}
    </div>
  );
}

const nodeLink = (node: string) => (
  <Link to="/nodes/$node" params={{ node }} className={css.link}>
    {node}
  </Link>
);

const laneColumns: readonly Column<Lane>[] = [
  { name: "Journal of", width: "auto", cell: ({ writer }) => nodeLink(writer) },
  {
    name: "State",
    width: "180px",
    cell: ({ writer, by }) => {
      if (!by) return <StatusBadge tone="bad">No owner</StatusBadge>;
      return by === writer ? <StatusBadge>Active</StatusBadge> : <StatusBadge tone="warn">Taken over</StatusBadge>;
    },
  },
  { name: "Owner", width: "auto", cell: ({ by }) => by && nodeLink(by) },
  { name: "Zone", width: "auto", cell: ({ zone }) => zone },
  { name: "Since", width: "200px", number: true, cell: ({ since }) => formatDateTime(since) },
];

const takeoverColumns: readonly Column<JournalTakeover>[] = [
  { name: "Journal of", width: "auto", cell: ({ writer }) => nodeLink(writer) },
  {
    name: "State",
    width: "180px",
    cell: ({ end }) => {
      if (!end) return <StatusBadge tone="warn">Running</StatusBadge>;
      return end.isLost ? <StatusBadge tone="warn">Interrupted</StatusBadge> : <StatusBadge>Completed</StatusBadge>;
    },
  },
  { name: "Taken over by", width: "auto", cell: ({ by }) => nodeLink(by) },
  { name: "Duration", width: "auto", cell: ({ from, end }) => end && formatDuration(Number(end.at - from)) },
  { name: "Start", width: "200px", number: true, cell: ({ from }) => formatDateTime(from) },
];
