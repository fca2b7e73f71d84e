import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { OverrideSource } from "takt-admin/gen/takt/admin/v1/overrides_pb";
import { type RuleGroup, RuleGroupService } from "takt-admin/gen/takt/admin/v1/rules_pb";
import { scopeOf } from "../../api/scope";
import { tenantRuleGroups as route } from "../../routes";
import { ActionButton } from "../../ui/ActionButton";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { Section, SectionList } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { DeleteGroupForm, GroupForm, InheritGroupsForm } from "./GroupForms";
import { ruleNames } from "./groups";
import css from "./RuleGroups.module.css";

const PERMISSION = "rules:write";

const sourceLabels: Partial<Record<OverrideSource, string>> = {
  [OverrideSource.BUILT_IN]: "Configuration file",
  [OverrideSource.DEFAULTS]: "Default rules",
  [OverrideSource.TENANT]: "Operator",
  [OverrideSource.USER_CONFIGURABLE]: "The tenant itself",
};

/** A group of the list. `isOwn` is true if it is set in the scope that the page edits. */
type Row = { group: RuleGroup; isOwn: boolean; isEvaluated: boolean };

export function TenantRuleGroupsTab() {
  const { tenant } = route.useParams();
  return (
    <SectionList>
      <RuleGroupsSection tenant={tenant} />
      <p className={page.links}>
        <Link to="/tenants/$tenant/history" params={{ tenant }} search={{ about: "rules" }}>
          History and undo
        </Link>
      </p>
    </SectionList>
  );
}

/** Lists the groups of alerting and recording rules of `tenant`, or the default ones, and edits them one at a time. */
export function RuleGroupsSection({ tenant }: { tenant: string | undefined }) {
  const { data, error } = useQuery(RuleGroupService.method.listRuleGroups, { scope: scopeOf(tenant) });
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <Loading />;

  const isIn = (groups: RuleGroup[], { name, source }: RuleGroup) =>
    groups.some((one) => one.name === name && one.source === source);
  const others = data.effective.filter((group) => !isIn(data.groups, group));
  const rows: Row[] = [
    ...data.groups.map((group) => ({ group, isOwn: true, isEvaluated: isIn(data.effective, group) })),
    ...others.map((group) => ({ group, isOwn: false, isEvaluated: true })),
  ];

  const inherited = tenant ? "default groups" : "groups of the configuration file";
  const replacesGroups = data.inheritance?.replacesGroups;
  const actions = (
    <span className={page.acts}>
      {replacesGroups && (
        <ActionButton
          permission={PERMISSION}
          form={(close) => <InheritGroupsForm tenant={tenant} list={data} onClose={close} />}
        >
          Inherit groups
        </ActionButton>
      )}
      <ActionButton permission={PERMISSION} form={(close) => <GroupForm tenant={tenant} onClose={close} />}>
        Add group
      </ActionButton>
    </span>
  );
  return (
    <Section title="Alerting and recording rules" actions={actions}>
      <p className={css.note}>
        {replacesGroups
          ? `The ${inherited} do not apply, because this list was set as a whole.`
          : `The ${inherited} apply too, unless a group here has the same name.`}
      </p>
      <SimpleTable
        label="Rule groups"
        columns={columns(tenant)}
        rows={rows}
        id={({ group }) => `${group.source} ${group.name}`}
        empty="No rule groups."
      />
    </Section>
  );
}

const columns = (tenant: string | undefined): readonly Column<Row>[] => [
  {
    name: "Group",
    width: "240px",
    cell: ({ group, isEvaluated }) => (
      <>
        <b className={page.name}>{group.name}</b>
        {!isEvaluated && <small>Not evaluated, because the tenant has replaced it</small>}
      </>
    ),
  },
  { name: "Rules", width: "auto", cell: ({ group }) => ruleNames(group.definition).join(", ") || "None" },
  { name: "Set by", width: "200px", cell: ({ group }) => sourceLabels[group.source] },
  {
    name: "(Actions)",
    width: "168px",
    number: true,
    cell: ({ group, isOwn }) =>
      isOwn && (
        <span className={page.offer}>
          <ActionButton
            permission={PERMISSION}
            form={(close) => <GroupForm tenant={tenant} group={group} onClose={close} />}
          >
            Edit
          </ActionButton>{" "}
          <ActionButton
            permission={PERMISSION}
            form={(close) => <DeleteGroupForm tenant={tenant} group={group} onClose={close} />}
          >
            Delete
          </ActionButton>
        </span>
      ),
  },
];
