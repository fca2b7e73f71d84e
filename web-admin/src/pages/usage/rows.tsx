import type { Account } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { LedgerAccount } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { money, month, totals } from "../../format/money";
import { measure } from "../../format/quantity";
import { capital } from "../../format/text";
import page from "../../ui/Page.module.css";
import type { Column } from "../../ui/Table";
import { NOBODY } from "../money/labels";
import { TenantName } from "../money/TenantName";
import type { Share } from "./shares";

/** A tenant or a label value, with its usage in this month and the last. */
export type Row = {
  id: string;
  name: string;
  now: Share | undefined;
  last: Share | undefined;
  account: Account | undefined;
};

type Known = {
  now: ReadonlyMap<string, Share>;
  last: ReadonlyMap<string, Share>;
  called: (id: string) => string;
  /** The accounts whose tenants get a row even without usage. */
  owing: readonly Account[];
};

/** Returns the rows that match `text`, sorted by last month's cost, highest first. Unattributed usage comes last. */
export function rowsOf({ now, last, called, owing }: Known, text: string): Row[] {
  const accounts = new Map(owing.map((account) => [account.tenant, account]));
  const wanted = text.trim().toLowerCase();
  return [...new Set([...accounts.keys(), ...now.keys(), ...last.keys()])]
    .map((id) => ({ id, name: called(id), now: now.get(id), last: last.get(id), account: accounts.get(id) }))
    .filter(({ id, name }) => name.toLowerCase().includes(wanted) || id.toLowerCase().includes(wanted))
    .sort(
      (a, b) =>
        Number(a.id === NOBODY) - Number(b.id === NOBODY) ||
        sum(b.last) - sum(a.last) ||
        sum(b.now) - sum(a.now) ||
        a.name.localeCompare(b.name, "en"),
    );
}

/** Adds up amounts regardless of their currency. Use the result only for sorting. */
const sum = (share: Share | undefined) =>
  [...(share?.amounts.values() ?? [])].reduce((all, one) => all + Number(one), 0);
const cost = (share: Share | undefined) => share && totals(share.amounts);

const SUM = "minmax(116px, 1fr)";

/** Returns the columns of the usage table. The rows are the values of the label `by`, or tenants if it is undefined. */
export function columnsBy(of: {
  now: string;
  last: string;
  by: string | undefined;
  owing: boolean;
  isPast: boolean;
}): Column<Row>[] {
  const called = (period: string) => month(period).split(" ")[0];
  const { by } = of;
  // A tenant has one currency, but a label value can span tenants with different currencies.
  const sums = by === undefined ? SUM : "minmax(116px, 2fr)";
  const who: Column<Row> =
    by === undefined
      ? {
          name: "Tenant",
          width: "minmax(144px, 2.4fr)",
          order: ["name", ({ name }) => name],
          cell: ({ id, name }) => <TenantName id={id} name={name} />,
        }
      : {
          name: capital(by),
          width: "minmax(140px, 1fr)",
          order: ["name", ({ name }) => name],
          cell: ({ name }) => <b className={page.name}>{name}</b>,
        };
  if (of.isPast) return [who, owes];
  return [
    who,
    {
      name: "Received so far",
      width: "92px",
      order: ["received", ({ now }) => now?.bytes],
      number: true,
      cell: ({ now }) => now && measure(now.bytes, "received_bytes"),
    },
    {
      name: `${called(of.now)} so far`,
      width: sums,
      number: true,
      order: ["now", ({ now }) => now && sum(now)],
      cell: ({ now }) => cost(now),
    },
    ...(of.owing ? [forecast] : []),
    {
      name: `${called(of.last)}`,
      width: sums,
      number: true,
      order: ["last", ({ last }) => last && sum(last)],
      cell: ({ last }) => <span className={page.faint}>{cost(last)}</span>,
    },
    ...(of.owing ? [owes] : []),
  ];
}

const forecast: Column<Row> = {
  name: "Forecast before tax",
  hint: "Projected usage cost for this month, before credits and tax. Available from the fourth day of the month.",
  width: SUM,
  number: true,
  order: ["forecast", ({ now }) => now?.forecast?.[1]],
  cell: ({ now }) => now?.forecast && money(now.forecast[1], now.forecast[0]),
};

const due = ({ account }: Row) => account?.balances.filter(({ account }) => account === LedgerAccount.RECEIVABLE) ?? [];

/** The column for the balance due, or for the credit if the tenant has overpaid. */
const owes: Column<Row> = {
  name: "Balance due",
  width: SUM,
  order: ["owes", (row) => due(row).reduce((all, { amount }) => all + amount, 0n)],
  number: true,
  cell(row) {
    const sum = (sign: bigint) =>
      totals(
        due(row)
          .filter(({ amount }) => sign * amount > 0n)
          .map(({ currency, amount }) => [currency, sign * amount] as const),
      );
    return [sum(1n), sum(-1n) && `${sum(-1n)} in credit`].filter(Boolean).join(", ");
  },
};
