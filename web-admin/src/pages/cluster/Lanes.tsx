import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { NodeService } from "../../api/gen/takt/admin/v1/nodes_pb";
import { ResourceService } from "../../api/gen/takt/admin/v1/resources_pb";
import { Resource } from "../../api/gen/takt/admin/v1/subjects_pb";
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

/** Who answers for whose recent spans, and whose journals were brought into blocks by another. */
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
          Over Kafka each partition is a lane:{" "}
          <Link to="/ring/$purpose" params={{ purpose: "ingest" }} className={css.link}>
            the ring
          </Link>{" "}
          shows who answers for it.
        </p>
      )}
      {!overKafka && nodes.pages && leases.pages && past && (
        <Sections>
          <Section title="Who answers for spans that are in no block yet">
            <Plain
              label="Lanes"
              columns={ofLanes}
              rows={lanes(
                nodes.pages.flatMap((one) => one.nodes),
                leases.pages.flatMap((one) => one.leases),
                past,
              )}
              id={({ id }) => id}
              empty="This process is alone and answers for all of them. With cluster.enabled, each of many has a lane."
            />
            <p className={page.faint}>
              A process that dies is missed here when it counts as lost, by default after 30 s.
            </p>
          </Section>
          <Section title="Latest takeovers">
            <Plain
              label="Takeovers"
              columns={ofTakeovers}
              rows={past}
              id={({ id }) => id}
              empty="None. When a process is lost, another reads its journal from the bucket and brings it into blocks."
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
      if (!by) return <State tone="bad">Nobody answers</State>;
      return by === writer ? <State>Written</State> : <State tone="warn">Taken over</State>;
    },
  },
  { name: "Answered for by", width: "auto", cell: ({ by }) => by && link(by) },
  { name: "Zone", width: "auto", cell: ({ zone }) => zone },
  { name: "Since", width: "200px", number: true, cell: ({ since }) => asMoment(since) },
];

const ofTakeovers: readonly Column<Takeover>[] = [
  { name: "Journal of", width: "auto", cell: ({ writer }) => link(writer) },
  {
    name: "State",
    width: "180px",
    cell: ({ end }) => {
      if (!end) return <State tone="warn">Under way</State>;
      return end.isLost ? <State tone="warn">Left to another</State> : <State>Ended</State>;
    },
  },
  { name: "Taken over by", width: "auto", cell: ({ by }) => link(by) },
  { name: "Took", width: "auto", cell: ({ from, end }) => end && duration(Number(end.at - from)) },
  { name: "Began", width: "200px", number: true, cell: ({ from }) => asMoment(from) },
];
