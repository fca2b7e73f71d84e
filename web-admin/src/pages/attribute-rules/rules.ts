import type { GetOverridesResponse } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { type AttributeRule, RULES_LIMIT, type SensitiveValue, sensitiveValues } from "../../format/attributeRule";

export const SENSITIVE_VALUES = Object.keys(sensitiveValues) as SensitiveValue[];

export const effectiveRules = ({ effective }: GetOverridesResponse) =>
  effective.find(({ name }) => name === RULES_LIMIT);

/** Returns the rules that apply, or an error if the server cannot show them. Saving would then overwrite them. */
export function readRules(layer: GetOverridesResponse): AttributeRule[] | Error {
  const unreadable = layer.ignored[RULES_LIMIT];
  if (unreadable) return new Error(`This server cannot read the tenant's rules: ${unreadable}`);

  const limit = effectiveRules(layer);
  if (!limit) return new Error("The server's response lacks the tenant's rules.");
  return JSON.parse(limit.value || "[]") as AttributeRule[];
}

/** Returns the rule that masks one kind of value everywhere, whatever its name and exempted keys. */
export const findReadyMade = (rules: readonly AttributeRule[], kind: SensitiveValue) =>
  rules.find(({ action, detect, keys }) => action === "mask" && detect === kind && !keys?.length);

/** Returns the rules that no switch stands for. */
export function ownRules(rules: readonly AttributeRule[]): AttributeRule[] {
  const readyMade = SENSITIVE_VALUES.map((kind) => findReadyMade(rules, kind));
  return rules.filter((rule) => !readyMade.includes(rule));
}

/** Replaces the rule called `name` in place. Without `name` it adds `next`, and without `next` it removes the rule. */
export function replaceRule(
  rules: readonly AttributeRule[],
  name: string | undefined,
  next: AttributeRule | undefined,
) {
  const replacement = next ? [next] : [];
  return name === undefined
    ? [...rules, ...replacement]
    : rules.flatMap((rule) => (rule.name === name ? replacement : rule));
}

/**
 * Returns the change of overrides that saves `rules`. A tenant that is left without rules inherits the
 * default rules, unless they are unknown or would restore the rule named `removed`.
 */
export function toOverridesChange(
  rules: readonly AttributeRule[],
  removed: string | undefined,
  defaultRules: readonly AttributeRule[] | undefined,
) {
  const inherits = rules.length === 0 && defaultRules?.every((rule) => rule.name !== removed);
  return inherits ? { clear: [RULES_LIMIT] } : { set: { [RULES_LIMIT]: JSON.stringify(rules) } };
}
