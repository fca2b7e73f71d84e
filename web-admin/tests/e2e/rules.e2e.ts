import { create, toBinary } from "@bufbuild/protobuf";
import { createClient } from "@connectrpc/connect";
import { encodeEnvelope } from "@connectrpc/connect/protocol";
import { GetAttentionResponseSchema } from "takt-admin/gen/takt/admin/v1/attention_pb";
import { AttributeRuleService, RuleGroupService } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { TenantService } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { scopeOf } from "../../src/api/scope";
import { accessibilityViolations } from "./accessibility";
import { adminTransport } from "./admin";
import { createAttributeRules, readAttributeRules, signIn, WITH_AUTHENTICATION } from "./platformTeam";
import { expect, test } from "./server";

const scope = scopeOf("shop");

const group = (name: string, alert: string) =>
  JSON.stringify({ name, rules: [{ alert, expr: "{ status = error } | rate() > 1" }] });

test("a default rule applies beside a tenant's own, until an operator exempts the tenant", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  const admin = adminTransport(takt.url, takt.token);
  await createClient(TenantService, admin).createTenant({ tenant: "shop" });
  const bodies = { name: "bodies", action: "drop", keys: ["http.request.body"] };
  await createAttributeRules(takt, "shop", bodies);
  const list = () => createClient(AttributeRuleService, admin).listAttributeRules({ scope });
  const dialog = page.getByRole("dialog");
  const cards = page.getByRole("switch", { name: "Card numbers" });
  const inherited = page.getByRole("table", { name: "Default rules" }).getByRole("row", { name: /^card/ });

  await signIn(page, takt, "default-rules");
  await cards.click();
  await dialog.getByRole("button", { name: "Turn on masking" }).click();
  await expect(cards).toBeChecked();

  await page.goto(`${takt.console}tenants/shop/attribute-rules`);
  await expect(cards).toBeChecked();
  await expect(inherited).toContainText("Applies");
  await inherited.getByRole("button", { name: "Exempt" }).click();
  await expect(dialog.getByRole("region", { name: "Warnings" })).toContainText("no longer masked");
  await dialog.getByRole("button", { name: "Exempt" }).click();
  await expect(cards).not.toBeChecked();
  await expect(inherited).toContainText("Mask card numbers everywhere.");
  expect(await accessibilityViolations(page)).toEqual([]);
  const exempted = await list();
  expect(exempted.effective.map(({ name }) => name)).toEqual(["bodies"]);

  await inherited.getByRole("button", { name: "End exemption" }).click();
  await dialog.getByRole("button", { name: "End exemption" }).click();
  await expect(cards).toBeChecked();
  expect((await list()).effective.map(({ name }) => name)).toEqual(["card", "bodies"]);

  await test.step("a new rule does not replace one of the same name", async () => {
    await page.getByRole("button", { name: "Add rule" }).click();
    await dialog.getByLabel("Name", { exact: true }).fill("bodies");
    await dialog.getByLabel("Keys", { exact: true }).fill("http.response.body");
    await expect(dialog.getByRole("alert")).toContainText("already exists");
    await expect(dialog.getByRole("button", { name: "Add rule" })).toBeDisabled();
    expect(await readAttributeRules(takt, "shop")).toEqual([bodies]);
  });

  await test.step("a past revision shows the exemption of that time", async () => {
    await page.goto(`${takt.console}tenants/shop/attribute-rules?at=${exempted.inheritance?.version}`);
    await expect(inherited.getByRole("button", { name: "End exemption" })).toBeDisabled();
    await expect(page.getByRole("row", { name: /^bodies/ })).toBeVisible();
  });
});

test("two people edit different rule groups, and a deletion names the alerts that stop", async ({ page, start }) => {
  const takt = await start(WITH_AUTHENTICATION);
  const admin = adminTransport(takt.url, takt.token);
  await createClient(TenantService, admin).createTenant({ tenant: "shop" });
  const groups = createClient(RuleGroupService, admin);
  await groups.createRuleGroup({ scope: scopeOf(undefined), definition: group("platform", "Outage") });
  await groups.replaceRuleGroups({ scope, definitions: [group("payments", "Declined")] });
  const dialog = page.getByRole("dialog");
  const definition = dialog.getByRole("textbox", { name: "Definition" });
  const rows = page.getByRole("table", { name: "Rule groups" }).locator("tbody tr");
  const checkout = rows.filter({ hasText: "checkout" });

  await signIn(page, takt, "tenants/shop/rule-groups");
  await page.getByRole("button", { name: "Add group" }).click();
  await definition.fill(group("payments", "Errors"));
  await expect(dialog.getByRole("alert")).toContainText("already exists");
  await definition.fill(group("checkout", "Errors"));
  await dialog.getByRole("button", { name: "Add group" }).click();
  await expect(dialog).toBeHidden();

  await checkout.getByRole("button", { name: "Edit" }).click();
  await definition.fill(group("payments", "Failures"));
  await expect(dialog.getByRole("alert")).toContainText("A group keeps its name");
  await definition.fill(group("checkout", "Failures"));
  await groups.updateRuleGroup({ scope, definition: group("payments", "Refunds") });
  expect(await accessibilityViolations(page)).toEqual([]);
  await dialog.getByRole("button", { name: "Save group" }).click();
  await expect(rows).toHaveText([/^checkout.*Failures/, /^payments.*Refunds/]);

  await checkout.getByRole("button", { name: "Delete" }).click();
  await expect(dialog.getByRole("region", { name: "Warnings" })).toContainText(/Alerts that stop.*Failures/);
  await expect(dialog.getByRole("listitem")).toHaveText(["Rule group checkout of shop is deleted"]);
  await dialog.getByRole("button", { name: "Delete group" }).click();
  await expect(dialog).toBeHidden();

  await page.getByRole("button", { name: "Inherit groups" }).click();
  await dialog.getByRole("button", { name: "Inherit groups" }).click();
  await expect(rows).toHaveText([/^payments.*Refunds/, /^platform.*Outage.*Default rules/]);
});

test("Attention leads to the rules that a tenant has gained", async ({ page, takt }) => {
  await createClient(TenantService, adminTransport(takt.url, takt.token)).createTenant({ tenant: "upgraded" });
  // Only the upgrade of a store of release 0.3.0 creates this entry.
  const subject = { resource: Resource.ATTRIBUTE_RULE, tenant: "upgraded" };
  const needs = [{ subject, what: "Tenant upgraded has gained default attribute rules", why: "upgraded (card)" }];
  const message = toBinary(GetAttentionResponseSchema, create(GetAttentionResponseSchema, { needs }));
  const trailer = encodeEnvelope(0x80, Buffer.from("grpc-status: 0\r\n"));
  const body = Buffer.concat([encodeEnvelope(0, message), trailer]);
  await page.route("**/GetAttention", (route) => route.fulfill({ contentType: "application/grpc-web+proto", body }));
  const dialog = page.getByRole("dialog");

  await page.goto("attention");
  await page.getByRole("button", { name: "Acknowledge" }).click();
  await expect(dialog.getByRole("heading")).toHaveText("Acknowledge the rules that upgraded has gained");
  await expect(dialog).toContainText("No changes.");
  await dialog.getByRole("button", { name: "Cancel" }).click();
  await page.getByRole("link", { name: "View rules" }).click();
  await expect(page).toHaveURL(/tenants\/upgraded\/attribute-rules$/);
});
