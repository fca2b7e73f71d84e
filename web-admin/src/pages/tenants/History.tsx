import type { AuditEntry } from "takt-admin/gen/takt/admin/v1/resources_pb";
import { Resource } from "takt-admin/gen/takt/admin/v1/subjects_pb";
import { type HistorySearch, tenantHistory as route } from "../../routes";
import { Act } from "../../ui/Act";
import { Choice } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Decisions } from "../history/Decisions";
import { RollBack as RollBackPolicies } from "../sampling/RollBack";
import css from "./History.module.css";
import { RollBack } from "./RollBack";

const { TENANT, OVERRIDES, POLICY_SET, ACCESS_POLICY, TOKEN, JOB, ACCOUNT, CREDIT, INVOICE } = Resource;

// Hourly usage reports are omitted, because they are automatic and the Usage tab shows them.
const kinds = {
  all: [TENANT, OVERRIDES, POLICY_SET, ACCESS_POLICY, TOKEN, JOB, ACCOUNT, CREDIT, INVOICE],
  limits: [OVERRIDES],
  sampling: [POLICY_SET],
  money: [ACCOUNT, CREDIT, INVOICE],
};
const choices = [
  ["all", "All"],
  ["limits", "Limits"],
  ["sampling", "Sampling"],
  ["money", "Billing"],
] as const;

const ways = {
  limits: { what: "limits", needs: "overrides:write", Form: RollBack },
  sampling: { what: "policies", needs: "sampling:write", Form: RollBackPolicies },
};

/** Lists the changes to a tenant, and offers to roll back its limits or sampling policies. */
export function History() {
  const { tenant } = route.useParams();
  const { about = "all" } = route.useSearch();
  const navigate = route.useNavigate();
  const way = about === "limits" || about === "sampling" ? ways[about] : undefined;
  const back =
    way &&
    (({ revision }: AuditEntry) => (
      <span className={page.offer}>
        <Act needs={way.needs} form={(close) => <way.Form tenant={tenant} revision={revision} onClose={close} />}>
          Roll back to these {way.what}
        </Act>
      </span>
    ));
  const look = (next: keyof typeof kinds): HistorySearch => (next === "all" ? {} : { about: next });
  return (
    <div className={css.page}>
      <Choice label="Category" of={choices} value={about} onChoose={(next) => navigate({ search: look(next) })} />
      <Decisions
        label={`Changes to ${tenant}`}
        about={{ tenant, resources: kinds[about] }}
        {...(back && { act: back })}
        empty="The retained history has no matching changes."
      />
    </div>
  );
}
