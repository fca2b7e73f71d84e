import { Link } from "@tanstack/react-router";
import { formatPeriodInZone } from "../../format/timeZone";
import { StatusBadge } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { TextWithCode } from "../../ui/TextWithCode";
import { useTimeZone } from "../../ui/useTimeZone";
import { incidentLink } from "../incidents/links";
import type { Incident } from "../incidents/report";
import css from "./Alerts.module.css";
import { chartSearch, type FiringAlert, reportsIncident } from "./firing";
import { useAlertIncident, useFiringAlerts } from "./useAlerts";

const MAX_TOP_ALERTS = 3;

export const AlertList = ({ alerts, tenant }: { alerts: readonly FiringAlert[]; tenant: string | undefined }) => (
  <ul className={css.alerts} aria-label="Firing alerts">
    {alerts.map((alert) => (
      <AlertItem key={JSON.stringify([alert.group, alert.rule, alert.labels])} alert={alert} tenant={tenant} />
    ))}
  </ul>
);

function AlertItem({ alert, tenant }: { alert: FiringAlert; tenant: string | undefined }) {
  const { group, rule, summary, activeAt } = alert;
  const zone = useTimeZone();
  const { incident, search } = useAlertIncident(alert, tenant);
  return (
    <li>
      <StatusBadge tone="bad">Firing</StatusBadge>
      <div className={css.text}>
        <Link to="/alerts" search={{ tenant, group, rule }}>
          {rule}
        </Link>{" "}
        <span>
          <TextWithCode>{summary}</TextWithCode>
        </span>
      </div>
      <div className={page.links}>
        {incident && (
          <Link {...incidentLink(incident, search)} title={incident.summary}>
            Incident
          </Link>
        )}
        {alert.query && (
          <Link to="/traces" search={chartSearch(alert, tenant)}>
            Chart
          </Link>
        )}
      </div>
      <span className={page.faint}>{formatPeriodInZone(activeAt, undefined, zone)}</span>
    </li>
  );
}

type TopProps = {
  tenant: string | undefined;
  /** The incidents that the page shows. Their alerts are left out. */
  incidents?: readonly Incident[];
};

/** The newest firing alerts, for the top of another page. Shows nothing if none fire, or if the user may not see them. */
export function TopAlerts({ tenant, incidents = [] }: TopProps) {
  const { data: { alerts = [] } = {}, error } = useFiringAlerts(tenant);
  const listed = alerts.filter((alert) => !reportsIncident(alert, incidents));
  if (listed.length === 0 && !error) return null;
  return (
    <div>
      {listed.length > 0 && <AlertList alerts={listed.slice(0, MAX_TOP_ALERTS)} tenant={tenant} />}
      {listed.length > MAX_TOP_ALERTS && (
        <p className={page.links}>
          <Link to="/alerts" search={{ tenant }}>
            Show all {alerts.length} firing alerts
          </Link>
        </p>
      )}
      {error && <p className={page.faint}>Cannot load alerts: {error.message}</p>}
    </div>
  );
}
