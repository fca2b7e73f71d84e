import type { Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { InvoiceStanding } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { formatPlainAmount } from "../../format/money";
import { nanosToDate } from "../../format/time";
import { invoiceStateLabels } from "./status";

// Other programs read the columns by position, so add new ones at the end.
const HEADER =
  "number,tenant,name,month,currency,total,standing,rate card,drafted,final,settled,reference,invoice,net,tax,cost centre,due";

/** Other programs match on these values, so they stay fixed where the console's labels differ. */
const states = { ...invoiceStateLabels, [InvoiceStanding.FINAL]: "To be paid", [InvoiceStanding.VOID]: "Taken back" };

/** Formats invoices as CSV for other programs, with plain numbers and ISO 8601 dates. */
export function invoicesToCsv(invoices: Invoice[], names: ReadonlyMap<string, string>): string {
  const rows = invoices.map((it) =>
    [
      it.number ? String(it.number) : "",
      ...[
        it.tenant,
        names.get(it.tenant) ?? "",
        it.period,
        it.currency,
        formatPlainAmount(it.total, it.currency),
        states[it.standing],
        it.card,
      ],
      ...[
        formatIsoDate(it.draftedAt),
        formatIsoDate(it.finalisedAt),
        formatIsoDate(it.settledAt),
        it.reference,
        it.invoice,
      ],
      ...[it.net, it.tax].map((amount) => formatPlainAmount(amount, it.currency)),
      ...[it.costCentre, formatIsoDate(it.dueAt)],
    ]
      .map(escapeCell)
      .join(","),
  );
  return `${[HEADER, ...rows].join("\r\n")}\r\n`;
}

const formatIsoDate = (unixNanos: bigint) => (unixNanos ? nanosToDate(unixNanos).toISOString().slice(0, 10) : "");

/** Escapes a CSV cell. Prefixes an apostrophe if a spreadsheet would read it as a formula, unless it is a number. */
function escapeCell(text: string): string {
  const safe = /^[=+@\t\r-]/.test(text) && !/^-?[\d.]+$/.test(text) ? `'${text}` : text;
  return /[",\r\n]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}
