import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { NodeService } from "takt-admin/gen/takt/admin/v1/nodes_pb";
import { ResourceService } from "takt-admin/gen/takt/admin/v1/resources_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { useWhole } from "../../api/useWhole";
import { asMoment, duration } from "../../format/time";
import { State } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Refusal } from "../../ui/Refusal";
import { Section, Sections } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import css from "./cluster.module.css";
import { isOverKafka, type Lane, lanes, type Takeover, takeovers } from "./journals";

/** Shows which process serves the recent spans of each journal, and the history of journal takeovers. */
export function Lanes() {
  const nodes = useWhole(NodeService.method.listNodes, {});
  const leases = useWhole(NodeService.method.listLeases, {});
  const history = useQuery(ResourceService.method.listHistory, { resources: [Resource.LEASE], pageSize: 200 });
  const error = nodes.error ?? leases.error ?? history.error;
  const past = history.data && takeovers(history.data.entries);
  const overKafka = nodes.pages?.some((one) => isOverKafka(one.nodes));
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Lanes</h1>
      </header>
      {error && <Refusal error={error} />}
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
        <Sections>
          <Section title="Processes that store recent spans until they are written to a block">
            <Plain
              label="Lanes"
              columns={ofLanes}
              rows={lanes(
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
            <Plain
              label="Takeovers"
              columns={ofTakeovers}
              rows={past}
              id={({ id }) => id}
              empty="No takeovers. When a process is lost, another process reads its journal from the bucket and writes the spans to blocks."
            />
          </Section>
        </Sections>
      )}
    </div>
  );
}

const link = (node: string) => (
  <Link to="/nodes/$node" params={{ node }} className={css.link}>
    {node}
  </Link>
);

const ofLanes: readonly Column<Lane>[] = [
  { name: "Journal of", width: "auto", cell: ({ writer }) => link(writer) },
  {
    name: "State",
    width: "180px",
    cell: ({ writer, by }) => {
      if (!by) return <State tone="bad">No owner</State>;
      return by === writer ? <State>Active</State> : <State tone="warn">Taken over</State>;
    },
  },
  { name: "Owner", width: "auto", cell: ({ by }) => by && link(by) },
  { name: "Zone", width: "auto", cell: ({ zone }) => zone },
  { name: "Since", width: "200px", number: true, cell: ({ since }) => asMoment(since) },
];

const ofTakeovers: readonly Column<Takeover>[] = [
  { name: "Journal of", width: "auto", cell: ({ writer }) => link(writer) },
  {
    name: "State",
    width: "180px",
    cell: ({ end }) => {
      if (!end) return <State tone="warn">Running</State>;
      return end.isLost ? <State tone="warn">Interrupted</State> : <State>Completed</State>;
    },
  },
  { name: "Taken over by", width: "auto", cell: ({ by }) => link(by) },
  { name: "Duration", width: "auto", cell: ({ from, end }) => end && duration(Number(end.at - from)) },
  { name: "Start", width: "200px", number: true, cell: ({ from }) => asMoment(from) },
];
