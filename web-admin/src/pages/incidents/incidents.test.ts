import { expect, test } from "vitest";
import { formatPeriodInZone } from "../../format/timeZone";
import { overlappingIncident } from "../alerts/firing";
import { describeEvidenceCoverage, wasExamined } from "./coverage";
import { describeHarm } from "./harm";
import { differencesSearch, incidentLink } from "./links";
import {
  affects,
  type Incident,
  type IncidentCause,
  type IncidentReport,
  isService,
  nearestIncident,
  withoutOngoingSilence,
} from "./report";
import { fromNotificationSearch } from "./search";
import { minorChangeLink, searchForPastIncident, selectIncident } from "./selection";

const incident = (service: string, start: number, end?: number): Incident => ({
  start,
  ...(end && { end }),
  baselineStart: start - 1800,
  summary: "",
  failedRequests: 0,
  delayedRequests: 0,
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

test("an alert without a service label is linked only to an incident of a service in its query", () => {
  const [cart, checkout] = [incident("cart", 9000), incident("checkout", 8000)];
  const find = (query: string) => overlappingIncident({ activeAt: 9000, labels: {}, query }, [cart, checkout]);
  expect(find('{ resource.service.name = "checkout" } | rate()')).toBe(checkout);
  expect(find('{ resource.service.name = "mailer" } | rate()')).toBeUndefined();
  expect(find('{ resource.service.name != "cart" } | rate()')).toBeUndefined();
  expect(find("{ status = error } | rate()")).toBeUndefined();
});

test("an alert is not linked to an incident in another environment", () => {
  const alert = { activeAt: 9000, labels: { service: "cart", deployment_environment: "production" } };
  const production = { ...incident("cart", 8000), environment: "production" };
  expect(overlappingIncident(alert, [{ ...incident("cart", 9000), environment: "staging" }, production])).toBe(
    production,
  );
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

const pipeline: IncidentCause = { ...routes, kind: "telemetry", name: "telemetry pipeline" };

test("the harm omits counts that are zero or absent", () => {
  const harm = (fields: Partial<Incident>) => describeHarm({ ...incident("cart", 9000), ...fields });
  expect(harm({ failedRequests: 1200, delayedRequests: 30 })).toBe("About 1,200 failed and 30 delayed requests");
  expect(harm({ failedRequests: 0, delayedRequests: 1 })).toBe("About 1 delayed request");
  expect(harm({ failedRequests: 0, delayedRequests: 0 })).toBeUndefined();
  expect(harm({})).toBeUndefined();
  expect(harm({ failedRequests: 50, causes: [pipeline] })).toBeUndefined();
});

test("the telemetry pipeline is not a service, and has no sampled evidence", () => {
  expect(isService(pipeline)).toBe(false);
  expect(isService({ ...pipeline, name: "routes" })).toBe(true);
  expect(describeEvidenceCoverage(pipeline)).toBe("Evidence from span counts");
});

test("the notice that spans have stopped replaces only ongoing incidents about missing spans", () => {
  const ongoing = { ...incident("cart", 9000), causes: [pipeline] };
  const others = [{ ...ongoing, end: 9600 }, { ...ongoing, causes: [routes, pipeline] }, incident("cart", 9000)];
  expect(withoutOngoingSilence([ongoing, ...others])).toEqual(others);
});

test("a change without causes was examined only if its summary says so", () => {
  expect(wasExamined({ ...incident("cart", 9000), summary: "cart is slow; no clear cause." })).toBe(true);
  expect(wasExamined({ ...incident("cart", 9000), summary: "cart is slow." })).toBe(false);
});

const report = (incidents: Incident[], minorChanges: Incident[] = []): IncidentReport => ({
  status: "COMPLETE",
  start: 0,
  end: 10_000,
  stepSeconds: 60,
  incidents,
  minorChanges,
});

test("each link opens its own minor change, even if others began at the same time", () => {
  const [major, failing, slow] = [incident("routes", 9000), incident("routes", 9000), incident("routes", 9000)];
  slow.symptoms[0].kind = "latency";
  const changes = [{ ...incident("gateway", 9000), causes: [routes] }, failing, slow];
  const both = report([major], changes);
  for (const change of changes) expect(selectIncident(both, minorChangeLink(change, {}).search)?.incident).toBe(change);
  expect(selectIncident(both, { began: 9000, service: "routes" })?.incident).toBe(major);
});

test("a link follows a change from one list to the other", () => {
  const [change, other] = [incident("cart", 9000), incident("cart", 3000)];
  const { search } = minorChangeLink(change, {});
  expect(selectIncident(report([change], [other]), search)).toEqual({
    incident: change,
    isMinor: false,
    isExact: true,
  });
  expect(selectIncident(report([other], [change]), { began: 9000, service: "cart" })?.isMinor).toBe(true);
  expect(selectIncident(report([other]), search)).toBeUndefined();
});

test("a notification's link never opens a minor change", () => {
  const [major, minor] = [incident("cart", 3000), incident("cart", 9000)];
  expect(selectIncident(report([major], [minor]), { began: 9000 })).toEqual({
    incident: major,
    isMinor: false,
    isExact: false,
  });
});

test("the link of an incident without a record leads to its time five hours later", () => {
  const linked = incident("cart", 9000);
  const { search } = incidentLink(linked, { tenant: "shop", since: "10800" });
  const later = (...incidents: Incident[]) => ({ ...report(incidents), start: 16_200, end: 27_000 });
  const fixed = { tenant: "shop", from: 9000, to: 19_800, began: 9000, service: "cart" };
  expect(searchForPastIncident(later(), search)).toEqual(fixed);
  expect(searchForPastIncident(later(incident("cart", 26_000)), search)).toEqual(fixed);

  // A range stays as it is if it is fixed, includes the start, or still has the incident.
  expect(searchForPastIncident(later(), fixed)).toBeUndefined();
  expect(searchForPastIncident(report([]), search)).toBeUndefined();
  expect(searchForPastIncident(later(linked), search)).toBeUndefined();
});
