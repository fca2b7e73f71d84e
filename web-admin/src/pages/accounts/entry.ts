import { LedgerAccount } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { micro } from "../../format/money";

/** What is moved from one account to another, while it is written. */
export type EntryDraft = { amount: string; debit: LedgerAccount; credit: LedgerAccount };

/** Less to pay is what is booked by hand most. */
export const lessToPay: EntryDraft = { amount: "", debit: LedgerAccount.ADJUSTMENTS, credit: LedgerAccount.RECEIVABLE };

/** The two lines of the entry; nothing while the amount is none. */
export function lines({ amount, debit, credit }: EntryDraft, currency: string) {
  const moved = micro(amount);
  if (moved === undefined) return undefined;
  return [
    { account: debit, currency, amount: moved },
    { account: credit, currency, amount: -moved },
  ];
}

/** Those that are booked by hand: credits and commitments have changes of their own, and revenue goes by SKU. */
export const byHand = [
  LedgerAccount.RECEIVABLE,
  LedgerAccount.ADJUSTMENTS,
  LedgerAccount.CASH,
  LedgerAccount.TAX,
  LedgerAccount.WRITE_OFF,
  LedgerAccount.PROMOTIONS,
  LedgerAccount.BREAKAGE,
  LedgerAccount.MINIMUM,
];
