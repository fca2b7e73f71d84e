import type { AttributeRule, RuleAction, SensitiveValue } from "../../format/attributeRule";
import { BYTES } from "../../format/units";

/** The form state of an attribute rule. Keys are one per line. */
export type RuleDraft = {
  name: string;
  action: RuleAction;
  part: "whole" | "pattern" | SensitiveValue;
  keys: string;
  exceptKeys: string;
  pattern: string;
  group: string;
  maxBytes: string;
};

export const toRuleDraft = (rule?: AttributeRule): RuleDraft => ({
  name: rule?.name ?? "",
  action: rule?.action ?? "drop",
  part: rule?.detect ?? (rule?.pattern ? "pattern" : "whole"),
  keys: rule?.keys?.join("\n") ?? "",
  exceptKeys: rule?.except_keys?.join("\n") ?? "",
  pattern: rule?.pattern ?? "",
  group: String(rule?.group ?? ""),
  maxBytes: rule?.max_bytes ? BYTES.format(BigInt(rule.max_bytes)) : "",
});

const splitKeys = (text: string) => text.split("\n").flatMap((line) => line.trim() || []);

/** Returns whether a line looks like several keys. A rule would then silently match none of them. */
export const hasSeveralKeysInLine = (text: string) => splitKeys(text).some((key) => key.includes(","));

/** Converts the form state to a rule, without the fields that it hides. Returns undefined if it is incomplete. */
export function fromRuleDraft(draft: RuleDraft): AttributeRule | undefined {
  const { name, action, part, pattern, group } = draft;
  const keys = splitKeys(draft.keys);
  const exceptKeys = splitKeys(draft.exceptKeys);
  const maxBytes = action === "truncate" ? BYTES.parse(draft.maxBytes) : null;
  if (!name || maxBytes === undefined || (part === "whole" && keys.length === 0)) return undefined;
  if (part === "pattern" && !(pattern && /^\d*$/.test(group))) return undefined;

  return {
    name,
    action,
    ...(keys.length > 0 && { keys }),
    ...(exceptKeys.length > 0 && { except_keys: exceptKeys }),
    ...(part !== "whole" && part !== "pattern" && { detect: part }),
    ...(part === "pattern" && { pattern, ...(group && { group: Number(group) }) }),
    ...(maxBytes !== null && { max_bytes: Number(maxBytes) }),
  };
}
