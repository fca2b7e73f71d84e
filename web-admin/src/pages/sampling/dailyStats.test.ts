import { expect, test } from "vitest";
import type { DailySamplingStats } from "../../api/sampling";
import { describeDay, describePolicyDecisions, labelDays, pickDayToShow } from "./dailyStats";

const today: DailySamplingStats = { start: 86_400, traces: 10, kept: 1, policies: [] };
const yesterday: DailySamplingStats = {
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
  expect(pickDayToShow([today, yesterday], NOW)).toMatchObject({ when: "yesterday", traces: 8_000 });
  expect(pickDayToShow([yesterday], NOW)?.when).toBe("yesterday");
  expect(pickDayToShow([today], NOW)?.when).toBe("today so far");
  expect(pickDayToShow([], NOW)).toBeUndefined();
});

test("each policy has what it decided", () => {
  expect([1, 2, 3].map((id) => describePolicyDecisions(yesterday, id))).toEqual([
    [{ text: "Kept 1,000", share: "12.5 %" }],
    [{ text: "Would drop 80", share: "1 %" }],
    [],
  ]);
});

test("the counts of a day add up to its traces", () => {
  const policies = [{ id: 3, effect: "dropped", traces: 200 } as const];
  expect(labelDays([{ ...today, traces: 1_000, kept: 331, policies }, yesterday], 90_000).map(describeDay)).toEqual([
    "Yesterday: 8,000 traces, 1,000 kept (12.5 %) and 7,000 dropped (7,000 because no policy kept them).",
    "Today so far: 1,000 traces, 331 kept (33.1 %) and 669 dropped (200 by a drop policy, 469 because no policy kept them).",
  ]);
});
