import { create } from "@bufbuild/protobuf";
import { GetOverridesResponseSchema } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { expect, test } from "vitest";
import { type AttributeRule, describeAttributeRule, RULES_LIMIT } from "../../format/attributeRule";
import { fromRuleDraft, toRuleDraft } from "./ruleDraft";
import { findReadyMade, ownRules, readRules, replaceRule, toOverridesChange } from "./rules";

const email: AttributeRule = { name: "people", action: "mask", detect: "email", except_keys: ["support.*"] };
const cards: AttributeRule = { name: "card", action: "mask", detect: "card", keys: ["db.*"] };
const sql: AttributeRule = { name: "sql", action: "truncate", keys: ["db.query.text", "a b"], max_bytes: 1024 };
const passwords: AttributeRule = { name: "passwords", action: "hash", pattern: " pw=([^&]+)", group: 1 };
const all = [email, cards, sql, passwords];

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
  expect(findReadyMade(all, "email")).toBe(email);
  expect(findReadyMade(all, "card")).toBeUndefined();
  expect(ownRules(all)).toEqual([cards, sql, passwords]);
});

test("a change to one rule keeps the others", () => {
  expect(replaceRule([email, sql], "people", cards)).toEqual([cards, sql]);
  expect(replaceRule([email, sql], "people", undefined)).toEqual([sql]);
  expect(replaceRule([email], undefined, sql)).toEqual([email, sql]);
});

test("a tenant inherits the default rules after its last rule is removed, unless that was one of them", () => {
  expect(toOverridesChange([], "card", [cards])).toEqual({ set: { "ingestion.attribute_rules": "[]" } });
  expect(toOverridesChange([], "sql", [cards])).toEqual({ clear: ["ingestion.attribute_rules"] });
});

test("a removed rule cannot come back from default rules that are unknown", () => {
  expect(toOverridesChange([], "card", undefined)).toEqual({ set: { [RULES_LIMIT]: "[]" } });
});

test("rules that the server cannot show are not taken for an empty list", () => {
  const effective = [{ name: RULES_LIMIT, value: JSON.stringify(all) }];
  expect(readRules(create(GetOverridesResponseSchema, { effective }))).toEqual(all);
  for (const response of [{}, { effective, ignored: { [RULES_LIMIT]: "unknown action" } }])
    expect(readRules(create(GetOverridesResponseSchema, response))).toBeInstanceOf(Error);
});

test("rules are described in sentences", () => {
  expect(all.map(describeAttributeRule)).toEqual([
    "Mask e-mail addresses everywhere, except in `support.*`.",
    "Mask card numbers in `db.*`.",
    "Truncate `db.query.text`, `a b` to 1 KiB.",
    "Hash group 1 of matches of ` pw=([^&]+)` everywhere.",
  ]);
});
