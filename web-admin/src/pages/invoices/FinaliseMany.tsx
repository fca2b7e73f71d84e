import { ConnectError, createClient } from "@connectrpc/connect";
import { createConnectQueryKey, useQuery, useTransport } from "@connectrpc/connect-query";
import { useQueryClient } from "@tanstack/react-query";
import { useRef, useState } from "react";
import { commandId } from "../../api/command";
import { each } from "../../api/each";
import { BillingService } from "../../api/gen/takt/admin/v1/ledger_pb";
import { totals } from "../../format/money";
import { count, several } from "../../format/quantity";
import change from "../../ui/Change.module.css";
import { Button } from "../../ui/controls";
import { Dialog } from "../../ui/Dialog";
import css from "./Invoices.module.css";
import type { InvoiceRow } from "./rows";

type Refused = { row: InvoiceRow; why: string };

/** Makes drafts final, and says of which it was refused. */
export function FinaliseMany({ rows: shown, onClose }: { rows: InvoiceRow[]; onClose: () => void }) {
  const [rows] = useState(shown); // the list empties while it is worked off
  const [made, setMade] = useState<number>();
  const [refused, refuse] = useState<Refused[]>([]);
  const queries = useQueryClient();
  const transport = useTransport();
  const stop = useRef(new AbortController());
  const [first] = rows;
  const plan = useQuery(
    BillingService.method.finaliseInvoice,
    { tenant: first?.invoice.tenant ?? "", invoice: first?.invoice.invoice ?? "", change: { dryRun: true } },
    { retry: false, enabled: made === undefined },
  );
  const finalise = async () => {
    const billing = createClient(BillingService, transport);
    setMade(0);
    const one = async (row: InvoiceRow) => {
      const { tenant, invoice, version } = row.invoice;
      await billing
        .finaliseInvoice({ tenant, invoice, change: { commandId: commandId(), ifMatch: version } })
        .catch((error: unknown) => refuse((before) => [...before, { row, why: ConnectError.from(error).rawMessage }]));
      setMade((made = 0) => made + 1);
    };
    // One after the other, so that their numbers are in the order of the list.
    await each(rows, 1, one, stop.current.signal);
    await queries.invalidateQueries({
      queryKey: createConnectQueryKey({ schema: BillingService, cardinality: undefined }),
    });
  };
  const owed = totals(rows.map(({ invoice }) => [invoice.currency, invoice.total]));
  const done = made === rows.length;
  const close = () => {
    stop.current.abort();
    onClose();
  };
  const [sentence] = plan.data?.outcome?.sentences ?? [];
  return (
    <Dialog label="Finalise invoices" onClose={close} onSubmit={() => (done ? close() : void finalise())}>
      <h2>Finalise {several(rows.length, "invoice")}</h2>
      <p className={change.warning}>They get the next numbers and never change again. Their tenants then owe {owed}.</p>
      <div className={change.writes} aria-live="polite">
        {made === undefined ? (
          plan.error ? (
            <p role="alert">{plan.error.rawMessage}</p>
          ) : (
            sentence && (
              <>
                This will be written{rows.length > 1 && `, and the same for ${count(rows.length - 1)} more`}:
                <ul>
                  <li>{sentence}</li>
                </ul>
              </>
            )
          )
        ) : (
          <>
            {count(made - refused.length)} of {count(rows.length)} are final.
            <progress className={css.progress} max={rows.length} value={made} aria-label="Invoices worked off" />
          </>
        )}
        {refused.length > 0 && (
          <ul className={css.refused} role="alert">
            {refused.map(({ row, why }) => (
              <li key={row.invoice.invoice}>
                {row.name}: {why}
              </li>
            ))}
          </ul>
        )}
      </div>
      <footer>
        {!done && <Button onClick={close}>{made === undefined ? "Cancel" : "Stop"}</Button>}
        <Button main type="submit" autoFocus disabled={done ? false : made !== undefined || !sentence}>
          {done ? "Close" : `Finalise ${several(rows.length, "invoice")}`}
        </Button>
      </footer>
    </Dialog>
  );
}
