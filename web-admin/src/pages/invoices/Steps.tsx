import { useQuery } from "@connectrpc/connect-query";
import { Link, useNavigate } from "@tanstack/react-router";
import { type ReactNode, useState } from "react";
import { BillingService, type Invoice, LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { InvoiceStanding } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { money, month } from "../../format/money";
import { Act } from "../../ui/Act";
import { Change } from "../../ui/Change";
import { TextField } from "../../ui/Dialog";
import { SetTerms } from "../accounts/Terms";
import css from "./Invoice.module.css";

const { draftInvoice, finaliseInvoice, payInvoice, voidInvoice, writeOffInvoice } = BillingService.method;
type Props = { invoice: Invoice; name: string };

/** Shows the next step for an invoice with its consequences, and the other available actions. */
export function Steps({ invoice, name }: Props) {
  const owed = money(invoice.total, invoice.currency);
  const correct = (
    <Act
      title="Edit the tax, minimum charge, rate card and custom prices"
      form={(close) => <Correct invoice={invoice} onClose={close} />}
    >
      Edit terms
    </Act>
  );
  switch (invoice.standing) {
    case InvoiceStanding.DRAFT:
      return (
        <Step
          title="Finalise"
          says={`The invoice gets the next number and can no longer be edited. ${name} will owe ${owed}. Takt finalises a draft automatically after three days.`}
        >
          <Act main form={(close) => <Finalise invoice={invoice} onClose={close} />}>
            Finalise invoice
          </Act>
          {correct}
          <Draft invoice={invoice} says="Recreate draft" />
        </Step>
      );
    case InvoiceStanding.FINAL:
      return (
        <Step
          title="Record the payment"
          says={`${name} owes ${owed}. Recording the payment settles the invoice permanently.`}
        >
          <Act main form={(close) => <Pay invoice={invoice} onClose={close} />}>
            Record payment
          </Act>
          <Act form={(close) => <TakeBack invoice={invoice} onClose={close} />}>Void</Act>
          <Act form={(close) => <WriteOff invoice={invoice} onClose={close} />}>Write off</Act>
        </Step>
      );
    case InvoiceStanding.VOID:
      return (
        <Step
          title="Create new draft"
          says={`Voided: ${invoice.reference || "no reason given"}. You can create a new invoice for ${month(invoice.period)} with the current prices, terms and credits.`}
        >
          <Draft invoice={invoice} says="Create new draft" />
          {correct}
        </Step>
      );
    case InvoiceStanding.PAID:
    case InvoiceStanding.WRITTEN_OFF:
    case InvoiceStanding.UNSPECIFIED:
      return (
        <Step
          title="Settled"
          says="This invoice can no longer be changed. To correct it, grant a credit or post an adjustment."
        >
          <Link className={css.link} to="/accounts/$tenant" params={{ tenant: invoice.tenant }}>
            Open the account
          </Link>
        </Step>
      );
  }
}

const Step = ({ title, says, children }: { title: string; says: string; children: ReactNode }) => (
  <section className={css.next}>
    <h2>{title}</h2>
    <p>{says}</p>
    <div>{children}</div>
  </section>
);

type Form = { invoice: Invoice; onClose: () => void };
const named = ({ tenant, invoice }: Invoice) => ({ tenant, invoice });

const Finalise = ({ invoice, onClose }: Form) => (
  <Change
    title="Finalise the invoice"
    warning="A finalised invoice cannot be edited."
    method={finaliseInvoice}
    request={named(invoice)}
    ifMatch={invoice.version}
    action="Finalise invoice"
    onClose={onClose}
  />
);

function Correct({ invoice: { tenant, period }, onClose }: Form) {
  const account = useQuery(LedgerService.method.getAccount, { tenant }).data?.account;
  return account && <SetTerms account={account} period={period} onClose={onClose} />;
}

function Draft({ invoice, says }: { invoice: Invoice; says: string }) {
  const navigate = useNavigate();
  const { tenant, period } = invoice;
  const form = (close: () => void) => (
    <Change
      title={`Draft the invoice for ${month(period)}`}
      method={draftInvoice}
      request={{ tenant, period }}
      action={says}
      onDone={({ invoice }) =>
        invoice && navigate({ to: "/invoices/$tenant/$invoice", params: { tenant, invoice: invoice.invoice } })
      }
      onClose={close}
    />
  );
  return (
    <Act
      main={says === "Create new draft"}
      title="The new draft uses the current prices, terms and credits"
      form={form}
    >
      {says}
    </Act>
  );
}

function Pay({ invoice, onClose }: Form) {
  const [reference, type] = useState("");
  return (
    <Change
      title="Record a payment"
      method={payInvoice}
      request={reference.trim() ? { ...named(invoice), reference } : undefined}
      ifMatch={invoice.version}
      action="Record payment"
      onClose={onClose}
    >
      <TextField label="Reference" help="As shown on the bank statement." autoFocus value={reference} onWrite={type} />
    </Change>
  );
}

function TakeBack({ invoice, onClose }: Form) {
  const [reason, type] = useState("");
  return (
    <Change
      title={`Void invoice No. ${invoice.number}`}
      warning="The invoice number is not reused. Credits applied to the invoice become available again."
      method={voidInvoice}
      request={reason.trim() ? { ...named(invoice), reason } : undefined}
      ifMatch={invoice.version}
      action="Void invoice"
      onClose={onClose}
    >
      <TextField label="Reason" help="Recorded in the ledger." autoFocus value={reason} onWrite={type} />
    </Change>
  );
}

function WriteOff({ invoice, onClose }: Form) {
  const [reason, type] = useState("");
  return (
    <Change
      title={`Write off invoice No. ${invoice.number}`}
      warning={`${money(invoice.total, invoice.currency)} will be recorded as uncollectable.`}
      method={writeOffInvoice}
      request={reason.trim() ? { ...named(invoice), reason } : undefined}
      ifMatch={invoice.version}
      action="Write off"
      onClose={onClose}
    >
      <TextField label="Reason" help="Recorded in the ledger." autoFocus value={reason} onWrite={type} />
    </Change>
  );
}
