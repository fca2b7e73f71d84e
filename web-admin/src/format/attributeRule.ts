import { BYTES } from "./units";

export type RuleAction = "drop" | "truncate" | "mask" | "hash";
export type SensitiveValue = "email" | "bearer" | "card";

/** A rule as the server stores it. Without `detect` and `pattern`, it changes whole values. */
export type AttributeRule = {
  name: string;
  action: RuleAction;
  keys?: string[];
  except_keys?: string[];
  detect?: SensitiveValue;
  pattern?: string;
  group?: number;
  max_bytes?: number;
};

export const sensitiveValues: Record<SensitiveValue, { name: string; replacement: string }> = {
  email: { name: "e-mail addresses", replacement: "[email]" },
  bearer: { name: "bearer tokens", replacement: "[token]" },
  card: { name: "card numbers", replacement: "[card]" },
};

const actionLabels: Record<RuleAction, string> = {
  drop: "Drop",
  truncate: "Truncate",
  mask: "Mask",
  hash: "Hash",
};

const RULE_FIELDS = ["name", "action", "keys", "except_keys", "detect", "pattern", "group", "max_bytes"];

/** Parses a stored rule. Returns undefined if it has options of a newer version, which an edit would lose. */
export function parseAttributeRule(definition: string): AttributeRule | undefined {
  try {
    const rule = JSON.parse(definition) as AttributeRule;
    const hasKnownFields = Object.keys(rule).every((field) => RULE_FIELDS.includes(field));
    const hasKnownValues = rule.action in actionLabels && (!rule.detect || rule.detect in sensitiveValues);
    return hasKnownFields && hasKnownValues ? rule : undefined;
  } catch {
    return undefined;
  }
}

export const formatKeys = (keys: readonly string[]) => keys.map((key) => `\`${key}\``).join(", ");

/** Describes a rule in a sentence, with keys and patterns in backticks. */
export function describeAttributeRule(rule: AttributeRule): string {
  const { action, keys = [], except_keys: exempted = [], detect, pattern, group, max_bytes: maxBytes } = rule;
  const place = keys.length > 0 ? `in ${formatKeys(keys)}` : "everywhere";

  let target = formatKeys(keys);
  if (detect) target = `${sensitiveValues[detect].name} ${place}`;
  else if (pattern) target = `${group ? `group ${group} of ` : ""}matches of \`${pattern}\` ${place}`;

  const size = maxBytes ? ` to ${BYTES.format(BigInt(maxBytes))}` : "";
  const except = exempted.length > 0 ? `, except in ${formatKeys(exempted)}` : "";
  return `${actionLabels[action]} ${target}${size}${except}.`;
}
