import { useQuery } from "@connectrpc/connect-query";
import { type Budget, LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { money } from "../../format/money";
import { measure } from "../../format/quantity";
import { State } from "../../ui/controls";
import { Plain } from "../../ui/Plain";
import { Section } from "../../ui/Section";
import type { Column } from "../../ui/Table";

const BYTES = "received_bytes";

function against({ of, budget }: Budget, value: bigint) {
  const text = of === BYTES ? measure(value, of) : money(value, of);
  return value > budget ? <State tone="warn">{text}, over budget</State> : text;
}

const columns: readonly Column<Budget>[] = [
  {
    name: "Measure",
    width: "auto",
    cell: ({ of }) => (of === BYTES ? "Bytes received" : "Cost before credits and tax"),
  },
  { name: "Budget", width: "160px", number: true, cell: (one) => against(one, one.budget) },
  { name: "So far", width: "180px", number: true, cell: (one) => against(one, one.used) },
  {
    name: "Forecast",
    width: "180px",
    number: true,
    cell: (one) => (one.forecast === undefined ? "Available from day 4" : against(one, one.forecast)),
  },
];

/** Lists a tenant's budgets for this month, each with a forecast. */
export function Budgets({ tenant }: { tenant: string }) {
  const { data } = useQuery(LedgerService.method.getUsage, { tenant });
  if (!data) return null;
  return (
    <Section title="Budgets for this month">
      <Plain
        label="Budgets"
        columns={columns}
        rows={data.budgets}
        id={({ of }) => of}
        empty="No budgets. Set the limit budget.amount or budget.received_bytes to see a forecast for the month."
      />
    </Section>
  );
}
