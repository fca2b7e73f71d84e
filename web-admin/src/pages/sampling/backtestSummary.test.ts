import { create } from "@bufbuild/protobuf";
import { Code } from "@connectrpc/connect";
import { InvoiceLineKind, InvoiceSchema } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { expect, test } from "vitest";
import type { BacktestResult } from "../../api/sampling";
import {
  backtestCaveats,
  comparisonRows,
  describeCostEstimate,
  describeErrorTraces,
  describePatternsKept,
  extrapolateMonthlyUsage,
  formatUsageCost,
  fullyDroppedOperations,
} from "./backtestSummary";

const simulated: BacktestResult = {
  seen: { traces: 3_000, spans: 90_000, bytes: 123_456_789 },
  now: { traces: 1_200, spans: 40_000, bytes: 50_000_000 },
  kept: { traces: 900, spans: 30_000, bytes: 40_000_000 },
  errors: { traces: 120, kept: 120 },
  kinds: [
    { rootServiceName: "shop", rootTraceName: "GET /health", traces: 500, kept: 0 },
    { rootServiceName: "shop", rootTraceName: "POST /pay", traces: 300, kept: 20 },
    { rootServiceName: "", rootTraceName: "", traces: 4, kept: 0 },
  ],
  patterns: { seen: 40, kept: 31 },
  policies: [],
  stretches: 1,
  share: 1,
};

test("an hour is told as what it comes to in a month of thirty days", () => {
  expect(comparisonRows(simulated, 3_600)).toEqual([
    { what: "Traces kept", now: "40 %", tried: "30 %" },
    { what: "Spans per month", now: "28,800,000", tried: "21,600,000" },
    { what: "Size per month", now: "36 GB", tried: "28.8 GB" },
  ]);
});

test("errors that would be lost are counted", () => {
  expect(describeErrorTraces(simulated)).toEqual({ text: "All traces with errors are kept (120 traces).", bad: false });
  expect(describeErrorTraces({ ...simulated, errors: { traces: 120, kept: 108 } })).toEqual({
    text: "12 of 120 traces with an error are dropped",
    bad: true,
  });
  expect(describeErrorTraces({ ...simulated, errors: { traces: 0, kept: 0 } }).bad).toBe(false);
});

test("kinds of which nothing is kept are named", () => {
  expect(fullyDroppedOperations(simulated)).toEqual([
    { name: "shop GET /health", traces: 500 },
    { name: "no root span", traces: 4 },
  ]);
});

test("numbers that are a guess say so", () => {
  expect(backtestCaveats(simulated)).toHaveLength(1);
  expect(backtestCaveats({ ...simulated, share: 0.1 })).toContain(
    "10 % of the traces were analysed and the results scaled up. A short incident may be missed.",
  );
});

test("all that is received is priced, and what is kept of it", () => {
  expect(extrapolateMonthlyUsage(simulated, 1_000, 86_400)).toEqual({
    received_bytes: 3_703_703_670n,
    received_spans: 2_700_000n,
    kept_bytes: 30_000n,
  });
  const sent = { received_bytes: 4_000n, received_spans: 2n };
  expect(extrapolateMonthlyUsage(simulated, 1_000, 86_400, sent).received_bytes).toBe(2_000n * 2_700_000n);
  const { USAGE, MINIMUM, TAX } = InvoiceLineKind;
  const lines = [USAGE, USAGE, MINIMUM, TAX].map((kind) => ({ kind, amount: 1_250_000n }));
  expect(formatUsageCost(create(InvoiceSchema, { currency: "EUR", lines }))).toBe("EUR 2.50");
  expect(describeCostEstimate({ code: Code.PermissionDenied, rawMessage: "" })).toContain("do not have permission");
});

test("patterns that would be lost are counted", () => {
  expect(describePatternsKept(simulated)).toBe("31 of 40 call patterns are kept.");
});
