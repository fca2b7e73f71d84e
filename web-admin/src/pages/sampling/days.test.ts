import { expect, test } from "vitest";
import type { Day } from "../../api/sampling";
import { decided, keptOf, told } from "./days";

const today: Day = { start: 86_400, traces: 10, kept: 1 };
const yesterday: Day = {
  start: 0,
  traces: 8_000,
  kept: 1_000,
  policies: [
    { id: 1, effect: "kept", traces: 1_000 },
    { id: 2, effect: "would_drop", traces: 80 },
  ],
};

test("yesterday is told of, and today where there was none", () => {
  const NOW = 90_000;
  expect(told([today, yesterday], NOW)).toMatchObject({ when: "yesterday", traces: 8_000 });
  expect(told([yesterday], NOW)?.when).toBe("yesterday");
  expect(told([today], NOW)?.when).toBe("today so far");
  expect(told([], NOW)).toBeUndefined();
});

test("each policy has what it decided", () => {
  expect(keptOf(yesterday)).toBe("12.5 % of 8,000 traces");
  expect([1, 2, 3].map((id) => decided(yesterday, id))).toEqual([
    [{ says: "Kept 1,000", share: "12.5 %" }],
    [{ says: "Would drop 80", share: "1 %" }],
    [],
  ]);
});
