import { expect, test } from "vitest";
import type { Incident, SymptomKind } from "../incidents/report";
import { failureCauses, isReportedBy } from "./causes";
import { displayName, type ServiceStats } from "./report";

const failing = (name: string, callee: string, more?: Partial<ServiceStats["failingCallee"]>): ServiceStats => ({
  name,
  problems: ["failing"],
  failingCallee: { kind: "service", name: callee, ...more },
});
const causes = (...services: ServiceStats[]) =>
  failureCauses(services).map(({ node, affected }) => `${displayName(node)}: ${affected.map(displayName)}`);

test("a failure is followed through the calls to its origin", () => {
  const stock: ServiceStats = { name: "stock", problems: ["unreachable"] };
  const pay = failing("pay", "cards", { kind: "external" });
  expect(causes(stock, failing("app", "stock"), failing("web", "app"), pay)).toEqual(["stock: app,web", "cards: pay"]);
});

test("namespaces are kept apart, and a cycle ends", () => {
  expect(causes(failing("api", "api", { namespace: "billing" }))).toEqual(["billing/api: api"]);
  expect(causes(failing("a", "b"), failing("b", "a"))).toEqual(["a: ", "b: "]);
});

test("only an incident about the same failures replaces their banner", () => {
  const incident = (kind: SymptomKind, service: string): Incident => ({
    start: 0,
    baselineStart: 0,
    summary: "",
    failedRequests: 0,
    delayedRequests: 0,
    symptoms: [{ kind, service, summary: "", baseline: 0, current: 1 }],
    endpoints: [],
    causes: [],
    chart: { start: 0, values: [] },
  });
  const [stock] = failureCauses([{ name: "stock", problems: ["failing"] }, failing("app", "stock")]);
  expect(isReportedBy(incident("errors", "stock"), stock!)).toBe(true);
  expect(isReportedBy(incident("latency", "stock"), stock!)).toBe(false);
  expect(isReportedBy(incident("errors", "app"), stock!)).toBe(false);

  const [database] = failureCauses([failing("app", "redis", { kind: "database" })]);
  expect(isReportedBy(incident("errors", "app"), database!)).toBe(true);
  expect(isReportedBy(incident("errors", "pay"), database!)).toBe(false);
});
