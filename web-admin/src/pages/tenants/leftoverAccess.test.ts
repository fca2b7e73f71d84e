import { create } from "@bufbuild/protobuf";
import { AccessPolicySchema, TokenSchema } from "takt-admin/gen/takt/admin/v1/access_pb";
import { expect, test } from "vitest";
import { findLeftoverAccess } from "./leftoverAccess";

const policy = (name: string, ...tenants: string[]) =>
  create(AccessPolicySchema, { name, spec: { realms: tenants.map((tenant) => ({ tenant })) } });

test("only policies that name the tenant are left over, with their valid tokens", () => {
  const policies = [policy("own", "shop"), policy("shared", "shop", "bank"), policy("admins", "*")];
  const tokens = [
    { name: "app", policy: "own" },
    { name: "revoked", policy: "own", revokedAt: 1n },
    { name: "expired", policy: "own", expiresAt: 1_000_000n },
    { name: "gateway", policy: "shared", expiresAt: 9_000_000n },
    { name: "root", policy: "admins" },
  ].map((token) => create(TokenSchema, token));
  expect(findLeftoverAccess("shop", policies, tokens, 5)).toEqual({
    policies: ["own", "shared (also for other tenants)"],
    tokens: ["app", "gateway (also for other tenants)"],
  });
});
