import { expect, test } from "vitest";
import { describeDiffSummary, listSpanDiffs } from "./traceDiff";

const span = (name: string, at: number) => ({ path: [0, at], service: "shop", name, kind: "server" });

test("spans that only one of them has, and those that took longer, stand by what they cost, behind new errors", () => {
  const found = listSpanDiffs({
    modified: [
      {
        span: span("pay", 1),
        changes: [{ op: "modify", target: { type: "field", name: "duration_nanos" }, before: 10, after: 60 }],
      },
      {
        span: span("cart", 2),
        changes: [
          { op: "remove", target: { type: "attribute", scope: "span", key: "user" }, before: "a", after: null },
        ],
      },
    ],
    added: [{ target: { type: "span" }, span: { ...span("retry", 3), duration_nanos: 7, status: "error" } }],
    removed: [{ target: { type: "span" }, span: { ...span("cache", 4), duration_nanos: 5, status: "unset" } }],
  });
  expect(found.map(({ name, before, after, delta }) => [name, before, after, delta])).toEqual([
    ["retry", undefined, 7, 7],
    ["pay", 10, 60, 50],
    ["cache", 5, undefined, -5],
    ["cart", null, null, 0],
  ]);
  expect(found[0]?.isWorse).toBe(true);
  expect(found[3]?.attributes).toEqual(["user: a → not set"]);
});

test("what it comes to is a sentence", () => {
  const of = (traceLatencyDeltaMs: number, spanCountDelta: number, errorSpanDelta: number) =>
    describeDiffSummary({ stats: { traceLatencyDeltaMs, spanCountDelta, errorSpanDelta } });
  expect(of(0, 0, 0)).toBe("This trace took as long as the other");
  expect(of(-1200, 2, -1)).toBe("This trace took 1.20 s less, with 2 more spans and 1 fewer error");
});
