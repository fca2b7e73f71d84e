import { expect, test } from "vitest";
import type { ServiceReport } from "./report";
import { isUnusualSilence, lastActiveStep } from "./silence";

/** Returns a report of four steps of a minute, with these request rates for each service. */
const report = (...rates: (number | null)[][]): ServiceReport => ({
  start: 6000,
  end: 6240,
  stepSeconds: 60,
  services: rates.map((rate) => ({
    name: "shop",
    problems: [],
    series: { rate, errorRatio: [], p50: [], p95: [], p99: [] },
  })),
  operations: [],
  edges: [],
  environments: [],
  errorGroups: [],
  models: [],
  versions: [],
  status: "COMPLETE",
});

test("the last active step is that of any service, or else the period before", () => {
  expect(lastActiveStep(report([1, 0, 0, null], [1, 0, 2, null]))).toBe(6120);
  expect(lastActiveStep(report([0, 0, 0, null]))).toBe(5760);
});

test("a silence is unusual only if it is long for the traffic", () => {
  expect([60, 300].map((seconds) => isUnusualSilence(report([100]), seconds))).toEqual([false, true]);
  expect([300, 900].map((seconds) => isUnusualSilence(report([0.01], [0.01]), seconds))).toEqual([false, true]);
  expect(isUnusualSilence(report([0, 0, 0.02, 0]), 300)).toBe(true);
  expect(isUnusualSilence(report([0, 0, 0, 0]), 900)).toBe(false);
});
