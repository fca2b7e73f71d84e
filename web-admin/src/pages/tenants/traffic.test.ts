import { create } from "@bufbuild/protobuf";
import { BudgetSchema } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { expect, test } from "vitest";
import { describeRejected, formatByteRate, tightestBudget } from "./traffic";

const counted = { reason: "trace_too_large", spans: 441n, bytes: 90_000n, requests: 0n };
const limited = { reason: "rate_limited", spans: 56_889n, bytes: 9_000_000n, requests: 129n };

test("rejected spans are exact, marked as an estimate, or counted as requests", () => {
  expect(describeRejected([counted, limited])).toBe("57,330 spans");
  expect(describeRejected([counted, { ...limited, estimated: true }])).toBe("about 57,000 spans");
  expect(describeRejected([{ ...limited, spans: 441n, uncountedRequests: 128n }])).toBe("129 requests");
});

test("an unread request does not hide the spans that were rejected for other reasons", () => {
  const unread = { reason: "too_large", spans: 0n, bytes: 9_000n, requests: 1n, uncountedRequests: 1n };
  expect(describeRejected([counted, unread])).toBe("441 spans + 1 request");
});

test("the list shows the budget that is most used", () => {
  const bytes = create(BudgetSchema, { of: "received_bytes", budget: 5_000_000_000n, used: 4_999_999_999n });
  const amount = create(BudgetSchema, { of: "EUR", budget: 200_000_000n, used: 384_000_000n });
  expect(tightestBudget([bytes, amount])).toEqual({ fraction: 1.92, percent: 192n, limit: "EUR 200" });
  expect(tightestBudget([bytes])).toMatchObject({ percent: 99n, limit: "5 GB" });
  expect(tightestBudget([])).toBeUndefined();
});

test("a trickle of traffic is not shown as a fraction of a byte", () => {
  expect([0.4, 1_250_000].map(formatByteRate)).toEqual(["under 1 B/s", "1.25 MB/s"]);
});
