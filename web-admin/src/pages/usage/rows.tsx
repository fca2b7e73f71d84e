import type { Account } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { LedgerAccount } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { formatCurrencyTotals, formatMoney, formatMonth } from "../../format/money";
import { formatUsage } from "../../format/quantity";
import { capitalize } from "../../format/text";
import page from "../../ui/Page.module.css";
import type { Column } from "../../ui/Table";
import { MISSING_LABEL } from "../billing/labels";
import { TenantName } from "../billing/TenantName";
import type { UsageTotal } from "./usageTotals";

/** A tenant or a label value, with its usage in this month and the last. */
export type UsageRow = {
  id: string;
  name: string;
  now: UsageTotal | undefined;
  last: UsageTotal | undefined;
  account: Account | undefined;
};

type UsageData = {
  now: ReadonlyMap<string, UsageTotal>;
  last: ReadonlyMap<string, UsageTotal>;
  displayName: (id: string) => string;
  /** The accounts whose tenants get a row even without usage. */
  owing: readonly Account[];
};

/** Returns the rows that match `text`, sorted by last month's cost, highest first. Unattributed usage comes last. */
export function buildUsageRows({ now, last, displayName, owing }: UsageData, text: string): UsageRow[] {
  const accounts = new Map(owing.map((account) => [account.tenant, account]));
  const needle = text.trim().toLowerCase();
  return [...new Set([...accounts.keys(), ...now.keys(), ...last.keys()])]
    .map((id) => ({ id, name: displayName(id), now: now.get(id), last: last.get(id), account: accounts.get(id) }))
    .filter(({ id, name }) => name.toLowerCase().includes(needle) || id.toLowerCase().includes(needle))
    .sort(
      (a, b) =>
        Number(a.id === MISSING_LABEL) - Number(b.id === MISSING_LABEL) ||
        sortableTotal(b.last) - sortableTotal(a.last) ||
        sortableTotal(b.now) - sortableTotal(a.now) ||
        a.name.localeCompare(b.name, "en"),
    );
}

/** Adds up amounts regardless of their currency. Use the result only for sorting. */
const sortableTotal = (usage: UsageTotal | undefined) =>
  [...(usage?.amounts.values() ?? [])].reduce((all, one) => all + Number(one), 0);
const formatCost = (usage: UsageTotal | undefined) => usage && formatCurrencyTotals(usage.amounts);

/** Explains the columns of monthly costs, whose names have no room for it. */
export const COSTS_NOTE = "Costs are before credits and tax.";

const AMOUNT_WIDTH = "minmax(116px, 1fr)";

/** Returns the columns of the usage table. The rows are the values of the label `by`, or tenants if it is undefined. */
export function usageColumns(of: {
  now: string;
  last: string;
  by: string | undefined;
  owing: boolean;
  isPast: boolean;
}): Column<UsageRow>[] {
  const displayName = (period: string) => formatMonth(period).split(" ")[0];
  const { by } = of;
  // A tenant has one currency, but a label value can span tenants with different currencies.
  const sums = by === undefined ? AMOUNT_WIDTH : "minmax(116px, 2fr)";
  const who: Column<UsageRow> =
    by === undefined
      ? {
          name: "Tenant",
          width: "minmax(144px, 2.4fr)",
          order: ["name", ({ name }) => name],
          cell: ({ id, name }) => <TenantName id={id} name={name} />,
        }
      : {
          name: capitalize(by),
          width: "minmax(140px, 1fr)",
          order: ["name", ({ name }) => name],
          cell: ({ name }) => <b className={page.name}>{name}</b>,
        };
  if (of.isPast) return [who, balanceDueColumn];
  return [
    who,
    {
      name: "Received so far",
      width: "92px",
      order: ["received", ({ now }) => now?.bytes],
      number: true,
      cell: ({ now }) => now && formatUsage(now.bytes, "received_bytes"),
    },
    {
      name: `${displayName(of.now)} so far`,
      width: sums,
      number: true,
      order: ["now", ({ now }) => now && sortableTotal(now)],
      cell: ({ now }) => formatCost(now),
    },
    ...(of.owing ? [forecast] : []),
    {
      name: `${displayName(of.last)}`,
      width: sums,
      number: true,
      order: ["last", ({ last }) => last && sortableTotal(last)],
      cell: ({ last }) => <span className={page.faint}>{formatCost(last)}</span>,
    },
    ...(of.owing ? [balanceDueColumn] : []),
  ];
}

const forecast: Column<UsageRow> = {
  name: "Forecast",
  hint: "Projected usage cost for this month, before credits and tax. Available from the fourth day of the month.",
  width: AMOUNT_WIDTH,
  number: true,
  order: ["forecast", ({ now }) => now?.forecast?.[1]],
  cell: ({ now }) => now?.forecast && formatMoney(now.forecast[1], now.forecast[0]),
};

const receivableBalances = ({ account }: UsageRow) =>
  account?.balances.filter(({ account }) => account === LedgerAccount.RECEIVABLE) ?? [];

/** The column for the balance due, or for the credit if the tenant has overpaid. */
const balanceDueColumn: Column<UsageRow> = {
  name: "Due, with tax",
  hint: "The balance of the final invoices that are not paid yet.",
  width: AMOUNT_WIDTH,
  order: ["owes", (row) => receivableBalances(row).reduce((all, { amount }) => all + amount, 0n)],
  number: true,
  cell(row) {
    const sum = (sign: bigint) =>
      formatCurrencyTotals(
        receivableBalances(row)
          .filter(({ amount }) => sign * amount > 0n)
          .map(({ currency, amount }) => [currency, sign * amount] as const),
      );
    return [sum(1n), sum(-1n) && `${sum(-1n)} in credit`].filter(Boolean).join(", ");
  },
};
