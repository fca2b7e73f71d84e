import { type Invoice, type InvoiceLine, InvoiceLineKind } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { formatLabelValues } from "../billing/labels";
import { isFreeUsage } from "./lines";

/** The sum of related invoice lines, such as all tiers of a SKU or all credits, in this and the previous month. */
export type ChargeComparison = {
  kind: InvoiceLineKind;
  name: string;
  now: bigint;
  before: bigint;
  byLabel: LabelAmounts[];
};
/** The amount attributed to one set of cost attribution labels, in this and the previous month. */
export type LabelAmounts = { name: string; now: bigint; before: bigint };

// Credits and commitments are named by ID, which is useless for matching lines across months.
const comparableName = ({ kind, name }: InvoiceLine) => (kind === InvoiceLineKind.USAGE ? name : "");

export const invoiceLineKey = (line: InvoiceLine) =>
  `${line.kind} ${comparableName(line)} ${isFreeUsage(line) ? "free" : line.tier}`;

/** Returns the parts in which two invoices differ, largest difference first. */
export function diffInvoices(now: Invoice, before: Invoice): ChargeComparison[] {
  const parts = new Map<string, ChargeComparison>();
  for (const line of [...now.lines, ...before.lines]) {
    const [kind, name] = [line.kind, comparableName(line)];
    const same = ({ lines }: Invoice) => lines.filter((one) => one.kind === kind && comparableName(one) === name);
    const [those, these] = [same(now), same(before)];
    parts.set(`${kind} ${name}`, {
      kind,
      name,
      now: sumAmounts(those),
      before: sumAmounts(these),
      byLabel: changedLabelAmounts(those, these),
    });
  }
  return sortByLargestChange([...parts.values()]);
}

/** Returns the label sets whose amounts changed. Returns none unless both months have cost attribution. */
export const changedLabelAmounts = (now: readonly InvoiceLine[], before: readonly InvoiceLine[]): LabelAmounts[] =>
  [now, before].some((lines) => lines.some(({ amount, parts }) => amount > 0n && parts.length === 0))
    ? []
    : sortByLargestChange(sumByLabel(now, before));

/** Sums the lines of two months by their cost attribution labels. */
export function sumByLabel(now: readonly InvoiceLine[], before: readonly InvoiceLine[]): LabelAmounts[] {
  const all = new Map<string, LabelAmounts>();
  const add = (lines: readonly InvoiceLine[], when: "now" | "before") => {
    for (const { labels, amount } of lines.flatMap(({ parts }) => parts)) {
      const name = formatLabelValues(labels);
      const one = all.get(name) ?? { name, now: 0n, before: 0n };
      all.set(name, { ...one, [when]: one[when] + amount });
    }
  };
  add(now, "now");
  add(before, "before");
  return [...all.values()];
}

const sumAmounts = (lines: readonly InvoiceLine[]) => lines.reduce((all, { amount }) => all + amount, 0n);

function sortByLargestChange<T extends { now: bigint; before: bigint }>(all: T[]): T[] {
  const size = ({ now, before }: T) => abs(now - before);
  return all.filter((one) => size(one) > 0n).sort((a, b) => (size(a) < size(b) ? 1 : size(a) > size(b) ? -1 : 0));
}

const abs = (value: bigint) => (value < 0n ? -value : value);

/** Formats the relative change in whole percent. Returns undefined if `before` is not positive. */
export function formatPercentChange(now: bigint, before: bigint): string | undefined {
  if (before <= 0n) return undefined;
  const change = Number(((now - before) * 1000n) / before) / 10;
  const whole = Math.round(change);
  return whole === 0 ? "same" : `${whole > 0 ? "+" : "−"}${Math.abs(whole).toLocaleString("en-GB")} %`;
}
