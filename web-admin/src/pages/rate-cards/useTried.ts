import { ConnectError, createClient } from "@connectrpc/connect";
import { useTransport } from "@connectrpc/connect-query";
import { useEffect, useState } from "react";
import { BillingService, type Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { each } from "../../api/each";
import { charges } from "./bills";

/** What a bill would be by the card, or why there is none. */
export type Tried = { amount: bigint } | { why: string };

/** What the usage behind each invoice would cost by another card, by tenant: asked four at a time, and told as it comes. */
export function useTried(card: string, invoices: readonly Invoice[] | undefined): ReadonlyMap<string, Tried> {
  const transport = useTransport();
  const [tried, tell] = useState<ReadonlyMap<string, Tried>>(new Map());
  useEffect(() => {
    if (!invoices) return;
    const stop = new AbortController();
    const billing = createClient(BillingService, transport);
    const found = new Map<string, Tried>();
    const ask = async ({ tenant, period }: Invoice) => {
      const answer = await billing.previewInvoice({ tenant, period, card }, { signal: stop.signal }).then(
        ({ invoice }): Tried => ({ amount: invoice ? charges(invoice) : 0n }),
        (error: unknown): Tried => ({ why: ConnectError.from(error).rawMessage }),
      );
      found.set(tenant, answer);
      // The page is drawn again for every tenth, not for each.
      if (!stop.signal.aborted && (found.size % 10 === 0 || found.size === invoices.length)) tell(new Map(found));
    };
    void each(invoices, 4, ask, stop.signal);
    return () => stop.abort();
  }, [card, invoices, transport]);
  return tried;
}
