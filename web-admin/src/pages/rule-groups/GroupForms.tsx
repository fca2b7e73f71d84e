import { useState } from "react";
import { type ListRuleGroupsResponse, type RuleGroup, RuleGroupService } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { scopeOf } from "../../api/scope";
import { ChangeForm } from "../../ui/ChangeForm";
import { FormField } from "../../ui/Dialog";
import { useInitialValue } from "../../ui/useInitialValue";
import { formatDefinition, isRenamed } from "./groups";
import css from "./RuleGroups.module.css";

const { createRuleGroup, updateRuleGroup, deleteRuleGroup, replaceRuleGroups } = RuleGroupService.method;

/** `tenant` is undefined for the default groups. */
type FormProps = { tenant: string | undefined; onClose: () => void };

const EXAMPLE = formatDefinition(
  JSON.stringify({ name: "checkout", rules: [{ alert: "Errors", expr: "{ status = error } | rate() > 1" }] }),
);

/** The form that adds a rule group, or edits `group`. */
export function GroupForm({ tenant, group, onClose }: FormProps & { group?: RuleGroup }) {
  const opened = useInitialValue(group);
  const [definition, setDefinition] = useState(opened ? formatDefinition(opened.definition) : "");
  const hasOtherName = opened !== undefined && isRenamed(definition, opened.name);
  const request = definition.trim() && !hasOtherName ? { scope: scopeOf(tenant), definition } : undefined;
  const field = (
    <FormField
      label="Definition"
      help="One group of a Prometheus rule file, as JSON. Each `expr` is a TraceQL metrics query."
      errorMessage={
        hasOtherName ? "A group keeps its name. To rename it, add a new group and delete this one." : undefined
      }
    >
      <textarea
        className={css.definition}
        autoFocus
        rows={12}
        spellCheck={false}
        placeholder={EXAMPLE}
        value={definition}
        onChange={(event) => setDefinition(event.target.value)}
      />
    </FormField>
  );
  return opened ? (
    <ChangeForm
      title={`Edit rule group ${opened.name}`}
      method={updateRuleGroup}
      request={request}
      ifMatch={opened.version}
      action="Save group"
      onClose={onClose}
    >
      {field}
    </ChangeForm>
  ) : (
    <ChangeForm
      title={`Add a rule group for ${tenant ?? "all tenants"}`}
      method={createRuleGroup}
      request={request}
      action="Add group"
      onClose={onClose}
    >
      {field}
    </ChangeForm>
  );
}

export function DeleteGroupForm({ tenant, group, onClose }: FormProps & { group: RuleGroup }) {
  const { name, version } = useInitialValue(group);
  return (
    <ChangeForm
      title={`Delete rule group ${name}`}
      method={deleteRuleGroup}
      request={{ scope: scopeOf(tenant), name }}
      ifMatch={version}
      action="Delete group"
      onClose={onClose}
    />
  );
}

/** The form that makes a scope inherit rule groups again. The scope keeps its own groups. */
export function InheritGroupsForm({ tenant, list, onClose }: FormProps & { list: ListRuleGroupsResponse }) {
  const { groups, version } = useInitialValue(list);
  return (
    <ChangeForm
      title={`Inherit rule groups for ${tenant ?? "all tenants"}`}
      method={replaceRuleGroups}
      request={{ scope: scopeOf(tenant), definitions: groups.map(({ definition }) => definition), inherit: true }}
      ifMatch={version}
      action="Inherit groups"
      onClose={onClose}
    />
  );
}
