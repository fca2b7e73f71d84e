import { create } from "@bufbuild/protobuf";
import { AccessPolicySchema, TokenSchema } from "takt-admin/gen/takt/admin/v1/access_pb";
import { TenantSchema, TenantState } from "takt-admin/gen/takt/admin/v1/tenants_pb";
import { expect, test } from "vitest";
import { type ExistingSetup, findObstacle, planOnboarding, type TeamRequest } from "./plan";

const team: TeamRequest = {
  tenant: "shop",
  displayName: "Shop",
  labels: {},
  rateCard: { card: "standard", currency: "EUR" },
  budget: 200_000_000n,
  mayRead: false,
  hasLead: false,
};
const nothing: ExistingSetup = { tenant: undefined, card: undefined, limits: {}, policies: [], tokens: [] };

const tenantIn = (state: TenantState) => create(TenantSchema, { tenant: "shop", state });
const sendPolicy = (tenant: string) =>
  create(AccessPolicySchema, { name: "shop-send", spec: { scopes: ["traces:write"], realms: [{ tenant }] } });
const changes = (request: TeamRequest, existing: ExistingSetup) =>
  planOnboarding(request, existing).steps.flatMap(({ change }) => change ?? []);

test("a new team gets a tenant, terms, a budget and a policy for its own spans only", () => {
  expect(changes(team, nothing)).toMatchObject([
    { kind: "tenant" },
    { kind: "terms", card: "standard" },
    { kind: "budget", limit: "budget.amount", value: "200000000" },
    { kind: "policy", policy: { name: "shop-send", scopes: ["traces:write"], tenant: "shop" } },
  ]);
  expect(changes({ ...team, rateCard: undefined }, nothing)[1]).toMatchObject({ limit: "budget.received_bytes" });
});

test("a lead gets a policy for the team's tenant and a token, but only on request", () => {
  const led = { ...team, hasLead: true };
  expect(changes(led, nothing).at(-1)).toMatchObject({
    policy: { name: "shop-lead", scopes: ["tenant:lead", "traces:read", "traces:write"], tenant: "shop" },
  });
  expect(planOnboarding(led, nothing).leadToken).toEqual({ name: "shop-lead", policy: "shop-lead" });
  expect(planOnboarding(team, nothing).leadToken).toBeUndefined();
});

test("existing settings are never overwritten, and an existing token is never replaced", () => {
  const existing = {
    tenant: tenantIn(TenantState.ACTIVE),
    card: "negotiated",
    limits: { "budget.amount": "5" },
    policies: [sendPolicy("shop")],
    tokens: [create(TokenSchema, { name: "shop-send" })],
  };
  expect(changes(team, existing)).toEqual([]);
  expect(planOnboarding(team, existing).token).toEqual({ name: "shop-send-2", policy: "shop-send" });
});

test("a tenant with a similar ID does not get another tenant's policy", () => {
  const { token } = planOnboarding({ ...team, tenant: "Shop" }, { ...nothing, policies: [sendPolicy("shop")] });
  expect(token.policy).toBe("shop-send-2");
});

test("every valid tenant ID leads to valid names", () => {
  for (const tenant of ["a", "(*)", "Team.(EU)*!", "x".repeat(150)])
    expect(planOnboarding({ ...team, tenant }, nothing).token.name).toMatch(/^[a-z0-9_-]{3,64}$/);
});

test("only an active or new tenant can be onboarded", () => {
  const states = [TenantState.ACTIVE, TenantState.SUSPENDED, TenantState.DELETING, TenantState.DELETED];
  const isBlocked = states.map((state) => findObstacle({ ...nothing, tenant: tenantIn(state) }) !== undefined);
  expect(isBlocked).toEqual([false, true, true, true]);
});

test("an existing tenant with the ID * gets no tokens, which would cover all tenants", () => {
  const tenant = create(TenantSchema, { tenant: "*", state: TenantState.ACTIVE });
  expect(findObstacle({ ...nothing, tenant })).toContain("all tenants");
});
