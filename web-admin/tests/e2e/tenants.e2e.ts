import { createClient } from "@connectrpc/connect";
import { BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { forEachConcurrently } from "../../src/api/concurrency";
import { lastMonths } from "../../src/format/period";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import { expect, test } from "./server";
import { sendTrace } from "./spans";

test("a tenant is made, found by its label, held back and let go", async ({ page }) => {
  await page.goto("tenants");
  await page.getByRole("button", { name: "Create tenant" }).click();
  const form = page.getByRole("dialog");
  await form.getByLabel("ID").fill("harbour foods");
  await expect(form.getByRole("alert")).toContainText("harbour foods");
  await form.getByLabel("ID").fill("harbour-foods");
  await form.getByLabel("Name").fill("Harbour Foods");
  await form.getByLabel("Labels").fill('team=core env="load test"');
  await expect(form.getByText(/^harbour-foods is a .*tenant$/)).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);
  await form.getByRole("button", { name: "Create tenant" }).click();
  await expect(page.getByRole("heading", { name: "Harbour Foods" })).toBeVisible();

  await page.getByRole("link", { name: "env: load test" }).click();
  await expect(page.getByText("1 tenant", { exact: true })).toBeVisible();
  await page.getByRole("searchbox").fill("HARB");
  await expect(page.getByRole("row")).toHaveCount(2);
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("Enter");

  await page.getByRole("button", { name: "Suspend" }).click();
  await form.getByLabel("Reason").fill("over its budget");
  await form.getByRole("button", { name: "Suspend tenant" }).click();
  await expect(page.getByText("Suspended: over its budget")).toBeVisible();
  await page.getByRole("button", { name: "Resume" }).click();
  await form.getByRole("button", { name: "Resume tenant" }).click();
  await expect(page.getByText("Active")).toBeVisible();
});

test("a tenant that sends and was never created is created where one looks for it", async ({ page, start }) => {
  const takt = await start();
  await page.goto(`${takt.console}tenants/single-tenant`);
  await expect(page.getByRole("heading", { name: "This tenant has not been created" })).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);
  await page.getByRole("button", { name: "Create tenant" }).click();
  await expect(page.getByRole("dialog").getByLabel("ID")).toHaveValue("single-tenant");
  await page.getByRole("dialog").getByRole("button", { name: "Create tenant" }).click();
  await expect(page.getByText("Active")).toBeVisible();
});

test("a tenant is deleted by typing its id, and the deletion is taken back", async ({ page }) => {
  await page.goto("tenants");
  await page.getByRole("button", { name: "Create tenant" }).click();
  const form = page.getByRole("dialog");
  await form.getByLabel("ID").fill("short-lived");
  await form.getByRole("button", { name: "Create tenant" }).click();
  await page.getByRole("button", { name: "Delete tenant" }).click();
  const sure = form.getByRole("button", { name: "Delete tenant" });
  await expect(sure).toBeDisabled();
  await form.getByLabel("Type short-lived to confirm").fill("short-lived");
  await sure.click();
  await page.getByRole("button", { name: "Restore tenant" }).click();
  await form.getByRole("button", { name: "Restore tenant" }).click();
  await expect(page.getByRole("button", { name: "Suspend" })).toBeVisible();
});

