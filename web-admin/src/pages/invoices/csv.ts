import type { Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { InvoiceStanding } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { plain } from "../../format/money";
import { date } from "../../format/time";
import { words } from "./standing";

const HEAD = "number,tenant,name,month,currency,total,standing,rate card,drafted,final,settled,reference,invoice";

/** Other programs match on these values, so they stay fixed where the console's labels differ. */
const states = { ...words, [InvoiceStanding.FINAL]: "To be paid", [InvoiceStanding.VOID]: "Taken back" };

/** Formats invoices as CSV for other programs, with plain numbers and ISO 8601 dates. */
export function csv(invoices: Invoice[], names: ReadonlyMap<string, string>): string {
  const rows = invoices.map((it) =>
    [
      it.number ? String(it.number) : "",
      ...[it.tenant, names.get(it.tenant) ?? "", it.period, it.currency, plain(it.total), states[it.standing], it.card],
      ...[day(it.draftedAt), day(it.finalisedAt), day(it.settledAt), it.reference, it.invoice],
    ]
      .map(cell)
      .join(","),
  );
  return `${[HEAD, ...rows].join("\r\n")}\r\n`;
}

const day = (unixNanos: bigint) => (unixNanos ? date(unixNanos).toISOString().slice(0, 10) : "");

/** Escapes a CSV cell. Prefixes an apostrophe if a spreadsheet would read it as a formula, unless it is a number. */
function cell(text: string): string {
  const safe = /^[=+@\t\r-]/.test(text) && !/^-?[\d.]+$/.test(text) ? `'${text}` : text;
  return /[",\r\n]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}
