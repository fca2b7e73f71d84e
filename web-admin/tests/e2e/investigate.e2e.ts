import { createClient } from "@connectrpc/connect";
import type { Page } from "@playwright/test";
import { RuleGroupService } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import { sendFaultyDeploy } from "./faultyDeploy";
import { expect, startServer, type Takt, test } from "./server";
import { sendTrace } from "./spans";

const CAUSE = /payments.*NullPointerException/;
const RULE = {
  alert: "CheckoutErrors",
  expr: '{ resource.service.name = "checkout" && kind = server && status = error } | rate() by (resource.service.name) > 0.01',
  annotations: { summary: "{{ $labels.resource.service.name }} fails requests" },
};

let shop: Takt;
let traffic: Awaited<ReturnType<typeof sendFaultyDeploy>>;

test.beforeAll(async () => {
  shop = await startServer("control: { auth: { anonymous: admin } }\nruler: { enabled: true }");
  const admin = adminTransport(shop.url, shop.token);
  const tenant = "single-tenant";
  await createClient(TenantService, admin).createTenant({ tenant });
  traffic = await sendFaultyDeploy(shop.otlp);
  await createClient(RuleGroupService, admin).createRuleGroup({
    scope: { scope: { case: "tenant", value: tenant } },
    definition: JSON.stringify({ name: "shop", interval: "1s", query_window: "5m", rules: [RULE] }),
  });
  const alerts = async () => (await fetch(`${shop.url}/prometheus/api/v1/alerts`)).text();
  await expect.poll(alerts).toContain('"firing"');
});

test.afterAll(async () => {
  traffic?.stop();
  await shop?.stop();
});

