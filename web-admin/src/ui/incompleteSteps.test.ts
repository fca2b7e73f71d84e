import { expect, test } from "vitest";
import { hideIncompleteSteps } from "./incompleteSteps";

const ENDS = [60, 120, 180];

test("a step whose spans are still arriving does not look like a drop", () => {
  expect(hideIncompleteSteps([5, 6, 2], ENDS, 140)).toEqual([5, 6, null]);
  expect(hideIncompleteSteps([5, 4, 0], ENDS, 121)).toEqual([5, null, null]);
});

test("a real drop, a new spike and the first spans are shown", () => {
  expect(hideIncompleteSteps([5, 6, 0], ENDS, 200)).toEqual([5, 6, 0]);
  expect(hideIncompleteSteps([5, 6, 9], ENDS, 140)).toEqual([5, 6, 9]);
  expect(hideIncompleteSteps([1, 0, 0], ENDS, 30)).toEqual([1, null, null]);
});
