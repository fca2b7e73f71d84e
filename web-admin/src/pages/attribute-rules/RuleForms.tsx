import { type ReactNode, useState } from "react";
import { OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import {
  type AttributeRule,
  describeAttributeRule,
  type RuleAction,
  type SensitiveValue,
  sensitiveValues,
} from "../../format/attributeRule";
import { BYTES } from "../../format/units";
import { ChangeForm } from "../../ui/ChangeForm";
import { FormField, TextField } from "../../ui/Dialog";
import { QuantityField } from "../../ui/QuantityField";
import { TextWithCode } from "../../ui/TextWithCode";
import { useInitialValue } from "../../ui/useInitialValue";
import { firstUsableName } from "../access/choosePolicy";
import { RulePreview } from "./RulePreview";
import { fromRuleDraft, hasSeveralKeysInLine, type RuleDraft, toRuleDraft } from "./ruleDraft";
import { findReadyMade, replaceRule, SENSITIVE_VALUES, toOverridesChange } from "./rules";

/** A tenant's effective rules, and the version of the overrides that they were read from. */
export type RuleSet = {
  tenant: string;
  rules: AttributeRule[];
  version: bigint | undefined;
  /** Undefined if the default rules could not be read. */
  defaultRules: AttributeRule[] | undefined;
};

type FormProps = { set: RuleSet; onClose: () => void };

const IRREVERSIBLE = "This cannot be undone. Takt never stores the original values, even if you remove the rule later.";

type SaveProps = FormProps & {
  title: string;
  action: string;
  /** The name of the rule to replace, or undefined to add one. */
  replaces: string | undefined;
  /** The new rule, null to remove the old one, or undefined while the form is incomplete. */
  rule: AttributeRule | null | undefined;
  children?: ReactNode;
};

/** The form that saves a tenant's list of rules with one rule added, changed or removed. */
function SaveRulesForm({ set, title, action, replaces, rule, children, onClose }: SaveProps) {
  const { tenant, rules, version, defaultRules } = useInitialValue(set);
  const change = toOverridesChange(replaceRule(rules, replaces, rule ?? undefined), replaces, defaultRules);
  const inherited = rule === null && change.clear ? (defaultRules ?? []) : [];
  const removalWarning =
    inherited.length > 0
      ? `The tenant then has no rules of its own, so the default rules apply: ${inherited.map(({ name }) => name).join(", ")}. Takt never stores the values that they change.`
      : "Takt will store these values as they arrive. Stored spans do not change.";
  return (
    <ChangeForm
      title={title}
      warning={rule === null ? removalWarning : IRREVERSIBLE}
      method={OverridesService.method.changeOverrides}
      request={rule === undefined ? undefined : { scope: { scope: { case: "tenant", value: tenant } }, ...change }}
      ifMatch={version}
      action={action}
      onClose={onClose}
    >
      {children}
      {rule !== null && <RulePreview tenant={tenant} rules={rule && [rule]} />}
    </ChangeForm>
  );
}

export const RemoveRuleForm = ({ rule, ...props }: FormProps & { rule: AttributeRule }) => (
  <SaveRulesForm {...props} title={`Remove rule ${rule.name}`} action="Remove rule" replaces={rule.name} rule={null}>
    <p>
      <TextWithCode>{describeAttributeRule(rule)}</TextWithCode>
    </p>
  </SaveRulesForm>
);

/** The form that turns on a ready-made rule, or changes its exempted keys. */
export function ReadyMadeRuleForm({ kind, ...props }: FormProps & { kind: SensitiveValue }) {
  const { rules } = props.set;
  const existing = useInitialValue(findReadyMade(rules, kind));
  const [draft, setDraft] = useState(() => {
    const name = firstUsableName(kind, (candidate) => rules.every((rule) => rule.name !== candidate));
    return toRuleDraft(existing ?? { name, action: "mask", detect: kind });
  });
  return (
    <SaveRulesForm
      {...props}
      title={`Mask ${sensitiveValues[kind].name}`}
      action={existing ? "Save rule" : "Turn on masking"}
      replaces={existing?.name}
      rule={fromRuleDraft(draft)}
    >
      <ExemptedKeysField value={draft.exceptKeys} onChange={(exceptKeys) => setDraft({ ...draft, exceptKeys })} />
    </SaveRulesForm>
  );
}

const actions: Record<RuleAction, string> = {
  drop: "Drop: remove it",
  truncate: "Truncate: keep its start",
  mask: "Mask: replace it with a placeholder",
  hash: "Hash: replace it so that equal values stay equal",
};

/** The form that adds a rule, or edits `rule`. */
export function OwnRuleForm({ rule, ...props }: FormProps & { rule?: AttributeRule }) {
  const [draft, setDraft] = useState(() => toRuleDraft(rule));
  const put = (part: Partial<RuleDraft>) => setDraft({ ...draft, ...part });
  return (
    <SaveRulesForm
      {...props}
      title={rule ? `Edit rule ${rule.name}` : `Add an attribute rule to ${props.set.tenant}`}
      action={rule ? "Save rule" : "Add rule"}
      replaces={rule?.name}
      rule={fromRuleDraft(draft)}
    >
      <TextField
        label="Name"
        autoFocus
        spellCheck={false}
        value={draft.name}
        onValueChange={(name) => put({ name: name.trim() })}
      />
      <KeysField
        label="Keys"
        help={`One per line. \`*\` stands for any text, and \`span:name\` for the span's name.${draft.part === "whole" ? "" : " Leave empty to search everywhere."}`}
        value={draft.keys}
        onChange={(keys) => put({ keys })}
      />
      <FormField label="Part of the value">
        <select value={draft.part} onChange={(event) => put({ part: event.target.value as RuleDraft["part"] })}>
          <option value="whole">The whole value</option>
          <option value="pattern">Matches of a pattern</option>
          {SENSITIVE_VALUES.map((kind) => (
            <option key={kind} value={kind}>
              Only {sensitiveValues[kind].name}
            </option>
          ))}
        </select>
      </FormField>
      {draft.part === "pattern" && (
        <>
          <TextField
            label="Pattern"
            help="A regular expression in RE2 syntax, such as `password=([^&]+)`."
            spellCheck={false}
            value={draft.pattern}
            onValueChange={(pattern) => put({ pattern })}
          />
          <TextField
            label="Capture group"
            help="Optional. The number of the group to change, instead of the whole match."
            inputMode="numeric"
            value={draft.group}
            onValueChange={(text) => put({ group: text.replace(/\D/g, "") })}
          />
        </>
      )}
      <FormField label="Action">
        <select value={draft.action} onChange={(event) => put({ action: event.target.value as RuleAction })}>
          {Object.entries(actions).map(([action, label]) => (
            <option key={action} value={action}>
              {label}
            </option>
          ))}
        </select>
      </FormField>
      {draft.action === "truncate" && (
        <QuantityField
          label="Size to keep"
          unit={BYTES}
          value={draft.maxBytes}
          onValueChange={(maxBytes) => put({ maxBytes })}
        />
      )}
      <ExemptedKeysField value={draft.exceptKeys} onChange={(exceptKeys) => put({ exceptKeys })} />
    </SaveRulesForm>
  );
}

type KeysProps = { value: string; onChange: (text: string) => void };

const KeysField = ({ label, help, value, onChange }: KeysProps & { label: string; help: string }) => (
  <FormField
    label={label}
    help={help}
    errorMessage={
      hasSeveralKeysInLine(value) ? "A comma counts as part of the key. Put each key on its own line." : undefined
    }
  >
    <textarea rows={2} spellCheck={false} value={value} onChange={(event) => onChange(event.target.value)} />
  </FormField>
);

const ExemptedKeysField = (props: KeysProps) => (
  <KeysField
    {...props}
    label="Exempted keys"
    help="Optional. The rule leaves these keys alone. One per line, such as `support.*`."
  />
);
