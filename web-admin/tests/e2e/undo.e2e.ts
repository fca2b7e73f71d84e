import { createClient } from "@connectrpc/connect";
import type { Page } from "@playwright/test";
import { TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { scopeOf } from "../../src/api/scope";
import { lastMonths } from "../../src/format/period";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import {
  createAttributeRules,
  createLead,
  createToken,
  readAttributeRules,
  settleSettings,
  signIn,
  WITH_AUTHENTICATION,
} from "./platformTeam";
import { expect, type startServer, test } from "./server";
import { sendTrace } from "./spans";

const RATE_LIMIT = "ingestion.rate_limit_bytes";
const EMAIL_RULE = { name: "email", action: "mask", detect: "email" };

/** Starts a server with the tenant `shop`, which has no settings yet. */
async function startShop(start: typeof startServer) {
  const takt = await start(WITH_AUTHENTICATION);
  const admin = adminTransport(takt.url, takt.token);
  await createClient(TenantService, admin).createTenant({ tenant: "shop" });

  const overrides = createClient(OverridesService, admin);
  const scope = scopeOf("shop");
  return {
    takt,
    admin,
    setLimit: (name: string, value: string) => overrides.changeOverrides({ scope, set: { [name]: value } }),
    readLimits: async () => (await overrides.getOverrides({ scope })).overrides?.fields,
  };
}

const historyRow = (page: Page, text: string | RegExp) => page.getByRole("row").filter({ hasText: text });
const undoButton = (page: Page, text: string | RegExp) =>
  historyRow(page, text).getByRole("button", { name: "Undo this change" });

async function confirmUndo(page: Page) {
  await page.getByRole("dialog").getByRole("button", { name: "Undo change" }).click();
  await expect(page.getByRole("dialog")).toBeHidden();
}

test("undoing a tenant's first limit keeps its later limits and rules", async ({ page, start }) => {
  const { takt, setLimit, readLimits } = await startShop(start);
  await setLimit(RATE_LIMIT, "80MB");
  await setLimit("ingestion.rate_limit_spans", "500");
  await createAttributeRules(takt, "shop", EMAIL_RULE);
  const dialog = page.getByRole("dialog");

  await signIn(page, takt, "tenants/shop/history");
  await undoButton(page, "80 MB per second").click();
  await expect(dialog.getByRole("listitem")).toHaveText([/ingestion\.rate_limit_bytes.* is deleted/]);
  expect(await accessibilityViolations(page)).toEqual([]);
  expect(await readLimits()).toHaveProperty([RATE_LIMIT], "80000000");

  await confirmUndo(page);
  expect(await readLimits()).toEqual({ "ingestion.rate_limit_spans": "500" });
  expect(await readAttributeRules(takt, "shop")).toEqual([EMAIL_RULE]);
  await expect(historyRow(page, "80 MB per second")).toContainText("Already undone");
  await expect(undoButton(page, "80 MB per second")).toBeDisabled();

  await test.step("an undo can be undone", async () => {
    await undoButton(page, /rate_limit_bytes.* is deleted/).click();
    await confirmUndo(page);
    expect(await readLimits()).toHaveProperty([RATE_LIMIT], "80000000");
  });
});

test("undoing a tenant's first masking rule warns that values are no longer masked", async ({ page, start }) => {
  const { takt, setLimit, readLimits } = await startShop(start);
  const token = await createToken(takt, "app", ["traces:write", "traces:read"], "shop");
  const storeTrace = async (number: number) => {
    await settleSettings(takt);
    const spans = [{ name: "GET /", attributes: { user: "ada@example.com" } }];
    const id = await sendTrace(takt.otlp, number, spans, undefined, "shop", token);
    return (await fetch(`${takt.url}/api/v2/traces/${id}`, { headers: { authorization: `Bearer ${token}` } })).text();
  };
  const dialog = page.getByRole("dialog");
  const emails = page.getByRole("switch", { name: "E-mail addresses" });

  await signIn(page, takt, "tenants/shop/attribute-rules");
  await emails.click();
  await dialog.getByRole("button", { name: "Turn on masking" }).click();
  await expect(emails).toBeChecked();
  await setLimit(RATE_LIMIT, "80MB");
  expect(await storeTrace(1)).toContain("[email]");

  await page.getByRole("link", { name: "History and undo" }).click();
  await undoButton(page, "Attribute rule email of shop is created").click();
  await expect(dialog.getByRole("listitem")).toHaveText(["Attribute rule email of shop is deleted"]);
  await expect(dialog.getByRole("region", { name: "Warnings" })).toContainText("no longer masked");
  await confirmUndo(page);

  expect(await storeTrace(2)).toContain("ada@example.com");
  expect(await readLimits()).toEqual({ [RATE_LIMIT]: "80000000" });
  await page.getByRole("link", { name: "Attribute rules" }).click();
  await expect(emails).not.toBeChecked();
});

test("a rate card is never overwritten by a new one, and its prices and creation can be undone", async ({
  page,
  start,
}) => {
  const { takt, admin } = await startShop(start);
  const billing = createClient(BillingService, admin);
  const [from = ""] = lastMonths(1);
  const card = { card: "standard", currency: "EUR", from };
  await billing.createRateCard({ ...card, list: { minimum: 10_000_000n } });
  await billing.updateRateCard({ ...card, list: { minimum: 99_000_000n } });
  const minimums = async () =>
    (await billing.listRateCards({})).cards.flatMap(({ prices }) => prices.map(({ list }) => list?.minimum));
  const dialog = page.getByRole("dialog");

  await signIn(page, takt, "rate-cards");
  await page.getByRole("button", { name: "Copy", exact: true }).click();
  await dialog.getByLabel("Name", { exact: true }).fill("standard");
  await expect(dialog.getByRole("alert")).toContainText("already exists");
  await expect(dialog.getByRole("button", { name: "Create rate card" })).toBeDisabled();

  await page.goto(`${takt.console}history?about=money`);
  const undoButtons = undoButton(page, "standard");
  await expect(undoButtons).toHaveCount(2);
  await undoButtons.first().click();
  await confirmUndo(page);
  expect(await minimums()).toEqual([10_000_000n]);

  await expect(undoButtons).toHaveCount(3);
  await undoButtons.last().click();
  await expect(dialog).toContainText("Rate card standard is deleted");
  await confirmUndo(page);
  expect((await billing.listRateCards({})).cards).toEqual([]);
});

test("a conflict names the later change, and ends when that change is undone", async ({ page, start }) => {
  const { takt, setLimit, readLimits } = await startShop(start);
  await setLimit(RATE_LIMIT, "80MB");
  const { outcome } = await setLimit(RATE_LIMIT, "100MB");
  await setLimit("ingestion.rate_limit_spans", "500");
  const dialog = page.getByRole("dialog");

  await signIn(page, takt, "history?tenant=shop");
  await expect(historyRow(page, "80 MB per second")).toContainText("Later changes conflict");
  await undoButton(page, "80 MB per second").click();
  await expect(dialog.getByRole("list", { name: "Conflicting changes" }).getByRole("listitem")).toHaveText([
    new RegExp(`^Revision ${outcome?.revision}, by .*100 MB per second`),
  ]);
  await expect(dialog.getByRole("button", { name: "Undo change" })).toBeDisabled();
  expect(await accessibilityViolations(page)).toEqual([]);
  await dialog.getByRole("button", { name: "Cancel" }).click();

  await undoButton(page, "100 MB per second").click();
  await confirmUndo(page);
  await expect(undoButton(page, "80 MB per second")).toHaveCount(2);
  await undoButton(page, "80 MB per second").last().click();
  await confirmUndo(page);
  expect(await readLimits()).toEqual({ "ingestion.rate_limit_spans": "500" });
});

test("a lead sees who revoked a token, and cannot undo what an operator has set", async ({ page, start }) => {
  const { takt, admin, setLimit } = await startShop(start);
  await createClient(TenantService, admin).createTenant({ tenant: "bank" });
  await createToken(takt, "checkout", ["traces:write"], "shop");
  await createToken(takt, "neighbour", ["traces:write"], "bank");
  await createClient(TokenService, admin).revokeToken({ name: "checkout", reason: "leaked" });
  await setLimit(RATE_LIMIT, "80MB");
  await createAttributeRules(takt, "shop", EMAIL_RULE);
  const dialog = page.getByRole("dialog");

  await signIn(page, takt, "tenants/shop/history?about=access", await createLead(takt, "shop"));
  await expect(historyRow(page, "Access policy checkout allows")).toBeVisible();
  await expect(historyRow(page, "Token checkout is created")).toBeVisible();
  await expect(page.getByRole("main")).not.toContainText("neighbour");

  const revocation = historyRow(page, "Token checkout is revoked");
  await expect(revocation).toContainText("127.0.0.1");
  await expect(revocation).toContainText(/Cannot be undone\..*Create a new token/);
  await expect(undoButton(page, "Token checkout is revoked")).toBeDisabled();
  expect(await accessibilityViolations(page)).toEqual([]);

  await page.getByRole("button", { name: "All except jobs" }).click();
  for (const change of ["80 MB per second", "Attribute rule email of shop is created"]) {
    await undoButton(page, change).click();
    await expect(dialog.getByRole("alert")).toContainText("team lead cannot");
    await expect(dialog.getByRole("button", { name: "Undo change" })).toBeDisabled();
    await dialog.getByRole("button", { name: "Cancel" }).click();
  }
});
