import { type Tenant, TenantState } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import type { TenantTraffic } from "takt-admin/gen/takt/admin/v1/traffic_pb";
import { formatMoney } from "../../format/money";
import { formatBytes } from "../../format/quantity";
import { LabelChip, StatusBadge } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import type { Column } from "../../ui/Table";
import { TenantName } from "../billing/TenantName";
import { describeRejected, formatByteRate, sumRejections, tightestBudget } from "./traffic";

export type TenantRow = { tenant: Tenant; traffic: TenantTraffic | undefined };

/** The fraction of a budget from which the Attention page lists the tenant. */
const NEARLY_USED = 0.8;

export function TenantStatus({ tenant }: { tenant: Tenant }) {
  if (tenant.state === TenantState.SUSPENDED)
    return <StatusBadge tone="warn">Suspended{tenant.suspendReason && `: ${tenant.suspendReason}`}</StatusBadge>;
  if (tenant.state === TenantState.DELETING) return <StatusBadge tone="bad">Being deleted</StatusBadge>;
  if (tenant.state === TenantState.DELETED) return <StatusBadge>Deleted</StatusBadge>;
  return <StatusBadge>Active</StatusBadge>;
}

/** Shows how much of its tightest budget a tenant has used this month. */
export function BudgetUse({ of: { budgets } }: { of: TenantTraffic }) {
  const budget = tightestBudget(budgets);
  if (!budget) return null;

  const text = `${budget.percent} % of ${budget.limit}`;
  if (budget.fraction < NEARLY_USED) return text;
  return <StatusBadge tone={budget.fraction > 1 ? "bad" : "warn"}>{text}</StatusBadge>;
}

export const baseColumns: readonly Column<TenantRow>[] = [
  {
    name: "Tenant",
    width: "minmax(120px, 3fr)",
    small: "minmax(0, 1fr)",
    order: ["name", ({ tenant }) => tenant.displayName || tenant.tenant],
    cell: ({ tenant }) => <TenantName id={tenant.tenant} name={tenant.displayName || tenant.tenant} />,
  },
  {
    name: "State",
    width: "minmax(44px, 1.1fr)",
    small: "72px",
    cell: ({ tenant }) => <TenantStatus tenant={tenant} />,
  },
  {
    name: "Labels",
    width: "minmax(64px, 1.2fr)",
    wideOnly: true,
    cell: ({ tenant }) => Object.entries(tenant.labels).map(([key, value]) => <LabelChip key={key}>{value}</LabelChip>),
  },
];

export const columnsWithTraffic: readonly Column<TenantRow>[] = [
  ...baseColumns,
  {
    name: "Traffic now",
    hint: "Accepted in the last five minutes",
    width: "76px",
    small: false,
    number: true,
    order: ["traffic", ({ traffic }) => traffic?.bytesPerSecond],
    cell: ({ traffic }) =>
      traffic &&
      (traffic.bytesPerSecond > 0 ? formatByteRate(traffic.bytesPerSecond) : <span className={page.faint}>None</span>),
  },
  {
    name: "Rejected, last hour",
    width: "116px",
    small: false,
    number: true,
    order: [
      "rejected",
      ({ traffic }) => (traffic?.rejections.length ? sumRejections(traffic.rejections, "bytes") : undefined),
    ],
    hint: "Sorted by bytes. ≈ marks an estimate.",
    cell: ({ traffic }) =>
      traffic?.rejections.length ? (
        <StatusBadge tone="warn">{describeRejected(traffic.rejections, "≈ ")}</StatusBadge>
      ) : null,
  },
  {
    name: "This month",
    hint: "Received this month. It can be an hour old.",
    width: "68px",
    small: false,
    number: true,
    order: ["received", ({ traffic }) => traffic?.cost?.receivedBytes],
    cell: ({ traffic }) => traffic?.cost && formatBytes(Number(traffic.cost.receivedBytes)),
  },
  {
    name: "Cost so far",
    hint: "This month's cost before credits and tax. It can be an hour old.",
    width: "100px",
    number: true,
    order: [
      "cost",
      ({ traffic }) => (traffic?.cost?.currency ? [traffic.cost.currency, traffic.cost.usage] : undefined),
    ],
    cell: ({ traffic }) => traffic?.cost?.currency && formatMoney(traffic.cost.usage, traffic.cost.currency),
  },
  {
    name: "Budget used",
    width: "148px",
    small: false,
    number: true,
    order: ["budget", ({ traffic }) => traffic && tightestBudget(traffic.budgets)?.fraction],
    cell: ({ traffic }) => traffic && <BudgetUse of={traffic} />,
  },
];
