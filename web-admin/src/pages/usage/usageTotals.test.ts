import { create } from "@bufbuild/protobuf";
import { CostSchema } from "takt-admin/gen/takt/admin/v1/costs_pb";
import { expect, test } from "vitest";
import { MISSING_LABEL } from "../billing/labels";
import { attributionLabels, groupUsage } from "./usageTotals";

const part = (labels: Record<string, string>, receivedBytes: bigint, amount: bigint) => ({
  labels,
  receivedBytes,
  amount,
});
const costs = [
  create(CostSchema, {
    tenant: "shop",
    currency: "EUR",
    receivedBytes: 100n,
    usage: 50n,
    total: 59n,
    forecast: 80n,
    parts: [part({ team: "core", service: "cart" }, 60n, 24n), part({ team: "core", service: "pay" }, 30n, 12n)],
  }),
  create(CostSchema, { tenant: "bank", currency: "USD", receivedBytes: 7n, usage: 9n }),
];

test("costs by team sum to all costs, and nobody's is a line of its own", () => {
  expect(attributionLabels(costs)).toEqual(["service", "team"]);
  const teams = groupUsage(costs, "team", undefined);
  expect([...teams].map(([team, { bytes, amounts }]) => [team, bytes, Object.fromEntries(amounts)])).toEqual([
    ["core", 90n, { EUR: 36n }],
    [MISSING_LABEL, 17n, { EUR: 14n, USD: 9n }],
  ]);
  expect([...groupUsage(costs, "team", "core").keys()]).toEqual(["shop"]);
});

test("a tenant has the forecast that the server makes, and a team has none", () => {
  const forecasts = (by?: string) => [...groupUsage(costs, by, undefined).values()].map(({ forecast }) => forecast);
  expect(forecasts()).toEqual([["EUR", 80n], undefined]);
  expect(forecasts("team")).toEqual([undefined, undefined]);
});

test("a tenant's cost excludes tax, like its forecast", () => {
  expect(groupUsage(costs, undefined, undefined).get("shop")?.amounts.get("EUR")).toBe(50n);
});
