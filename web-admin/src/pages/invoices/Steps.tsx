import { useQuery } from "@connectrpc/connect-query";
import { Link, useNavigate } from "@tanstack/react-router";
import { type ReactNode, useState } from "react";
import { BillingService, type Invoice, LedgerService } from "../../api/gen/takt/admin/v1/ledger_pb";
import { InvoiceStanding } from "../../api/gen/takt/control/log/v1/ledger_pb";
import { money, month } from "../../format/money";
import { Act } from "../../ui/Act";
import { Change } from "../../ui/Change";
import { TextField } from "../../ui/Dialog";
import { SetTerms } from "../accounts/Terms";
import css from "./Invoice.module.css";

const { draftInvoice, finaliseInvoice, payInvoice, voidInvoice, writeOffInvoice } = BillingService.method;
type Props = { invoice: Invoice; name: string };

/** The one thing to do next with an invoice, what it entails, and what else can be done. */
export function Steps({ invoice, name }: Props) {
  const owed = money(invoice.total, invoice.currency);
  const correct = (
    <Act
      title="Tax, minimum, rate card and prices of its own"
      form={(close) => <Correct invoice={invoice} onClose={close} />}
    >
      Correct terms
    </Act>
  );
  switch (invoice.standing) {
    case InvoiceStanding.DRAFT:
      return (
        <Step
          title="Finalise"
          says={`It gets the next number and never changes again. ${name} then owes ${owed}. Three days after it was drafted, this happens by itself.`}
        >
          <Act main form={(close) => <Finalise invoice={invoice} onClose={close} />}>
            Finalise invoice
          </Act>
          {correct}
          <Draft invoice={invoice} says="Draft again" />
        </Step>
      );
    case InvoiceStanding.FINAL:
      return (
        <Step title="Book the payment" says={`${name} owes ${owed}. Once it is paid, the invoice is settled for good.`}>
          <Act main form={(close) => <Pay invoice={invoice} onClose={close} />}>
            Book payment
          </Act>
          <Act form={(close) => <TakeBack invoice={invoice} onClose={close} />}>Take back</Act>
          <Act form={(close) => <WriteOff invoice={invoice} onClose={close} />}>Write off</Act>
        </Step>
      );
    case InvoiceStanding.VOID:
      return (
        <Step
          title="Draft anew"
          says={`Taken back: ${invoice.reference || "no reason was given"}. ${month(invoice.period)} can have another invoice, with the prices, terms and credits of now.`}
        >
          <Draft invoice={invoice} says="Draft anew" />
          {correct}
        </Step>
      );
    case InvoiceStanding.PAID:
    case InvoiceStanding.WRITTEN_OFF:
    case InvoiceStanding.UNSPECIFIED:
      return (
        <Step
          title="Settled"
          says="It does not change any more. What was wrong with it is put right by a credit or an adjustment."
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
    warning="It never changes again."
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
      title={`Draft the invoice for ${month(period)} ${says === "Draft anew" ? "anew" : "again"}`}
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
    <Act main={says === "Draft anew"} title="With the prices, terms and credits of now" form={form}>
      {says}
    </Act>
  );
}

function Pay({ invoice, onClose }: Form) {
  const [reference, type] = useState("");
  return (
    <Change
      title="Book a payment"
      method={payInvoice}
      request={reference.trim() ? { ...named(invoice), reference } : undefined}
      ifMatch={invoice.version}
      action="Book payment"
      onClose={onClose}
    >
      <TextField
        label="Reference"
        help="As it stands on the bank statement."
        autoFocus
        value={reference}
        onWrite={type}
      />
    </Change>
  );
}

function TakeBack({ invoice, onClose }: Form) {
  const [reason, type] = useState("");
  return (
    <Change
      title={`Take invoice No. ${invoice.number} back`}
      warning="Its number is not given out again. The credits that it used come back."
      method={voidInvoice}
      request={reason.trim() ? { ...named(invoice), reason } : undefined}
      ifMatch={invoice.version}
      action="Take back"
      onClose={onClose}
    >
      <TextField label="Reason" help="It stands in the books." autoFocus value={reason} onWrite={type} />
    </Change>
  );
}

function WriteOff({ invoice, onClose }: Form) {
  const [reason, type] = useState("");
  return (
    <Change
      title={`Write invoice No. ${invoice.number} off`}
      warning={`${money(invoice.total, invoice.currency)} will never be paid.`}
      method={writeOffInvoice}
      request={reason.trim() ? { ...named(invoice), reason } : undefined}
      ifMatch={invoice.version}
      action="Write off"
      onClose={onClose}
    >
      <TextField label="Reason" help="It stands in the books." autoFocus value={reason} onWrite={type} />
    </Change>
  );
}
