import { expect, test } from "vitest";
import { sumBySteps } from "./usageSeries";

const report = (at: number, bytes: number) => ({ at, quantities: { received_bytes: bytes } });
const steps = { seconds: 100, count: 5, now: 1_050 };

test("reports are summed by step, and only steps after the first report count as zero", () => {
  const reports = [report(1_020, 9), report(799, 2), report(700, 1)];
  expect(sumBySteps(reports, "received_bytes", steps)).toEqual({
    times: [600, 700, 800, 900, 1_000],
    values: [null, 3, 0, 0, 9],
  });
});

test("an older report shows that the first steps had no usage, and a report from the future is not lost", () => {
  expect(sumBySteps([report(1_101, 4), report(10, 7)], "received_bytes", steps).values).toEqual([0, 0, 0, 0, 4]);
});
