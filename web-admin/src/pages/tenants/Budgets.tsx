import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { type Budget, LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { formatMoney } from "../../format/money";
import { formatUsage } from "../../format/quantity";
import { StatusBadge } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";

const BYTES = "received_bytes";

function renderBudgetValue({ of, budget }: Budget, value: bigint) {
  const text = of === BYTES ? formatUsage(value, of) : formatMoney(value, of);
  return value > budget ? <StatusBadge tone="warn">{text}, over budget</StatusBadge> : text;
}

const columns: readonly Column<Budget>[] = [
  {
    name: "Measure",
    width: "auto",
    cell: ({ of }) => (of === BYTES ? "Bytes received" : "Cost before credits and tax"),
  },
  { name: "Budget", width: "160px", number: true, cell: (one) => renderBudgetValue(one, one.budget) },
  { name: "So far", width: "180px", number: true, cell: (one) => renderBudgetValue(one, one.used) },
  {
    name: "Forecast",
    width: "180px",
    number: true,
    cell: (one) => (one.forecast === undefined ? "Available from day 4" : renderBudgetValue(one, one.forecast)),
  },
];

/** Lists a tenant's budgets for this month, each with a forecast. */
export function BudgetsSection({ tenant }: { tenant: string }) {
  const { data } = useQuery(LedgerService.method.getUsage, { tenant });
  if (!data) return null;

  const change = (
    <span className={page.links}>
      <Link to="/tenants/$tenant/limits" params={{ tenant }} search={{ q: "budget." }}>
        Change budgets
      </Link>
    </span>
  );
  return (
    <Section title="Budgets for this month" actions={change}>
      <SimpleTable
        label="Budgets"
        columns={columns}
        rows={data.budgets}
        id={({ of }) => of}
        empty="No budget applies. Set the limit budget.received_bytes, or budget.amount if the tenant has a rate card."
      />
    </Section>
  );
}
