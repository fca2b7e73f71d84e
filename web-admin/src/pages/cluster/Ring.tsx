import { useQuery } from "@connectrpc/connect-query";
import { useNavigate } from "@tanstack/react-router";
import { useMemo } from "react";
import { type Node, NodeService } from "takt-admin/gen/takt/admin/v1/nodes_pb";
import { type PlannedStep, RingService, type Ring as RingStatus } from "takt-admin/gen/takt/admin/v1/ring_pb";
import { useAllPages } from "../../api/useAllPages";
import { formatExactDuration } from "../../format/duration";
import { formatCount } from "../../format/quantity";
import { ring as route } from "../../routes";
import { ActionButton } from "../../ui/ActionButton";
import { SegmentedControl } from "../../ui/controls";
import { EmptyState, Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { KeyValueList, SectionList } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import { AddPartitionsForm, EditRingForm } from "./EditRing";
import { ringsBySlug } from "./labels";
import { partitionColumns } from "./partitionColumns";
import type { RingSlug } from "./purposes";

const { listPartitions, listRings, previewPlan } = RingService.method;

/** Lists a ring's partitions with their owner in each zone, and the next owner during a handover. */
export function RingPage() {
  const { purpose } = route.useParams();
  const navigate = useNavigate();
  const rings = useQuery(listRings, {});
  const nodes = useAllPages(NodeService.method.listNodes, {}).pages;
  const plan = useQuery(previewPlan, {});
  const it = rings.data?.rings.find(({ ring }) => ring === ringsBySlug[purpose].ring);
  const { pages, error } = useAllPages(listPartitions, { ring: ringsBySlug[purpose].ring }, it !== undefined);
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
          {it && (
            <ActionButton form={(close) => <AddPartitionsForm ring={it} onClose={close} />}>
              Add partitions
            </ActionButton>
          )}
          <ActionButton form={(close) => <EditRingForm purpose={purpose} ring={it} onClose={close} />}>
            {it ? "Edit ring" : "Create ring"}
          </ActionButton>
        </span>
      </header>
      <div className={page.bar}>
        <SegmentedControl
          label="Ring"
          of={choices}
          value={purpose}
          onChoose={(next) => navigate({ to: "/ring/$purpose", params: { purpose: next } })}
        />
      </div>
      {(error ?? rings.error) && <ErrorMessage error={error ?? rings.error} />}
      {rings.isPending && <Loading />}
      {rings.data && !it && (
        <SectionList>
          <EmptyState>
            <b>This ring has not been created.</b> A ring divides work into partitions and assigns them to nodes.
          </EmptyState>
        </SectionList>
      )}
      {it && (
        <SectionList>
          <KeyValueList
            of={[
              ...ringSummary(it),
              ...(plan.data ? [["Planned changes", renderPlannedSteps(plan.data.steps)] as const] : []),
            ]}
          />
          <SimpleTable
            label="Partitions"
            columns={partitionColumns(partitions, known, ringsBySlug[purpose])}
            rows={partitions}
            id={({ partition }) => String(partition)}
            empty="No partitions yet. Takt creates them when a node with the required role joins the cluster."
          />
        </SectionList>
      )}
    </div>
  );
}

const choices = (Object.keys(ringsBySlug) as RingSlug[]).map((one) => [one, ringsBySlug[one].name] as const);

/** Renders the steps that the control plane plans next. They may lead to further steps. */
const renderPlannedSteps = (steps: PlannedStep[]) =>
  steps.length
    ? steps.flatMap(({ sentences }) => sentences).map((sentence) => <div key={sentence}>{sentence}</div>)
    : "None";

function ringSummary({ active, pending, inactive, spec }: RingStatus): (readonly [string, string])[] {
  const span = (milliseconds: bigint | undefined, otherwise: string) =>
    milliseconds === undefined ? otherwise : formatExactDuration(milliseconds * 1_000_000n);
  return [
    ["Active", formatCount(active)],
    ["Waiting for owners", formatCount(pending)],
    ["Read-only", formatCount(inactive)],
    [
      "Target count",
      spec?.partitions === undefined
        ? `${formatCount(spec?.perNode || 1)} per node in the largest zone`
        : formatCount(spec.partitions),
    ],
    ["Minimum owners", formatCount(spec?.minOwners || 1)],
    ["Replace a lost owner after", span(spec?.reassignAfterMilliseconds, "2 m")],
  ];
}
