import { JobState } from "takt-admin/gen/takt/admin/v1/jobs_pb";
import { NodeState } from "takt-admin/gen/takt/admin/v1/nodes_pb";
import { PartitionState, RingPurpose } from "takt-admin/gen/takt/admin/v1/ring_pb";
import { State } from "../../ui/controls";
import type { Purpose } from "./purposes";

/** The rings by their name in URLs, each with its label and the node roles that can own its partitions. */
export const purposes = {
  ingest: { ring: RingPurpose.INGEST, name: "Ingest", roles: ["ingester", "live_store"] },
  build: { ring: RingPurpose.BUILD, name: "Build blocks", roles: ["block_builder"] },
  generate: { ring: RingPurpose.GENERATE, name: "Generate metrics", roles: ["metrics_generator"] },
  sample: { ring: RingPurpose.SAMPLE, name: "Sample", roles: ["sampler"] },
} as const satisfies Record<Purpose, unknown>;
export const purposeOf = (ring: RingPurpose) =>
  (Object.keys(purposes) as Purpose[]).find((purpose) => purposes[purpose].ring === ring);

export const nodeStates = {
  [NodeState.UNSPECIFIED]: <State>Unknown</State>,
  [NodeState.JOINED]: <State>Joined</State>,
  [NodeState.DRAINING]: <State tone="warn">Draining</State>,
  [NodeState.LEFT]: <State>Left</State>,
  [NodeState.LOST]: <State tone="bad">Lost</State>,
};

export const partitionStates = {
  [PartitionState.UNSPECIFIED]: <State>Unknown</State>,
  [PartitionState.PENDING]: <State tone="warn">Waiting for owners</State>,
  [PartitionState.ACTIVE]: <State>Active</State>,
  [PartitionState.INACTIVE]: <State>Read-only</State>,
};

export const jobStates = {
  [JobState.UNSPECIFIED]: <State>Unknown</State>,
  [JobState.WAITING]: <State>Waiting</State>,
  [JobState.LEASED]: <State>Running</State>,
  [JobState.DONE]: <State>Done</State>,
  [JobState.POISONED]: <State tone="bad">Failed</State>,
  [JobState.CANCELLED]: <State>Cancelled</State>,
};
