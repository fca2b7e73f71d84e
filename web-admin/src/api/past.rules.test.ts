import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { Code, createClient, createRouterTransport } from "@connectrpc/connect";
import { LogService, ThingSchema } from "takt-admin/gen/takt/admin/v1/log_pb";
import { OverrideSource } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import type { RowSchema } from "takt-admin/gen/takt/admin/v1/resources_pb";
import { AttributeRuleService, RuleGroupService } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { expect, test } from "vitest";
import { createPastTransport } from "./past";
import { scopeOf } from "./scope";

const { BUILT_IN, DEFAULTS, TENANT, USER_CONFIGURABLE } = OverrideSource;

const thing = (resource: Resource, tenant: string, name: string, row: MessageInitShape<typeof RowSchema>) =>
  create(ThingSchema, { subject: { resource, tenant, name }, row });
const rule = (tenant: string, name: string) =>
  thing(Resource.ATTRIBUTE_RULE, tenant, name, {
    row: { case: "attributeRule", value: { name, source: tenant ? TENANT : DEFAULTS } },
  });
const group = (tenant: string, name: string, source: OverrideSource) =>
  thing(source === USER_CONFIGURABLE ? Resource.USER_RULE_GROUP : Resource.RULE_GROUP, tenant, name, {
    row: { case: "ruleGroup", value: { name, source } },
  });

const pastRules = [
  rule("", "card"),
  rule("", "email"),
  rule("shop", "email"),
  rule("bank", "iban"),
  thing(Resource.RULE_INHERITANCE, "shop", "", { row: { case: "ruleInheritance", value: { exemptions: ["card"] } } }),
  thing(Resource.RULE_INHERITANCE, "bank", "", { row: { case: "ruleInheritance", value: { replacesGroups: true } } }),
  group("", "errors", DEFAULTS),
  group("shop", "errors", TENANT),
  group("shop", "slow", TENANT),
  group("shop", "slow", USER_CONFIGURABLE),
  group("bank", "fraud", TENANT),
];

/** Returns a transport at a past revision with the feature level `level`. The default rule `new` is from later. */
function pastTransport(level: number) {
  const cluster = thing(Resource.CLUSTER, "", "", { row: { case: "cluster", value: { level } } });
  const effective = [
    { name: "configured", source: BUILT_IN },
    { name: "new", source: DEFAULTS },
  ];
  const present = createRouterTransport(({ service }) => {
    service(LogService, {
      async *at({ revision }) {
        yield { revision, things: [cluster, ...pastRules] };
      },
    });
    service(AttributeRuleService, { listAttributeRules: () => ({ effective }) });
    service(RuleGroupService, { listRuleGroups: () => ({ effective }) });
  });
  return createPastTransport(present, 17n);
}

const describe = (rules: { name: string; source: OverrideSource }[]) =>
  rules.map(({ name, source }) => `${name} ${OverrideSource[source]}`);

test("a tenant had its own attribute rules, and the default ones without its exemptions", async () => {
  const list = await createClient(AttributeRuleService, pastTransport(9)).listAttributeRules({
    scope: scopeOf("shop"),
  });
  expect(describe(list.rules)).toEqual(["email TENANT"]);
  expect(describe(list.effective)).toEqual(["configured BUILT_IN", "email DEFAULTS", "email TENANT"]);
  expect(list.inheritance?.exemptions).toEqual(["card"]);
});

test("a rule group hid the inherited one of its name, and a replaced list hid them all", async () => {
  const client = createClient(RuleGroupService, pastTransport(9));
  const shop = await client.listRuleGroups({ scope: scopeOf("shop") });
  expect(describe(shop.groups)).toEqual(["errors TENANT", "slow TENANT"]);
  expect(describe(shop.effective)).toEqual(["configured BUILT_IN", "errors TENANT", "slow USER_CONFIGURABLE"]);
  expect(describe((await client.listRuleGroups({ scope: scopeOf("bank") })).effective)).toEqual(["fraud TENANT"]);
});

test("the rules from before the upgrade are reported as unavailable, not as an empty list", async () => {
  const list = createClient(AttributeRuleService, pastTransport(8)).listAttributeRules({ scope: scopeOf("shop") });
  await expect(list).rejects.toMatchObject({ code: Code.Unimplemented });
});
