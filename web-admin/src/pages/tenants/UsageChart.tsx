import { Code, ConnectError, createClient, type Transport } from "@connectrpc/connect";
import { useTransport } from "@connectrpc/connect-query";
import { useQuery } from "@tanstack/react-query";
import { useCallback, useContext, useMemo } from "react";
import { ResourceService } from "takt-admin/gen/takt/admin/v1/resources_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { RevisionTimeContext } from "../../api/revisionTime";
import { dimensionLabel, formatUsage, sortDimensions } from "../../format/quantity";
import { capitalize } from "../../format/text";
import { tenantUsage as route } from "../../routes";
import { LineChart } from "../../ui/Chart";
import { SegmentedControl, Select } from "../../ui/controls";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { Section } from "../../ui/Section";
import { readUsageReport, sumBySteps, type UsageReport } from "./usageSeries";

const DAY = 86_400;
const STEPS = { day: { seconds: DAY, count: 31 }, hour: { seconds: 3_600, count: 72 } };
const stepChoices = [
  ["day", "By day"],
  ["hour", "By hour"],
] as const;

/** Reads a tenant's usage reports for the longest chart from the history. The ledger itself has only monthly sums. */
async function readUsageReports(transport: Transport, tenant: string, signal: AbortSignal): Promise<UsageReport[]> {
  const since = Date.now() / 1000 - STEPS.day.count * DAY;
  const reports: UsageReport[] = [];
  let pageToken = "";
  do {
    const request = { tenant, resources: [Resource.USAGE], pageSize: 1000, pageToken };
    const { entries, nextPageToken } = await createClient(ResourceService, transport).listHistory(request, { signal });
    reports.push(...entries.flatMap((entry) => readUsageReport(entry) ?? []));
    pageToken = nextPageToken;
  } while (pageToken && (reports.at(-1)?.at ?? since) >= since);
  return reports;
}

/** Charts one dimension of a tenant's usage by day or by hour. */
export function UsageChartSection({ tenant }: { tenant: string }) {
  const { by = "day", of } = route.useSearch();
  const navigate = route.useNavigate();
  const transport = useTransport();
  const isPresent = useContext(RevisionTimeContext) === undefined;
  const { data, error, dataUpdatedAt } = useQuery({
    queryKey: ["usage-reports", tenant],
    queryFn: ({ signal }) => readUsageReports(transport, tenant, signal),
    enabled: isPresent,
    staleTime: 60_000,
  });

  const dimensions = sortDimensions(data?.flatMap(({ quantities }) => Object.keys(quantities)) ?? []);
  const dimension = dimensions.find((one) => one === of) ?? dimensions[0] ?? "";
  const { times, lines } = useMemo(() => {
    const { times, values } = sumBySteps(data ?? [], dimension, { ...STEPS[by], now: dataUpdatedAt / 1000 });
    return { times, lines: [{ name: dimensionLabel(dimension), colour: "--service-1", values }] };
  }, [data, dimension, by, dataUpdatedAt]);
  const format = useCallback((value: number) => formatUsage(BigInt(Math.round(value)), dimension), [dimension]);

  if (error && ConnectError.from(error).code === Code.PermissionDenied)
    return <p className={page.faint}>You need the audit:read permission to see usage by day and hour.</p>;
  if (error) return <ErrorMessage error={error} />;
  if (!isPresent || !dimension) return null;

  const actions = (
    <span className={page.acts}>
      <Select
        label="Measure"
        of={dimensions.map((one) => [one, capitalize(dimensionLabel(one))])}
        value={dimension}
        onChoose={(of) => navigate({ search: (was) => ({ ...was, of }), replace: true })}
      />
      <SegmentedControl
        label="Step"
        of={stepChoices}
        value={by}
        onChoose={(by) => navigate({ search: (was) => ({ ...was, by }), replace: true })}
      />
    </span>
  );
  return (
    <Section title="Usage over time" actions={actions}>
      <LineChart
        title={`${capitalize(dimensionLabel(dimension))} per ${by === "day" ? "day (UTC)" : "hour"}`}
        note="Usage appears when a node reports it, by default once an hour. The last bar is incomplete. The chart starts at the oldest report that the history retains, so the first bar can be incomplete too."
        times={times}
        lines={lines}
        format={format}
        height={200}
        barSeconds={STEPS[by].seconds}
      />
    </Section>
  );
}
