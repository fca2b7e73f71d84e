import type { Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";

export type InvoiceRow = { invoice: Invoice; name: string; before?: Invoice | undefined };

/** Returns a row for each invoice that matches `text` by tenant or number, sorted by tenant name and month. */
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
    )
    .sort((a, b) => a.name.localeCompare(b.name, "en") || a.invoice.period.localeCompare(b.invoice.period));
}

/** Returns the ratio of an invoice's total to that of the previous month. */
export const grown = ({ invoice, before }: InvoiceRow) =>
  before?.total ? Number(invoice.total) / Number(before.total) : undefined;
