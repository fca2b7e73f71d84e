import { useQuery } from "@connectrpc/connect-query";
import { lastMonths } from "../format/period";
import { BillingService } from "./gen/takt/admin/v1/ledger_pb";

/** A tenant's bill for this month, if `usage` were all of it; without any, as it stands. */
export function usePriced(tenant: string, usage: Record<string, bigint>, enabled = true) {
  const [period = ""] = lastMonths(1);
  const { data, error } = useQuery(BillingService.method.previewInvoice, { tenant, period, usage }, { enabled });
  return { bill: data?.invoice, error };
}
