import { createClient } from "@connectrpc/connect";
import { TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import {
  createAttributeRules,
  createLead,
  createToken,
  readAttributeRules,
  sendBatch,
  settleSettings,
  signIn,
  WITH_AUTHENTICATION,
} from "./platformTeam";
import { seed } from "./seed";
import { expect, test } from "./server";

const TENANT = "alder-bank";

test("a team lead finds and replaces a leaked token", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  await seed(takt.url, takt.token, 30);
  const lead = await createLead(takt, TENANT);
  const leaked = await createToken(takt, "checkout", ["traces:write"], TENANT);
  await createToken(takt, "auditor", ["queries:audit"], TENANT);
  await createToken(takt, "neighbour", ["traces:write"], "delta-retail");
  await settleSettings(takt);
  await sendBatch(takt, TENANT, leaked, 1);
  const dialog = page.getByRole("dialog");
  const rows = page.getByRole("table", { name: "Tokens" }).locator("tbody tr");
  const search = page.getByLabel("Name, policy or leaked secret");

  await test.step("the lead sees one tenant and its tokens", async () => {
    await signIn(page, takt, "tenants", lead);
    await expect(page.getByRole("row")).toHaveText([/Tenant/, /Alder Bank/]);
    await page.getByRole("row", { name: /Alder Bank/ }).click();
    await page.getByRole("main").getByRole("link", { name: "Access" }).click();
    await expect(rows).toHaveText([/^auditor.*Never/, /^checkout/, /^lead/]);
    await page.getByRole("button", { name: "By last use" }).click();
    await expect(rows).toHaveText([/^checkout/, /^lead/, /^auditor/]);
    await expect(page.getByRole("main")).not.toContainText("neighbour");
  });

  await test.step("a stronger token cannot be replaced", async () => {
    await search.fill("AUDIT");
    await expect(rows).toHaveCount(1);
    await rows.getByRole("button", { name: "Replace" }).click();
    await expect(dialog.getByRole("alert")).toContainText("queries:audit");
    await dialog.getByRole("button", { name: "Cancel" }).click();
  });

  await search.fill(`OTEL_EXPORTER_OTLP_HEADERS=authorization=Bearer%20${leaked}`);
  await expect(search).toHaveValue(leaked.slice(0, 12));
  await expect(rows).toHaveText([/^checkout/]);
  await rows.getByRole("button", { name: "Replace" }).click();
  await expect(dialog.getByLabel("Expires (UTC)")).not.toHaveValue("");
  await dialog.getByRole("button", { name: "Create token" }).click();
  const banner = page.getByRole("region", { name: "New token" });
  const secret = await banner.getByText(/^takt_/).innerText();
  await banner.getByRole("button", { name: "Revoke old token" }).click();
  await dialog.getByLabel("Reason").fill("leaked in a log");
  await dialog.getByRole("button", { name: "Revoke token" }).click();
  await expect(banner).toContainText("The old token checkout is revoked.");
  expect(await accessibilityViolations(page)).toEqual([]);

  await settleSettings(takt);
  await sendBatch(takt, TENANT, secret, 1);
  await expect(sendBatch(takt, TENANT, leaked, 1)).rejects.toThrow("401");
  const tokens = createClient(TokenService, adminTransport(takt.url, takt.token));
  expect((await tokens.getToken({ name: "checkout-2" })).token?.policy).toBe("checkout");
});

