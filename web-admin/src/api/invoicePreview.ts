import { useQuery } from "@connectrpc/connect-query";
import { useContext } from "react";
import { BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { lastMonths } from "../format/period";
import { RevisionTimeContext } from "./revisionTime";

/** Previews a tenant's invoice for this month with `usage` as its total usage, or with its actual usage if empty. */
export function useInvoicePreview(tenant: string, usage: Record<string, bigint>, enabled = true) {
  const [period = ""] = lastMonths(1);
  const { data, error } = useQuery(BillingService.method.previewInvoice, { tenant, period, usage }, { enabled });
  return { bill: data?.invoice, error };
}

/** Returns the currency of a tenant's rate card. Undefined without billing terms or permission, and at a past revision. */
export function useBillingCurrency(tenant: string): string | undefined {
  const isPresent = useContext(RevisionTimeContext) === undefined;
  return useInvoicePreview(tenant, {}, isPresent).bill?.currency;
}
