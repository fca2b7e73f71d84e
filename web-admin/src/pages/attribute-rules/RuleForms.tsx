import { type ReactNode, useState } from "react";
import { AttributeRuleService } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { scopeOf } from "../../api/scope";
import { type AttributeRule, type RuleAction, type SensitiveValue, sensitiveValues } from "../../format/attributeRule";
import { BYTES } from "../../format/units";
import { ChangeForm } from "../../ui/ChangeForm";
import { FormField, TextField } from "../../ui/Dialog";
import { QuantityField } from "../../ui/QuantityField";
import { useInitialValue } from "../../ui/useInitialValue";
import { firstUsableName } from "../access/choosePolicy";
import { RuleEffect } from "./RuleEffect";
import { RulePreview } from "./RulePreview";
import { fromRuleDraft, hasSeveralKeysInLine, type RuleDraft, toRuleDraft } from "./ruleDraft";
import { effectiveRules, type ListedRule, type RuleSet, SENSITIVE_VALUES } from "./rules";

const { createAttributeRule, updateAttributeRule, deleteAttributeRule, createExemption, deleteExemption } =
  AttributeRuleService.method;

type FormProps = { set: RuleSet; onClose: () => void };

const IRREVERSIBLE = "This cannot be undone. Takt never stores the original values, even if you delete the rule later.";

type SaveProps = FormProps & {
  title: string;
  action: string;
  /** The rule to change, or undefined to add one. */
  existing: ListedRule | undefined;
  /** The new definition, or undefined while the form is incomplete. */
  rule: AttributeRule | undefined;
  children?: ReactNode;
};

/** The form that adds or changes one rule. */
function SaveRuleForm({ set: { tenant }, title, action, existing, rule, children, onClose }: SaveProps) {
  const version = useInitialValue(existing?.version);
  const common = {
    title,
    warning: IRREVERSIBLE,
    request: rule && { scope: scopeOf(tenant), definition: JSON.stringify(rule) },
    action,
    onClose,
  };
  const fields = (
    <>
      {children}
      {tenant && <RulePreview tenant={tenant} rules={rule && [rule]} />}
    </>
  );
  return existing ? (
    <ChangeForm {...common} method={updateAttributeRule} ifMatch={version}>
      {fields}
    </ChangeForm>
  ) : (
    <ChangeForm {...common} method={createAttributeRule}>
      {fields}
    </ChangeForm>
  );
}

export function DeleteRuleForm({ set, rule, onClose }: FormProps & { rule: ListedRule }) {
  const opened = useInitialValue(rule);
  return (
    <ChangeForm
      title={`Delete rule ${opened.name}`}
      method={deleteAttributeRule}
      request={{ scope: scopeOf(set.tenant), name: opened.name }}
      ifMatch={opened.version}
      action="Delete rule"
      onClose={onClose}
    >
      <p>
        <RuleEffect rule={opened} />
      </p>
      <p>Stored spans do not change.</p>
    </ChangeForm>
  );
}

/** `tenant` is undefined for an exemption of all tenants from a rule of the configuration file. */
type ExemptionProps = { tenant: string | undefined; name: string; onClose: () => void };

export const ExemptForm = ({ tenant, name, onClose }: ExemptionProps) => (
  <ChangeForm
    title={`Exempt ${tenant ?? "all tenants"} from rule ${name}`}
    method={createExemption}
    request={{ scope: scopeOf(tenant), name }}
    action="Exempt"
    onClose={onClose}
  />
);

export const EndExemptionForm = ({ tenant, name, onClose }: ExemptionProps) => (
  <ChangeForm
    title={`End the exemption of ${tenant ?? "all tenants"} from rule ${name}`}
    warning="Takt never stores the original values that the rule changes."
    method={deleteExemption}
    request={{ scope: scopeOf(tenant), name }}
    action="End exemption"
    onClose={onClose}
  />
);

/** The form that turns on a ready-made rule, or changes the exempted keys of `rule`. */
export function ReadyMadeRuleForm({ kind, rule, ...props }: FormProps & { kind: SensitiveValue; rule?: ListedRule }) {
  const [draft, setDraft] = useState(() => {
    const rules = effectiveRules(props.set);
    const name = firstUsableName(kind, (candidate) => rules.every((one) => one.name !== candidate));
    return toRuleDraft(rule?.parsed ?? { name, action: "mask", detect: kind });
  });
  return (
    <SaveRuleForm
      {...props}
      title={`Mask ${sensitiveValues[kind].name}`}
      action={rule ? "Save rule" : "Turn on masking"}
      existing={rule}
      rule={fromRuleDraft(draft)}
    >
      <ExemptedKeysField value={draft.exceptKeys} onChange={(exceptKeys) => setDraft({ ...draft, exceptKeys })} />
    </SaveRuleForm>
  );
}

const actions: Record<RuleAction, string> = {
  drop: "Drop: remove it",
  truncate: "Truncate: keep its start",
  mask: "Mask: replace it with a placeholder",
  hash: "Hash: replace it so that equal values stay equal",
};

/** The form that adds a rule, or edits `rule`. */
export function OwnRuleForm({ rule, ...props }: FormProps & { rule?: ListedRule }) {
  const [draft, setDraft] = useState(() => toRuleDraft(rule?.parsed));
  const put = (part: Partial<RuleDraft>) => setDraft({ ...draft, ...part });
  return (
    <SaveRuleForm
      {...props}
      title={rule ? `Edit rule ${rule.name}` : `Add an attribute rule for ${props.set.tenant ?? "all tenants"}`}
      action={rule ? "Save rule" : "Add rule"}
      existing={rule}
      rule={fromRuleDraft(draft)}
    >
      {!rule && (
        <TextField
          label="Name"
          autoFocus
          spellCheck={false}
          value={draft.name}
          onValueChange={(name) => put({ name: name.trim() })}
        />
      )}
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
    </SaveRuleForm>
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
