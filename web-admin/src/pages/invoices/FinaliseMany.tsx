import { ConnectError, createClient } from "@connectrpc/connect";
import { createConnectQueryKey, useTransport } from "@connectrpc/connect-query";
import { useQuery, useQueryClient } from "@tanstack/react-query";
import { useId, useRef, useState } from "react";
import { BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { commandId } from "../../api/command";
import { each } from "../../api/each";
import { totals } from "../../format/money";
import { count, several } from "../../format/quantity";
import change from "../../ui/Change.module.css";
import { Button } from "../../ui/controls";
import { Dialog } from "../../ui/Dialog";
import { useFirst } from "../../ui/useFirst";
import css from "./Invoices.module.css";
import type { InvoiceRow } from "./rows";

type Refused = { row: InvoiceRow; why: string };
type Props = { rows: InvoiceRow[]; held: InvoiceRow[]; onClose: () => void };

/** Number of concurrent dry runs. A browser has only six connections to a server. */
const AT_ONCE = 4;
const NAMED = 10;

/** The dialog that finalises several drafts. It does a dry run for each first, and lists those that are rejected. */
export function FinaliseMany({ rows: shown, held, onClose }: Props) {
  const wanted = useFirst(shown); // the list empties while it is worked off
  const [made, setMade] = useState<number>();
  const [failed, fail] = useState<Refused[]>([]);
  const queries = useQueryClient();
  const billing = createClient(BillingService, useTransport());
  const stop = useRef(new AbortController());
  const { data: plan } = useQuery({
    queryKey: ["finalise", useId()],
    queryFn: async ({ signal }) => {
      const [sentences, refused] = [[] as (string | undefined)[], [] as Refused[]];
      const tryOut = async (row: InvoiceRow, at: number) => {
        const { tenant, invoice, version } = row.invoice;
        await billing.finaliseInvoice({ tenant, invoice, change: { dryRun: true, ifMatch: version } }).then(
          ({ outcome }) => (sentences[at] = outcome?.sentences[0]),
          (error: unknown) => refused.push({ row, why: ConnectError.from(error).rawMessage }),
        );
      };
      await each(wanted, AT_ONCE, tryOut, signal);
      return { rows: wanted.filter((_, at) => sentences[at]), sentence: sentences.find(Boolean), refused };
    },
    staleTime: Number.POSITIVE_INFINITY,
    // After finalising has started, a new dry run would report the finalised invoices as rejected.
    enabled: made === undefined,
  });
  const { rows = wanted, sentence } = plan ?? {};
  const refused = [...(plan?.refused ?? []), ...failed];
  const finalise = async () => {
    setMade(0);
    const one = async (row: InvoiceRow) => {
      const { tenant, invoice, version } = row.invoice;
      await billing
        .finaliseInvoice({ tenant, invoice, change: { commandId: commandId(), ifMatch: version } })
        .catch((error: unknown) => fail((before) => [...before, { row, why: ConnectError.from(error).rawMessage }]));
      setMade((made = 0) => made + 1);
    };
    // One at a time, so that the invoice numbers follow the order of the list.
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
  const left = held.slice(0, NAMED).map(({ name }) => name);
  return (
    <Dialog label="Finalise invoices" onClose={close} onSubmit={() => (done ? close() : void finalise())}>
      <h2>Finalise {several(rows.length, "invoice")}</h2>
      <p className={change.warning}>
        Each invoice gets the next invoice number and can no longer be edited. The total due will be {owed}.
      </p>
      {held.length > 0 && (
        <p>
          Excluded: {left.join(", ")}
          {held.length > NAMED && ` and ${count(held.length - NAMED)} more`}.
        </p>
      )}
      <div className={change.writes} aria-live="polite">
        {made === undefined ? (
          sentence ? (
            <>
              Planned change{rows.length > 1 && `, repeated for ${several(rows.length - 1, "more invoice")}`}:
              <ul>
                <li>{sentence}</li>
              </ul>
            </>
          ) : (
            !plan && "Checking the invoices…"
          )
        ) : (
          <>
            {count(made - failed.length)} of {count(rows.length)} finalised.
            <progress className={css.progress} max={rows.length} value={made} aria-label="Invoices processed" />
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
        <Button
          main
          type="submit"
          key={String(done)}
          autoFocus={done}
          disabled={done ? false : made !== undefined || !sentence}
        >
          {done ? "Close" : `Finalise ${several(rows.length, "invoice")}`}
        </Button>
      </footer>
    </Dialog>
  );
}
