import { useQuery } from "@connectrpc/connect-query";
import { useState } from "react";
import { type Account, BillingService, type Credit } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { CreditStanding } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { micro, money, NO_NUMBER } from "../../format/money";
import { asDay } from "../../format/time";
import { Act } from "../../ui/Act";
import { Change } from "../../ui/Change";
import { TextField } from "../../ui/Dialog";
import { Plain } from "../../ui/Plain";
import { Section } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import { useCurrency } from "./currency";
import { credits as words } from "./words";

const { listCredits, grantCredit, voidCredit } = BillingService.method;

const isUsedUp = ({ standing, remaining }: Credit) => standing === CreditStanding.ACTIVE && remaining === 0n;

const columns: readonly Column<Credit>[] = [
  { name: "Reason", width: "auto", cell: ({ grant }) => grant?.reason || "No reason given" },
  { name: "Granted", width: "104px", cell: ({ grantedAt }) => asDay(grantedAt) },
  { name: "Expires", width: "104px", cell: ({ grant }) => (grant?.expires ? asDay(grant.expires) : "Never") },
  { name: "State", width: "104px", cell: (credit) => (isUsedUp(credit) ? "Used up" : words[credit.standing]) },
  { name: "Amount", width: "112px", number: true, cell: ({ grant }) => grant && money(grant.amount, grant.currency) },
  {
    name: "Remaining",
    width: "112px",
    number: true,
    cell: ({ grant, remaining }) => grant && money(remaining, grant.currency),
  },
  {
    name: "(Actions)",
    width: "96px",
    number: true,
    cell: (credit) =>
      credit.standing === CreditStanding.ACTIVE &&
      !isUsedUp(credit) && <Act form={(close) => <TakeBack credit={credit} onClose={close} />}>Void</Act>,
  },
];

export function Credits({ account }: { account: Account }) {
  const { data } = useQuery(listCredits, { tenant: account.tenant });
  if (!data) return null;
  return (
    <Section
      title="Credits"
      act={<Act form={(close) => <Grant account={account} onClose={close} />}>Grant credit</Act>}
    >
      <Plain
        label="Credits"
        columns={columns}
        rows={data.credits}
        id={({ credit }) => credit}
        empty="No credits. Credits are deducted from usage charges on invoices."
      />
    </Section>
  );
}

function Grant({ account, onClose }: { account: Account; onClose: () => void }) {
  const currency = useCurrency(account);
  const [amount, setAmount] = useState("");
  const [reason, setReason] = useState("");
  const [end, setEnd] = useState("");
  const [prepaid, setPrepaid] = useState(false);
  const wanted = micro(amount);
  const expires = end && BigInt(Date.parse(end)) * 1_000_000n;
  return (
    <Change
      title={`Grant a credit to ${account.tenant}`}
      method={grantCredit}
      request={
        wanted === undefined || !reason.trim()
          ? undefined
          : {
              tenant: account.tenant,
              grant: { currency, amount: wanted, reason, prepaid, ...(expires && { expires }) },
            }
      }
      action="Grant credit"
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
      <TextField label="Reason" help="Shown to the customer on the invoice." value={reason} onWrite={setReason} />
      <TextField
        label="Expires on"
        help="Leave empty for a credit that never expires."
        type="date"
        value={end}
        onWrite={setEnd}
      />
      <label>
        <input type="checkbox" checked={prepaid} onChange={(event) => setPrepaid(event.target.checked)} /> Prepaid: the
        customer paid for this credit
      </label>
    </Change>
  );
}

function TakeBack({ credit, onClose }: { credit: Credit; onClose: () => void }) {
  const [reason, setReason] = useState("");
  return (
    <Change
      title={`Void the remaining credit “${credit.grant?.reason}”`}
      method={voidCredit}
      request={reason.trim() ? { tenant: credit.tenant, credit: credit.credit, reason } : undefined}
      ifMatch={credit.version}
      action="Void credit"
      onClose={onClose}
    >
      <TextField label="Reason" help="Recorded in the ledger." autoFocus value={reason} onWrite={setReason} />
    </Change>
  );
}
