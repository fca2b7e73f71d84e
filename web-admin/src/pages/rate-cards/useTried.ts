import { ConnectError, createClient } from "@connectrpc/connect";
import { useTransport } from "@connectrpc/connect-query";
import { useEffect, useState } from "react";
import { BillingService, type Invoice } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { each } from "../../api/each";
import { charges } from "./bills";

/** The simulated charges under a rate card, or the error that prevented the simulation. */
export type Tried = { amount: bigint } | { why: string };

/** Prices each invoice's usage with `card`, four requests at a time. Returns the results by tenant as they arrive. */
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
      // Render after every tenth result instead of after each one.
      if (!stop.signal.aborted && (found.size % 10 === 0 || found.size === invoices.length)) tell(new Map(found));
    };
    void each(invoices, 4, ask, stop.signal);
    return () => stop.abort();
  }, [card, invoices, transport]);
  return tried;
}
