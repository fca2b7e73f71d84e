import type { Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { InvoiceStanding } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { State } from "../../ui/controls";
import type { Tab } from "./tabs";

export const words: Record<InvoiceStanding, string> = {
  [InvoiceStanding.UNSPECIFIED]: "Unknown",
  [InvoiceStanding.DRAFT]: "Draft",
  [InvoiceStanding.FINAL]: "Unpaid",
  [InvoiceStanding.PAID]: "Paid",
  [InvoiceStanding.VOID]: "Voided",
  [InvoiceStanding.WRITTEN_OFF]: "Written off",
};

/** The invoice states that each tab lists. */
export const asked: Record<Tab, InvoiceStanding[]> = {
  draft: [InvoiceStanding.DRAFT],
  due: [InvoiceStanding.FINAL],
  paid: [InvoiceStanding.PAID],
  over: [InvoiceStanding.VOID, InvoiceStanding.WRITTEN_OFF],
};

/** Shows an invoice's state. Only unpaid and written-off invoices get a colour. */
export function Standing({ of }: { of: Invoice }) {
  if (of.standing === InvoiceStanding.FINAL) return <State tone="warn">{words[of.standing]}</State>;
  if (of.standing === InvoiceStanding.WRITTEN_OFF) return <State tone="bad">{words[of.standing]}</State>;
  return <State>{words[of.standing]}</State>;
}