test("a team lead changes the budget and attribute rules, but no other limit", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  await seed(takt.url, takt.token, 4);
  const overrides = createClient(OverridesService, adminTransport(takt.url, takt.token));
  await createAttributeRules(takt, undefined, { name: "card", action: "mask", detect: "card" });
  await createAttributeRules(takt, TENANT, { name: "bodies", action: "drop", keys: ["http.request.body"] });
  await overrides.changeOverrides({
    scope: { scope: { case: "defaults", value: true } },
    set: { "ingestion.rate_limit_bytes": "7MB" },
  });
  const dialog = page.getByRole("dialog");

  await signIn(page, takt, `tenants/${TENANT}/limits`, await createLead(takt, TENANT));
  const limit = page.getByRole("row", { name: /^ingestion\.\s?rate_limit_bytes/ });
  await expect(limit).toContainText("7 MB/s");
  await expect(limit.getByRole("button", { name: "Change" })).toBeDisabled();

  await page.getByRole("main").getByRole("link", { name: "Usage" }).click();
  await page.getByRole("link", { name: "Change budgets" }).click();
  await page
    .getByRole("row", { name: /^budget\.\s?amount/ })
    .getByRole("button", { name: "Change" })
    .click();
  await dialog.getByRole("textbox").fill("200");
  await dialog.getByRole("button", { name: "Set limit" }).click();
  await expect(dialog).toBeHidden();

  await page.getByRole("link", { name: "Attribute rules" }).click();
  const cards = page.getByRole("switch", { name: "Card numbers" });
  await expect(cards).toBeChecked();
  await expect(cards).toBeDisabled();
  await expect(page.getByRole("table", { name: "Default rules" }).getByRole("button")).toBeDisabled();
  const bodies = page.getByRole("row", { name: /^bodies/ });
  await expect(bodies).toContainText("Operator");
  for (const name of ["Edit", "Delete"]) await expect(bodies.getByRole("button", { name })).toBeDisabled();

  const emails = page.getByRole("switch", { name: "E-mail addresses" });
  await emails.click();
  await dialog.getByRole("button", { name: "Turn on masking" }).click();
  await expect(page.getByRole("row").filter({ has: emails })).toContainText("Team lead");
  await expect(emails).toBeEnabled();
  expect(await accessibilityViolations(page)).toEqual([]);

  const stored = await overrides.getOverrides({ scope: { scope: { case: "tenant", value: TENANT } } });
  expect(stored.overrides?.fields).toEqual({ "budget.amount": "200000000" });
  expect(await readAttributeRules(takt, TENANT)).toMatchObject([{ name: "bodies" }, { name: "email" }]);
});

test("a team lead replaces their own token, and keeps its secret and the session", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  await createClient(TenantService, adminTransport(takt.url, takt.token)).createTenant({ tenant: TENANT });
  await signIn(page, takt, `tenants/${TENANT}/access`, await createLead(takt, TENANT));
  const dialog = page.getByRole("dialog");
  const banner = page.getByRole("region", { name: "New token" });

  await page.getByRole("button", { name: "Replace" }).click();
  await dialog.getByRole("button", { name: "Create token" }).click();
  const secret = await banner.getByText(/^takt_/).innerText();
  await banner.getByRole("button", { name: "Revoke old token" }).click();
  await expect(dialog).toContainText("you stay signed in");
  await dialog.getByRole("button", { name: "Revoke token" }).click();
  await expect(banner).toContainText("The old token lead is revoked.");
  await expect(banner).toContainText(secret);

  await page.reload();
  await expect(page.getByRole("row", { name: /^lead-2/ })).toBeVisible();
});

test("a team lead sees the policies and tokens of a past revision", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  const admin = adminTransport(takt.url, takt.token);
  await createToken(takt, "earlier", ["traces:write"], TENANT);
  const { outcome } = await createClient(TenantService, admin).createTenant({ tenant: TENANT });

  await signIn(page, takt, `tenants/${TENANT}/access?at=${outcome?.revision}`, await createLead(takt, TENANT));
  for (const name of ["Access policies", "Tokens"])
    await expect(page.getByRole("table", { name }).locator("tbody tr")).toHaveText([/^earlier/]);
});

test("a team lead sees the limits of a past revision, including the inherited ones", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  const admin = adminTransport(takt.url, takt.token);
  await createClient(TenantService, admin).createTenant({ tenant: TENANT });
  const setDefaultRate = (rate: string) =>
    createClient(OverridesService, admin).changeOverrides({
      scope: { scope: { case: "defaults", value: true } },
      set: { "ingestion.rate_limit_bytes": rate },
    });
  const { outcome } = await setDefaultRate("7MB");
  await setDefaultRate("9MB");

  await signIn(page, takt, `tenants/${TENANT}/limits?at=${outcome?.revision}`, await createLead(takt, TENANT));
  await expect(page.getByRole("row", { name: /^ingestion\.\s?rate_limit_bytes/ })).toContainText("7 MB");
});
