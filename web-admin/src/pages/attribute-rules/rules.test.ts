import { create } from "@bufbuild/protobuf";
import { OverrideSource } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { ListAttributeRulesResponseSchema } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { expect, test } from "vitest";
import { type AttributeRule, describeAttributeRule, parseAttributeRule } from "../../format/attributeRule";
import { ALL_RULES, redactionRules } from "./redaction";
import { fromRuleDraft, toRuleDraft } from "./ruleDraft";
import { effectiveRules, findReadyMade, otherOwnRules, permissionToChange, readRuleSet } from "./rules";

const email: AttributeRule = { name: "people", action: "mask", detect: "email", except_keys: ["support.*"] };
const cards: AttributeRule = { name: "card", action: "mask", detect: "card", keys: ["db.*"] };
const sql: AttributeRule = { name: "sql", action: "truncate", keys: ["db.query.text", "a b"], max_bytes: 1024 };
const passwords: AttributeRule = { name: "passwords", action: "hash", pattern: " pw=([^&]+)", group: 1 };
const all = [email, cards, sql, passwords];

const stored = (rule: AttributeRule, source: OverrideSource) => ({
  name: rule.name,
  definition: JSON.stringify(rule),
  source,
  setByLead: rule === sql,
});

/** Returns the rules of a tenant. Its lead has set the rule `sql`. */
function ruleSet(own: AttributeRule[], defaults: AttributeRule[] = []) {
  const rules = own.map((rule) => stored(rule, OverrideSource.TENANT));
  const effective = [...defaults.map((rule) => stored(rule, OverrideSource.DEFAULTS)), ...rules];
  return readRuleSet("shop", create(ListAttributeRulesResponseSchema, { rules, effective }));
}

test("opening and saving a rule does not change it", () => {
  for (const rule of [...all, { ...passwords, group: 0 }]) expect(fromRuleDraft(toRuleDraft(rule))).toEqual(rule);
});

test("hidden fields are not saved, and an incomplete form is no rule", () => {
  const draft = { ...toRuleDraft(sql), pattern: "x", group: "1" };
  expect(fromRuleDraft({ ...draft, action: "drop" })).toEqual({ name: "sql", action: "drop", keys: sql.keys });
  for (const edit of [{ keys: " " }, { maxBytes: "short" }, { part: "pattern", group: "first" } as const])
    expect(fromRuleDraft({ ...draft, ...edit })).toBeUndefined();
});

test("a switch is on only if its rule masks everywhere", () => {
  const set = ruleSet(all);
  expect(findReadyMade(set, "email")?.parsed).toEqual(email);
  expect(findReadyMade(set, "card")).toBeUndefined();
  expect(otherOwnRules(set).map(({ parsed }) => parsed)).toEqual([cards, sql, passwords]);
});

test("a switch stands for the default rule, and the tenant's rule of the same kind is listed separately", () => {
  const set = ruleSet([email], [email]);
  expect(findReadyMade(set, "email")).toBe(set.inherited[0]);
  expect(otherOwnRules(set)).toEqual(set.own);
});

test("a lead can add rules and change a lead's, but no default rule and no operator's rule", () => {
  const set = ruleSet([cards, sql], [email]);
  expect(permissionToChange(set)).toBe("team-limits");
  expect(effectiveRules(set).map((rule) => permissionToChange(set, rule))).toEqual([
    "overrides:write",
    "overrides:write",
    "team-limits",
  ]);
  expect(permissionToChange({ ...set, tenant: undefined })).toBe("overrides:write");
});

test("a rule with options of a newer version is not parsed, so that no edit loses them", () => {
  for (const rule of all) expect(parseAttributeRule(JSON.stringify(rule))).toEqual(rule);
  for (const newer of [{ action: "encrypt" }, { detect: "iban" }, { services: ["shop"] }])
    expect(parseAttributeRule(JSON.stringify({ ...email, ...newer }))).toBeUndefined();
  for (const text of ["null", "[]", "{"]) expect(parseAttributeRule(text)).toBeUndefined();
});

test("a redaction applies both rules of one name", () => {
  const rules = [email, { ...cards, name: "people" }, { ...sql, name: "people-2" }];
  expect(redactionRules(rules, "people", "")).toEqual([email, { ...cards, name: "people-2" }]);
  expect(redactionRules(rules, ALL_RULES, "")?.map(({ name }) => name)).toEqual(["people", "people-3", "people-2"]);
});

test("rules are described in sentences", () => {
  expect(all.map(describeAttributeRule)).toEqual([
    "Mask e-mail addresses everywhere, except in `support.*`.",
    "Mask card numbers in `db.*`.",
    "Truncate `db.query.text`, `a b` to 1 KiB.",
    "Hash group 1 of matches of ` pw=([^&]+)` everywhere.",
  ]);
});
