import { useContext } from "react";
import { RevisionTimeContext } from "../../api/revisionTime";
import { useTenantTraffic } from "../../api/tenantTraffic";
import { useServesTenantTraces } from "../../api/traceTenant";
import { useSeesTraffic } from "../../api/traffic";
import { formatMoney } from "../../format/money";
import { formatBytes, pluralize } from "../../format/quantity";
import { KeyValueList } from "../../ui/Section";
import { MissingTrafficNotice } from "./MissingTraffic";
import { RejectedSpans, RejectionList } from "./RejectedSpans";
import { BudgetUse } from "./tenantColumns";
import { formatByteRate } from "./traffic";

const POLL_MS = 10_000;
const REJECTED = "Rejected in the last hour";

/** Shows a tenant's current traffic, rejections, cost and budget. */
export function TrafficSummary({ tenant }: { tenant: string }) {
  const isPast = useContext(RevisionTimeContext) !== undefined;
  const hasTraces = useServesTenantTraces(tenant);
  const seesTraffic = useSeesTraffic();
  const { traffic, missingNodes, error } = useTenantTraffic(tenant, POLL_MS);
  if (isPast) return null;
  if (!seesTraffic)
    return hasTraces && <KeyValueList of={[[REJECTED, <RejectedSpans key="rejected" tenant={tenant} />]]} />;

  const cost = traffic?.cost;
  return (
    <>
      <MissingTrafficNotice nodes={missingNodes} error={error} />
      {traffic && (
        <KeyValueList
          of={[
            ["Traffic now", traffic.bytesPerSecond > 0 ? formatByteRate(traffic.bytesPerSecond) : "None"],
            [
              "Accepted in the last hour",
              `${pluralize(traffic.receivedSpans, "span")}, ${formatBytes(Number(traffic.receivedBytes))}`,
            ],
            [REJECTED, <RejectionList key="rejected" of={traffic.rejections} />],
            ...(cost?.currency ? [["Cost so far", formatMoney(cost.usage, cost.currency)] as const] : []),
            ...(traffic.budgets.length > 0 ? [["Budget used", <BudgetUse key="budget" of={traffic} />] as const] : []),
          ]}
        />
      )}
    </>
  );
}