/** Checks the page's accessibility. If `SCREENSHOTS` names a directory, also saves the page there in both themes. */
async function review(page: Page, name: string) {
  expect(await accessibilityViolations(page)).toEqual([]);
  if (!process.env.SCREENSHOTS) return;
  await page.mouse.move(0, 0);
  for (const colorScheme of ["dark", "light"] as const) {
    await page.emulateMedia({ colorScheme });
    // Charts paint again after the theme has changed.
    await page.evaluate(() => new Promise((painted) => requestAnimationFrame(() => requestAnimationFrame(painted))));
    await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${colorScheme}.png` });
  }
}

const list = (page: Page, name: string) => page.getByRole("list", { name, exact: true });
const table = (page: Page, name: string) => page.getByRole("table", { name, exact: true });
const investigate = (page: Page, name: string) =>
  page.getByRole("navigation", { name: "Investigate" }).getByRole("link", { name });

async function openExampleTrace(page: Page) {
  const example = list(page, "Example traces").getByRole("listitem").first();
  await expect(example).toHaveText(
    /^checkout POST \/checkout [\d.]+ ms Failed in payments with NullPointerException: card/,
  );
  await example.getByRole("link").click();
  await expect(page.getByRole("treegrid", { name: "Spans" })).toContainText("POST /charge");
  await expect(page.getByRole("main")).toContainText("NullPointerException");
}

test("why is checkout failing: the first page says so, and one click shows the evidence", async ({ page }) => {
  await page.goto(shop.console);
  const incident = list(page, "Incidents").getByRole("link");
  await expect(incident).toHaveText(/checkout fails .*payments 3\.2\.0.*NullPointerException.*Since .*\d\d:\d\d UTC/i);
  await expect(list(page, "Firing alerts").getByRole("link", { name: "Incident" })).toBeVisible();
  // The old timeouts of `stock` can have a banner, because they are not part of the incident.
  await expect(list(page, "Failures").filter({ hasText: /payments|checkout/ })).toHaveCount(0);
  await expect(page.getByText("No spans since")).toHaveCount(0);
  await review(page, "first-page");

  await incident.click();
  await expect(page.getByRole("heading", { level: 3 }).first()).toHaveText(CAUSE);
  await expect(list(page, "Evidence").getByRole("listitem").first()).toBeVisible();
  await expect(page.getByText("covers all versions and pods of checkout")).toBeVisible();
  await expect(page.getByText("Evidence from sampled traces, only for payments 3.2.0")).toBeVisible();
  await expect(page.getByRole("figure")).toContainText(/Marked at .*: Start/);
  await expect(page.getByRole("figure")).toContainText(/Marked at .*3\.2\.0/);
  await expect(table(page, "Affected endpoints")).toContainText("POST /checkout");
  await review(page, "incident");

  await investigate(page, "Why is it slower?").click();
  await expect(page).toHaveURL(/slower\?.*baselineTo=/);
  const { searchParams } = new URL(page.url());
  expect(Math.abs(Number(searchParams.get("from")) - traffic.deployedAt)).toBeLessThanOrEqual(120);
  expect(searchParams.get("baselineTo")).toBe(searchParams.get("from"));
  await page.goBack();
  await investigate(page, "What is different?").click();
  await expect(table(page, "Differences")).toContainText("3.2.0");
  await expect(page.getByRole("textbox", { name: "Span filter" })).toHaveValue(/"payments".*POST \/charge/);
});

test("incidents and alerts are in the menu and in the command palette", async ({ page }) => {
  await page.goto(`${shop.console}services?since=1800`);
  await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: "Incidents" }).click();
  await expect(page).toHaveURL(/incidents\?since=1800/);
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("Incidents");
  await expect(list(page, "Incidents")).toContainText(CAUSE);

  await page.keyboard.press("Control+k");
  await page.getByRole("combobox", { name: /page or tenant/ }).fill("alerts");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("Alerts");
  await expect(list(page, "Firing alerts")).toContainText("CheckoutErrors");
});

test("a service's page shows only the incidents that affect it", async ({ page }) => {
  await page.goto(`${shop.console}services/stock`);
  await expect(page.getByText("No incidents affect this service")).toBeVisible();

  await page.goto(`${shop.console}services/checkout`);
  await expect(list(page, "Incidents")).toContainText(CAUSE);
  await expect(list(page, "Failures")).toHaveCount(0);
  await list(page, "Incidents").getByRole("link").click();
  await expect(page.getByRole("heading", { level: 3 }).first()).toHaveText(CAUSE);
});

test("which exception is new since the deploy: one click", async ({ page }) => {
  await page.goto(shop.console);
  await expect(table(page, "Services")).toBeVisible();
  await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: "Errors" }).click();
  const rows = table(page, "Errors").getByRole("row");
  await expect(rows.nth(1)).toContainText(
    /NullPointerException card of customer \? is null\s*New\s*payments\s*3\.2\.0/,
  );
  await review(page, "errors");

  await rows.nth(1).getByRole("link", { name: "NullPointerException" }).click();
  await expect(table(page, "Affected endpoints")).toContainText("checkout POST /checkout");
  await expect(table(page, "Versions")).toContainText("3.2.0");
  await expect(investigate(page, "What is different?")).toHaveAttribute("href", /selection=.*NullPointerException/);
  await expect(page.getByRole("figure")).toContainText(/Marked at .*3\.2\.0/);
  await review(page, "error-group");
  await openExampleTrace(page);

  // The time before this shorter range has spans, so it shows that the other error is old.
  await page.goto(`${shop.console}errors?since=1200`);
  await expect(rows.filter({ hasText: "NullPointerException" })).toContainText("New");
  await expect(rows.filter({ hasText: "TimeoutError" })).not.toContainText("New");
});

test("from a firing alert to an example trace: two clicks", async ({ page }) => {
  await page.goto(shop.console);
  const alert = list(page, "Firing alerts").getByRole("listitem");
  await expect(alert).toContainText("CheckoutErrors checkout fails requests");
  await alert.getByRole("link", { name: "Incident" }).click();
  await openExampleTrace(page);

  await page.goto(`${shop.console}attention`);
  await expect(alert).toContainText("CheckoutErrors");
  await expect(page.getByText("Nothing needs attention.")).toHaveCount(0);
  await alert.getByRole("link", { name: "Chart" }).click();
  await expect(table(page, "Series")).toContainText("checkout");
});

test("the links in notifications open the alert and the incident", async ({ page }) => {
  await page.goto(`${shop.console}alerts?tenant=single-tenant&group=shop&rule=CheckoutErrors`);
  await expect(list(page, "Incidents")).toContainText(CAUSE);
  await expect(page.getByRole("figure").locator("canvas")).toBeVisible();
  await review(page, "alerts");
  await openExampleTrace(page);

  const [start, end] = [traffic.deployedAt - 1800, Math.floor(Date.now() / 1000)];
  await page.goto(
    `${shop.console}incidents?tenant=single-tenant&start=${start}&end=${end}&at=${traffic.deployedAt + 60}`,
  );
  await expect(page.getByRole("heading", { level: 3 }).first()).toHaveText(CAUSE);
  // On every other page, `at` selects a revision.
  await expect(page).not.toHaveURL(/[?&]at=/);
  await expect(page.getByText("This page always shows current data")).toHaveCount(0);
});

test("a service's page marks its new version, and lists its slowest statements", async ({ page }) => {
  await page.goto(`${shop.console}services/payments?since=1800`);
  await expect(page.getByRole("figure").first()).toContainText(/Marked at .*: 3\.2\.0/);
  await expect(table(page, "Versions").getByRole("row", { name: /^3\.2\.0/ })).toContainText("First seen");
  await review(page, "service-versions");
  await expect(table(page, "Slowest database statements")).toHaveCount(0);

  await page.goto(`${shop.console}services/stock`);
  const statement = table(page, "Slowest database statements").getByRole("link");
  await expect(statement).toHaveText(/^SELECT \* FROM items WHERE id = \D+$/);
  await statement.scrollIntoViewIfNeeded();
  await review(page, "service-statements");
  await statement.click();
  await expect(page.getByRole("treegrid", { name: "Spans" })).toContainText("SELECT items");
});

test("a version's first appearance does not move with the time range", async ({ page }) => {
  const minute = new Date(1000 * traffic.deployedAt).toISOString().slice(11, 16);
  for (const since of [1800, 7200, 21_600, 86_400]) {
    await page.goto(`${shop.console}services/payments?since=${since}`);
    await expect(table(page, "Versions").getByRole("row", { name: /^3\.2\.0/ })).toContainText(`${minute} UTC`);
    await expect(page.getByRole("figure").first()).toContainText(`${minute}:00: 3.2.0`);
  }
});

test("without incidents and without a ruler, the pages are quiet", async ({ page, start }) => {
  const takt = await start();
  await sendTrace(takt.otlp, 1, [{ name: "GET /" }]);
  await page.goto(takt.console);
  await expect(page.getByText("No incidents in this time range.")).toBeVisible();
  await expect(page.getByText("Cannot load")).toHaveCount(0);
  await page.goto(`${takt.console}errors`);
  await expect(page.getByText("No errors in this time range.")).toBeVisible();
  await page.goto(`${takt.console}alerts`);
  await expect(page.getByText("Takt does not evaluate alerting rules.")).toBeVisible();
});
