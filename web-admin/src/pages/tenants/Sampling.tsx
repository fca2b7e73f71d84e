import { useQuery } from "@connectrpc/connect-query";
import { useContext } from "react";
import { PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { usePriced } from "../../api/priced";
import { useDays } from "../../api/sampling";
import { Then } from "../../api/then";
import { useHasTraces } from "../../api/whose";
import { capital } from "../../format/text";
import { tenantSampling as route } from "../../routes";
import { Act } from "../../ui/Act";
import { State } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Refusal } from "../../ui/Refusal";
import { Section } from "../../ui/Section";
import { OnlyNow } from "../OnlyNow";
import { Anomalies } from "../sampling/Anomalies";
import { keptOf, told } from "../sampling/days";
import { EditPolicy } from "../sampling/EditPolicy";
import { policyColumns } from "../sampling/policyColumns";
import { Recommendations } from "../sampling/Recommendations";
import { WhatIf } from "../sampling/WhatIf";
import css from "./Sampling.module.css";

const { getPolicySet, lintPolicySet } = PolicyService.method;

/** Lists a tenant's sampling policies, each as a sentence with its lint findings. */
export function Sampling() {
  const { tenant } = route.useParams();
  const { data, error } = useQuery(getPolicySet, { tenant });
  const then = useContext(Then);
  const { data: lint } = useQuery(lintPolicySet, { tenant });
  const isNow = then === undefined;
  const isLive = useHasTraces(tenant) && isNow;
  const days = useDays(tenant, isLive);
  const day = isLive ? told(days.data) : undefined;
  const hasBudget = data?.set?.policies.some(({ spec }) => spec?.maxAmountPerMonth !== undefined) ?? false;
  const currency = usePriced(tenant, {}, isNow && hasBudget).bill?.currency;
  if (error) return <Refusal error={error} />;
  if (!data?.set) return null;
  const { policies, version } = data.set;
  const findings = lint?.findings ?? [];
  return (
    <div className={css.page}>
      <header>
        <p>
          {policies.length
            ? "A trace is kept if any policy keeps it, unless a drop policy matches it."
            : "All traces are kept. After you add a policy, only traces that a policy keeps are stored."}
          {day && policies.length > 0 && ` Kept ${day.when}: ${keptOf(day)}.`}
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
          columns={policyColumns(findings, day, currency)}
          rows={policies}
          id={({ id }) => String(id)}
          empty=""
        />
      )}
      {policies.length > 0 && isLive && days.error && (
        <p className={page.faint}>Could not load the sampling statistics. {capital(days.error.message)}</p>
      )}
      {!isNow && <OnlyNow what="statistics, anomalies and recommendations" />}
      {isLive && <Anomalies tenant={tenant} />}
      {policies.length > 0 && isLive && (
        <Section title="Effect of the policies">
          <WhatIf tenant={tenant} policies={policies} />
        </Section>
      )}
      {isLive && <Recommendations set={data.set} />}
    </div>
  );
}
