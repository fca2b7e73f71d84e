import { useQuery } from "@connectrpc/connect-query";
import { useState } from "react";
import { type Account, BillingService, type Credit } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { CreditStanding } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { formatMoney } from "../../format/money";
import { formatDate } from "../../format/time";
import { money } from "../../format/units";
import { ActionButton } from "../../ui/ActionButton";
import { ChangeForm } from "../../ui/ChangeForm";
import { TextField } from "../../ui/Dialog";
import { QuantityField } from "../../ui/QuantityField";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { useCurrency } from "./currency";
import { creditStateLabels } from "./labels";

const { listCredits, grantCredit, voidCredit } = BillingService.method;

const isUsedUp = ({ standing, remaining }: Credit) => standing === CreditStanding.ACTIVE && remaining === 0n;

const columns: readonly Column<Credit>[] = [
  { name: "Reason", width: "auto", cell: ({ grant }) => grant?.reason || "No reason given" },
  { name: "Granted", width: "104px", cell: ({ grantedAt }) => formatDate(grantedAt) },
  { name: "Expires", width: "104px", cell: ({ grant }) => (grant?.expires ? formatDate(grant.expires) : "Never") },
  {
    name: "State",
    width: "104px",
    cell: (credit) => (isUsedUp(credit) ? "Used up" : creditStateLabels[credit.standing]),
  },
  {
    name: "Amount",
    width: "112px",
    number: true,
    cell: ({ grant }) => grant && formatMoney(grant.amount, grant.currency),
  },
  {
    name: "Remaining",
    width: "112px",
    number: true,
    cell: ({ grant, remaining }) => grant && formatMoney(remaining, grant.currency),
  },
  {
    name: "(Actions)",
    width: "96px",
    number: true,
    cell: (credit) =>
      credit.standing === CreditStanding.ACTIVE &&
      !isUsedUp(credit) && (
        <ActionButton form={(close) => <VoidCreditForm credit={credit} onClose={close} />}>Void</ActionButton>
      ),
  },
];

export function CreditsSection({ account }: { account: Account }) {
  const { data } = useQuery(listCredits, { tenant: account.tenant });
  if (!data) return null;
  return (
    <Section
      title="Credits"
      actions={
        <ActionButton form={(close) => <GrantCreditForm account={account} onClose={close} />}>
          Grant credit
        </ActionButton>
      }
    >
      <SimpleTable
        label="Credits"
        columns={columns}
        rows={data.credits}
        id={({ credit }) => credit}
        empty="No credits. Credits are deducted from usage charges on invoices."
      />
    </Section>
  );
}

function GrantCreditForm({ account, onClose }: { account: Account; onClose: () => void }) {
  const currency = useCurrency(account);
  const [amount, setAmount] = useState("");
  const [reason, setReason] = useState("");
  const [end, setEnd] = useState("");
  const [prepaid, setPrepaid] = useState(false);
  const parsedAmount = money(currency).parse(amount);
  const expires = end && BigInt(Date.parse(end)) * 1_000_000n;
  return (
    <ChangeForm
      title={`Grant a credit to ${account.tenant}`}
      method={grantCredit}
      request={
        parsedAmount === undefined || !reason.trim()
          ? undefined
          : {
              tenant: account.tenant,
              grant: { currency, amount: parsedAmount, reason, prepaid, ...(expires && { expires }) },
            }
      }
      action="Grant credit"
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
      <TextField label="Reason" help="Shown to the customer on the invoice." value={reason} onValueChange={setReason} />
      <TextField
        label="Expires on"
        help="Leave empty for a credit that never expires."
        type="date"
        value={end}
        onValueChange={setEnd}
      />
      <label>
        <input type="checkbox" checked={prepaid} onChange={(event) => setPrepaid(event.target.checked)} /> Prepaid: the
        customer paid for this credit
      </label>
    </ChangeForm>
  );
}

function VoidCreditForm({ credit, onClose }: { credit: Credit; onClose: () => void }) {
  const [reason, setReason] = useState("");
  return (
    <ChangeForm
      title={`Void the remaining credit “${credit.grant?.reason}”`}
      method={voidCredit}
      request={reason.trim() ? { tenant: credit.tenant, credit: credit.credit, reason } : undefined}
      ifMatch={credit.version}
      action="Void credit"
      onClose={onClose}
    >
      <TextField label="Reason" help="Recorded in the ledger." autoFocus value={reason} onValueChange={setReason} />
    </ChangeForm>
  );
}
