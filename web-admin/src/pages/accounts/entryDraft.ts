import { LedgerAccount } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { signedMoney } from "../../format/units";

/** The form state of a ledger entry, which moves an amount between two accounts. */
export type EntryDraft = { amount: string; debit: LedgerAccount; credit: LedgerAccount };

/** The default entry, which reduces what the tenant owes. It is the most common manual entry. */
export const defaultEntry: EntryDraft = {
  amount: "",
  debit: LedgerAccount.ADJUSTMENTS,
  credit: LedgerAccount.RECEIVABLE,
};

/** Returns the debit and credit lines of an entry, or undefined if the amount is invalid. */
export function toEntryLines({ amount, debit, credit }: EntryDraft, currency: string) {
  const moved = signedMoney(currency).parse(amount);
  if (moved === undefined) return undefined;
  return [
    { account: debit, currency, amount: moved },
    { account: credit, currency, amount: -moved },
  ];
}

/** The accounts for manual entries. Credits and commitments have their own commands, and revenue is booked by SKU. */
export const manualEntryAccounts = [
  LedgerAccount.RECEIVABLE,
  LedgerAccount.ADJUSTMENTS,
  LedgerAccount.CASH,
  LedgerAccount.TAX,
  LedgerAccount.WRITE_OFF,
  LedgerAccount.PROMOTIONS,
  LedgerAccount.BREAKAGE,
  LedgerAccount.MINIMUM,
];
