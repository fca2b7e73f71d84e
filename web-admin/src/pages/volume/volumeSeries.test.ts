import { expect, test } from "vitest";
import { sumBySteps } from "./volumeSeries";

const HOUR = 3_600;
const hour = (number: number, bytes: bigint) => ({ start: BigInt(number * HOUR) * 1_000_000_000n, bytes, spans: 1n });

test("hours add up to days, and the days before the first spans have no value", () => {
  const hours = [hour(25, 10n), hour(47, 5n), hour(73, 7n)];
  const steps = { seconds: 24 * HOUR, count: 4, now: 80 * HOUR };

  expect(sumBySteps(hours, "bytes", steps).values).toEqual([null, 15, 0, 7]);
  expect(sumBySteps(hours, "spans", steps).values).toEqual([null, 2, 0, 1]);
});

test("older hours are left out, and those ahead of the browser's clock count in the last step", () => {
  const { times, values } = sumBySteps([hour(1, 9n), hour(11, 4n)], "bytes", {
    seconds: HOUR,
    count: 2,
    now: 10 * HOUR,
  });

  expect(times).toEqual([9 * HOUR, 10 * HOUR]);
  expect(values).toEqual([0, 4]);
});
