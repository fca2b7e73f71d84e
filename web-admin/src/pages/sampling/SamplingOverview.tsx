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
import { useNames } from "../../api/names";
import { useDays } from "../../api/sampling";
import { Then } from "../../api/then";
import { useThings } from "../../api/things";
import { count, part, several } from "../../format/quantity";
import { capital } from "../../format/text";
import { State } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Refusal } from "../../ui/Refusal";
import { type Column, Table } from "../../ui/Table";
import { OnlyNow } from "../OnlyNow";
import { told } from "./days";

type Row = { set: PolicySet; name: string; findings: PolicyFinding[] };

/** Lists the tenants that have sampling policies. Those with lint findings come first. */
export function SamplingOverview() {
  const scroller = useRef<HTMLDivElement>(null);
  const isPast = useContext(Then) !== undefined;
  const names = useNames();
  const { data, error } = useThings(Resource.POLICY_SET, PolicyService);
  const sets =
    data?.flatMap(({ row }) =>
      row?.row.case === "policySet" && row.row.value.policies.length > 0 ? [row.row.value] : [],
    ) ?? [];
  const odd = useQuery(AttentionService.method.getAttention, {}, { enabled: !isPast }).data?.oddPolicySets;
  const findings = new Map(odd?.map((one) => [one.tenant, one.findings]));
  const rows = sets
    .map((set): Row => ({ set, findings: findings.get(set.tenant) ?? [], name: names.get(set.tenant) ?? set.tenant }))
    .sort((a, b) => grave(b) - grave(a) || b.findings.length - a.findings.length || a.name.localeCompare(b.name));
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Sampling</h1>
        <span className={page.faint} role="status">
          {rows.length > 0 && `${several(rows.length, "tenant")} with policies. Other tenants keep all traces.`}
        </span>
      </header>
      {isPast && (
        <div className={page.bar}>
          <OnlyNow what="kept traces and warnings" />
          <span className={page.faint}>Open a tenant to see its warnings at this revision.</span>
        </div>
      )}
      <div ref={scroller} className={page.body}>
        {error && <Refusal error={error} />}
        {data && (
          <Table
            label="Sampling"
            columns={isPast ? counts : columns}
            rows={rows}
            id={({ set }) => set.tenant}
            to={to}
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
const grave = ({ findings }: Row) => Number(findings.some(({ code }) => code === PolicyOddity.KEEPS_NOTHING));
const to = ({ set: { tenant } }: Row) => ({ to: "/tenants/$tenant/sampling" as const, params: { tenant } });

const columns: readonly Column<Row>[] = [
  {
    name: "Tenant",
    width: "minmax(140px, 1.2fr)",
    cell: ({ name }) => <span style={{ fontWeight: 500 }}>{name}</span>,
  },
  {
    name: "Policies",
    width: "52px",
    number: true,
    cell: ({ set }) => count(set.policies.filter(({ spec }) => !spec?.shadow).length),
  },
  {
    name: "Shadow",
    width: "88px",
    number: true,
    cell: ({ set }) => set.policies.filter(({ spec }) => spec?.shadow).length || null,
  },
  { name: "Traces kept", width: "148px", number: true, cell: ({ set }) => <Kept tenant={set.tenant} /> },
  {
    name: "Warnings",
    width: "minmax(180px, 3fr)",
    cell: (row) => {
      const { findings } = row;
      const [first] = findings;
      if (!first) return null;
      return (
        <State tone={grave(row) ? "bad" : "warn"}>
          {first.policy
            ? `${[first.policy, first.becauseOf].filter(Boolean).join(", because of ")}: ${first.message}`
            : capital(first.message)}
          {findings.length > 1 && ` (1 of ${findings.length} warnings)`}
        </State>
      );
    },
  },
];

const counts = columns.slice(0, -2);

/** Shows the fraction of a tenant's traces that are kept. Only visible rows render, and each loads its own data. */
function Kept({ tenant }: { tenant: string }) {
  const { data, error } = useDays(tenant);
  const day = told(data);
  if (day)
    return (
      <>
        {part(day.kept / day.traces)} <span className={page.faint}>{day.when}</span>
      </>
    );
  return (
    <span className={page.faint} title={error?.message}>
      {error ? "Unknown" : data && "No traces"}
    </span>
  );
}
