import { type Invoice, type InvoiceLine, InvoiceLineKind } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { namesOf } from "../money/labels";

/** What of a bill is of one kind: all tiers of a SKU, or all credits. */
export type Part = { kind: InvoiceLineKind; name: string; now: bigint; before: bigint; whose: Whose[] };
/** What somebody's usage brought to it, by the labels that the tenant tells its costs apart with. */
export type Whose = { name: string; now: bigint; before: bigint };

// Credits and commitments go by ids, which say nothing from one month to the next.
const nameOf = ({ kind, name }: InvoiceLine) => (kind === InvoiceLineKind.USAGE ? name : "");

export const keyOf = (line: InvoiceLine) => `${line.kind} ${nameOf(line)} ${line.tier}`;

/** Where two bills differ, the largest difference first. */
export function differences(now: Invoice, before: Invoice): Part[] {
  const parts = new Map<string, Part>();
  for (const line of [...now.lines, ...before.lines]) {
    const [kind, name] = [line.kind, nameOf(line)];
    const same = ({ lines }: Invoice) => lines.filter((one) => one.kind === kind && nameOf(one) === name);
    const [those, these] = [same(now), same(before)];
    parts.set(`${kind} ${name}`, { kind, name, now: sum(those), before: sum(these), whose: whose(those, these) });
  }
  return changed([...parts.values()]);
}

/** Whose it is that differs. Nobody knows, where it was not told apart in both months. */
export const whose = (now: readonly InvoiceLine[], before: readonly InvoiceLine[]): Whose[] =>
  [now, before].some((lines) => lines.some(({ amount, parts }) => amount > 0n && parts.length === 0))
    ? []
    : changed(toldApart(now, before));

/** What the usage with the same labels brought to the lines of two months. */
export function toldApart(now: readonly InvoiceLine[], before: readonly InvoiceLine[]): Whose[] {
  const all = new Map<string, Whose>();
  const add = (lines: readonly InvoiceLine[], when: "now" | "before") => {
    for (const { labels, amount } of lines.flatMap(({ parts }) => parts)) {
      const name = namesOf(labels);
      const one = all.get(name) ?? { name, now: 0n, before: 0n };
      all.set(name, { ...one, [when]: one[when] + amount });
    }
  };
  add(now, "now");
  add(before, "before");
  return [...all.values()];
}

const sum = (lines: readonly InvoiceLine[]) => lines.reduce((all, { amount }) => all + amount, 0n);

function changed<T extends { now: bigint; before: bigint }>(all: T[]): T[] {
  const size = ({ now, before }: T) => abs(now - before);
  return all.filter((one) => size(one) > 0n).sort((a, b) => (size(a) < size(b) ? 1 : size(a) > size(b) ? -1 : 0));
}

const abs = (value: bigint) => (value < 0n ? -value : value);

/** How much more or less, in whole percent; nothing where there was nothing. */
export function percent(now: bigint, before: bigint): string | undefined {
  if (before <= 0n) return undefined;
  const change = Number(((now - before) * 1000n) / before) / 10;
  const whole = Math.round(change);
  return whole === 0 ? "same" : `${whole > 0 ? "+" : "−"}${Math.abs(whole).toLocaleString("en-GB")} %`;
}
