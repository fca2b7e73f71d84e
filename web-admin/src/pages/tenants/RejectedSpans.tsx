import { useQuery } from "@tanstack/react-query";
import { queryApi } from "../../api/queryApi";
import { formatBytes } from "../../format/quantity";
import { capitalize, underscoresToSpaces } from "../../format/text";
import { StatusBadge } from "../../ui/controls";
import { describeRejected, type RejectionCounts } from "./traffic";

/** Lists rejections by reason. */
export function RejectionList({ of }: { of: readonly RejectionCounts[] }) {
  if (of.length === 0) return "None";
  return of.map((rejection) => (
    <StatusBadge key={rejection.reason} tone="warn">
      {capitalize(underscoresToSpaces(rejection.reason))}: {describeRejected([rejection])}
      {rejection.bytes > 0 && `, ${formatBytes(Number(rejection.bytes))}`}
    </StatusBadge>
  ));
}

/** Shows the last hour's rejections from the query API, for a user who may read traces but not usage. */
export function RejectedSpans({ tenant }: { tenant: string }) {
  const { data, error } = useQuery({
    queryKey: ["refusals", tenant],
    queryFn: () => queryApi("refusals", {}, tenant),
    refetchInterval: 10_000,
    retry: false,
  });
  if (error) return <span title={error.message}>Not known</span>;
  return data && <RejectionList of={data.refusals} />;
}
