import { expect, test } from "vitest";
import { formatPeriodInZone } from "../../format/timeZone";
import { overlappingIncident } from "../alerts/firing";
import { type Incident, nearestIncident } from "./report";
import { fromNotificationSearch } from "./search";

const incident = (service: string, start: number, end?: number): Incident => ({
  start,
  ...(end && { end }),
  baselineStart: start - 1800,
  summary: "",
  symptoms: [{ kind: "errors", service, summary: "", baseline: 0, current: 0.3 }],
  endpoints: [],
  causes: [],
  chart: { start, values: [] },
});

test("a link finds its incident after the start has moved, even if another one began at the same time", () => {
  const all = [incident("cart", 9000), incident("checkout", 9120), incident("checkout", 3000)];
  expect(nearestIncident(all, 9000)).toBe(all[0]);
  expect(nearestIncident(all, 9000, ["checkout"])).toBe(all[1]);
  expect(nearestIncident(all, 2000, ["gone"])).toBe(all[2]);
});

test("an alert is not linked to an incident that was over long before it, or is in another service", () => {
  const alert = { activeAt: 9000, labels: { resource_service_name: "checkout" } };
  const [over, ongoing] = [incident("checkout", 3000, 4000), incident("checkout", 8000)];
  expect(overlappingIncident(alert, [over, incident("cart", 8000)])).toBeUndefined();
  expect(overlappingIncident(alert, [over, ongoing])).toBe(ongoing);
});

test("a notification's link does not select a revision", () => {
  expect(fromNotificationSearch({ tenant: "shop", start: 100, end: 900, at: 600 })).toEqual({
    tenant: "shop",
    environment: "*",
    from: 100,
    to: 900,
    began: 600,
  });
});

test("a period names its day unless that is today", () => {
  const start = Date.UTC(2026, 8, 4, 14, 3) / 1000;
  expect(formatPeriodInZone(start, undefined, "utc", start + 60)).toBe("Since 14:03 UTC");
  expect(formatPeriodInZone(start, start + 600, "utc", start + 86_400)).toBe("04 Sep, 14:03 to 14:13 UTC");
});
