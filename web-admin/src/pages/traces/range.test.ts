import { afterEach, expect, test, vi } from "vitest";
import { alignedRangeBounds, chartStepSeconds } from "./range";

afterEach(() => vi.useRealTimers());

test("a long relative range ends with the current rollup cell", () => {
  vi.useFakeTimers({ now: 100_000_000 });
  expect(alignedRangeBounds({ since: "3600" })).toEqual({ start: 96_400, end: 100_000 });
  expect(alignedRangeBounds({ since: "21600" })).toEqual({ start: 78_600, end: 100_200 });
  expect(alignedRangeBounds({ since: "86400" })).toEqual({ start: 14_400, end: 100_800 });
  expect(alignedRangeBounds({ from: 7, to: 90_007 })).toEqual({ start: 7, end: 90_007 });
});

test("long chart steps are whole rollup cells", () => {
  const steps = [900, 3600, 21_600, 86_400, 604_800].map((to) => chartStepSeconds({ from: 0, to }));
  expect(steps).toEqual([10, 60, 240, 1200, 7200]);
});
