import { pluralize } from "../../format/quantity";
import { alerts as route } from "../../routes";
import { EmptyState, Loading } from "../../ui/EmptyState";
import page from "../../ui/Page.module.css";
import { QueryError } from "../../ui/QueryError";
import { Section, SectionList } from "../../ui/Section";
import { useUpdateSearch } from "../traces/ScopedPage";
import { NO_TENANT, TenantPicker, TenantSwitcher } from "../traces/TenantPicker";
import { AlertDetails } from "./AlertDetails";
import { AlertList } from "./AlertList";
import { FailingRules } from "./FailingRules";
import type { FiringAlert } from "./firing";
import { useFiringAlerts } from "./useAlerts";

const MAX_ALERTS = 100;

/** Lists the firing alerts. The rule that the URL names comes first, with its chart and incident. */
export function AlertsPage() {
  const { tenant, group, rule } = route.useSearch();
  const update = useUpdateSearch();
  const { data, failureReason } = useFiringAlerts(tenant);
  if (data?.unavailable === "tenant") return <TenantPicker onChoose={(tenant) => update({ tenant })} />;
  const isChosen = (alert: FiringAlert) => alert.rule === rule && (group === undefined || alert.group === group);
  const chosen = data?.alerts.filter(isChosen) ?? [];
  const others = data?.alerts.filter((alert) => !isChosen(alert)) ?? [];
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Alerts</h1>
        <TenantSwitcher tenant={tenant} onSwitchTenant={() => update(NO_TENANT)} />
      </header>
      <QueryError error={failureReason} />
      <FailingRules rules={data?.failing ?? []} />
      {!data ? (
        !failureReason && <Loading />
      ) : data.unavailable === "disabled" ? (
        <EmptyState>
          <b>Takt does not evaluate alerting rules.</b> Set <code>ruler.enabled</code> in the configuration.
        </EmptyState>
      ) : data.unavailable === "forbidden" ? (
        <EmptyState>
          <b>You may not view these alerts.</b> Use a token with the scope <code>rules:read</code> for this tenant.
        </EmptyState>
      ) : data.alerts.length === 0 ? (
        <EmptyState>
          <b>No alerts are firing.</b>
        </EmptyState>
      ) : (
        <SectionList>
          {rule && <AlertsSection title={rule} alerts={chosen} tenant={tenant} />}
          {chosen[0] && <AlertDetails key={`${group} ${rule}`} alert={chosen[0]} tenant={tenant} />}
          {others.length > 0 && (
            <AlertsSection title={rule ? "Other firing alerts" : "Firing alerts"} alerts={others} tenant={tenant} />
          )}
        </SectionList>
      )}
    </div>
  );
}

type SectionProps = { title: string; alerts: readonly FiringAlert[]; tenant: string | undefined };

const AlertsSection = ({ title, alerts, tenant }: SectionProps) => (
  <Section title={title}>
    {alerts.length > 0 ? (
      <AlertList alerts={alerts.slice(0, MAX_ALERTS)} tenant={tenant} />
    ) : (
      <p className={page.faint}>This rule is not firing now.</p>
    )}
    {alerts.length > MAX_ALERTS && (
      <p className={page.faint}>Not shown: {pluralize(alerts.length - MAX_ALERTS, "older alert")}.</p>
    )}
  </Section>
);
