import { createClient } from "@connectrpc/connect";
import type { Page, Route } from "@playwright/test";
import { AccessPolicyService, TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { escapeBidi } from "../../src/format/text";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import { expect, test } from "./server";
import { sendTrace } from "./spans";

// Each would call itself a success in the title of the page.
const MARKUP = `"><img src=x onerror="document.title='taken'">`;
const SCRIPT = "</script><script>document.title='taken'</script>";
const ODD = {
  markup: MARKUP,
  script: SCRIPT,
  "from right to left": "\u202Edlrow olleh المنارة للتجارة",
  "ten thousand characters": "long".repeat(2_500),
};

/** The page shows what it was given as text, keeps its shape, and can be used. */
async function expectPageIntact(page: Page) {
  expect(await page.title()).toBe("Takt");
  expect(await page.locator("img:not(.cm-widgetBuffer), script:not([src]):not(head script)").count()).toBe(0);
  expect(await page.locator("body").textContent(), "nothing turns our own words around").not.toContain("\u202E");
  const { wide, seen } = await page.evaluate(() => ({ wide: document.body.scrollWidth, seen: innerWidth }));
  expect(wide, page.url()).toBeLessThanOrEqual(seen);
  expect(await accessibilityViolations(page)).toEqual([]);
}

for (const [what, text] of Object.entries(ODD))
  test(`every word of a span may be ${what}`, async ({ page, start }) => {
    const takt = await start(`control: { auth: { anonymous: admin } }
overrides: { defaults: { ingestion: { max_attribute_bytes: 0 } } }`);
    const span = { name: text, service: text, attributes: { [text]: text, plain: text }, failed: true, says: text };
    const id = await sendTrace(takt.otlp, 0xbad, [span, { ...span, parent: 0 }]);
    const other = await sendTrace(takt.otlp, 0xbae, [span]);
    await page.goto(`${takt.console}traces`);
    const row = page.getByRole("table", { name: "Traces" }).getByRole("row").nth(1);
    await expect(row).toContainText(escapeBidi(text).slice(0, 40));
    await expectPageIntact(page);
    await page.goto(`${takt.console}traces/${id}`);
    await expect(page.getByRole("complementary", { name: "Span" })).toContainText("plain");
    await expect(page.getByRole("button", { name: "Compare" })).toBeInViewport({ ratio: 1 });
    await expectPageIntact(page);
    await page.getByRole("button", { name: "Compare" }).click();
    await page.getByLabel("Trace ID").fill(other);
    await page.getByRole("dialog").getByRole("link", { name: "Compare" }).click();
    await expect(page.getByRole("heading", { name: /^This trace took/ })).toBeVisible();
    await expectPageIntact(page);
  });

test("a span may leave out all that can be left out", async ({ page, start }) => {
  const takt = await start();
  const [traceId, now] = ["e".repeat(32), `${Date.now() - 1000}000000`];
  const root = { traceId, spanId: "1".repeat(16), startTimeUnixNano: now, endTimeUnixNano: now };
  const spans = [
    {
      ...root,
      attributes: [{ key: "", value: { stringValue: "no key" } }, { key: "no value" }],
      events: [{}],
      links: [{}],
    },
    { traceId, spanId: "2".repeat(16), parentSpanId: root.spanId, endTimeUnixNano: now },
  ];
  const body = JSON.stringify({ resourceSpans: [{ scopeSpans: [{ spans }] }] });
  await fetch(`${takt.otlp}/v1/traces`, { method: "POST", headers: { "content-type": "application/json" }, body });
  await page.goto(`${takt.console}traces`);
  await page.getByRole("table", { name: "Traces" }).getByRole("row").nth(1).click();
  await expect(page.getByRole("complementary", { name: "Span" })).toContainText("no key");
  await expect(page.getByRole("main")).not.toContainText(/undefined|NaN/);
});

test("a tenant's own people see its limits and its past, and leave nothing behind", async ({
  page,
  start,
  expected,
}) => {
  const takt = await start("auth: required\nmultitenancy: { enabled: true }");
  const admin = adminTransport(takt.url, takt.token);
  const { outcome } = await createClient(TenantService, admin).createTenant({
    tenant: "shop",
    displayName: "The Shop",
  });
  await createClient(OverridesService, admin).changeOverrides({
    scope: { scope: { case: "defaults", value: true } },
    set: { "read.max_search_duration": "96h" },
  });
  const spec = { scopes: ["tenant:admin"], realms: [{ tenant: "shop" }] };
  await createClient(AccessPolicyService, admin).createAccessPolicy({ name: "owners", spec });
  const { secret } = await createClient(TokenService, admin).createToken({ name: "ada", policy: "owners" });
  await page.goto(`${takt.console}tenants/shop/limits`);
  // As it comes out of a chat.
  await page.getByLabel("Token", { exact: true }).fill(`${secret}\u200B`);
  await page.getByRole("button", { name: "Sign in" }).click();
  await expect(page.getByText("4 days (in effect)", { exact: true })).toBeAttached();
  await page.goto(`${takt.console}tenants/shop/history?at=${outcome?.revision}`);
  await expect(page.getByRole("heading", { name: "The Shop" })).toBeVisible();
  await page.getByRole("button", { name: "Sign out" }).click();
  expected.push("ERR_INTERNET_DISCONNECTED");
  await page.getByRole("button", { name: "Continue without signing in" }).waitFor();
  await page.context().setOffline(true);
  await page.getByRole("button", { name: "Continue without signing in" }).click();
  await expect(page.getByRole("navigation", { name: "Main" })).toBeVisible();
  await expect(page.locator("body")).not.toContainText(/The Shop|token:ada/);
});

test("every word about a tenant stays text, however long the server takes it", async ({ page, start }) => {
  const takt = await start();
  const tenants = createClient(TenantService, adminTransport(takt.url, takt.token));
  await page.setViewportSize({ width: 1024, height: 900 });
  const longest = "l".repeat(150);
  for (const [tenant, text] of Object.entries({
    markup: MARKUP,
    script: SCRIPT,
    backwards: "\u202Edlrow olleh",
    [longest]: "Long ".repeat(25).trim(),
  })) {
    await tenants.createTenant({ tenant, displayName: text, labels: { team: text.slice(0, 60) } });
    await tenants.suspendTenant({ tenant, reason: text });
    await page.goto(`${takt.console}tenants`);
    await expect(page.getByRole("row", { name: escapeBidi(text).slice(0, 20) }).first()).toBeVisible();
    await expectPageIntact(page);
    await page.goto(`${takt.console}tenants/${tenant}`);
    await expect(page.getByRole("heading", { level: 1 })).toContainText(escapeBidi(text));
    await expect(page.getByRole("button", { name: "Edit" })).toBeInViewport({ ratio: 1 });
    await expectPageIntact(page);
    await page.goto(`${takt.console}history?tenant=${tenant}`);
    await expect(page.getByRole("row", { name: /is suspended \(read-only\)/ }).first()).toBeVisible();
    await expectPageIntact(page);
  }
});

test("a token that may only read traces of a tenant sees those and nothing else", async ({ page, start }) => {
  const takt = await start("auth: required\nmultitenancy: { enabled: true }");
  const admin = adminTransport(takt.url, takt.token);
  for (const tenant of ["shop", "bank"]) await createClient(TenantService, admin).createTenant({ tenant });
  const spec = { scopes: ["traces:read"], realms: [{ tenant: "shop" }] };
  await createClient(AccessPolicyService, admin).createAccessPolicy({ name: "shoppers", spec });
  const { secret } = await createClient(TokenService, admin).createToken({ name: "ada", policy: "shoppers" });
  await page.goto(`${takt.console}tenants`);
  await page.getByLabel("Token", { exact: true }).fill(secret);
  await page.getByRole("button", { name: "Sign in" }).click();
  await expect(page.getByText("token:ada")).toBeVisible();
  await expect(page.getByRole("alert")).toContainText("your token does not allow you to view tenant details");
  const links = page.getByRole("navigation", { name: "Main" }).getByRole("link");
  await expect(links).toHaveText([
    "Takt",
    "Attention",
    "Services",
    "Incidents",
    "Alerts",
    "Errors",
    "Service map",
    "Search",
    "What is different?",
    "Why is it slower?",
    "Dropped traces",
  ]);
  // Pages that are not offered have an address all the same.
  for (const path of [
    "history",
    "access",
    "invoices",
    "nodes",
    "lanes",
    "members",
    "defaults",
    "tenants/bank",
    "accounts/bank",
  ])
    await test.step(path, async () => {
      await page.goto(takt.console + path);
      await expect(page.getByRole("alert").first()).toContainText("your token does not allow you");
      await expect(page.getByRole("row")).toHaveCount(0);
    });
  await page.goto(`${takt.console}attention`);
  await expect(page.getByText(/^(Nothing needs|Takt itself needs no) attention\.$/)).toBeVisible();
  await page.goto(`${takt.console}traces?tenant=bank`);
  await expect(page.getByRole("alert")).toBeVisible();

  await test.step("who sees several tenants changes between them on every page of traces", async () => {
    const both = { scopes: ["traces:read", "usage:read"], realms: [{ tenant: "shop" }, { tenant: "bank" }] };
    await createClient(AccessPolicyService, admin).updateAccessPolicy({ name: "shoppers", spec: both });
    for (const path of ["services", "incidents", "errors", "map", "traces", "traces/bad", "traces/bad/against/bed"]) {
      await page.goto(takt.console + path);
      for (const tenant of ["shop", "bank"]) {
        await expect(page.getByRole("heading", { name: "Choose a tenant" })).toBeVisible();
        await page.getByRole("button", { name: tenant }).click();
        await expect(page).toHaveURL(new RegExp(`tenant=${tenant}`));
        await page.getByRole("button", { name: "Switch tenant" }).click();
      }
    }
  });
});

test("one click without a server leaves the navigation, and the page comes once there is one", async ({
  page,
  expected,
}) => {
  expected.push("ERR_INTERNET_DISCONNECTED", "cannot reach the server");
  await page.goto("tenants");
  await page.getByRole("heading", { name: "Tenants", level: 1 }).waitFor();
  await page.context().setOffline(true);
  const navigation = page.getByRole("navigation", { name: "Main" });
  await navigation.getByRole("link", { name: "Invoices" }).click();
  await expect(page.getByRole("alert")).toHaveText("cannot reach the server");
  await page.getByRole("button", { name: "Try again" }).click();
  await expect(navigation).toBeVisible();
  await page.context().setOffline(false);
  await expect(page.getByRole("heading", { name: "Invoices" })).toBeVisible();
});

test("a search keeps its rows while no server answers", async ({ page, takt, expected }) => {
  expected.push("ERR_INTERNET_DISCONNECTED");
  await sendTrace(takt.otlp, 0x0ff, [{ name: "GET /kept" }]);
  await page.goto(`traces?q=${encodeURIComponent('{ name = "GET /kept" }')}`);
  const row = page.getByRole("row", { name: /GET \/kept/ });
  await row.waitFor();
  await page.context().setOffline(true);
  await page.getByRole("button", { name: "6 hours" }).click();
  await expect(page.getByRole("alert")).toHaveText("cannot reach the server");
  await expect(row).toBeVisible();
  await page.context().setOffline(false);
  await expect(page.getByRole("alert")).toBeHidden();
});

test("a wrong word in an address is as good as none", async ({ page }) => {
  for (const [path, heading] of [
    ["invoices?tab=unpaid&month=soon&q=5", "Invoices"],
    ["traces?from=abc&q=5&since=x", "Traces"],
    ["incidents?start=5&end=x&began=x", "Incidents"],
    ["errors?from=abc&since=x", "Errors"],
    ["tenants?q=5&state=3&at=x", "Tenants"],
    ["nodes?state=x&q={}", "Nodes"],
    ["jobs?state=x", "Jobs"],
    ["usage?q=5", "Usage"],
    ["history?about=x&from=1.5&tenant=5", "History"],
    ["access?tab=x", "Access"],
  ] as const)
    await test.step(path, async () => {
      await page.goto(path);
      await expect(page.getByRole("heading", { name: heading, level: 1 })).toBeVisible();
    });
});

test("a page outlives its server, and goes on with the next one", async ({ page, start }) => {
  const takt = await start();
  const tenants = createClient(TenantService, adminTransport(takt.url, takt.token));
  await tenants.createTenant({ tenant: "before" });
  await page.goto(`${takt.console}tenants`);
  const row = page.getByRole("row", { name: /before/ });
  await expect(row).toBeVisible();
  await expect(page.getByText(/^Revision/)).toBeVisible();
  await takt.away(async () => {
    await expect(page.getByText("Disconnected")).toBeVisible();
    await expect(row).toBeVisible();
    await page.getByRole("button", { name: "Create tenant" }).click();
    await page.getByRole("dialog").getByLabel("ID").fill("after");
    await expect(page.getByRole("dialog").getByRole("alert")).toHaveText("cannot reach the server");
  });
  // What was typed is still there.
  await expect(page.getByText(/^Revision/)).toBeVisible();
  await page.getByRole("dialog").getByRole("button", { name: "Create tenant" }).click();
  await expect(page.getByRole("heading", { name: "after" })).toBeVisible();
});

test("a click in the menu wins over the start page's redirect", async ({ page }) => {
  const hold = (url: RegExp) => new Promise<Route>((held) => void page.route(url, held));
  const [access, code] = [hold(/\/api\/refusals$/), hold(/\/ExplainLookup[-.]/)];
  await page.goto("");
  const accessCheck = await access;
  await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: "Dropped traces" }).click();
  const response = page.waitForResponse("**/api/refusals");
  await accessCheck.continue();
  await (await response).finished();
  await page.evaluate(() => new Promise(requestAnimationFrame));
  await (await code).continue();
  await expect(page.getByLabel("Trace ID")).toBeVisible();
});
