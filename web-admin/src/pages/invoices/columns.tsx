import type { Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { formatMoney, formatMonth } from "../../format/money";
import { formatDate } from "../../format/time";
import { StatusBadge } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import type { Column } from "../../ui/Table";
import { TenantName } from "../billing/TenantName";
import { formatPercentChange } from "./compare";
import { toggleExcluded, useIsExcluded } from "./excludedDrafts";
import css from "./Invoices.module.css";
import { growthRatio, type InvoiceRow } from "./rows";
import { InvoiceStatus } from "./status";
import type { InvoiceTab } from "./tabs";

const tenant: Column<InvoiceRow> = {
  name: "Tenant",
  names: true,
  order: ["tenant", ({ name }) => name],
  width: "minmax(144px, 3fr)",
  cell: ({ name, invoice }) => <TenantName id={invoice.tenant} name={name} />,
};
const number: Column<InvoiceRow> = {
  name: "No.",
  order: ["number", ({ invoice }) => invoice.number || undefined],
  width: "48px",
  number: true,
  // A voided draft has no number.
  cell: ({ invoice }) => invoice.number > 0n && String(invoice.number),
};
const period: Column<InvoiceRow> = {
  name: "Month",
  order: ["month", ({ invoice }) => invoice.period],
  width: "116px",
  cell: ({ invoice }) => formatMonth(invoice.period),
};
const total: Column<InvoiceRow> = {
  name: "Total",
  order: ["total", ({ invoice }) => [invoice.currency, invoice.total]],
  width: "136px",
  number: true,
  cell: ({ invoice }) => formatMoney(invoice.total, invoice.currency),
};
const before: Column<InvoiceRow> = {
  name: "Previous month",
  order: ["before", ({ before }) => before && [before.currency, before.total]],
  width: "136px",
  number: true,
  cell: ({ before }) => <span className={page.faint}>{before && formatMoney(before.total, before.currency)}</span>,
};
const change: Column<InvoiceRow> = {
  name: "Change",
  order: ["change", growthRatio],
  width: "72px",
  number: true,
  cell: ({ invoice, before }) => before && <PercentChange now={invoice.total} before={before.total} />,
};
const dateColumn = (name: string, of: "draftedAt" | "finalisedAt" | "settledAt"): Column<InvoiceRow> => ({
  name,
  order: ["day", ({ invoice }) => invoice[of]],
  width: "96px",
  number: true,
  cell: ({ invoice }) => <span className={page.faint}>{formatDate(invoice[of])}</span>,
});
const reference: Column<InvoiceRow> = {
  name: "Reference",
  width: "minmax(72px, 2fr)",
  cell: ({ invoice }) => invoice.reference,
};
const stateColumn: Column<InvoiceRow> = {
  name: "State",
  width: "96px",
  cell: ({ invoice }) => <InvoiceStatus of={invoice} />,
};
const includeColumn: Column<InvoiceRow> = {
  name: "Include",
  hint: "Selected drafts are finalised together. Press Space or x on a row to include or exclude it",
  width: "48px",
  cell: ({ invoice }) => <IncludeCheckbox invoice={invoice} />,
};

/** The columns of the invoice list for each tab. */
export const columnsByTab: Record<InvoiceTab, readonly Column<InvoiceRow>[]> = {
  draft: [includeColumn, tenant, period, before, change, total],
  due: [number, tenant, period, dateColumn("Finalised", "finalisedAt"), total],
  paid: [number, tenant, period, reference, dateColumn("Paid", "settledAt"), total],
  over: [number, tenant, period, stateColumn, reference, total],
};

/** Shows the change from the previous month, with a warning for an increase of more than 50 %. */
function PercentChange({ now, before }: { now: bigint; before: bigint }) {
  const text = formatPercentChange(now, before);
  if (!text) return null;
  return now * 2n > before * 3n ? <StatusBadge tone="warn">{text}</StatusBadge> : text;
}

function IncludeCheckbox({ invoice }: { invoice: Invoice }) {
  const isExcluded = useIsExcluded();
  return (
    // biome-ignore lint/a11y/useKeyWithClickEvents: pressing `x` on the row also toggles this checkbox
    <span
      role="checkbox"
      aria-checked={!isExcluded(invoice)}
      aria-label="Include when finalising"
      className={css.taken}
      onClick={() => toggleExcluded(invoice)}
    />
  );
}
