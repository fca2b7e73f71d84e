import { type AttributeRule, describeAttributeRule, RULES_LIMIT } from "./attributeRule";
import { formatExactDuration, parseDuration } from "./duration";
import { BYTES } from "./units";

/** Matches a sentence such as `ingestion.rate_limit_bytes is 80,000,000 bytes per second for shop`. */
const QUANTITY_SET = /^(\w+(?:\.\w+)+) is (\d[\w,]*(?: bytes)?)(?=(?: per \w+)? for )/;
const RULES_SET = /^(\S+) is (\[.*\]) for (.+)$/;

function formatQuantity(value: string): string {
  const bytes = value.endsWith(" bytes") ? BYTES.parse(value) : undefined;
  if (bytes !== undefined) return BYTES.format(bytes);

  const nanos = /[hms]$/.test(value) ? parseDuration(value) : undefined;
  return nanos === undefined ? value : formatExactDuration(nanos);
}

function describeRules(json: string): string {
  try {
    const rules = JSON.parse(json) as AttributeRule[];
    return rules.map(describeAttributeRule).join(" ") || "none";
  } catch {
    // A newer server can store rules that this console cannot describe.
    return json;
  }
}

/** Rewrites the server's sentence about a limit, with sizes and durations in their usual units, and rules in words. */
export function readableSentence(sentence: string): string {
  const [, limit, json = "", scope] = RULES_SET.exec(sentence) ?? [];
  if (limit === RULES_LIMIT) return `Attribute rules for ${scope}: ${describeRules(json)}`;
  return sentence.replace(QUANTITY_SET, (_, name: string, value: string) => `${name} is ${formatQuantity(value)}`);
}
