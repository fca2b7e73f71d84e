import { expect, test } from "vitest";
import {
  describeMissingSpans,
  describeOutcome,
  describePolicyEffect,
  describeRejection,
  describeSampleRate,
} from "./describeDecision";

test("what became of a trace is said with who decided it", () => {
  const errors = { id: 1, name: "errors" };
  expect(describeOutcome({ outcome: "kept", policy: errors })).toBe("Kept by “errors”");
  expect(describeOutcome({ outcome: "dropped", policy: errors })).toBe("Dropped by “errors”");
  expect(describeOutcome({ outcome: "dropped" })).toBe("Dropped because no policy kept it");
  expect(describeOutcome({ outcome: "kept" })).toBe("Kept");
  expect(describeOutcome({ outcome: "kept", share: 1 })).toBe("Kept because no policy dropped it");
  expect(describeOutcome({ outcome: "kept", restored: true })).toBe("Dropped, then restored");
});

test("a trace that was kept by chance stands for others", () => {
  expect(describeSampleRate({ outcome: "kept", share: 0.4 })).toBe(
    "40 % of similar traces are kept, so each kept trace represents 2.5 traces.",
  );
  expect(describeSampleRate({ outcome: "kept", share: 0.0001 })).toContain("represents 10,000");
  expect(describeSampleRate({ outcome: "dropped", share: 0.4 })).toBe(
    "40 % of similar traces are kept; this trace was not selected.",
  );
  expect(describeSampleRate({ outcome: "kept", share: 0.4, restored: true })).toContain("was not selected");
  expect(describeSampleRate({ outcome: "dropped", share: 0 })).toBe("No similar traces are kept.");
  expect(describeSampleRate({ outcome: "kept", share: 1 })).toBe("All similar traces are kept.");
  expect(describeSampleRate({ outcome: "kept" })).toBeUndefined();
});

test("what has no effect is not said to have one", () => {
  expect(describePolicyEffect({ effect: "keep", share: 0.125, isShadow: false })).toBe("Keeps 12.5 % of them");
  expect(describePolicyEffect({ effect: "drop", share: 1, isShadow: false })).toBe("Drops all of them");
  expect(describePolicyEffect({ effect: "keep", share: 1, isShadow: true })).toBe("Would keep all of them");
  expect(describePolicyEffect({ effect: "pass", share: 1, isShadow: false })).toBe("Does not apply");
});

test("a policy that adapts promises no share", () => {
  expect(describePolicyEffect({ effect: "adapt", isShadow: false })).toBe("Keeps some of them, depending on traffic");
  expect(describePolicyEffect({ effect: "adapt", isShadow: true })).toBe(
    "Would keep some of them, depending on traffic",
  );
});

test("a late span brings a trace back, by a policy that may be gone", () => {
  const fate = { outcome: "kept", restored: true, revived: true, share: 0, policy: { id: 3 } } as const;
  expect(describeOutcome(fate)).toBe("Dropped, then restored by “policy 3”");
  expect(describeSampleRate(fate)).toContain("late span");
});

test("what is missing of a trace is said, and nothing of a whole one", () => {
  const refused = { at: 60, reason: "rate_limited" };
  expect(describeRejection({ outcome: "refused", refused }, "utc")).toBe(
    "The trace's spans were rejected on 01 Jan 1970, 00:01:00 UTC: rate limited.",
  );
  expect(describeRejection({ outcome: "kept", refused }, "utc")).toMatch(/^Some of/);
  expect(describeMissingSpans({ lateSpans: 0, missingParents: 0, hasRoot: true })).toBe("");
  expect(describeMissingSpans({ lateSpans: 1, missingParents: 2, hasRoot: false })).toBe(
    "1 span arrived after the decision. The root span has not arrived. The parents of 2 spans never arrived.",
  );
});
