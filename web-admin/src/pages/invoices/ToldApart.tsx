import { useState } from "react";
import type { Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { month, sum } from "../../format/money";
import { several } from "../../format/quantity";
import { Button } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import type { Column } from "../../ui/Table";
import { toldApart, type Whose } from "./compare";
import css from "./Invoice.module.css";

const FEW = 10;

/** Shows an invoice's usage by cost attribution label, such as team or service, if the tenant has such labels. */
export function ToldApart({ invoice, before }: { invoice: Invoice; before: Invoice | undefined }) {
  const [all, show] = useState(false);
  const rows = toldApart(invoice.lines, before?.lines ?? []).sort((a, b) => Number(b.now - a.now));
  if (rows.length === 0) return null;
  const labels = new Set(invoice.lines.flatMap(({ parts }) => parts.flatMap(({ labels }) => Object.keys(labels))));
  const columns: Column<Whose>[] = [
    { name: [...labels].join(", ") || "Label", width: "auto", cell: ({ name }) => name },
    { name: invoice.currency, width: "120px", number: true, cell: ({ now }) => sum(now, invoice.currency) },
  ];
  if (before)
    columns.push({
      name: month(before.period).split(" ")[0] ?? "",
      width: "96px",
      number: true,
      cell: ({ before }) => <span className={page.faint}>{sum(before, invoice.currency)}</span>,
    });
  return (
    <section className={css.apart}>
      <h2>Usage by label</h2>
      <Plain
        label="Usage by label"
        columns={columns}
        rows={all ? rows : rows.slice(0, FEW)}
        id={({ name }) => name}
        empty=""
      />
      {!all && rows.length > FEW && (
        <Button onClick={() => show(true)}>Show {several(rows.length - FEW, "other")}</Button>
      )}
    </section>
  );
}
