import { file_takt_control_log_v1_policies } from "takt-admin/gen/takt/control/log/v1/policies_pb";
import { expect, test } from "vitest";
import { fieldUnit } from "./fieldUnit";
import { formatLimit, parseLimit } from "./limit";
import * as units from "./units";

const { BYTES, COUNT, MILLISECONDS, money, per } = units;

test("every unit reads back exactly what it shows", () => {
  const all = [
    ...[BYTES, COUNT, units.NANOSECONDS, MILLISECONDS, units.SECONDS, units.THOUSANDTHS],
    ...[money(), money("JPY"), per(money("EUR"), "month"), units.orUnlimited(per(BYTES, "second"))],
    units.usageUnit("stored_byte_hours"),
  ];
  const values = [0n, 2n ** 64n - 1n];
  for (const base of [2n, 7n, 10n, 60n])
    for (let power = 1n; power < 2n ** 64n; power *= base) values.push(power, power + 1n, power * 15n, power * 864n);
  for (const unit of all) for (const value of values) expect(unit.parse(unit.format(value))).toBe(value);
  for (const value of values.filter((value) => value <= 10n ** 9n))
    expect(units.BILLIONTHS.parse(units.BILLIONTHS.format(value))).toBe(value);
});

test("a sample rate or a tax rate is at most 100 %", () => {
  expect(["100", "100.0000001", "150"].map(units.BILLIONTHS.parse)).toEqual([10n ** 9n, undefined, undefined]);
  expect(units.MILLIONTHS.parse("150 %")).toBeUndefined();
  expect(units.THOUSANDTHS.parse("150 %")).toBe(1_500n);
});

test("sizes and counts can be typed in the usual ways", () => {
  const sizes = ["5MB", "5 mb", "5,000 kB", "0.005 GB", "5M", "5000000"];
  expect(new Set(sizes.map(BYTES.parse))).toEqual(new Set([5_000_000n]));
  expect(["2Gi", "1.1 KiB"].map(BYTES.parse)).toEqual([2n << 30n, 1127n]);
  expect(["10k", "1.5 million", "2,500"].map(COUNT.parse)).toEqual([10_000n, 1_500_000n, 2_500n]);
});

test("ambiguous quantities are rejected", () => {
  for (const text of ["1.000", "1,5 GB", "-1", "5 Mbps", "1e3", "MB", ""])
    expect(BYTES.parse(text), text).toBeUndefined();
  for (const text of ["500", "1.5 ms"]) expect(MILLISECONDS.parse(text), text).toBeUndefined();
  for (const text of ["USD 200", "$200", "200,00", "-5"]) expect(money("EUR").parse(text), text).toBeUndefined();
});

test("a rate for another period is converted or rejected, and never read as if it had none", () => {
  const rate = per(BYTES, "second");
  expect(["1 MB/s", "60 MB/min", "3.6 GB per hour", "1 MB"].map(rate.parse)).toEqual(Array(4).fill(1_000_000n));
  expect(rate.parse("1 MB/month")).toBeUndefined();
  expect(per(BYTES, "month").parse("1 GB/day")).toBeUndefined();
});

test("a budget is typed and shown in currency units", () => {
  const budget = { name: "budget.amount", unit: "count", per: "month", zeroIsUnbounded: true };
  for (const text of ["200", "200.00", "EUR 200", "200 €", "EUR 200.00/month"])
    expect(parseLimit(text, budget, "EUR"), text).toBe("200000000");
  expect(["200000000", "200", "0"].map((stored) => formatLimit(stored, budget, "EUR"))).toEqual([
    "EUR 200.00/month",
    "EUR 0.0002/month",
    "Unlimited",
  ]);
  expect(parseLimit("2e2", budget)).toBeUndefined();
});

test("limits are shown in their usual units, without rounding", () => {
  const limit = (unit: string) => ({ name: "limit", unit, per: "", zeroIsUnbounded: false });
  const cases = [
    ["bytes", "2048", "2 KiB", "2048"],
    ["bytes", "1234567", "1,234,567 B", "1234567"],
    ["duration", "336h", "14 days", "1209600s"],
    ["duration", "1s500ms", "1.5 s", "1s500000000ns"],
    ["fraction from 0 to 1", "0.07", "7 %", "0.07"],
    ["list with commas", "1,2,4", "1,2,4", "1,2,4"],
  ] as const;
  for (const [unit, stored, shown, sent] of cases) {
    expect(formatLimit(stored, limit(unit))).toBe(shown);
    expect(parseLimit(shown, limit(unit))).toBe(sent);
  }
});

test("the fields of sampling rules have their units", () => {
  const shown = new Map<string, string | undefined>();
  for (const { name, fields } of file_takt_control_log_v1_policies.messages)
    for (const field of fields) shown.set(`${name}.${field.name}`, fieldUnit(field)?.format(2_000_000n));
  expect(Object.fromEntries(shown)).toMatchObject({
    "BytesLimitingRule.bytes_per_second": "2 MB/s",
    "BytesLimitingRule.burst_capacity": "2 MB",
    "RateLimitingRule.burst_capacity": undefined,
    "PolicyRule.bytes_limiting": undefined,
    "LatencyRule.above_ns": "2 ms",
    "ProbabilisticRule.share": "0.2 %",
    "MovingAverage.weight": "0.2 %",
    "PolicySpec.max_amount_per_month": "2.00/month",
  });
});
