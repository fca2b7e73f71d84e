import { useState } from "react";
import { type Account, LedgerService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import type { LedgerAccount, Posting } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { signedMoney } from "../../format/units";
import { ChangeForm } from "../../ui/ChangeForm";
import { FormField, TextField } from "../../ui/Dialog";
import { QuantityField } from "../../ui/QuantityField";
import { useCurrency } from "./currency";
import { defaultEntry, type EntryDraft, manualEntryAccounts, toEntryLines } from "./entryDraft";
import { accountLabels } from "./labels";

const { postAdjustment, correctEntry } = LedgerService.method;

export function AdjustmentForm({ account, onClose }: { account: Account; onClose: () => void }) {
  const currency = useCurrency(account);
  const [entry, setEntry] = useState(defaultEntry);
  const [memo, setMemo] = useState("");
  const moved = toEntryLines(entry, currency);
  return (
    <ChangeForm
      title={`Adjust the account of ${account.tenant}`}
      method={postAdjustment}
      request={moved && memo.trim() ? { tenant: account.tenant, lines: moved, memo } : undefined}
      action="Post adjustment"
      onClose={onClose}
    >
      <EntryFields entry={entry} currency={currency} onValueChange={setEntry} />
      <MemoField value={memo} onValueChange={setMemo} />
    </ChangeForm>
  );
}

type CorrectEntryProps = { account: Account; posting: Posting; onClose: () => void };

export function CorrectEntryForm({ account, posting: { number }, onClose }: CorrectEntryProps) {
  const currency = useCurrency(account);
  const [entry, setEntry] = useState(defaultEntry);
  const [memo, setMemo] = useState("");
  const instead = entry.amount.trim() ? toEntryLines(entry, currency) : [];
  return (
    <ChangeForm
      title={`Correct entry ${number}`}
      warning="The original entry stays in the ledger, and a reversing entry is added."
      method={correctEntry}
      request={instead && memo.trim() ? { tenant: account.tenant, number, lines: instead, memo } : undefined}
      action="Correct entry"
      onClose={onClose}
    >
      <EntryFields
        entry={entry}
        currency={currency}
        onValueChange={setEntry}
        help="The correct amount. Leave empty to only reverse the entry."
      />
      <MemoField value={memo} onValueChange={setMemo} />
    </ChangeForm>
  );
}

type EntryFieldsProps = {
  entry: EntryDraft;
  currency: string;
  help?: string;
  onValueChange: (entry: EntryDraft) => void;
};

function EntryFields({ entry, currency, help, onValueChange }: EntryFieldsProps) {
  const side = (label: string, which: "debit" | "credit") => (
    <FormField label={label}>
      <select
        value={entry[which]}
        onChange={(event) => onValueChange({ ...entry, [which]: Number(event.target.value) as LedgerAccount })}
      >
        {manualEntryAccounts.map((one) => (
          <option key={one} value={one}>
            {accountLabels[one]}
          </option>
        ))}
      </select>
    </FormField>
  );
  return (
    <>
      <QuantityField
        label={`Amount (${currency})`}
        help={help}
        unit={signedMoney(currency)}
        autoFocus
        inputMode="decimal"
        value={entry.amount}
        onValueChange={(text) => onValueChange({ ...entry, amount: text })}
      />
      {side("Debit", "debit")}
      {side("Credit", "credit")}
    </>
  );
}

const MemoField = ({ value, onValueChange }: { value: string; onValueChange: (value: string) => void }) => (
  <TextField label="Reason" help="Recorded in the ledger." value={value} onValueChange={onValueChange} />
);
