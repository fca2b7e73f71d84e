import { createClient } from "@connectrpc/connect";
import { BillingService } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { PriceScheme } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import { createToken, readAttributeRules, settleSettings, signIn, WITH_AUTHENTICATION } from "./platformTeam";
import { seed } from "./seed";
import { expect, type Takt, test } from "./server";
import { sendGrowingTraffic } from "./volumeTraffic";

/** Creates the tenant `shop`, which pays EUR 1 for each received megabyte, and whose volume has tripled. */
async function createGrowingTenant(takt: Takt) {
  const admin = adminTransport(takt.url, takt.token);
  const billing = createClient(BillingService, admin);
  const from = new Date().toISOString().slice(0, 7);
  const tiers = [{ unitPrice: 1_000_000n }];
  const ingest = { dimension: "received_bytes", unit: 1_000_000n, scheme: PriceScheme.GRADUATED, tiers };
  await createClient(TenantService, admin).createTenant({ tenant: "shop" });
  await billing.updateRateCard({ card: "by-megabyte", currency: "EUR", from, list: { prices: { ingest } } });
  await billing.setTerms({ tenant: "shop", from, terms: { card: "by-megabyte" } });

  const token = await createToken(takt, "app", ["traces:write", "traces:read"], "shop");
  await settleSettings(takt);
  await sendGrowingTraffic(takt, "shop", token, 3);
  return token;
}

test("an admin goes from a jump in the bill to an applied remedy in three steps", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  await seed(takt.url, takt.token, 30);
  const traceToken = await createGrowingTenant(takt);
  const admin = adminTransport(takt.url, takt.token);
  const summary = page.getByRole("region", { name: "Largest change" });
  const dialog = page.getByRole("dialog");

  await test.step("a token that cannot read traces sees the change without names", async () => {
    await signIn(page, takt, "tenants/shop/usage");
    await expect(summary).toContainText(/^Volume has tripled since \w+ \d\d:\d\d UTC, because a service added an attr/);
    await expect(page.getByRole("img", { name: "Bytes received per hour" })).toBeVisible();
    await expect(page.getByRole("main")).not.toContainText("checkout");

    await page.getByRole("button", { name: "Add a token" }).click();
    await page.getByRole("region", { name: "Trace access" }).getByRole("textbox").fill(traceToken);
    await page.keyboard.press("Enter");
    await expect(summary).toContainText(/because checkout 3\.2 added http\.request\.body \(6\d % of all bytes\)/);
    expect(await accessibilityViolations(page)).toEqual([]);
  });

  await test.step("open the remedies, choose one, and apply it", async () => {
    await summary.getByRole("button", { name: "Show remedies" }).click();
    // The attribute has 1,179 bytes in each of the 43,200 minutes of a month.
    await dialog.getByRole("radio", { name: /^Drop http\.request\.body Saves about EUR (49|5[012])\.\d\d/ }).check();
    expect(await accessibilityViolations(page)).toEqual([]);
    await dialog.getByRole("button", { name: "Apply remedy" }).click();
    await expect(summary).toContainText("Remedy applied to new spans");

    expect(await readAttributeRules(takt, "shop")).toEqual([
      { name: "drop-http.request.body", action: "drop", keys: ["http.request.body"] },
    ]);
  });

  await test.step("a sampling remedy says why it saves no money, and keeps the other traces", async () => {
    await page.getByRole("button", { name: "By service" }).click();
    await page.getByRole("button", { name: "Reduce stock" }).click();
    await expect(dialog).toContainText("The rate card charges for received bytes, which sampling does not reduce.");
    await dialog.getByRole("radio", { name: /^Drop the traces through stock/ }).check();
    await dialog.getByRole("button", { name: "Apply remedy" }).click();
    await expect(dialog).toBeHidden();

    const { policies } = await createClient(PolicyService, admin).listPolicies({ tenant: "shop" });
    expect(policies.map(({ spec }) => spec?.name)).toEqual(["drop stock", "keep-the-rest"]);
  });
});
