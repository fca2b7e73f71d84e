import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { createClient } from "@connectrpc/connect";
import { encodeEnvelope } from "@connectrpc/connect/protocol";
import type { Page } from "@playwright/test";
import { ListCostsResponseSchema } from "takt-admin/gen/takt/admin/v1/costs_pb";
import { BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { UsageService } from "takt-admin/gen/takt/control/v1/usage_pb";
import { lastMonths } from "../../src/format/period";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import { seed } from "./seed";
import { expect, test } from "./server";

/** Replaces the server's forecasts, because it has none in the first three days of a month. */
const replaceForecasts = (page: Page, forecasts: Record<string, bigint>) =>
  page.route("**/ListCosts", async (route) => {
    // A gRPC-Web response has a flag, the length of the message, the message, and the trailers.
    const response = await route.fetch();
    const body = await response.body();
    const end = 5 + body.readUInt32BE(1);
    const list = fromBinary(ListCostsResponseSchema, body.subarray(5, end));
    for (const cost of list.costs) cost.forecast = forecasts[cost.tenant];
    const message = encodeEnvelope(0, toBinary(ListCostsResponseSchema, list));
    await route.fulfill({ response, body: Buffer.concat([message, body.subarray(end)]) });
  });

test("everybody can use the pages about tenants, nodes, money, access and the record", async ({ page, start }) => {
  const takt = await start("multitenancy: { enabled: true }\ncontrol: { node: takt-1, auth: { anonymous: admin } }");
  await seed(takt.url, takt.token, 8);
  const pages = {
    "invoices?tab=paid": "Paid",
    "accounts/baltic-logistics": "outage of 14 October",
    tenants: "so far",
    "tenants/alder-bank/usage": "Paid",
    "tenants/alder-bank/access": "No access policies yet",
    "tenants/alder-bank/history": "alder-bank is a",
    defaults: "rate_limit_bytes",
    "default-rules": "No rule groups",
    "tenants/alder-bank/rule-groups": "No rule groups",
    nodes: "1 node",
    usage: "Alder Bank",
    "usage?by=team": "discovery",
    "usage?by=team&of=discovery": "Alder Bank",
    "rate-cards": "standard-eu",
    "rate-cards/standard-eu": "would be",
    licences: "nothing is restricted",
    access: "No access policies yet",
    "access?tab=tokens": "No tokens yet",
    "access?tab=issuers": "No issuers yet",
    "access?tab=refused": "No rejected requests",
    history: "Compare",
    "history?from=1": "New",
    "signed-in": "was not started in this tab",
    nowhere: "Page not found",
  };
  for (const [path, says] of Object.entries(pages))
    await test.step(path, async () => {
      await page.goto(takt.console + path);
      await expect(page.getByText(says).first()).toBeVisible();
      expect(await accessibilityViolations(page)).toEqual([]);
    });

  await test.step("usage has a forecast, and is ordered by its heads", async () => {
    await replaceForecasts(page, { "alder-bank": 123_450_000n });
    await page.goto(`${takt.console}usage`);
    await page.getByRole("button", { name: "Tenant", exact: true }).click();
    const first = page.getByRole("row").nth(1).getByRole("cell");
    await expect(first.first()).toContainText("Alder Bank");
    await expect(first.nth(3)).toHaveText("EUR 123.45");
    await expect(
      page
        .getByRole("row", { name: /Baltic Logistics/ })
        .getByRole("cell")
        .nth(3),
    ).toHaveText("");
    await page.unrouteAll({ behavior: "wait" });
  });

  const overrides = createClient(OverridesService, adminTransport(takt.url, takt.token));
  const scope = { scope: { case: "tenant", value: "alder-bank" } } as const;
  const { outcome } = await overrides.changeOverrides({ scope, set: { "budget.amount": "1000000" } });
  await test.step("a tenant has a budget of its own, which a default does not reach", async () => {
    await page.goto(`${takt.console}tenants/alder-bank/usage`);
    await expect(page.getByRole("row", { name: /EUR 1.00 .*over/ })).toBeVisible();
    await page.goto(`${takt.console}defaults?q=budget.amount`);
    await page.getByRole("button", { name: "Change", exact: true }).click();
    await expect(page.getByText("This change affects 7 of 8 tenants.")).toBeVisible();
  });

  await test.step("at a revision, what exists only for now is no error", async () => {
    await page.goto(`${takt.console}rate-cards/standard-eu?at=${outcome?.revision}`);
    await expect(page.getByRole("row", { name: /Alder Bank/ })).toBeVisible();
    await expect(page.getByText("would be")).toBeHidden();
    for (const name of ["Control plane", "Licences", "Sampling", "Usage"]) {
      await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name }).click();
      await expect(page.getByRole("heading", { name, level: 1 })).toBeVisible();
      await expect(page.getByText("Not available for past revisions")).toBeVisible();
      await expect(page.getByRole("alert")).toHaveCount(0);
    }
    await page.getByRole("link", { name: /Alder Bank/ }).click();
    await expect(page.getByText("Not available for past revisions")).toHaveCount(2);
  });
});

