import { useState } from "react";
import { type Account, LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import type { LedgerAccount, Posting } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { NO_NUMBER } from "../../format/money";
import { Change } from "../../ui/Change";
import { Field, TextField } from "../../ui/Dialog";
import { useCurrency } from "./currency";
import { byHand, type EntryDraft, lessToPay, lines } from "./entry";
import { accounts } from "./words";

const { postAdjustment, correctEntry } = LedgerService.method;

export function Adjust({ account, onClose }: { account: Account; onClose: () => void }) {
  const currency = useCurrency(account);
  const [entry, write] = useState(lessToPay);
  const [memo, setMemo] = useState("");
  const moved = lines(entry, currency);
  return (
    <Change
      title={`Adjust the account of ${account.tenant}`}
      method={postAdjustment}
      request={moved && memo.trim() ? { tenant: account.tenant, lines: moved, memo } : undefined}
      action="Post adjustment"
      onClose={onClose}
    >
      <Entry entry={entry} currency={currency} onWrite={write} />
      <Memo value={memo} onWrite={setMemo} />
    </Change>
  );
}

type Correction = { account: Account; posting: Posting; onClose: () => void };

export function Correct({ account, posting: { number }, onClose }: Correction) {
  const currency = useCurrency(account);
  const [entry, write] = useState(lessToPay);
  const [memo, setMemo] = useState("");
  const instead = entry.amount.trim() ? lines(entry, currency) : [];
  return (
    <Change
      title={`Correct entry ${number}`}
      warning="The original entry stays in the ledger, and a reversing entry is added."
      method={correctEntry}
      request={instead && memo.trim() ? { tenant: account.tenant, number, lines: instead, memo } : undefined}
      action="Correct entry"
      onClose={onClose}
    >
      <Entry
        entry={entry}
        currency={currency}
        onWrite={write}
        help="The correct amount. Leave empty to only reverse the entry."
      />
      <Memo value={memo} onWrite={setMemo} />
    </Change>
  );
}

type Fields = { entry: EntryDraft; currency: string; help?: string; onWrite: (entry: EntryDraft) => void };

function Entry({ entry, currency, help, onWrite }: Fields) {
  const wrong = entry.amount && !lines(entry, currency) ? NO_NUMBER : undefined;
  const side = (label: string, which: "debit" | "credit") => (
    <Field label={label}>
      <select
        value={entry[which]}
        onChange={(event) => onWrite({ ...entry, [which]: Number(event.target.value) as LedgerAccount })}
      >
        {byHand.map((one) => (
          <option key={one} value={one}>
            {accounts[one]}
          </option>
        ))}
      </select>
    </Field>
  );
  return (
    <>
      <TextField
        label={`Amount (${currency})`}
        help={help}
        wrong={wrong}
        autoFocus
        inputMode="decimal"
        value={entry.amount}
        onWrite={(text) => onWrite({ ...entry, amount: text })}
      />
      {side("Debit", "debit")}
      {side("Credit", "credit")}
    </>
  );
}

const Memo = ({ value, onWrite }: { value: string; onWrite: (value: string) => void }) => (
  <TextField label="Reason" help="Recorded in the ledger." value={value} onWrite={onWrite} />
);
