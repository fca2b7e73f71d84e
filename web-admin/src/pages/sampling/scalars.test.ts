import { expect, test } from "vitest";
import { BILLIONTHS, NANOSECONDS } from "../../format/units";
import { enumValueLabel, fieldNameToLabel, hasUnlimitedLatencyRule, toWireValue, withoutWireUnits } from "./scalars";

test("people write durations and percent, the server keeps whole numbers", () => {
  expect([toWireValue(NANOSECONDS, "1.5 s"), toWireValue(BILLIONTHS, "12.5 %")]).toEqual(["1500000000", "125000000"]);
});

test("text that is not a quantity never reaches the server as a number", () => {
  for (const text of ["soon", "500", "1e3"]) expect(Number(toWireValue(NANOSECONDS, text)), text).toBeNaN();
  expect(Number(toWireValue(BILLIONTHS, "1e3"))).toBeNaN();
});

test("a rule about durations says one", () => {
  expect(hasUnlimitedLatencyRule({ and: { policies: [{ latency: {} }] } })).toBe(true);
  expect(hasUnlimitedLatencyRule({ latency: { up_to_ns: "5" } })).toBe(false);
  expect(
    hasUnlimitedLatencyRule({ string_attribute: { key: "latency", values: ["latency"] }, extension: { settings: {} } }),
  ).toBe(false);
});

test("descriptions speak of what is written", () => {
  expect(withoutWireUnits("Billionths of all traces; 1000000000 keeps all, 0 none.")).toBe(
    "Percent of all traces; 100 keeps all, 0 none.",
  );
  expect(withoutWireUnits("Nanoseconds, at least a second.")).toBe("at least a second.");
  expect(fieldNameToLabel("max_spans_per_second")).toBe("Max spans per second");
  expect(enumValueLabel("SPAN_STATUS_ERROR", ["SPAN_STATUS_UNSET", "SPAN_STATUS_ERROR"])).toBe("Error");
});
