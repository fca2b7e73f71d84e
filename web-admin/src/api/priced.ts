import { useQuery } from "@connectrpc/connect-query";
import { BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { lastMonths } from "../format/period";

/** A tenant's bill for this month, if `usage` were all of it; without any, as it stands. */
export function usePriced(tenant: string, usage: Record<string, bigint>, enabled = true) {
  const [period = ""] = lastMonths(1);
  const { data, error } = useQuery(BillingService.method.previewInvoice, { tenant, period, usage }, { enabled });
  return { bill: data?.invoice, error };
}
