import { createContext } from "react";
import type { Invoice } from "../../api/gen/takt/admin/v1/ledger_pb";
import type { Order } from "./tabs";

export type InvoiceRow = { invoice: Invoice; name: string; before?: Invoice | undefined };

/** Invoices with the names of their tenants and those of the month before, as far as they fit the text. */
export function rows(
  invoices: Invoice[],
  text: string,
  names: ReadonlyMap<string, string>,
  before: ReadonlyMap<string, Invoice>,
): InvoiceRow[] {
  const wanted = text.trim().toLowerCase();
  return invoices
    .map((invoice) => ({
      invoice,
      name: names.get(invoice.tenant) ?? invoice.tenant,
      before: before.get(`${invoice.tenant} ${invoice.currency}`),
    }))
    .filter(
      ({ invoice, name }) =>
        name.toLowerCase().includes(wanted) || invoice.tenant.includes(wanted) || String(invoice.number) === wanted,
    );
}

const grown = ({ invoice, before }: InvoiceRow) => Number(invoice.total - (before?.total ?? invoice.total));

/** By the names of tenants, or what asks for a look first: by what grew most, or what is most. Then by month. */
export function sorted(rows: InvoiceRow[], order: Order): InvoiceRow[] {
  const by = {
    tenant: (a: InvoiceRow, b: InvoiceRow) => a.name.localeCompare(b.name, "en"),
    change: (a: InvoiceRow, b: InvoiceRow) => grown(b) - grown(a),
    total: (a: InvoiceRow, b: InvoiceRow) => Number(b.invoice.total - a.invoice.total),
  };
  return rows.sort((a, b) => by[order](a, b) || a.invoice.period.localeCompare(b.invoice.period));
}

/** Which invoices are left out when many are made final. */
export const LeftOut = createContext<{ has: (invoice: string) => boolean; turn: (invoice: string) => void }>({
  has: () => false,
  turn: () => {},
});
