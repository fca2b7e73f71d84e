import { create } from "@bufbuild/protobuf";
import { InvoiceLineKind, InvoiceSchema } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { InvoiceStanding } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { expect, test } from "vitest";
import { diffInvoices, formatPercentChange } from "./compare";
import { invoicesToCsv } from "./csv";

const usage = (name: string, tier: number, amount: bigint) => ({ kind: InvoiceLineKind.USAGE, name, tier, amount });
const credit = (name: string, amount: bigint) => ({ kind: InvoiceLineKind.CREDIT, name, amount });
const bill = (lines: object[], more = {}) => create(InvoiceSchema, { lines, currency: "EUR", ...more });

test("two bills differ by SKU, whatever their tiers and credits are called", () => {
  const before = bill([usage("ingest", 0, 400n), usage("storage", 0, 50n), credit("5f0c", -20n)]);
  const now = bill([usage("ingest", 0, 400n), usage("ingest", 1, 70n), usage("storage", 0, 50n), credit("77aa", -5n)]);
  expect(diffInvoices(now, before).map(({ name, now, before }) => [name, before, now])).toEqual([
    ["ingest", 400n, 470n],
    ["", -20n, -5n],
  ]);
});

test("the labels of usage say whose the difference is", () => {
  const ingest = (amount: bigint, ...parts: [team: string, amount: bigint][]) => ({
    ...usage("ingest", 0, amount),
    parts: parts.map(([team, amount]) => ({ labels: { team }, amount })),
  });
  const before = bill([ingest(100n, ["core", 70n], ["web", 30n])]);
  const [why] = diffInvoices(bill([ingest(190n, ["core", 70n], ["web", 110n], ["__missing__", 10n])]), before);
  expect(why?.byLabel).toEqual([
    { name: "web", now: 110n, before: 30n },
    { name: "Unattributed", now: 10n, before: 0n },
  ]);
  const [unknown] = diffInvoices(bill([ingest(190n, ["core", 190n])]), bill([ingest(100n)]));
  expect(unknown?.byLabel).toEqual([]);
});

test("a change is in whole percent, and none where nothing was owed", () => {
  expect([
    formatPercentChange(298n, 100n),
    formatPercentChange(97n, 100n),
    formatPercentChange(1002n, 1000n),
    formatPercentChange(5n, 0n),
  ]).toEqual(["+198 %", "−3 %", "same", undefined]);
});

test("a spreadsheet gets numbers as numbers, and no formula", () => {
  const it = bill([], {
    number: 7n,
    tenant: "shop",
    period: "2026-11",
    total: -1_234_500_000n,
    card: "standard",
    standing: InvoiceStanding.PAID,
    draftedAt: 1_797_500_400_120_000_000n,
    reference: "=1+1",
    net: -1_000_000_000n,
    tax: -234_500_000n,
    costCentre: "47,11",
    dueAt: 1_800_000_000_000_000_000n,
  });
  const [, row] = invoicesToCsv([it], new Map([["shop", 'Shop "Ltd", Ulm']])).split("\r\n");
  expect(row).toBe(
    `7,shop,"Shop ""Ltd"", Ulm",2026-11,EUR,-1234.50,Paid,standard,2026-12-17,,,'=1+1,,-1000.00,-234.50,"47,11",2027-01-15`,
  );
});
