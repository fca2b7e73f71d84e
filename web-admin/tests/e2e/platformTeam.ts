import { createClient } from "@connectrpc/connect";
import { expect, type Page } from "@playwright/test";
import { AccessPolicyService, TokenService } from "takt-admin/gen/takt/admin/v1/access_pb";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { AttributeRuleService } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { scopeOf } from "../../src/api/scope";
import { adminTransport } from "./admin";
import type { Takt } from "./server";
import { sendTraces } from "./spans";

/** The configuration of a platform team's server, on which the admin token cannot read traces. */
export const WITH_AUTHENTICATION = "auth: required\nmultitenancy: { enabled: true }";

export async function signIn(page: Page, takt: Takt, path: string, token = takt.token) {
  await page.goto(takt.console + path);
  await page.getByLabel("Token", { exact: true }).fill(token);
  await page.keyboard.press("Enter");
  await expect(page.getByRole("button", { name: "Sign out" })).toBeVisible();
}

/** Creates an access policy and a token, both called `name`. Returns the secret. */
export async function createToken(takt: Takt, name: string, scopes: string[], tenant: string) {
  const admin = adminTransport(takt.url, takt.token);
  await createClient(AccessPolicyService, admin).createAccessPolicy({ name, spec: { scopes, realms: [{ tenant }] } });
  const { secret } = await createClient(TokenService, admin).createToken({ name, policy: name });
  return secret;
}

/** Creates the token `lead` for a tenant's team lead. It expires in 90 days. */
export async function createLead(takt: Takt, tenant: string) {
  const admin = adminTransport(takt.url, takt.token);
  const spec = { scopes: ["tenant:lead", "traces:read", "traces:write"], realms: [{ tenant }] };
  await createClient(AccessPolicyService, admin).createAccessPolicy({ name: "lead", spec });
  const expiresAt = BigInt(Date.now() + 90 * 86_400_000) * 1_000_000n;
  const { secret } = await createClient(TokenService, admin).createToken({ name: "lead", policy: "lead", expiresAt });
  return secret;
}

const statusTokens = new WeakMap<Takt, string>();

/** Waits until the data plane has all settings. The admin token may not read the status, so this creates a token. */
export async function settleSettings(takt: Takt) {
  const token = statusTokens.get(takt) ?? (await createToken(takt, "status", ["control:read"], "*"));
  statusTokens.set(takt, token);
  // The first attempt can come before the token itself has reached the data plane.
  await expect(() => takt.settle("settings", token)).toPass();
}

export async function setLimits(takt: Takt, tenant: string, set: Record<string, string>) {
  const overrides = createClient(OverridesService, adminTransport(takt.url, takt.token));
  await overrides.changeOverrides({ scope: scopeOf(tenant), set });
  await settleSettings(takt);
}

/** Creates attribute rules as an operator, for `tenant` or as defaults. */
export async function createAttributeRules(takt: Takt, tenant: string | undefined, ...rules: object[]) {
  const client = createClient(AttributeRuleService, adminTransport(takt.url, takt.token));
  for (const rule of rules)
    await client.createAttributeRule({ scope: scopeOf(tenant), definition: JSON.stringify(rule) });
}

/** Returns the definitions of the attribute rules that are set for `tenant`, sorted by name. */
export async function readAttributeRules(takt: Takt, tenant: string): Promise<unknown[]> {
  const client = createClient(AttributeRuleService, adminTransport(takt.url, takt.token));
  const { rules } = await client.listAttributeRules({ scope: scopeOf(tenant) });
  return rules.map(({ definition }) => JSON.parse(definition));
}

let lastTraceId = 0;

/** Sends one request with `count` traces of one span each. */
export function sendBatch(takt: Takt, tenant: string, token: string, count: number) {
  const spans = [{ name: "GET /orders" }];
  const traces = Array.from({ length: count }, () => ({ id: ++lastTraceId, spans, began: Date.now() - 5_000 }));
  return sendTraces(takt.otlp, traces, tenant, token);
}

/** Gives the tenants of `seed` some trouble: `delta-retail` is throttled, and `cobalt-pharma` is over its budget. */
export async function createTrouble(takt: Takt) {
  const token = await createToken(takt, "gateway", ["traces:write"], "*");
  await settleSettings(takt);
  await sendBatch(takt, "alder-bank", token, 50);
  await sendBatch(takt, "ember-energy", token, 400);

  await setLimits(takt, "cobalt-pharma", { "budget.received_bytes": "1GB" });
  await setLimits(takt, "alder-bank", { "budget.amount": "2000000000" });
  await setLimits(takt, "delta-retail", { "ingestion.rate_limit_bytes": "1kB", "ingestion.burst_size_bytes": "20kB" });
  await expect(() => expect(sendBatch(takt, "delta-retail", token, 50)).rejects.toThrow("429")).toPass({
    intervals: [0],
  });
}
