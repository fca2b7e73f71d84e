import type { Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { money, month } from "../../format/money";
import { asDay } from "../../format/time";
import { State } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import type { Column } from "../../ui/Table";
import { TenantName } from "../money/TenantName";
import { percent } from "./compare";
import { turn, useIsHeld } from "./held";
import css from "./Invoices.module.css";
import { grown, type InvoiceRow } from "./rows";
import { Standing } from "./standing";
import type { Tab } from "./tabs";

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
  cell: ({ invoice }) => month(invoice.period),
};
const total: Column<InvoiceRow> = {
  name: "Total",
  order: ["total", ({ invoice }) => invoice.total],
  width: "136px",
  number: true,
  cell: ({ invoice }) => money(invoice.total, invoice.currency),
};
const before: Column<InvoiceRow> = {
  name: "Previous month",
  order: ["before", ({ before }) => before?.total],
  width: "136px",
  number: true,
  cell: ({ before }) => <span className={page.faint}>{before && money(before.total, before.currency)}</span>,
};
const change: Column<InvoiceRow> = {
  name: "Change",
  order: ["change", grown],
  width: "72px",
  number: true,
  cell: ({ invoice, before }) => before && <Grown now={invoice.total} before={before.total} />,
};
const day = (name: string, of: "draftedAt" | "finalisedAt" | "settledAt"): Column<InvoiceRow> => ({
  name,
  order: ["day", ({ invoice }) => invoice[of]],
  width: "96px",
  number: true,
  cell: ({ invoice }) => <span className={page.faint}>{asDay(invoice[of])}</span>,
});
const reference: Column<InvoiceRow> = {
  name: "Reference",
  width: "minmax(72px, 2fr)",
  cell: ({ invoice }) => invoice.reference,
};
const standing: Column<InvoiceRow> = {
  name: "State",
  width: "96px",
  cell: ({ invoice }) => <Standing of={invoice} />,
};
const taken: Column<InvoiceRow> = {
  name: "Include",
  hint: "Selected drafts are finalised together. Press Space or x on a row to include or exclude it",
  width: "48px",
  cell: ({ invoice }) => <Taken invoice={invoice} />,
};

/** The columns of the invoice list for each tab. */
export const columns: Record<Tab, readonly Column<InvoiceRow>[]> = {
  draft: [taken, tenant, period, before, change, total],
  due: [number, tenant, period, day("Finalised", "finalisedAt"), total],
  paid: [number, tenant, period, reference, day("Paid", "settledAt"), total],
  over: [number, tenant, period, standing, reference, total],
};

/** Shows the change from the previous month, with a warning for an increase of more than 50 %. */
function Grown({ now, before }: { now: bigint; before: bigint }) {
  const text = percent(now, before);
  if (!text) return null;
  return now * 2n > before * 3n ? <State tone="warn">{text}</State> : text;
}

function Taken({ invoice }: { invoice: Invoice }) {
  const isHeld = useIsHeld();
  return (
    // biome-ignore lint/a11y/useKeyWithClickEvents: `x` on its row does the same
    <span
      role="checkbox"
      aria-checked={!isHeld(invoice)}
      aria-label="Include when finalising"
      className={css.taken}
      onClick={() => turn(invoice)}
    />
  );
}