test("a limit goes back to what it was, and its past is seen on the page itself", async ({ page, takt }) => {
  await page.goto("tenants");
  await page.getByRole("button", { name: "Create tenant" }).click();
  const form = page.getByRole("dialog");
  await form.getByLabel("ID").fill("cobalt");
  await form.getByRole("button", { name: "Create tenant" }).click();
  await page.getByRole("link", { name: "Limits", exact: true }).click();
  const row = page.getByRole("row", { name: /ingestion.rate_limit_bytes/ });
  for (const value of ["80", "100"]) {
    await row.getByRole("button", { name: "Change" }).click();
    await form.getByRole("textbox").fill(`${value} MB/s`);
    await form.getByRole("button", { name: "Set limit" }).click();
    await expect(row.getByText(`${value} MB/s (in effect)`)).toBeAttached();
  }
  const strategy = page.getByRole("row", { name: /ingestion.rate_strategy/ });
  await strategy.getByRole("button", { name: "Change" }).click();
  await form.getByRole("combobox").selectOption("local");
  await form.getByRole("button", { name: "Set limit" }).click();
  await expect(strategy.getByText("local (in effect)")).toBeAttached();
  expect(await accessibilityViolations(page)).toEqual([]);

  await page.getByRole("link", { name: "Limit history" }).click();
  const first = page.getByRole("row", { name: /80 MB per second/ });
  await first.getByRole("link").click();
  await expect(page.getByRole("complementary", { name: "Revision" })).toContainText("Viewing revision");
  await page.getByRole("link", { name: "Limits", exact: true }).click();
  await expect(row.getByText("80 MB/s (in effect)")).toBeAttached();
  await expect(row.getByRole("button", { name: "Change" })).toBeDisabled();
  expect(await accessibilityViolations(page)).toEqual([]);
  await page.getByRole("link", { name: "Return to current state" }).click();
  await expect(row.getByText("100 MB/s (in effect)")).toBeAttached();

  await page.goto(`${takt.console}tenants/cobalt/history?about=limits`);
  await first.getByRole("button", { name: "Roll back to these limits" }).click();
  await form.getByRole("button", { name: "Roll back limits" }).click();
  await page.getByRole("link", { name: "Limits", exact: true }).click();
  await expect(row.getByText("80 MB/s (in effect)")).toBeAttached();
});

test("limits are typed and read in their usual units, and survive being opened", async ({ page, start }) => {
  const takt = await start();
  const tenant = "frugal";
  const admin = adminTransport(takt.url, takt.token);
  const [from = ""] = lastMonths(1);
  await createClient(TenantService, admin).createTenant({ tenant });
  await createClient(BillingService, admin).updateRateCard({ card: "plain", currency: "EUR", from, list: {} });
  await createClient(BillingService, admin).setTerms({ tenant, from, terms: { card: "plain" } });
  const overrides = createClient(OverridesService, admin);
  const form = page.getByRole("dialog");

  await page.goto(`${takt.console}tenants/${tenant}/limits`);
  for (const [name, typed, shown, stored] of [
    ["budget.amount", "200", "EUR 200.00/month", "200000000"],
    ["compaction.block_retention", "4 weeks", "28 days", "672h"],
    ["ingestion.rate_limit_bytes", "90 MB/min", "1.5 MB/s", "1500000"],
    ["routing.mirror_share", "7%", "7 %", "0.07"],
  ] as const) {
    const row = page.getByRole("row").filter({ has: page.getByText(name, { exact: true }) });
    await row.getByRole("button", { name: "Change" }).click();
    await form.getByRole("textbox").fill(typed);
    await expect(form.getByText(`= ${shown}`)).toBeVisible();
    await form.getByRole("button", { name: "Set limit" }).click();
    await expect(form).toBeHidden();
    await expect(row.getByText(`${shown} (in effect)`)).toBeAttached();
    const saved = await overrides.getOverrides({ scope: { scope: { case: "tenant", value: tenant } } });
    expect(saved.overrides?.fields[name]).toBe(stored);

    await row.getByRole("button", { name: "Change" }).click();
    await expect(form.getByRole("textbox")).toHaveValue(shown);
    await expect(form.getByText("No changes.")).toBeVisible();
    await form.getByRole("button", { name: "Cancel" }).click();
  }

  await page.getByRole("link", { name: "Limit history" }).click();
  await expect(page.getByText(/^budget.amount is (EUR )?200.00 per month/)).toBeVisible();
  await page.goto(`${takt.console}history?from=1&tenant=${tenant}`);
  await expect(page.getByRole("table", { name: "Differences" })).toContainText("budget.amount: 200.00/month");
});

