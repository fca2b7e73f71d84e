import { expect, test } from "vitest";
import { formatPeriodInZone } from "../../format/timeZone";
import { overlappingIncident } from "../alerts/firing";
import { describeEvidenceCoverage } from "./coverage";
import { differencesSearch } from "./links";
import { affects, type Incident, type IncidentCause, nearestIncident } from "./report";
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

const routes: IncidentCause = { kind: "service", name: "routes", summary: "", evidence: [], examples: [] };

test("an incident affects its cause, but not a service of the same name in another namespace", () => {
  const caused = { ...incident("gateway", 9000), causes: [routes] };
  expect(affects(caused, { name: "gateway", namespace: "" })).toBe(true);
  expect(affects(caused, { name: "routes" })).toBe(true);
  expect(affects(caused, { name: "routes", namespace: "staging" })).toBe(false);
});

test("evidence names the part of the system that it covers", () => {
  expect(describeEvidenceCoverage({ ...routes, version: "2.4.1" })).toMatch(/only for routes 2\.4\.1$/);
  expect(describeEvidenceCoverage({ ...routes, pod: "r-1", endpoint: "Get" })).toMatch(/routes on pod r-1 in Get$/);
  expect(describeEvidenceCoverage({ ...routes, kind: "database", name: "redis" })).toMatch(/calls to redis$/);
});

test("failed requests are compared with other requests to the same endpoints", () => {
  const caused = { ...incident("gateway", 9000), causes: [routes] };
  expect(differencesSearch(caused, 9600, {}).q).toBe('{ resource.service.name = "routes" }');

  const symptom = { ...caused.symptoms[0], service: "routes" };
  caused.symptoms.push({ ...symptom, endpoint: "GET /{id}" }, { ...symptom, kind: "latency", endpoint: "List" });
  expect(differencesSearch(caused, 9600, {})).toMatchObject({
    q: '{ resource.service.name = "routes" && name =~ "(?:GET /.+)" && kind != client }',
    selection: "{ status = error }",
  });
});
