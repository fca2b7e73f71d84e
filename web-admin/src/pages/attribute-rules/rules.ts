import { OverrideSource } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import type { ListAttributeRulesResponse, AttributeRule as StoredRule } from "takt-admin/gen/takt/admin/v1/rules_pb";
import {
  type AttributeRule,
  parseAttributeRule,
  type SensitiveValue,
  sensitiveValues,
} from "../../format/attributeRule";

export const SENSITIVE_VALUES = Object.keys(sensitiveValues) as SensitiveValue[];

/** A rule with its parsed definition, which is undefined if only a newer version of Takt knows its options. */
export type ListedRule = StoredRule & { parsed: AttributeRule | undefined };

/** The attribute rules of a tenant, or the default ones. */
export type RuleSet = {
  /** Undefined for the defaults. */
  tenant: string | undefined;
  own: ListedRule[];
  /** The inherited rules that apply. */
  inherited: ListedRule[];
  exemptions: string[];
  /** Names of the default rules that the tenant gained in an upgrade, until an operator acknowledges them. */
  gained: string[];
};

export const withParsedDefinition = (rule: StoredRule): ListedRule => ({
  ...rule,
  parsed: parseAttributeRule(rule.definition),
});

export function readRuleSet(tenant: string | undefined, list: ListAttributeRulesResponse): RuleSet {
  const ownSource = tenant ? OverrideSource.TENANT : OverrideSource.DEFAULTS;
  return {
    tenant,
    own: list.rules.map(withParsedDefinition),
    inherited: list.effective.filter(({ source }) => source !== ownSource).map(withParsedDefinition),
    exemptions: list.inheritance?.exemptions ?? [],
    gained: list.inheritance?.gainedRules ?? [],
  };
}

/** Returns the rules that apply, starting with the inherited ones. Their names can repeat. */
export const effectiveRules = ({ inherited, own }: RuleSet) => [...inherited, ...own];

/**
 * Returns the rule that masks one kind of value everywhere, whatever its name and exempted keys. An inherited rule
 * comes first, because the masking stays on without the scope's own.
 */
export const findReadyMade = (set: RuleSet, kind: SensitiveValue) =>
  effectiveRules(set).find(({ parsed }) => parsed?.action === "mask" && parsed.detect === kind && !parsed.keys?.length);

/** Returns the scope's own rules that no switch stands for. */
export function otherOwnRules(set: RuleSet): ListedRule[] {
  const readyMade = SENSITIVE_VALUES.map((kind) => findReadyMade(set, kind));
  return set.own.filter((rule) => !readyMade.includes(rule));
}

/** Returns the permission to add a rule, or to change `rule`. A team lead can change only what a lead has set. */
export const permissionToChange = ({ tenant }: RuleSet, rule?: ListedRule) =>
  tenant && (!rule || rule.setByLead) ? "team-limits" : "overrides:write";

/** Names the place or the role that a rule comes from. */
export function describeOrigin({ source, setByLead }: StoredRule): string {
  if (source === OverrideSource.BUILT_IN) return "Configuration file";
  if (source === OverrideSource.DEFAULTS) return "Default rules";
  return setByLead ? "Team lead" : "Operator";
}