test("the preview of a shorter retention warns about the data that it deletes", async ({ page, start }) => {
  const takt = await start(`control: { auth: { anonymous: admin } }
ingest: { max_block_age: 100ms, trace_idle: 50ms }`);
  await sendTrace(takt.otlp, 1, [{ name: "GET /old" }]);
  await takt.settle("blocks");
  await page.goto(`${takt.console}defaults?q=compaction.block_retention`);
  await page.getByRole("button", { name: "Change", exact: true }).click();
  const form = page.getByRole("dialog");
  const warnings = form.getByRole("region", { name: "Warnings" });

  // The block is older than this retention only after a moment, so the test repeats the preview.
  await expect(async () => {
    await form.getByRole("textbox").fill("soon");
    await expect(warnings).toBeHidden();
    await form.getByRole("textbox").fill("1s");
    expect(await warnings.textContent()).toContain("deletes 1 of the 1 blocks of tenant single-tenant");
  }).toPass();
  await expect(warnings.getByRole("code").last()).toHaveText("takt block restore");
  await expect(warnings).toBeInViewport({ ratio: 1 });
  await expect(form.getByRole("button", { name: "Set limit" })).toBeEnabled();
  expect(await accessibilityViolations(page)).toEqual([]);

  await form.getByRole("textbox").fill("720h");
  await expect(warnings).toContainText("No stored block is deleted now.");
  await form.getByRole("textbox").fill("soon");
  await expect(form.getByRole("alert")).toBeVisible();
  await expect(warnings).toBeHidden();
});

test("a change in one window appears in another without a reload", async ({ page, context, start }) => {
  // The new default would affect other tests of the shared server.
  const defaults = `${(await start()).console}defaults`;
  await page.goto(defaults);
  const row = page.getByRole("row", { name: /read.max_search_duration/ });
  await expect(row).toBeVisible();
  const other = await context.newPage();
  await other.goto(defaults);
  await expect(other.getByText(/^Revision/)).toBeVisible();
  await row.getByRole("button", { name: "Change" }).click();
  const form = page.getByRole("dialog");
  await form.getByRole("textbox").fill("96h");
  await form.getByRole("button", { name: "Set limit" }).click();
  await expect(form).toBeHidden();
  await expect(other.getByText("4 days (in effect)", { exact: true })).toBeAttached();
});

test("more tenants than one answer holds are found as one types, and walked from the keyboard", async ({
  page,
  start,
}) => {
  const takt = await start();
  const tenants = createClient(TenantService, adminTransport(takt.url, takt.token));
  await forEachConcurrently(Array.from({ length: 1_100 }), 64, async (_, n) => {
    const labels = { team: n % 2 ? "core" : "growth" };
    await tenants.createTenant({ tenant: `t${n}`, displayName: `Shipping ${n % 3 ? "EU" : "US"} ${n}`, labels });
  });
  const requests: string[] = [];
  page.on("request", (request) => request.method() === "POST" && requests.push(request.url()));
  await page.goto(`${takt.console}tenants?order=-name`);
  await expect(page.getByText("1,100 tenants")).toBeVisible();
  // This tenant is on the second page of both the tenants and their traffic.
  await expect(page.getByRole("row", { name: /Shipping US 999/ })).toContainText("None");
  expect(requests.length).toBeLessThan(30);
  await page.getByRole("button", { name: "Traffic now" }).click();
  const head = page.getByRole("columnheader", { name: "Tenant" });
  for (const way of ["ascending", "descending"]) {
    await head.getByRole("button").click();
    await expect(head).toHaveAttribute("aria-sort", way);
  }
  await expect(page).toHaveURL(/order=-name/);
  await expect(page.getByRole("row").nth(1)).toContainText("Shipping US 1098");
  await page.getByRole("searchbox").fill("eu 10 team=core");
  await expect(page.getByText(/^\d+ tenants$/)).toBeVisible();
  await page.getByRole("row").nth(1).getByRole("link").focus();
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("heading", { name: /EU \d*10/ })).toBeVisible();
  await page.keyboard.press("Control+k");
  await page.keyboard.type("us 1098");
  await expect(page.getByRole("option", { name: "Shipping US 1098" })).toBeVisible();
});

