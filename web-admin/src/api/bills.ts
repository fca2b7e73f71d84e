import { useMemo } from "react";
import { BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { InvoiceStanding } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { useWhole } from "./useWhole";

// Excludes voided invoices.
const standings = [InvoiceStanding.DRAFT, InvoiceStanding.FINAL, InvoiceStanding.PAID, InvoiceStanding.WRITTEN_OFF];

/** Returns the invoices of all tenants for a month, or undefined until all pages are loaded. */
export function useBills(period: string | undefined) {
  const request = { period: period ?? "", standings };
  const { pages, more } = useWhole(BillingService.method.listInvoices, request, period !== undefined);
  return useMemo(
    () => (period === undefined || more ? undefined : pages?.flatMap((one) => one.invoices)),
    [period, pages, more],
  );
}
