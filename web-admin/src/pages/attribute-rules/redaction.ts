import type { AttributeRule } from "../../format/attributeRule";
import { escapeRegex } from "../../format/text";
import { firstUsableName } from "../access/choosePolicy";

// A rule's name has no spaces, so it cannot equal these choices.
export const ALL_RULES = "all rules";
export const ONE_VALUE = "one value";

/** Returns the rules for a redaction, or undefined if there are none. `choice` can also be the name of a rule. */
export function redactionRules(rules: readonly AttributeRule[], choice: string, value: string) {
  if (choice === ONE_VALUE) {
    const pattern = escapeRegex(value.trim());
    const rule: AttributeRule = { name: "value", action: "mask", pattern };
    return pattern ? [rule] : undefined;
  }
  const chosen = rules.filter(({ name }) => choice === ALL_RULES || name === choice);
  return chosen.length > 0 ? withDistinctNames(chosen) : undefined;
}

// A rule's name has at most 64 characters, including the suffix that makes it distinct.
const MAX_PREFIX_LENGTH = 60;

/** Renames the rules that repeat a name. A tenant's rule can have the name of a default rule, but a job's cannot. */
function withDistinctNames(rules: readonly AttributeRule[]): AttributeRule[] {
  const taken = new Set(rules.map(({ name }) => name));
  return rules.map((rule, at) => {
    if (rules.findIndex(({ name }) => name === rule.name) === at) return rule;

    const name = firstUsableName(rule.name.slice(0, MAX_PREFIX_LENGTH), (candidate) => !taken.has(candidate));
    taken.add(name);
    return { ...rule, name };
  });
}
