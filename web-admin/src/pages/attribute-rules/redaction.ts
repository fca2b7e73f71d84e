import type { AttributeRule } from "../../format/attributeRule";

// A rule's name has no spaces, so it cannot equal these choices.
export const ALL_RULES = "all rules";
export const ONE_VALUE = "one value";

/** Returns the rules for a redaction, or undefined if there are none. `choice` can also be the name of a rule. */
export function redactionRules(rules: readonly AttributeRule[], choice: string, value: string) {
  if (choice === ONE_VALUE) {
    const pattern = value.trim().replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
    const rule: AttributeRule = { name: "value", action: "mask", pattern };
    return pattern ? [rule] : undefined;
  }
  const chosen = rules.filter(({ name }) => choice === ALL_RULES || name === choice);
  return chosen.length > 0 ? chosen : undefined;
}
