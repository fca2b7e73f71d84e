import { expect, test } from "vitest";
import { describeContribution, describeVerdict, type LatencyComparison, type SlowdownCause } from "./comparison";
import { comparedPeriods, readSlowerSearch } from "./search";
import { timelineStart } from "./timelineQuery";

test("the baseline is the period before, unless the URL names another", () => {
  const baseline = (more: object) => comparedPeriods(readSlowerSearch({ from: "1000", to: "1100", ...more })).baseline;
  expect(baseline({})).toEqual({ start: 900, end: 1000 });
  expect(baseline({ baselineOffset: "500" })).toEqual({ start: 500, end: 600 });
  expect(baseline({ baselineQ: "{ }" })).toEqual({ start: 1000, end: 1100 });
  expect(baseline({ baselineFrom: "10", baselineTo: "20", baselineOffset: "500" })).toEqual({ start: 10, end: 20 });
  expect(baseline({ baselineFrom: "20", baselineTo: "10" })).toEqual({ start: 900, end: 1000 });
});

test("a changed mix is explained, and an empty side is named", () => {
  const sample = {
    sampledTraces: 50,
    comparedTraces: 50,
    estimatedTraces: 50,
    outlierTraces: 0,
    failedFraction: 0,
    meanNanos: 100e6,
  };
  const same: LatencyComparison = {
    verdict: "unchanged",
    baseline: sample,
    current: sample,
    addedNanos: 0,
    mixNanos: 1e6,
    causes: [],
    requestTypes: [],
  };
  expect(describeVerdict(same).detail).not.toContain("mix");
  expect(describeVerdict(same).heading).toBe("Nothing has changed");
  const sampled = describeVerdict({ ...same, current: { ...sample, estimatedTraces: 9000 } });
  expect(sampled.heading).toBe("A sample shows no change");
  expect(describeVerdict({ ...same, mixNanos: 40e6 }).detail).toContain("changed the mean duration by +40.0 ms");
  expect(describeVerdict({ ...same, verdict: "faster", addedNanos: -30e6 }).heading).toBe(
    "Requests are 30.0 ms faster",
  );
  expect(describeVerdict({ ...same, baseline: { ...sample, comparedTraces: 12 } }).detail).toContain("only 12 traces");
  const empty = describeVerdict({ ...same, verdict: "insufficientData", baseline: { ...sample, sampledTraces: 0 } });
  expect(empty.detail).toContain("The baseline has no traces");
});

const cart: SlowdownCause = {
  service: "cart",
  addedNanos: 20e6,
  affectedFraction: 0.2,
  relativeChange: 0.2,
  slowdownFactor: 5,
  pValue: 0,
  traces: { baseline: 20, current: 20 },
  contributions: [],
  examples: [],
};

test("a slower service is not called the cause if requests are faster overall", () => {
  const sample = {
    sampledTraces: 100,
    comparedTraces: 100,
    estimatedTraces: 100,
    outlierTraces: 0,
    failedFraction: 0,
    meanNanos: 855e6,
  };
  const heading = (meanNanos: number) =>
    describeVerdict({
      verdict: "slower",
      baseline: sample,
      current: { ...sample, meanNanos },
      addedNanos: meanNanos - sample.meanNanos,
      mixNanos: 0,
      causes: [cart],
      requestTypes: [],
    }).heading;
  expect(heading(453e6)).toBe("Requests are 402 ms faster overall, but cart is slower");
  expect([heading(850e6), heading(900e6)]).toEqual(["The likely cause is cart", "The likely cause is cart"]);
});

test("calls are averaged over the requests that use the service", () => {
  const usage = (callsPerRequest: number) => ({ callsPerRequest, selfNanosPerCall: 5e6 });
  const query = { service: "cart", name: "SELECT", addedNanos: 5e6, baseline: usage(0.2), current: usage(1.2) };
  expect(describeContribution({ ...query, change: "moreCalls" }, cart)).toBe("1 → 6 calls per request that uses cart");
  expect(describeContribution({ ...query, change: "newCalls" }, cart)).toBe(
    "New; 6 calls per request that uses cart, 5.00 ms each",
  );
});

test("the chart leaves out the baseline if both periods are too long for one query", () => {
  const start = (seconds: number) => timelineStart(comparedPeriods({ from: 100_000, to: 100_000 + seconds }));
  expect([start(3600), start(86_400)]).toEqual([96_400, 100_000]);
});
