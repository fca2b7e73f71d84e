import { type Policy, type PolicyFinding, PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { capital } from "../../format/text";
import { asDay } from "../../format/time";
import { Act } from "../../ui/Act";
import { Change } from "../../ui/Change";
import page from "../../ui/Page.module.css";
import type { Column } from "../../ui/Table";
import css from "../tenants/Sampling.module.css";
import { decided, type Told } from "./days";
import { EditPolicy } from "./EditPolicy";
import { useOthers } from "./others";
import { notes, sentence } from "./sentence";
import { Trial } from "./Trial";

/** Returns the columns of the policy table: name, rule, lint findings and the decisions on `day`. */
export const policyColumns = (
  findings: PolicyFinding[],
  day: Told | undefined,
  currency: string | undefined,
): Column<Policy>[] => [
  {
    name: "Policy",
    width: "18%",
    cell: ({ spec }) => (
      <>
        <b className={css.name}>{spec?.name}</b>
        {spec?.owner && <small>{spec.owner}</small>}
      </>
    ),
  },
  {
    name: "Rule",
    width: "auto",
    cell: ({ spec }) => (
      <>
        {sentence(spec?.rule)}
        {spec && notes(spec) && <small>{notes(spec, currency)}</small>}
        {spec?.description && <small>{spec.description}</small>}
        {findings
          .filter(({ policy }) => policy === spec?.name)
          .map(({ code, message, becauseOf }) => (
            <div key={`${code} ${becauseOf}`} className={css.odd}>
              {becauseOf ? `Because of ${becauseOf}: ${message}` : capital(message)}
            </div>
          ))}
      </>
    ),
  },
  ...(day ? [decisions(day)] : []),
  { name: "Changed", width: "96px", cell: ({ changedAt }) => <span className={css.faint}>{asDay(changedAt)}</span> },
  {
    name: "(Actions)",
    width: "1px",
    number: true,
    cell: (policy) => (
      <span className={`${page.offer} ${css.acts}`}>
        <Act
          needs="sampling:write"
          form={(close) => <EditPolicy tenant={policy.tenant} policy={policy} version={0n} onClose={close} />}
        >
          Edit
        </Act>
        <Act needs="sampling:write" form={(close) => <DeletePolicy policy={policy} onClose={close} />}>
          Delete
        </Act>
      </span>
    ),
  },
];

const decisions = (day: Told): Column<Policy> => ({
  name: capital(day.when),
  width: "160px",
  number: true,
  cell: ({ id }) => {
    const all = decided(day, id);
    if (all.length === 0) return <span className={css.faint}>No decisions</span>;
    return all.map(({ says, share }) => (
      <div key={says}>
        {says} <span className={css.faint}>({share})</span>
      </div>
    ));
  },
});

function DeletePolicy({ policy: { tenant, id, version, spec }, onClose }: { policy: Policy; onClose: () => void }) {
  const others = useOthers(tenant, id);
  return (
    <Change
      title={`Delete policy ${spec?.name} of ${tenant}`}
      method={PolicyService.method.deletePolicy}
      request={{ tenant, policy: String(id) }}
      ifMatch={version}
      action="Delete policy"
      onClose={onClose}
    >
      <Trial tenant={tenant} specs={others} />
    </Change>
  );
}
