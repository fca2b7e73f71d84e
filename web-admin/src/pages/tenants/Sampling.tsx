import { useQuery } from "@connectrpc/connect-query";
import { useContext } from "react";
import { type Policy, type PolicyFinding, PolicyService } from "../../api/gen/takt/admin/v1/policies_pb";
import { Then } from "../../api/then";
import { capital } from "../../format/text";
import { asDay } from "../../format/time";
import { tenantSampling as route } from "../../routes";
import { Act } from "../../ui/Act";
import { Change } from "../../ui/Change";
import { State } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Refusal } from "../../ui/Refusal";
import { Section } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import { EditPolicy } from "../sampling/EditPolicy";
import { useOthers } from "../sampling/others";
import { notes, sentence } from "../sampling/sentence";
import { Trial } from "../sampling/Trial";
import { WhatIf } from "../sampling/WhatIf";
import css from "./Sampling.module.css";

const { getPolicySet, lintPolicySet, deletePolicy } = PolicyService.method;

/** Which traces of a tenant are kept: a sentence for each policy, and what is odd about it beside it. */
export function Sampling() {
  const { tenant } = route.useParams();
  const { data, error } = useQuery(getPolicySet, { tenant });
  const then = useContext(Then);
  const { data: lint } = useQuery(lintPolicySet, { tenant });
  if (error) return <Refusal error={error} />;
  if (!data?.set) return null;
  const { policies, version } = data.set;
  const findings = lint?.findings ?? [];
  return (
    <div className={css.page}>
      <header>
        <p>
          {policies.length
            ? "A trace is kept if any policy keeps it, unless one drops it."
            : "Every trace is kept. From the first policy on, only those that a policy keeps."}
        </p>
        <Act
          needs="sampling:write"
          main
          form={(close) => <EditPolicy tenant={tenant} version={version} onClose={close} />}
        >
          Add policy
        </Act>
      </header>
      {findings
        .filter(({ policy }) => !policy)
        .map(({ code, message }) => (
          <State key={code} tone="bad">
            {capital(message)}
          </State>
        ))}
      {policies.length > 0 && (
        <Plain
          label={`Sampling policies of ${tenant}`}
          columns={columns(findings)}
          rows={policies}
          id={({ id }) => String(id)}
          empty=""
        />
      )}
      {policies.length > 0 && then === undefined && (
        <Section title="What they keep">
          <WhatIf tenant={tenant} policies={policies} />
        </Section>
      )}
    </div>
  );
}

const columns = (findings: PolicyFinding[]): Column<Policy>[] => [
  {
    name: "Policy",
    width: "22%",
    cell: ({ spec }) => (
      <>
        <b className={css.name}>{spec?.name}</b>
        {spec?.owner && <small>{spec.owner}</small>}
      </>
    ),
  },
  {
    name: "What it does",
    width: "auto",
    cell: ({ spec }) => (
      <>
        {sentence(spec?.rule)}
        {spec && notes(spec) && <small>{notes(spec)}</small>}
        {spec?.description && <small>{spec.description}</small>}
      </>
    ),
  },
  {
    name: "Odd about it",
    width: "24%",
    cell: ({ spec }) =>
      findings
        .filter(({ policy }) => policy === spec?.name)
        .map(({ code, message, becauseOf }) => (
          <div key={`${code} ${becauseOf}`} className={css.odd}>
            {becauseOf ? `Because of ${becauseOf}: ${message}` : capital(message)}
          </div>
        )),
  },
  { name: "Changed", width: "96px", cell: ({ changedAt }) => <span className={css.faint}>{asDay(changedAt)}</span> },
  {
    name: "(Act)",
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

function DeletePolicy({ policy: { tenant, id, version, spec }, onClose }: { policy: Policy; onClose: () => void }) {
  const others = useOthers(tenant, id);
  return (
    <Change
      title={`Delete ${spec?.name} of ${tenant}`}
      method={deletePolicy}
      request={{ tenant, policy: String(id) }}
      ifMatch={version}
      action="Delete policy"
      onClose={onClose}
    >
      <Trial tenant={tenant} specs={others} />
    </Change>
  );
}
