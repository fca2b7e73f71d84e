import { createClient } from "@connectrpc/connect";
import type { Page } from "@playwright/test";
import { AccessPolicyService, TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { RuleGroupService } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import type { Incident, IncidentReport } from "../../src/pages/incidents/report";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import { sendFaultyDeploy } from "./faultyDeploy";
import { expect, test } from "./server";
import { sendTrace } from "./spans";

const ID = "20270105-0630-3fa9c1";
const SUMMARY = "checkout fails 12 % of requests.";

/** Serves one record and its alert. A test can change the returned state. */
async function mockRecord(page: Page, ageSeconds = 900) {
  const now = 60 * Math.floor(Date.now() / 60_000);
  const start = now - ageSeconds;
  const incident: Incident = {
    id: ID,
    start,
    baselineStart: start - 900,
    summary: SUMMARY,
    failedRequests: 1200,
    delayedRequests: 0,
    symptoms: [{ kind: "errors", service: "checkout", summary: "checkout fails requests", baseline: 0, current: 0.12 }],
    endpoints: [],
    causes: [{ kind: "service", name: "payments", summary: "payments fails.", evidence: [], examples: [] }],
    chart: { start: start - 180, values: [0, 0, 0, 0.12, 0.11, 0.13] },
  };
  const state = { incident, rejection: undefined as { status: number; body: string } | undefined, acceptances: 0 };
  const report = (from: number, incidents: Incident[]): { json: IncidentReport } => ({
    json: { status: "COMPLETE", start: from, end: incident.end ?? now, stepSeconds: 60, incidents, minorChanges: [] },
  });

  await page.route(/\/api\/incidents/, (route) => {
    const request = `${route.request().method()} ${new URL(route.request().url()).pathname}`;
    if (request === "GET /api/incidents") return route.fulfill(report(now - 3600, ageSeconds < 3600 ? [incident] : []));
    if (request === `GET /api/incidents/${ID}`) return route.fulfill(report(start - 180, [incident]));
    if (request !== `POST /api/incidents/accept/${ID}`) return route.fulfill({ status: 404, body: "no such incident" });
    if (state.rejection) return route.fulfill(state.rejection);
    state.acceptances++;
    Object.assign(incident, { end: now, accepted: { by: "token:ada", at: now } });
    return route.fulfill({ json: { id: ID, accepted: incident.accepted } });
  });
  await page.route(/\/prometheus\/api\/v1\/rules/, (route) => {
    const annotations = { summary: SUMMARY, incident_id: ID };
    const alert = { state: "firing", activeAt: new Date(1000 * start).toISOString(), labels: {}, annotations };
    const rules = [{ type: "alerting", name: "TaktIncident", alerts: incident.end ? [] : [alert] }];
    return route.fulfill({ json: { data: { groups: [{ name: "takt", rules }] } } });
  });
  return state;
}

const list = (page: Page, name: string) => page.getByRole("list", { name, exact: true });
const acceptButton = (page: Page) => page.getByRole("main").getByRole("button", { name: "Accept as normal" });
const backToList = (page: Page) => page.getByRole("heading", { level: 1 }).getByRole("link").click();

async function review(page: Page, name: string) {
  expect(await accessibilityViolations(page)).toEqual([]);
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` });
}

test("a real record opens from its alert, survives a restart, and ends when it is accepted", async ({
  page,
  start,
}) => {
  const takt = await start("control: { auth: { anonymous: admin } }\nruler: { enabled: true }");
  const admin = adminTransport(takt.url, takt.token);
  const tenant = "single-tenant";
  await createClient(TenantService, admin).createTenant({ tenant });
  const traffic = await sendFaultyDeploy(takt.otlp);
  const group = { name: "takt", interval: "2s", rules: [{ alert: "Incident", expr: "incidents()" }] };
  await createClient(RuleGroupService, admin).createRuleGroup({
    scope: { scope: { case: "tenant", value: tenant } },
    definition: JSON.stringify(group),
  });
  const alerts = async (): Promise<{ annotations: { incident_id: string; incident_url: string } }[]> =>
    (await (await fetch(`${takt.url}/prometheus/api/v1/alerts`)).json()).data.alerts;
  await expect.poll(alerts).toHaveLength(1);
  const { incident_id: id, incident_url: url } = (await alerts())[0]!.annotations;
  const main = page.getByRole("main");

  await page.goto(takt.console);
  await expect(list(page, "Incidents").getByRole("link")).toHaveAttribute("href", new RegExp(`id=${id}$`));
  await expect(list(page, "Firing alerts")).toHaveCount(0);

  // With a filter, the server computes the incident, and adds the ID of its record.
  await page.goto(`${takt.console}incidents?q=${encodeURIComponent('{ name != "none" }')}`);
  await list(page, "Incidents").getByRole("link").click();
  await expect(main).toContainText(id);
  await expect(main).toContainText("This page ignores filters");
  await review(page, "incident-filtered");

  await page.goto("about:blank");
  await takt.away(async () => {});
  await page.goto(url.replace(/^.*\/console\//, takt.console));
  await expect(page.getByRole("heading", { level: 3 }).first()).toHaveText(/payments.*NullPointerException/);
  await expect(page.getByRole("figure")).toContainText(/Marked at .*3\.2\.0/);
  await acceptButton(page).click();
  await page.getByRole("dialog").getByRole("button", { name: "Accept as normal" }).click();
  await expect(main).toContainText(/Accepted as normal by .+ at \d\d:\d\d UTC/);
  await review(page, "incident-accepted");
  await expect.poll(alerts).toEqual([]);
  await backToList(page);
  await expect(list(page, "Incidents").getByRole("link")).toContainText("Accepted as normal");

  await list(page, "Incidents").getByRole("link").click();
  await main.getByRole("button", { name: "Undo acceptance" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Undo acceptance" }).click();
  await expect(acceptButton(page)).toBeVisible();
  await expect.poll(alerts).toHaveLength(1);

  await page.goto(`${takt.console}incidents?id=${ID}`);
  await expect(main).toContainText("Incident not found.");
  traffic.stop();
});

test("every page links to an incident by its ID, and Services shows it once", async ({ page, start }) => {
  const takt = await start();
  await mockRecord(page);
  await sendTrace(takt.otlp, 1, [{ name: "POST /checkout", service: "checkout" }]);
  const byId = new RegExp(`/incidents\\?.*id=${ID}$`);
  for (const path of ["incidents", "services/checkout", "alerts?rule=TaktIncident"]) {
    await page.goto(takt.console + path);
    await expect(list(page, "Incidents").getByRole("link")).toHaveAttribute("href", byId);
  }
  await expect(list(page, "Firing alerts").getByRole("link", { name: /^Incident$/ })).toHaveAttribute("href", byId);

  await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: "Services" }).click();
  await expect(page.getByRole("table", { name: "Services" })).toBeVisible();
  await expect(list(page, "Incidents").getByRole("link")).toHaveAttribute("href", byId);
  await expect(list(page, "Firing alerts")).toHaveCount(0);
});

test("a record opens outside the time range, and refreshes until it ends", async ({ page, context }) => {
  const { incident } = await mockRecord(page, 3 * 86_400);
  await context.grantPermissions(["clipboard-read", "clipboard-write"]);
  await page.clock.install();
  await page.goto(`incidents?since=900&id=${ID}`);
  const main = page.getByRole("main");
  await expect(main).toContainText(SUMMARY);
  await expect(main).toContainText(ID);
  await expect(main.getByRole("link", { name: "payments" })).toHaveAttribute("href", /from=\d+&to=\d+/);
  await page.getByRole("button", { name: "Copy link" }).click();
  const copied = await page.evaluate(() => navigator.clipboard.readText());
  expect(copied).toBe(`${new URL(page.url()).origin}/console/incidents?tenant=single-tenant&id=${ID}`);

  incident.end = incident.start;
  await page.clock.fastForward(61_000);
  await expect(main).toContainText("Withdrawn.");
  await expect(main).not.toContainText(/Accept as normal|failed requests|What is different/);
  await review(page, "incident-withdrawn");

  await backToList(page);
  await expect(page).toHaveURL(/incidents\?since=900$/);
  await expect(main).toContainText("No incidents in this time range.");
});

test("a long incident says which time its figures cover", async ({ page }) => {
  const { incident } = await mockRecord(page, 6 * 3600);
  const end = incident.start + 4 * 3600;
  const json = {
    status: "COMPLETE",
    start: incident.chart.start,
    end,
    stepSeconds: 60,
    incidents: [incident],
    minorChanges: [],
  };
  await page.route(`**/api/incidents/${ID}*`, (route) => route.fulfill({ json }));
  await page.goto(`incidents?id=${ID}`);
  const minute = new Date(1000 * end).toISOString().slice(11, 16);
  await expect(page.getByRole("main")).toContainText(new RegExp(`cover only the time until .*${minute} UTC`));
});

test("an unknown ID says so, and leads to the list", async ({ page }) => {
  await mockRecord(page);
  await page.goto("incidents?id=no/such");
  await expect(page.getByRole("main")).toContainText(
    "Incident not found. This tenant has no record with the ID no/such",
  );
  await review(page, "incident-missing");
  await page.getByRole("link", { name: "Show all incidents" }).click();
  await expect(list(page, "Incidents")).toContainText(SUMMARY);
});

test("a user accepts an incident as normal after a confirmation", async ({ page }) => {
  const state = await mockRecord(page);
  const dialog = page.getByRole("dialog");
  await page.goto("incidents");
  await list(page, "Incidents").getByRole("link").click();
  await expect(page.getByRole("figure").locator("canvas")).toBeVisible();
  await review(page, "incident-record");
  await acceptButton(page).click();
  await expect(dialog).toContainText("ends the incident and resolves its alert");
  await review(page, "incident-accept");
  await dialog.getByRole("button", { name: "Cancel" }).click();
  expect(state.acceptances).toBe(0);

  await acceptButton(page).click();
  await dialog.getByRole("button", { name: "Accept as normal" }).click();
  const accepted = /Accepted as normal by token:ada at \d\d:\d\d UTC/;
  await expect(page.getByRole("main")).toContainText(accepted);
  await expect(dialog).toHaveCount(0);
  await expect(acceptButton(page)).toHaveCount(0);
  expect(state.acceptances).toBe(1);
  await backToList(page);
  await expect(list(page, "Incidents")).toContainText(accepted);
});

test("a rejected acceptance shows the reason", async ({ page }) => {
  const state = await mockRecord(page);
  const dialog = page.getByRole("dialog");
  await page.goto(`incidents?id=${ID}`);
  await acceptButton(page).click();
  state.rejection = { status: 403, body: "this token does not have the scope `rules:write`" };
  await dialog.getByRole("button", { name: "Accept as normal" }).click();
  await expect(dialog.getByRole("alert")).toContainText("rules:write");

  state.rejection = { status: 409, body: "the incident has already ended" };
  state.incident.end = state.incident.start + 600;
  await dialog.getByRole("button", { name: "Accept as normal" }).click();
  await expect(dialog.getByRole("alert")).toHaveText("the incident has already ended");
  await dialog.getByRole("button", { name: "Cancel" }).click();
  await expect(acceptButton(page)).toHaveCount(0);
});

test("only a token with rules:write can accept an incident", async ({ page, start }) => {
  const takt = await start("auth: required");
  const admin = adminTransport(takt.url, takt.token);
  await mockRecord(page);
  const signIn = async (name: string, scopes: string[]) => {
    const spec = { scopes, realms: [{ tenant: "single-tenant" }] };
    await createClient(AccessPolicyService, admin).createAccessPolicy({ name, spec });
    const { secret } = await createClient(TokenService, admin).createToken({ name, policy: name });
    await page.getByLabel("Token", { exact: true }).fill(secret);
    await page.keyboard.press("Enter");
  };
  await page.goto(`${takt.console}incidents?id=${ID}`);
  await signIn("reader", ["traces:read"]);
  await expect(acceptButton(page)).toHaveAttribute("title", "You need the rules:write permission to do this");
  await expect(acceptButton(page)).toBeDisabled();

  await page.getByRole("button", { name: "Sign out" }).click();
  await signIn("on-call", ["traces:read", "rules:write"]);
  await expect(page.getByText("token:on-call")).toBeVisible();
  await expect(acceptButton(page)).toBeEnabled();
});
