import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { OverrideSource, OverridesService } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { SessionService } from "takt-admin/gen/takt/admin/v1/session_pb";
import {
  type AttributeRule,
  describeAttributeRule,
  formatKeys,
  type SensitiveValue,
  sensitiveValues,
} from "../../format/attributeRule";
import { capitalize } from "../../format/text";
import { tenantAttributeRules as route } from "../../routes";
import { ActionButton } from "../../ui/ActionButton";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { Section, SectionList } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { TextWithCode } from "../../ui/TextWithCode";
import { hasPermissionForAnyTenant } from "../permissions";
import css from "./AttributeRules.module.css";
import { OwnRuleForm, ReadyMadeRuleForm, RemoveRuleForm, type RuleSet } from "./RuleForms";
import { effectiveRules, findReadyMade, ownRules, readRules, SENSITIVE_VALUES } from "./rules";
import { StoredSpansSection } from "./StoredSpans";

const { getOverrides } = OverridesService.method;
const PERMISSION = "team-limits";

/** Shows and edits the rules that drop, truncate, mask or hash a tenant's attribute values. */
export function TenantAttributeRulesTab() {
  const { tenant } = route.useParams();
  const { data, error } = useQuery(getOverrides, { scope: { scope: { case: "tenant", value: tenant } } });
  const defaults = useQuery(getOverrides, { scope: { scope: { case: "defaults", value: true } } });
  const { data: who } = useQuery(SessionService.method.whoAmI, {});
  if (error) return <ErrorMessage error={error} />;
  if (!data || !defaults.isFetched) return <Loading />;

  const rules = readRules(data);
  if (rules instanceof Error) return <ErrorMessage error={rules} />;

  const inheritable = defaults.data && readRules(defaults.data);
  const defaultRules = inheritable instanceof Error ? undefined : inheritable;
  const set = { tenant, rules, version: data.overrides?.version, defaultRules };
  const isInherited = rules.length > 0 && effectiveRules(data)?.source !== OverrideSource.TENANT;
  const addRule = (
    <ActionButton permission={PERMISSION} form={(close) => <OwnRuleForm set={set} onClose={close} />}>
      Add rule
    </ActionButton>
  );
  return (
    <SectionList>
      <div className={css.intro}>
        <h2>Rules change new spans before Takt stores them.</h2>
        <p>
          Masking cannot be undone, because Takt never stores the original values. Stored spans change only in a
          redaction.
          {isInherited && " These are the default rules. After a change, this tenant has its own copy of them."}
        </p>
      </div>
      <Section title="Ready-made rules">
        <SimpleTable
          label="Ready-made rules"
          columns={readyMadeColumns(set)}
          rows={SENSITIVE_VALUES}
          id={String}
          empty=""
        />
      </Section>
      <Section title="Own rules" actions={addRule}>
        <SimpleTable
          label="Own rules"
          columns={ownColumns(set)}
          rows={ownRules(rules)}
          id={({ name }) => name}
          empty="No own rules. Add one to drop a large attribute, or to mask or hash other values."
        />
      </Section>
      {who && hasPermissionForAnyTenant("job:read", who) && <StoredSpansSection tenant={tenant} rules={rules} />}
      <p className={page.links}>
        <Link to="/tenants/$tenant/history" params={{ tenant }} search={{ about: "limits" }}>
          History and rollback
        </Link>
      </p>
    </SectionList>
  );
}

function ReadyMadeSwitch({ set, kind }: { set: RuleSet; kind: SensitiveValue }) {
  const rule = findReadyMade(set.rules, kind);
  return (
    <ActionButton
      // Closes an open form if another user flips the switch, so that the form does not turn into its opposite.
      key={String(rule !== undefined)}
      role="switch"
      aria-checked={rule !== undefined}
      className={css.switch}
      permission={PERMISSION}
      form={(close) =>
        rule ? (
          <RemoveRuleForm set={set} rule={rule} onClose={close} />
        ) : (
          <ReadyMadeRuleForm set={set} kind={kind} onClose={close} />
        )
      }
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
      const rule = findReadyMade(set.rules, kind);
      return rule && <TextWithCode>{formatKeys(rule.except_keys ?? []) || "None"}</TextWithCode>;
    },
  },
  {
    name: "(Actions)",
    width: "168px",
    number: true,
    cell: (kind) =>
      findReadyMade(set.rules, kind) && (
        <span className={page.offer}>
          <ActionButton
            permission={PERMISSION}
            form={(close) => <ReadyMadeRuleForm set={set} kind={kind} onClose={close} />}
          >
            Exempt keys
          </ActionButton>
        </span>
      ),
  },
];

const ownColumns = (set: RuleSet): readonly Column<AttributeRule>[] => [
  { name: "Rule", width: "240px", cell: ({ name }) => <b className={page.name}>{name}</b> },
  { name: "Effect", width: "auto", cell: (rule) => <TextWithCode>{describeAttributeRule(rule)}</TextWithCode> },
  {
    name: "(Actions)",
    width: "168px",
    number: true,
    cell: (rule) => (
      <span className={page.offer}>
        <ActionButton permission={PERMISSION} form={(close) => <OwnRuleForm set={set} rule={rule} onClose={close} />}>
          Edit
        </ActionButton>{" "}
        <ActionButton
          permission={PERMISSION}
          form={(close) => <RemoveRuleForm set={set} rule={rule} onClose={close} />}
        >
          Remove
        </ActionButton>
      </span>
    ),
  },
];
