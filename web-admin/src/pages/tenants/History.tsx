import type { AuditEntry } from "takt-admin/gen/takt/admin/v1/resources_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { choiceLabel } from "../../format/filters";
import { tenantHistory as route, type TenantHistorySearch } from "../../routes";
import { ActionButton } from "../../ui/ActionButton";
import { SegmentedControl } from "../../ui/controls";
import { AuditLogTable } from "../history/AuditLog";
import { PersonFilter } from "../history/PersonFilter";
import { RULE_KINDS } from "../history/resourceKinds";
import { RollBackPoliciesForm } from "../sampling/RollBack";
import css from "./History.module.css";
import { RollBackLimitsForm } from "./RollBack";

const { TENANT, OVERRIDES, POLICY_SET, ACCESS_POLICY, TOKEN, JOB, ACCOUNT, CREDIT, INVOICE } = Resource;

// Hourly usage reports are omitted, because they are automatic and the Usage tab shows them.
const kinds = {
  all: [TENANT, OVERRIDES, POLICY_SET, ACCESS_POLICY, TOKEN, ACCOUNT, CREDIT, INVOICE, ...RULE_KINDS],
  limits: [OVERRIDES],
  rules: RULE_KINDS,
  sampling: [POLICY_SET],
  access: [ACCESS_POLICY, TOKEN],
  money: [ACCOUNT, CREDIT, INVOICE],
  jobs: [JOB],
};
const choices = [
  ["all", "All except jobs"],
  ["limits", "Limits"],
  ["rules", "Rules"],
  ["sampling", "Sampling"],
  ["access", "Access"],
  ["money", "Billing"],
  ["jobs", "Jobs"],
] as const;

const rollbackForms = {
  limits: { what: "limits", permission: "overrides:write", Form: RollBackLimitsForm },
  sampling: { what: "policies", permission: "sampling:write", Form: RollBackPoliciesForm },
};

/** Lists the changes to a tenant, and offers to undo one, or to roll back all its limits or sampling policies. */
export function TenantHistoryTab() {
  const { tenant } = route.useParams();
  const { about = "all", by } = route.useSearch();
  const navigate = route.useNavigate();
  const rollback = about === "limits" || about === "sampling" ? rollbackForms[about] : undefined;
  const renderRollback =
    rollback &&
    (({ revision }: AuditEntry) => (
      <ActionButton
        permission={rollback.permission}
        form={(close) => <rollback.Form tenant={tenant} revision={revision} onClose={close} />}
      >
        Roll back to these {rollback.what}
      </ActionButton>
    ));
  const toSearch = (next: keyof typeof kinds): TenantHistorySearch => (next === "all" ? { by } : { about: next, by });
  return (
    <div className={css.page}>
      <div className={css.filters}>
        <SegmentedControl
          label="Category"
          of={choices}
          value={about}
          onChoose={(next) => navigate({ search: toSearch(next) })}
        />
        <PersonFilter
          value={by ?? ""}
          onChange={(by) => navigate({ search: (was) => ({ ...was, by }), replace: true })}
        />
      </div>
      <AuditLogTable
        by={by}
        label={`Changes to ${tenant}`}
        filters={{ tenant, resources: kinds[about] }}
        {...(renderRollback && { renderActions: renderRollback })}
        category={choiceLabel(choices, about)}
      />
    </div>
  );
}
