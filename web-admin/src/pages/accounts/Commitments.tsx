import { useQuery } from "@connectrpc/connect-query";
import { useState } from "react";
import { type Account, BillingService, type Commitment } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { formatMoney, formatMonth } from "../../format/money";
import { addMonths, lastMonths } from "../../format/period";
import { money } from "../../format/units";
import { ActionButton } from "../../ui/ActionButton";
import { ChangeForm } from "../../ui/ChangeForm";
import { FormField, TextField } from "../../ui/Dialog";
import { QuantityField } from "../../ui/QuantityField";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { useCurrency } from "./currency";

const { listCommitments, createCommitment, voidCommitment } = BillingService.method;

const columns: readonly Column<Commitment>[] = [
  { name: "Reason", width: "auto", cell: ({ reason }) => reason || "No reason given" },
  { name: "From", width: "124px", cell: ({ from }) => formatMonth(from) },
  { name: "Through", width: "124px", cell: ({ through }) => formatMonth(through) },
  { name: "Amount", width: "124px", number: true, cell: ({ amount, currency }) => formatMoney(amount, currency) },
  {
    name: "Remaining",
    width: "124px",
    number: true,
    cell: ({ remaining, currency }) => formatMoney(remaining, currency),
  },
  {
    name: "(Actions)",
    width: "96px",
    number: true,
    cell: (made) =>
      made.unbilled && (
        <ActionButton form={(close) => <VoidCommitmentForm commitment={made} onClose={close} />}>Void</ActionButton>
      ),
  },
];

export function CommitmentsSection({ account }: { account: Account }) {
  const { data } = useQuery(listCommitments, { tenant: account.tenant });
  if (!data) return null;
  return (
    <Section
      title="Commitments"
      actions={
        <ActionButton form={(close) => <AddCommitmentForm account={account} onClose={close} />}>
          Add commitment
        </ActionButton>
      }
    >
      <SimpleTable
        label="Commitments"
        columns={columns}
        rows={data.commitments}
        id={({ commitment }) => commitment}
        empty="No commitments. A commitment is billed in advance, and usage is deducted from it."
      />
    </Section>
  );
}

function AddCommitmentForm({ account, onClose }: { account: Account; onClose: () => void }) {
  const currency = useCurrency(account);
  const [first = ""] = lastMonths(1);
  const [amount, setAmount] = useState("");
  const [reason, setReason] = useState("");
  const [from, setFrom] = useState(first);
  const [through, setThrough] = useState(addMonths(first, 11));
  const parsedAmount = money(currency).parse(amount);
  const months = Array.from({ length: 36 }, (_, ahead) => addMonths(first, ahead));
  const choice = (label: string, value: string, set: (value: string) => void) => (
    <FormField label={label}>
      <select value={value} onChange={(event) => set(event.target.value)}>
        {months.map((one) => (
          <option key={one} value={one}>
            {formatMonth(one)}
          </option>
        ))}
      </select>
    </FormField>
  );
  return (
    <ChangeForm
      title={`Add a commitment for ${account.tenant}`}
      warning="The full amount is billed on the first invoice. Any unused amount expires when the commitment ends."
      method={createCommitment}
      request={
        parsedAmount === undefined
          ? undefined
          : { tenant: account.tenant, currency, amount: parsedAmount, from, through, reason }
      }
      action="Add commitment"
      onClose={onClose}
    >
      <QuantityField
        label={`Amount (${currency})`}
        unit={money(currency)}
        autoFocus
        inputMode="decimal"
        value={amount}
        onValueChange={setAmount}
      />
      {choice("From", from, setFrom)}
      {choice("Through", through, setThrough)}
      <TextField label="Reason" help="Shown to the customer on the invoice." value={reason} onValueChange={setReason} />
    </ChangeForm>
  );
}

function VoidCommitmentForm({ commitment, onClose }: { commitment: Commitment; onClose: () => void }) {
  const [reason, setReason] = useState("");
  const { tenant, version } = commitment;
  return (
    <ChangeForm
      title={`Void the commitment “${commitment.reason}”`}
      method={voidCommitment}
      request={reason.trim() ? { tenant, commitment: commitment.commitment, reason } : undefined}
      ifMatch={version}
      action="Void commitment"
      onClose={onClose}
    >
      <TextField label="Reason" help="Recorded in the ledger." autoFocus value={reason} onValueChange={setReason} />
    </ChangeForm>
  );
}