test("a token is shown once, opens what its policy allows, and no more once it is revoked", async ({
  browser,
  page,
  start,
}) => {
  const takt = await start("");
  await page.goto(`${takt.console}access`);
  await page.getByLabel("Token", { exact: true }).fill(takt.token);
  expect(await accessibilityViolations(page)).toEqual([]);
  await page.getByRole("button", { name: "Sign in" }).click();
  await page.getByRole("button", { name: "Create policy" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("ID", { exact: true }).fill("lookers");
  await dialog.getByRole("checkbox", { name: /control:read/ }).check();
  await dialog.getByLabel("Tenant", { exact: true }).fill("*");
  expect(await accessibilityViolations(page)).toEqual([]);
  await dialog.getByRole("button", { name: "Create policy" }).click();
  await expect(page.getByText("May read everything on the control plane")).toBeVisible();

  await page.getByRole("button", { name: "Tokens" }).click();
  await page.getByRole("button", { name: "Create token" }).click();
  await dialog.getByLabel("ID", { exact: true }).fill("ada");
  await dialog.getByRole("button", { name: "Create token" }).click();
  const secret = await page.getByRole("region", { name: "New token" }).getByRole("status").textContent();

  await page.getByRole("button", { name: "Sign out" }).click();
  await page.getByLabel("Token", { exact: true }).fill(secret ?? "");
  await page.getByRole("button", { name: "Sign in" }).click();
  await expect(page.getByText("token:ada")).toBeVisible();
  await expect(page.getByRole("button", { name: "Create token" })).toBeDisabled();

  expect(await page.context().cookies()).toEqual([]);
  const { headers } = await fetch(`${takt.url}/console/`);
  expect(headers.get("content-security-policy")).toMatch(/^default-src 'self';.*frame-ancestors 'none'/);

  // Another browser, because the tabs of one browser share a sign-in.
  const admin = await browser.newPage();
  await admin.goto(`${takt.console}access?tab=tokens`);
  await admin.getByLabel("Token", { exact: true }).fill(takt.token);
  await admin.getByRole("button", { name: "Sign in" }).click();
  await admin.getByRole("row", { name: /ada/ }).getByRole("button", { name: "Revoke" }).click();
  await admin.getByRole("dialog").getByRole("button", { name: "Revoke token" }).click();
  await expect(page.getByText("Your token is invalid or has expired. Sign in again.")).toBeVisible();
  await admin.close();
});

test("costs follow what is used, without a reload", async ({ page, start }) => {
  const takt = await start();
  await seed(takt.url, takt.token, 8);
  await page.goto(`${takt.console}usage`);
  const row = page.getByRole("row", { name: /Alder Bank/ });
  await expect(row).toContainText(/\d\.\d\d/);
  await expect(page.getByText(/^Revision/)).toBeVisible();
  const usedAt = BigInt(Date.now()) * 1_000_000n;
  const ranges = [{ tenant: "alder-bank", dimension: "received_bytes", quantity: 9n * 10n ** 15n, usedAt, to: 1n }];
  await createClient(UsageService, adminTransport(takt.url, takt.token)).postUsage({
    source: "flood",
    epoch: 1n,
    ranges,
  });
  await expect(row).toContainText("PB");
});

test("terms that are being written outlast a report of usage, and not other terms", async ({ page, start }) => {
  const takt = await start();
  await seed(takt.url, takt.token, 8);
  const [tenant, admin] = ["alder-bank", adminTransport(takt.url, takt.token)];
  await page.goto(`${takt.console}accounts/${tenant}`);
  await expect(page.getByText(/^Revision/)).toBeVisible();
  await page.getByRole("button", { name: "Set terms" }).click();
  const form = page.getByRole("dialog");
  const usedAt = BigInt(Date.now()) * 1_000_000n;
  const ranges = [{ tenant, dimension: "received_bytes", quantity: 9n * 10n ** 15n, usedAt, to: 1n }];
  await createClient(UsageService, admin).postUsage({ source: "flood", epoch: 1n, ranges });
  await expect(page.locator("main")).toContainText("PB");
  await form.getByLabel("Tax (%)").fill("7");
  await expect(form.getByRole("button", { name: "Set terms" })).toBeEnabled();
  const terms = { card: "standard-eu", taxPpm: 50_000 };
  await createClient(BillingService, admin).setTerms({ tenant, from: lastMonths(1)[0] ?? "", terms });
  await expect(form.getByRole("alert")).toContainText("read it again");
});
