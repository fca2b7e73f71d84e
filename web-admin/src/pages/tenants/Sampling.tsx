import { useQuery } from "@connectrpc/connect-query";
import { useContext } from "react";
import { PolicyService } from "takt-admin/gen/takt/admin/v1/policies_pb";
import { useInvoicePreview } from "../../api/invoicePreview";
import { RevisionTimeContext } from "../../api/revisionTime";
import { useDailySamplingStats } from "../../api/sampling";
import { useServesTenantTraces } from "../../api/traceTenant";
import { capitalize } from "../../format/text";
import { tenantSampling as route } from "../../routes";
import { ActionButton } from "../../ui/ActionButton";
import { StatusBadge } from "../../ui/controls";
import { Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import { NoHistoryNotice } from "../NoHistoryNotice";
import { AnomaliesSection } from "../sampling/Anomalies";
import { describeDay, labelDays } from "../sampling/dailyStats";
import { SamplingPolicyForm } from "../sampling/PolicyForm";
import { PolicySetBacktest } from "../sampling/PolicySetBacktest";
import { policyColumns } from "../sampling/policyColumns";
import { RecommendationsSection } from "../sampling/Recommendations";
import css from "./Sampling.module.css";

const { getPolicySet, lintPolicySet } = PolicyService.method;

/** Lists a tenant's sampling policies, each as a sentence with its lint findings. */
export function TenantSamplingTab() {
  const { tenant } = route.useParams();
  const { data, error } = useQuery(getPolicySet, { tenant });
  const revisionTime = useContext(RevisionTimeContext);
  const { data: lint } = useQuery(lintPolicySet, { tenant });
  const isNow = revisionTime === undefined;
  const isLive = useServesTenantTraces(tenant) && isNow;
  const stats = useDailySamplingStats(tenant, isLive);
  const days = isLive ? labelDays(stats.data?.days) : [];
  const hasBudget = data?.set?.policies.some(({ spec }) => spec?.maxAmountPerMonth !== undefined) ?? false;
  const currency = useInvoicePreview(tenant, {}, isNow && hasBudget).bill?.currency;
  if (error) return <ErrorMessage error={error} />;
  if (!data?.set) return <Loading />;
  const { policies, version } = data.set;
  const findings = lint?.findings ?? [];
  return (
    <div className={css.page}>
      <header>
        <p>
          {policies.length
            ? "A trace is kept if any policy keeps it, unless a drop policy matches it. While no active policy can keep traces, all that no policy drops are kept."
            : "All traces are kept. After you add a policy that keeps traces, those that no policy keeps are dropped."}
        </p>
        <ActionButton
          permission="sampling:write"
          main
          form={(close) => <SamplingPolicyForm tenant={tenant} version={version} onClose={close} />}
        >
          Add policy
        </ActionButton>
      </header>
      {findings
        .filter(({ policy }) => !policy)
        .map(({ code, message }) => (
          <StatusBadge key={code} tone="bad">
            {capitalize(message)}
          </StatusBadge>
        ))}
      {policies.length > 0 && (
        <SimpleTable
          label={`Sampling policies of ${tenant}`}
          columns={policyColumns(findings, days[0], currency)}
          rows={policies}
          id={({ id }) => String(id)}
          empty=""
        />
      )}
      {policies.length > 0 && days.map((day) => <p key={day.start}>{describeDay(day)}</p>)}
      {policies.length > 0 && isLive && stats.data?.missing && (
        <p className={page.faint}>The counts may be too low: {stats.data.missing.join("; ")}.</p>
      )}
      {policies.length > 0 && isLive && stats.error && (
        <p className={page.faint}>Could not load the sampling statistics. {capitalize(stats.error.message)}</p>
      )}
      {!isNow && <NoHistoryNotice what="statistics, anomalies and recommendations" />}
      {isLive && <AnomaliesSection tenant={tenant} />}
      {policies.length > 0 && isLive && (
        <Section title="Effect of the policies">
          <PolicySetBacktest tenant={tenant} policies={policies} />
        </Section>
      )}
      {isLive && <RecommendationsSection set={data.set} />}
    </div>
  );
}
