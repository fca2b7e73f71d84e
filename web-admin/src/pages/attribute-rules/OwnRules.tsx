import { formatKeys, type SensitiveValue, sensitiveValues } from "../../format/attributeRule";
import { capitalize } from "../../format/text";
import { ActionButton } from "../../ui/ActionButton";
import page from "../../ui/Page.module.css";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { TextWithCode } from "../../ui/TextWithCode";
import css from "./AttributeRules.module.css";
import { RuleEffect } from "./RuleEffect";
import { DeleteRuleForm, ExemptForm, OwnRuleForm, ReadyMadeRuleForm } from "./RuleForms";
import {
  describeOrigin,
  findReadyMade,
  type ListedRule,
  otherOwnRules,
  permissionToChange,
  type RuleSet,
  SENSITIVE_VALUES,
} from "./rules";

/** Shows the switches for the ready-made rules, and the other rules that are set in a scope. */
export function OwnRulesSections({ set }: { set: RuleSet }) {
  const title = set.tenant ? "Own rules" : "Other attribute rules";
  const addRule = (
    <ActionButton permission={permissionToChange(set)} form={(close) => <OwnRuleForm set={set} onClose={close} />}>
      Add rule
    </ActionButton>
  );
  return (
    <>
      <Section title="Ready-made rules">
        <SimpleTable
          label="Ready-made rules"
          columns={readyMadeColumns(set)}
          rows={SENSITIVE_VALUES}
          id={String}
          empty=""
        />
      </Section>
      <Section title={title} actions={addRule}>
        <SimpleTable
          label={title}
          columns={ownColumns(set)}
          rows={otherOwnRules(set)}
          id={({ name }) => name}
          empty="No other rules. Add one to drop a large attribute, or to mask or hash other values."
        />
      </Section>
    </>
  );
}

function ReadyMadeSwitch({ set, kind }: { set: RuleSet; kind: SensitiveValue }) {
  const rule = findReadyMade(set, kind);
  const renderForm = (close: () => void) => {
    if (!rule) return <ReadyMadeRuleForm set={set} kind={kind} onClose={close} />;
    if (set.own.includes(rule)) return <DeleteRuleForm set={set} rule={rule} onClose={close} />;
    return <ExemptForm tenant={set.tenant} name={rule.name} onClose={close} />;
  };
  return (
    <ActionButton
      // Closes an open form if another user flips the switch, so that the form does not turn into its opposite.
      key={`${rule?.source} ${rule?.name}`}
      role="switch"
      aria-checked={rule !== undefined}
      className={css.switch}
      permission={permissionToChange(set, rule)}
      form={renderForm}
    >
      {capitalize(sensitiveValues[kind].name)}
    </ActionButton>
  );
}

const readyMadeColumns = (set: RuleSet): readonly Column<SensitiveValue>[] => [
  { name: "Mask everywhere", width: "240px", cell: (kind) => <ReadyMadeSwitch set={set} kind={kind} /> },
  { name: "Replaced with", width: "160px", cell: (kind) => <code>{sensitiveValues[kind].replacement}</code> },
  {
    name: "Exempted keys",
    width: "auto",
    cell: (kind) => {
      const rule = findReadyMade(set, kind)?.parsed;
      return rule && <TextWithCode>{formatKeys(rule.except_keys ?? []) || "None"}</TextWithCode>;
    },
  },
  {
    name: "Set by",
    width: "200px",
    cell: (kind) => {
      const rule = findReadyMade(set, kind);
      return rule && describeOrigin(rule);
    },
  },
  {
    name: "(Actions)",
    width: "168px",
    number: true,
    cell: (kind) => {
      const rule = findReadyMade(set, kind);
      if (!rule || !set.own.includes(rule)) return null;
      return (
        <span className={page.offer}>
          <ActionButton
            key={rule.name}
            permission={permissionToChange(set, rule)}
            form={(close) => <ReadyMadeRuleForm set={set} kind={kind} rule={rule} onClose={close} />}
          >
            Exempt keys
          </ActionButton>
        </span>
      );
    },
  },
];

const ownColumns = (set: RuleSet): readonly Column<ListedRule>[] => [
  { name: "Rule", width: "240px", cell: ({ name }) => <b className={page.name}>{name}</b> },
  { name: "Effect", width: "auto", cell: (rule) => <RuleEffect rule={rule} /> },
  { name: "Set by", width: "200px", cell: describeOrigin },
  {
    name: "(Actions)",
    width: "168px",
    number: true,
    cell: (rule) => (
      <span className={page.offer}>
        <ActionButton
          permission={permissionToChange(set, rule)}
          disabled={!rule.parsed}
          title={rule.parsed ? undefined : "This version of Takt does not know all options of the rule"}
          form={(close) => <OwnRuleForm set={set} rule={rule} onClose={close} />}
        >
          Edit
        </ActionButton>{" "}
        <ActionButton
          permission={permissionToChange(set, rule)}
          form={(close) => <DeleteRuleForm set={set} rule={rule} onClose={close} />}
        >
          Delete
        </ActionButton>
      </span>
    ),
  },
];
