import { useQuery } from "@connectrpc/connect-query";
import { useState } from "react";
import { type Account, BillingService, type Commitment } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { micro, money, month, NO_NUMBER } from "../../format/money";
import { lastMonths, shifted } from "../../format/period";
import { Act } from "../../ui/Act";
import { Change } from "../../ui/Change";
import { Field, TextField } from "../../ui/Dialog";
import { Plain } from "../../ui/Plain";
import { Section } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import { useCurrency } from "./currency";

const { listCommitments, createCommitment, voidCommitment } = BillingService.method;

const columns: readonly Column<Commitment>[] = [
  { name: "Reason", width: "auto", cell: ({ reason }) => reason || "No reason given" },
  { name: "From", width: "124px", cell: ({ from }) => month(from) },
  { name: "Through", width: "124px", cell: ({ through }) => month(through) },
  { name: "Amount", width: "124px", number: true, cell: ({ amount, currency }) => money(amount, currency) },
  { name: "Remaining", width: "124px", number: true, cell: ({ remaining, currency }) => money(remaining, currency) },
  {
    name: "(Actions)",
    width: "96px",
    number: true,
    cell: (made) => made.unbilled && <Act form={(close) => <TakeBack commitment={made} onClose={close} />}>Void</Act>,
  },
];

export function Commitments({ account }: { account: Account }) {
  const { data } = useQuery(listCommitments, { tenant: account.tenant });
  if (!data) return null;
  return (
    <Section
      title="Commitments"
      act={<Act form={(close) => <Commit account={account} onClose={close} />}>Add commitment</Act>}
    >
      <Plain
        label="Commitments"
        columns={columns}
        rows={data.commitments}
        id={({ commitment }) => commitment}
        empty="No commitments. A commitment is billed in advance, and usage is deducted from it."
      />
    </Section>
  );
}

function Commit({ account, onClose }: { account: Account; onClose: () => void }) {
  const currency = useCurrency(account);
  const [first = ""] = lastMonths(1);
  const [amount, setAmount] = useState("");
  const [reason, setReason] = useState("");
  const [from, setFrom] = useState(first);
  const [through, setThrough] = useState(shifted(first, 11));
  const wanted = micro(amount);
  const months = Array.from({ length: 36 }, (_, ahead) => shifted(first, ahead));
  const choice = (label: string, value: string, set: (value: string) => void) => (
    <Field label={label}>
      <select value={value} onChange={(event) => set(event.target.value)}>
        {months.map((one) => (
          <option key={one} value={one}>
            {month(one)}
          </option>
        ))}
      </select>
    </Field>
  );
  return (
    <Change
      title={`Add a commitment for ${account.tenant}`}
      warning="The full amount is billed on the first invoice. Any unused amount expires when the commitment ends."
      method={createCommitment}
      request={
        wanted === undefined ? undefined : { tenant: account.tenant, currency, amount: wanted, from, through, reason }
      }
      action="Add commitment"
      onClose={onClose}
    >
      <TextField
        label={`Amount (${currency})`}
        wrong={amount && wanted === undefined ? NO_NUMBER : undefined}
        autoFocus
        inputMode="decimal"
        value={amount}
        onWrite={setAmount}
      />
      {choice("From", from, setFrom)}
      {choice("Through", through, setThrough)}
      <TextField label="Reason" help="Shown to the customer on the invoice." value={reason} onWrite={setReason} />
    </Change>
  );
}

function TakeBack({ commitment, onClose }: { commitment: Commitment; onClose: () => void }) {
  const [reason, setReason] = useState("");
  const { tenant, version } = commitment;
  return (
    <Change
      title={`Void the commitment “${commitment.reason}”`}
      method={voidCommitment}
      request={reason.trim() ? { tenant, commitment: commitment.commitment, reason } : undefined}
      ifMatch={version}
      action="Void commitment"
      onClose={onClose}
    >
      <TextField label="Reason" help="Recorded in the ledger." autoFocus value={reason} onWrite={setReason} />
    </Change>
  );
}
