import { create } from "@bufbuild/protobuf";
import {
  type AccessPolicySpec,
  AccessPolicySpecSchema,
  OidcIssuerSpecSchema,
  RedactionMode,
  StampAction,
} from "takt-admin/gen/takt/admin/v1/access_pb";
import { expect, test } from "vitest";
import { describeAccessPolicy } from "./describePolicy";
import * as issuer from "./issuerDraft";
import * as policy from "./policyDraft";

const scopes = [
  ["admin", "everything on the control plane, access policies and tokens among it"],
  ["traces:read", "to search and fetch traces of the realms' tenants"],
  ["traces:write", "to send spans of the realms' tenants"],
].map(([name = "", meaning = ""]) => ({ $typeName: "takt.admin.v1.AccessScope" as const, name, meaning }));

const describeSpec = (spec: Parameters<typeof create<typeof AccessPolicySpecSchema>>[1]) =>
  describeAccessPolicy(create(AccessPolicySpecSchema, spec), scopes);

test("a policy is told in sentences", () => {
  expect(describeSpec({ scopes: ["admin"], realms: [{ tenant: "*" }] })).toEqual([
    "May do everything on the control plane, access policies and tokens among it.",
  ]);
  expect(
    describeSpec({
      scopes: ["traces:read", "traces:write"],
      realms: [{ tenant: "shop", allow: ['{ resource.team = "red" }'] }, { tenant: "bank" }],
      stamps: [{ key: "team", values: ["red", "blue"], otherwise: StampAction.OVERWRITE }],
      networks: ["10.0.0.0/8"],
      expiresAt: 1_797_500_400_000_000_000n,
    }),
  ).toEqual([
    "May search and fetch traces of shop and bank; and send spans of shop and bank.",
    'Sees only spans of shop that match { resource.team = "red" }.',
    "Hidden spans appear in traces without names and attributes.",
    "Incoming spans must have team = red or blue; other values are overwritten.",
    "Only from 10.0.0.0/8.",
    "Until 17 Dec 2026, 09:40:00 UTC.",
  ]);
});

test("a policy that is only looked at does not change", () => {
  const spec: AccessPolicySpec = create(AccessPolicySpecSchema, {
    displayName: "Team red",
    scopes: ["traces:read"],
    realms: [{ tenant: "shop", allow: ["{ a.b = 1, c.d = 2 }", "{ e.f = 3 }"], deny: ["{ g.h = 4 }"] }],
    networks: ["10.0.0.0/8", "192.168.0.0/16"],
    expiresAt: 1_797_500_400_000_000_000n,
    labels: { team: "red", env: "load test" },
    redaction: { mode: RedactionMode.ATTRIBUTES, reveal: ["resource.service.name"] },
    stamps: [{ key: "team", values: ["red", "dark red"], otherwise: StampAction.REJECT }],
  });
  expect(create(AccessPolicySpecSchema, policy.fromPolicyDraft(policy.toPolicyDraft(spec)))).toEqual(spec);
});

test("nor does an issuer", () => {
  const spec = create(OidcIssuerSpecSchema, {
    issuer: "https://accounts.example",
    audiences: ["takt"],
    jwksUrl: "https://accounts.example/keys",
    algorithms: ["ES256"],
    required: { email_verified: "true" },
    mappings: [{ claim: "groups", pattern: "takt-(.*)" }],
    maxAgeSeconds: 3600,
  });
  expect(create(OidcIssuerSpecSchema, issuer.fromIssuerDraft(issuer.toIssuerDraft(spec)))).toEqual(spec);
});
