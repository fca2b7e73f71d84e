import { useQuery } from "@connectrpc/connect-query";
import { useNavigate } from "@tanstack/react-router";
import { useMemo } from "react";
import { type Node, NodeService } from "takt-admin/gen/takt/admin/v1/nodes_pb";
import { type PlannedStep, RingService, type Ring as RingStatus } from "takt-admin/gen/takt/admin/v1/ring_pb";
import { useWhole } from "../../api/useWhole";
import { count } from "../../format/quantity";
import { asSpan } from "../../format/span";
import { ring as route } from "../../routes";
import { Act } from "../../ui/Act";
import { Choice } from "../../ui/controls";
import { Empty } from "../../ui/Empty";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Refusal } from "../../ui/Refusal";
import { Facts, Sections } from "../../ui/Section";
import { AddPartitions, EditRing } from "./EditRing";
import { columns } from "./partitions";
import type { Purpose } from "./purposes";
import { purposes } from "./words";

const { listPartitions, listRings, previewPlan } = RingService.method;

/** Lists a ring's partitions with their owner in each zone, and the next owner during a handover. */
export function Ring() {
  const { purpose } = route.useParams();
  const navigate = useNavigate();
  const rings = useQuery(listRings, {});
  const nodes = useWhole(NodeService.method.listNodes, {}).pages;
  const plan = useQuery(previewPlan, {});
  const it = rings.data?.rings.find(({ ring }) => ring === purposes[purpose].ring);
  const { pages, error } = useWhole(listPartitions, { ring: purposes[purpose].ring }, it !== undefined);
  const partitions = useMemo(() => pages?.flatMap((one) => one.partitions) ?? [], [pages]);
  const known = useMemo(
    () => new Map(nodes?.flatMap((one) => one.nodes).map((node): [string, Node] => [node.node, node])),
    [nodes],
  );
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Partitions</h1>
        <span className={page.acts}>
          {it && <Act form={(close) => <AddPartitions ring={it} onClose={close} />}>Add partitions</Act>}
          <Act form={(close) => <EditRing purpose={purpose} ring={it} onClose={close} />}>
            {it ? "Edit ring" : "Create ring"}
          </Act>
        </span>
      </header>
      <div className={page.bar}>
        <Choice
          label="Ring"
          of={choices}
          value={purpose}
          onChoose={(next) => navigate({ to: "/ring/$purpose", params: { purpose: next } })}
        />
      </div>
      {(error ?? rings.error) && <Refusal error={error ?? rings.error} />}
      {rings.data && !it && (
        <Sections>
          <Empty>
            <b>This ring has not been created.</b> A ring divides work into partitions and assigns them to nodes.
          </Empty>
        </Sections>
      )}
      {it && (
        <Sections>
          <Facts of={[...facts(it), ...(plan.data ? [["Planned changes", due(plan.data.steps)] as const] : [])]} />
          <Plain
            label="Partitions"
            columns={columns(partitions, known, purposes[purpose])}
            rows={partitions}
            id={({ partition }) => String(partition)}
            empty="No partitions yet. Takt creates them when a node with the required role joins the cluster."
          />
        </Sections>
      )}
    </div>
  );
}

const choices = (Object.keys(purposes) as Purpose[]).map((one) => [one, purposes[one].name] as const);

/** Renders the steps that the control plane plans next. They may lead to further steps. */
const due = (steps: PlannedStep[]) =>
  steps.length
    ? steps.flatMap(({ sentences }) => sentences).map((sentence) => <div key={sentence}>{sentence}</div>)
    : "None";

function facts({ active, pending, inactive, spec }: RingStatus): (readonly [string, string])[] {
  const span = (milliseconds: bigint | undefined, otherwise: string) =>
    milliseconds === undefined ? otherwise : asSpan(milliseconds * 1_000_000n);
  return [
    ["Active", count(active)],
    ["Waiting for owners", count(pending)],
    ["Read-only", count(inactive)],
    [
      "Target count",
      spec?.partitions === undefined
        ? `${count(spec?.perNode || 1)} per node in the largest zone`
        : count(spec.partitions),
    ],
    ["Minimum owners", count(spec?.minOwners || 1)],
    ["Replace a lost owner after", span(spec?.reassignAfterMilliseconds, "2 m")],
  ];
}
