import { skipToken, useQuery } from "@connectrpc/connect-query";
import { OverrideSource } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { AttributeRuleService } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { scopeOf } from "../../api/scope";
import { ActionButton } from "../../ui/ActionButton";
import { StatusBadge } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { AcknowledgeButton } from "./AcknowledgeButton";
import { RuleEffect } from "./RuleEffect";
import { EndExemptionForm, ExemptForm } from "./RuleForms";
import { describeOrigin, type ListedRule, type RuleSet, withParsedDefinition } from "./rules";

/** An inherited rule. The rule of an exemption is undefined if it no longer exists, or if the user cannot read it. */
type Row = { name: string; isExempt: boolean; rule: ListedRule | undefined };

/** Lists the rules that a scope inherits, with its exemptions from them. */
export function InheritedRulesSection({ set }: { set: RuleSet }) {
  const { tenant, inherited, exemptions, gained } = set;
  const defaults = useQuery(
    AttributeRuleService.method.listAttributeRules,
    tenant && exemptions.length > 0 ? { scope: scopeOf(undefined) } : skipToken,
  );
  const rows: Row[] = [
    ...inherited.map((rule) => ({ name: rule.name, isExempt: false, rule })),
    ...exemptions.map((name) => {
      const rule = defaults.data?.effective.find((one) => one.name === name);
      return { name, isExempt: true, rule: rule && withParsedDefinition(rule) };
    }),
  ];
  if (!tenant && rows.length === 0) return null;

  const title = tenant ? "Default rules" : "Rules of the configuration file";
  return (
    <Section title={title} actions={tenant && gained.length > 0 && <AcknowledgeButton tenant={tenant} />}>
      <SimpleTable
        label={title}
        columns={columns(set)}
        rows={rows}
        id={({ name, rule }) => `${rule?.source} ${name}`}
        empty="No default rules. They apply to every tenant in addition to its own rules."
      />
    </Section>
  );
}

const columns = ({ tenant, gained }: RuleSet): readonly Column<Row>[] => [
  {
    name: "Rule",
    width: "240px",
    cell: ({ name, rule }) => (
      <>
        <b className={page.name}>{name}</b>
        {tenant && rule?.source === OverrideSource.BUILT_IN && <small>{describeOrigin(rule)}</small>}
      </>
    ),
  },
  { name: "Effect", width: "auto", cell: ({ rule }) => rule && <RuleEffect rule={rule} /> },
  {
    name: "Status",
    width: "200px",
    cell: ({ name, isExempt }) =>
      isExempt ? (
        <StatusBadge tone="warn">Exempt</StatusBadge>
      ) : (
        <StatusBadge tone="good">{gained.includes(name) ? "Applies since the upgrade" : "Applies"}</StatusBadge>
      ),
  },
  {
    name: "(Actions)",
    width: "168px",
    number: true,
    cell: ({ name, isExempt }) => {
      const Form = isExempt ? EndExemptionForm : ExemptForm;
      return (
        <span className={page.offer}>
          <ActionButton
            // Closes an open form if another user changes the exemption, so that it does not turn into its opposite.
            key={String(isExempt)}
            permission="overrides:write"
            form={(close) => <Form tenant={tenant} name={name} onClose={close} />}
          >
            {isExempt ? "End exemption" : "Exempt"}
          </ActionButton>
        </span>
      );
    },
  },
];
