import { useQuery } from "@connectrpc/connect-query";
import { Link, useNavigate } from "@tanstack/react-router";
import { type ReactNode, useState } from "react";
import { BillingService, type Invoice, LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { InvoiceStanding } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { formatMoney, formatMonth } from "../../format/money";
import { ActionButton } from "../../ui/ActionButton";
import { ChangeForm } from "../../ui/ChangeForm";
import { TextField } from "../../ui/Dialog";
import { BillingTermsForm } from "../accounts/Terms";
import css from "./Invoice.module.css";

const { draftInvoice, finaliseInvoice, payInvoice, voidInvoice, writeOffInvoice } = BillingService.method;
type Props = { invoice: Invoice; name: string };

/** Shows the next step for an invoice with its consequences, and the other available actions. */
export function InvoiceActions({ invoice, name }: Props) {
  const owed = formatMoney(invoice.total, invoice.currency);
  const correct = (
    <ActionButton
      title="Edit the tax, minimum charge, rate card and custom prices"
      form={(close) => <EditTermsForm invoice={invoice} onClose={close} />}
    >
      Edit terms
    </ActionButton>
  );
  switch (invoice.standing) {
    case InvoiceStanding.DRAFT:
      return (
        <NextStepPanel
          title="Finalise"
          text={`The invoice gets the next number and can no longer be edited. ${name} will owe ${owed}. Takt finalises a draft automatically after three days.`}
        >
          <ActionButton key="finalise" main form={(close) => <FinaliseInvoiceForm invoice={invoice} onClose={close} />}>
            Finalise invoice
          </ActionButton>
          {correct}
          <RedraftButton invoice={invoice} text="Recreate draft" />
        </NextStepPanel>
      );
    case InvoiceStanding.FINAL:
      return (
        <NextStepPanel
          title="Record the payment"
          text={`${name} owes ${owed}. Recording the payment settles the invoice permanently.`}
        >
          <ActionButton key="pay" main form={(close) => <RecordPaymentForm invoice={invoice} onClose={close} />}>
            Record payment
          </ActionButton>
          <ActionButton form={(close) => <VoidInvoiceForm invoice={invoice} onClose={close} />}>Void</ActionButton>
          <ActionButton form={(close) => <WriteOffForm invoice={invoice} onClose={close} />}>Write off</ActionButton>
        </NextStepPanel>
      );
    case InvoiceStanding.VOID:
      return (
        <NextStepPanel
          title="Create new draft"
          text={`Voided: ${invoice.reference || "no reason given"}. You can create a new invoice for ${formatMonth(invoice.period)} with the current prices, terms and credits.`}
        >
          <RedraftButton invoice={invoice} text="Create new draft" />
          {correct}
        </NextStepPanel>
      );
    case InvoiceStanding.PAID:
    case InvoiceStanding.WRITTEN_OFF:
    case InvoiceStanding.UNSPECIFIED:
      return (
        <NextStepPanel
          title="Settled"
          text="This invoice can no longer be changed. To correct it, grant a credit or post an adjustment."
        >
          <Link className={css.link} to="/accounts/$tenant" params={{ tenant: invoice.tenant }}>
            Open the account
          </Link>
        </NextStepPanel>
      );
  }
}

const NextStepPanel = ({ title, text, children }: { title: string; text: string; children: ReactNode }) => (
  <section className={css.next}>
    <h2>{title}</h2>
    <p>{text}</p>
    <div>{children}</div>
  </section>
);

type InvoiceFormProps = { invoice: Invoice; onClose: () => void };
const invoiceRef = ({ tenant, invoice }: Invoice) => ({ tenant, invoice });

const FinaliseInvoiceForm = ({ invoice, onClose }: InvoiceFormProps) => (
  <ChangeForm
    title="Finalise the invoice"
    warning="A finalised invoice cannot be edited."
    method={finaliseInvoice}
    request={invoiceRef(invoice)}
    ifMatch={invoice.version}
    action="Finalise invoice"
    onClose={onClose}
  />
);

function EditTermsForm({ invoice: { tenant, period }, onClose }: InvoiceFormProps) {
  const account = useQuery(LedgerService.method.getAccount, { tenant }).data?.account;
  return account && <BillingTermsForm account={account} period={period} onClose={onClose} />;
}

function RedraftButton({ invoice, text }: { invoice: Invoice; text: string }) {
  const navigate = useNavigate();
  const { tenant, period } = invoice;
  const form = (close: () => void) => (
    <ChangeForm
      title={`Draft the invoice for ${formatMonth(period)}`}
      method={draftInvoice}
      request={{ tenant, period }}
      action={text}
      onDone={({ invoice }) =>
        invoice && navigate({ to: "/invoices/$tenant/$invoice", params: { tenant, invoice: invoice.invoice } })
      }
      onClose={close}
    />
  );
  return (
    <ActionButton
      main={text === "Create new draft"}
      title="The new draft uses the current prices, terms and credits"
      form={form}
    >
      {text}
    </ActionButton>
  );
}

function RecordPaymentForm({ invoice, onClose }: InvoiceFormProps) {
  const [reference, setReference] = useState("");
  return (
    <ChangeForm
      title="Record a payment"
      method={payInvoice}
      request={reference.trim() ? { ...invoiceRef(invoice), reference } : undefined}
      ifMatch={invoice.version}
      action="Record payment"
      onClose={onClose}
    >
      <TextField
        label="Reference"
        help="As shown on the bank statement."
        autoFocus
        value={reference}
        onValueChange={setReference}
      />
    </ChangeForm>
  );
}

function VoidInvoiceForm({ invoice, onClose }: InvoiceFormProps) {
  const [reason, setReason] = useState("");
  return (
    <ChangeForm
      title={`Void invoice No. ${invoice.number}`}
      warning="The invoice number is not reused. Credits applied to the invoice become available again."
      method={voidInvoice}
      request={reason.trim() ? { ...invoiceRef(invoice), reason } : undefined}
      ifMatch={invoice.version}
      action="Void invoice"
      onClose={onClose}
    >
      <TextField label="Reason" help="Recorded in the ledger." autoFocus value={reason} onValueChange={setReason} />
    </ChangeForm>
  );
}

function WriteOffForm({ invoice, onClose }: InvoiceFormProps) {
  const [reason, setReason] = useState("");
  return (
    <ChangeForm
      title={`Write off invoice No. ${invoice.number}`}
      warning={`${formatMoney(invoice.total, invoice.currency)} will be recorded as uncollectable.`}
      method={writeOffInvoice}
      request={reason.trim() ? { ...invoiceRef(invoice), reason } : undefined}
      ifMatch={invoice.version}
      action="Write off"
      onClose={onClose}
    >
      <TextField label="Reason" help="Recorded in the ledger." autoFocus value={reason} onValueChange={setReason} />
    </ChangeForm>
  );
}
