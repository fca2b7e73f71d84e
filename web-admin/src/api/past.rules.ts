import type { Thing } from "takt-admin/gen/takt/admin/v1/log_pb";
import { OverrideSource, type Scope } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import type { AttributeRule, RuleGroup, RuleInheritance } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";

/** The kinds of resource from which the lists of rules at a past revision are built. */
export const RULE_RESOURCES = [
  Resource.CLUSTER,
  Resource.RULE_GROUP,
  Resource.USER_RULE_GROUP,
  Resource.ATTRIBUTE_RULE,
  Resource.RULE_INHERITANCE,
];

// Below this feature level, release 0.3.0 kept the rules among the overrides, where the API hides them.
const RULE_RESOURCES_LEVEL = 9;

/** Returns whether the rules were resources at the revision of `things`. */
export const hasRuleResources = (things: readonly Thing[]) =>
  things.every(({ row }) => row?.row.case !== "cluster" || row.row.value.level >= RULE_RESOURCES_LEVEL);

type ScopeRules = { groups: RuleGroup[]; rules: AttributeRule[]; inheritance: RuleInheritance | undefined };

/** Returns the rules of the scopes that apply to the tenant of `requested`, and those of that scope itself. */
function readScopes(requested: Scope | undefined, things: readonly Thing[]) {
  const read = (tenant: string, isUserConfigurable: boolean): ScopeRules => {
    const found: ScopeRules = { groups: [], rules: [], inheritance: undefined };
    for (const { subject, row: { row } = {} } of things) {
      if (subject?.tenant !== tenant) continue;
      const isSetByTenant =
        row?.case === "ruleInheritance" ? subject.name !== "" : subject.resource === Resource.USER_RULE_GROUP;
      if (isSetByTenant !== isUserConfigurable) continue;

      if (row?.case === "ruleGroup") found.groups.push(row.value);
      if (row?.case === "attributeRule") found.rules.push(row.value);
      if (row?.case === "ruleInheritance") found.inheritance = row.value;
    }
    return found;
  };

  const defaults = read("", false);
  const which = requested?.scope;
  if (!which?.case || which.case === "defaults") return { scopes: [defaults], own: defaults };

  const [byOperator, byTenant] = [read(which.value, false), read(which.value, true)];
  return { scopes: [defaults, byOperator, byTenant], own: which.case === "tenant" ? byOperator : byTenant };
}

const isConfigured = ({ source }: { source: OverrideSource }) => source === OverrideSource.BUILT_IN;

/** Builds a `ListRuleGroups` response. The control log lacks the configured groups, so they come from `current`. */
export function buildRuleGroupsResponse(scope: Scope | undefined, things: readonly Thing[], current: RuleGroup[]) {
  const { scopes, own } = readScopes(scope, things);
  let effective = current.filter(isConfigured);
  for (const { groups, inheritance } of scopes) {
    const inherited = inheritance?.replacesGroups ? [] : effective;
    effective = [...inherited.filter(({ name }) => groups.every((group) => group.name !== name)), ...groups];
  }
  return { groups: own.groups, effective, inheritance: own.inheritance };
}

/** Builds a `ListAttributeRules` response. The control log lacks the configured rules, so they come from `current`. */
export function buildAttributeRulesResponse(
  scope: Scope | undefined,
  things: readonly Thing[],
  current: AttributeRule[],
) {
  const { scopes, own } = readScopes(scope, things);
  let effective = current.filter(isConfigured);
  for (const { rules, inheritance } of scopes)
    effective = [...effective.filter(({ name }) => !inheritance?.exemptions.includes(name)), ...rules];
  return { rules: own.rules, effective, inheritance: own.inheritance };
}