test("a sampling policy is written as the server describes it, and what is odd stands beside it", async ({ page }) => {
  await page.goto("tenants");
  await page.getByRole("button", { name: "Create tenant" }).click();
  const form = page.getByRole("dialog");
  await form.getByLabel("ID").fill("meridian");
  await form.getByRole("button", { name: "Create tenant" }).click();
  await page.getByRole("navigation", { name: "meridian" }).getByRole("link", { name: "Sampling" }).click();
  for (const name of ["slow", "slow again"]) {
    await page.getByRole("button", { name: "Add policy" }).click();
    await form.getByLabel("Name").fill(name);
    await form.getByLabel("Type").selectOption("latency");
    await expect(form.locator("option[value=extension]")).toHaveCount(0);
    await expect(form.getByText("Enter a minimum duration")).toBeVisible();
    await form.getByRole("textbox", { name: "Above", exact: true }).fill("soon");
    await expect(form.getByRole("button", { name: "Add policy" })).toBeDisabled();
    await form.getByRole("textbox", { name: "Above", exact: true }).fill("1.5 s");
    await expect(form.getByText("Keep traces longer than 1.5 s.")).toBeVisible();
    await form.getByRole("button", { name: "Add policy" }).click();
    await expect(form).toBeHidden();
  }
  await expect(
    page.getByRole("row", { name: /^slow again Keep traces longer than 1.5 s.* does the same/ }),
  ).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);
  await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: "Sampling" }).click();
  await expect(page.getByRole("row", { name: /meridian 2 .*does the same/ })).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);
});

test("the newest decision is compared with what stood before it", async ({ page, takt }) => {
  await createClient(TenantService, adminTransport(takt.url, takt.token)).createTenant({ tenant: "newest" });
  await page.goto("history");
  await page
    .getByRole("row", { name: /newest/ })
    .first()
    .getByRole("button", { name: "Compare" })
    .click();
  await expect(
    page.getByRole("table", { name: "Differences" }).getByRole("row", { name: "Tenant newest" }),
  ).toBeVisible();
  expect(await accessibilityViolations(page)).toEqual([]);
});

test("a form does not undo what somebody changed while it was open", async ({ page, takt }) => {
  const tenants = createClient(TenantService, adminTransport(takt.url, takt.token));
  await tenants.createTenant({ tenant: "contested" });
  await page.goto("tenants/contested");
  await page.getByRole("button", { name: "Edit" }).click();
  const form = page.getByRole("dialog");
  await form.getByLabel("Name").fill("Mine");
  await expect(form.getByRole("button", { name: "Save" })).toBeEnabled();
  await tenants.updateTenant({ tenant: "contested", setLabels: { owner: "bob" } });
  await expect(form.getByRole("alert")).toContainText("read it again");
  await expect(form.getByRole("button", { name: "Save" })).toBeDisabled();
});

test("policies go back to what they were, and the history of then ends then", async ({ page, takt }) => {
  const [tenant, admin] = ["fickle", adminTransport(takt.url, takt.token)];
  await createClient(TenantService, admin).createTenant({ tenant });
  const policies = createClient(PolicyService, admin);
  const { outcome } = await policies.applyRecommendation({ tenant, recommendation: "start-2000ms" });
  await policies.applyRecommendation({ tenant, recommendation: "debug" });
  const rows = page.getByRole("table", { name: "Changes to fickle" }).getByRole("row");
  await page.goto(`tenants/fickle/history?about=sampling&at=${outcome?.revision}`);
  await expect(rows).toHaveCount(2);
  await page.getByRole("link", { name: "Return to current state" }).click();
  await expect(rows).toHaveCount(3);
  await page.keyboard.press("j");
  await page.keyboard.press("j");
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await page.getByRole("dialog").getByRole("button", { name: "Roll back policies" }).click();
  await expect(rows).toHaveCount(4);
  expect((await policies.getPolicySet({ tenant })).set?.policies.map(({ spec }) => spec?.name)).toEqual([
    "errors",
    "patterns",
    "rest",
    "slow",
  ]);
});
