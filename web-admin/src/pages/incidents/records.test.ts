import { create } from "@bufbuild/protobuf";
import { WhoAmIResponseSchema } from "takt-admin/gen/takt/admin/v1/session_pb";
import { expect, test } from "vitest";
import { firingAlerts, reportsIncident } from "../alerts/firing";
import { ruleGroups } from "../alerts/testRules";
import { describeHarm } from "./harm";
import { incidentLink } from "./links";
import {
  canBeAccepted,
  canChange,
  describeAcceptance,
  hasOldFigures,
  isWithdrawn,
  missingAcceptPermission,
  permanentPath,
  recordScope,
} from "./records";
import type { Incident } from "./report";

const ID = "20270105-0630-3fa9c1";

const incident = (fields: Partial<Incident> = {}): Incident => ({
  start: 9000,
  baselineStart: 7200,
  summary: "",
  failedRequests: 0,
  delayedRequests: 0,
  symptoms: [{ kind: "errors", service: "cart", summary: "", baseline: 0, current: 0.3 }],
  endpoints: [],
  causes: [],
  chart: { start: 7200, values: [] },
  ...fields,
});

test("a link selects an incident by its ID, or else by its start and service", () => {
  const scope = { tenant: "shop", since: "900" };
  expect(incidentLink(incident({ id: ID }), scope).search).toEqual({ ...scope, id: ID });
  expect(incidentLink(incident(), scope).search).toEqual({ ...scope, began: 9000, service: "cart" });
});

test("a permanent link has only the tenant and the ID", () => {
  expect(permanentPath(ID, "a&b")).toBe(`/console/incidents?tenant=a%26b&id=${ID}`);
  expect(permanentPath(ID, undefined)).toBe(`/console/incidents?id=${ID}`);
});

test("the links of a record cover its chart, in all environments", () => {
  const report = {
    status: "COMPLETE" as const,
    start: 7200,
    end: 9600,
    stepSeconds: 60,
    incidents: [],
    minorChanges: [],
  };
  expect(recordScope(report, "shop")).toEqual({ tenant: "shop", environment: "*", from: 7200, to: 9600 });
  const inStaging = { ...report, incidents: [incident({ environment: "staging" })] };
  expect(recordScope(inStaging, "shop").environment).toBe("staging");
});

test("an incident that ends at its start is withdrawn and did no harm", () => {
  expect(isWithdrawn(incident())).toBe(false);
  expect(isWithdrawn(incident({ end: 9060 }))).toBe(false);
  expect(isWithdrawn(incident({ end: 9000 }))).toBe(true);
  expect(describeHarm(incident({ end: 9000, failedRequests: 50 }))).toBeUndefined();
});

test("only an ongoing incident can be accepted, and only once", () => {
  expect(canBeAccepted(incident())).toBe(true);
  expect(canBeAccepted(incident({ end: 9600 }))).toBe(false);
  expect(canBeAccepted(incident({ accepted: { by: "token:ada", at: 9610 } }))).toBe(false);
});

test("a record can change until shortly after its end, unless it is accepted", () => {
  expect(canChange(incident(), 90_000)).toBe(true);
  expect(canChange(incident({ end: 9600 }), 10_200)).toBe(true);
  expect(canChange(incident({ end: 9600 }), 12_000)).toBe(false);
  expect(canChange(incident({ end: 9600, accepted: { by: "token:ada", at: 9610 } }), 9620)).toBe(false);
});

test("the figures of a record are old if its incident lasted much longer than its chart", () => {
  const report = {
    status: "COMPLETE" as const,
    start: 7200,
    end: 9600,
    stepSeconds: 60,
    incidents: [],
    minorChanges: [],
  };
  expect(hasOldFigures(incident(), report, 9720)).toBe(false);
  expect(hasOldFigures(incident(), report, 30_000)).toBe(true);
  expect(hasOldFigures(incident({ end: 9540 }), report, 30_000)).toBe(false);
  expect(hasOldFigures(incident({ end: 20_000 }), report, 30_000)).toBe(true);
});

test("an acceptance names the user and the time, with the day unless that is today", () => {
  const accepted = { by: "token:ada", at: Date.UTC(2026, 8, 4, 14, 3) / 1000 };
  expect(describeAcceptance(accepted, "utc", accepted.at)).toBe("Accepted as normal by token:ada at 14:03 UTC");
  expect(describeAcceptance(accepted, "utc", accepted.at + 86_400)).toMatch(/ at 04 Sep, 14:03 UTC$/);
});

test("accepting needs rules:write for the incident's tenant", () => {
  const may = ["rules:write"];
  const missing = (who: Parameters<typeof create<typeof WhoAmIResponseSchema>>[1]) =>
    missingAcceptPermission(create(WhoAmIResponseSchema, who), "shop");
  expect(missing({ may })).toBeUndefined();
  expect(missing({ tenants: [{ tenant: "", may }] })).toBeUndefined();
  expect(missing({ tenants: [{ tenant: "shop", may }] })).toBeUndefined();
  expect(missing({ tenants: [{ tenant: "bank", may }] })).toContain("rules:write");
  expect(missing({ may: ["rules:read"] })).toContain("rules:write");
});

test("an alert reports the incident with its ID, or an ongoing one of its service that has no ID", () => {
  const alertWith = (annotations: Record<string, string>) => {
    const alert = {
      state: "firing" as const,
      value: "1",
      activeAt: "1970-01-01T02:32:00Z",
      labels: { service: "cart" },
      annotations,
    };
    return firingAlerts(ruleGroups({ name: "Incident", alerts: [alert] }))[0]!;
  };
  const alert = alertWith({ incident_id: ID });
  expect(reportsIncident(alert, [incident({ id: ID })])).toBe(true);
  expect(reportsIncident(alert, [incident()])).toBe(true);
  expect(reportsIncident(alert, [incident({ id: "other" }), incident({ end: 9100 })])).toBe(false);
  expect(reportsIncident(alertWith({}), [incident(), incident({ id: ID })])).toBe(false);
});
