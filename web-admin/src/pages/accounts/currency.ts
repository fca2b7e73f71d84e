import { useQuery } from "@connectrpc/connect-query";
import { type Account, BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";

/** Returns the tenant's currency: that of its latest rate card, otherwise that of its first balance, otherwise EUR. */
export function useCurrency({ terms, balances }: Account): string {
  const { data } = useQuery(BillingService.method.listRateCards, {});
  const card = terms.at(-1)?.terms?.card;
  return data?.cards.find((one) => one.card === card)?.currency ?? balances[0]?.currency ?? "EUR";
}
