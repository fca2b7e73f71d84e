import { useQuery } from "@connectrpc/connect-query";
import { useContext, useRef } from "react";
import { AttentionService } from "takt-admin/gen/takt/admin/v1/attention_pb";
import {
  type PolicyFinding,
  PolicyOddity,
  PolicyService,
  type PolicySet,
} from "takt-admin/gen/takt/admin/v1/policies_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { useResources } from "../../api/resources";
import { RevisionTimeContext } from "../../api/revisionTime";
import { useDailySamplingStats } from "../../api/sampling";
import { useTenantNames } from "../../api/tenantNames";
import { formatCount, formatPercent, pluralize } from "../../format/quantity";
import { capitalize } from "../../format/text";
import { StatusBadge } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { type Column, VirtualTable } from "../../ui/Table";
import { NoHistoryNotice } from "../NoHistoryNotice";
import { pickDayToShow } from "./dailyStats";

type PolicySetRow = { set: PolicySet; name: string; findings: PolicyFinding[] };

/** Lists the tenants that have sampling policies. Those with lint findings come first. */
export function SamplingOverviewPage() {
  const scroller = useRef<HTMLDivElement>(null);
  const isPast = useContext(RevisionTimeContext) !== undefined;
  const names = useTenantNames();
  const { data, error } = useResources(Resource.POLICY_SET, PolicyService);
  const sets =
    data?.flatMap(({ row }) =>
      row?.row.case === "policySet" && row.row.value.policies.length > 0 ? [row.row.value] : [],
    ) ?? [];
  const odd = useQuery(AttentionService.method.getAttention, {}, { enabled: !isPast }).data?.oddPolicySets;
  const findings = new Map(odd?.map((one) => [one.tenant, one.findings]));
  const rows = sets
    .map(
      (set): PolicySetRow => ({
        set,
        findings: findings.get(set.tenant) ?? [],
        name: names.get(set.tenant) ?? set.tenant,
      }),
    )
    .sort(
      (a, b) =>
        severityRank(b) - severityRank(a) || b.findings.length - a.findings.length || a.name.localeCompare(b.name),
    );
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Sampling</h1>
        <span className={page.faint} role="status">
          {rows.length > 0 && `${pluralize(rows.length, "tenant")} with policies. Other tenants keep all traces.`}
        </span>
      </header>
      {isPast && (
        <div className={page.bar}>
          <NoHistoryNotice what="kept traces and warnings" />
          <span className={page.faint}>Open a tenant to see its warnings at this revision.</span>
        </div>
      )}
      <div ref={scroller} className={page.body}>
        {error ? <ErrorMessage error={error} /> : !data && <Loading />}
        {data && (
          <VirtualTable
            label="Sampling"
            columns={isPast ? pastColumns : columns}
            rows={rows}
            id={({ set }) => set.tenant}
            to={rowLink}
            scroller={scroller}
            empty={
              <>
                <b>All traces are kept.</b> To sample traces, add a policy on a tenant's Sampling tab.
              </>
            }
          />
        )}
      </div>
    </div>
  );
}

/** Returns 1 if the policies drop every trace, which is urgent and sorts first, and 0 otherwise. */
const severityRank = ({ findings }: PolicySetRow) =>
  Number(findings.some(({ code }) => code === PolicyOddity.KEEPS_NOTHING));
const rowLink = ({ set: { tenant } }: PolicySetRow) => ({
  to: "/tenants/$tenant/sampling" as const,
  params: { tenant },
});

const columns: readonly Column<PolicySetRow>[] = [
  {
    name: "Tenant",
    width: "minmax(140px, 1.2fr)",
    cell: ({ name }) => <span style={{ fontWeight: 500 }}>{name}</span>,
  },
  {
    name: "Policies",
    width: "52px",
    number: true,
    cell: ({ set }) => formatCount(set.policies.filter(({ spec }) => !spec?.shadow).length),
  },
  {
    name: "Shadow",
    width: "88px",
    number: true,
    cell: ({ set }) => set.policies.filter(({ spec }) => spec?.shadow).length || null,
  },
  { name: "Traces kept", width: "148px", number: true, cell: ({ set }) => <KeptPercentCell tenant={set.tenant} /> },
  {
    name: "Warnings",
    width: "minmax(180px, 3fr)",
    cell: (row) => {
      const { findings } = row;
      const [first] = findings;
      if (!first) return null;
      return (
        <StatusBadge tone={severityRank(row) ? "bad" : "warn"}>
          {first.policy
            ? `${[first.policy, first.becauseOf].filter(Boolean).join(", because of ")}: ${first.message}`
            : capitalize(first.message)}
          {findings.length > 1 && ` (1 of ${findings.length} warnings)`}
        </StatusBadge>
      );
    },
  },
];

const pastColumns = columns.slice(0, -2);

/** Shows the fraction of a tenant's traces that are kept. Only visible rows render, and each loads its own data. */
function KeptPercentCell({ tenant }: { tenant: string }) {
  const { data, error } = useDailySamplingStats(tenant);
  const day = pickDayToShow(data?.days);
  const problem = error?.message ?? data?.missing?.join("; ");
  if (day)
    return (
      <>
        {formatPercent(day.kept / day.traces)}{" "}
        <span className={page.faint} title={problem}>
          {day.when}
          {data?.missing && ", partial"}
        </span>
      </>
    );
  return (
    <span className={page.faint} title={problem}>
      {problem ? "Unknown" : data && "No traces"}
    </span>
  );
}
