import { useQuery } from "@connectrpc/connect-query";
import { type Account, BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";

/** What the tenant pays in: that of its rate card, or else of what stands on its account. */
export function useCurrency({ terms, balances }: Account): string {
  const { data } = useQuery(BillingService.method.listRateCards, {});
  const card = terms.at(-1)?.terms?.card;
  return data?.cards.find((one) => one.card === card)?.currency ?? balances[0]?.currency ?? "EUR";
}
