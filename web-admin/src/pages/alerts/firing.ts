import type { Schemas } from "../../api/types";
import { parseQuery } from "../../traceql/query";
import { type Incident, involves, nearestIncident } from "../incidents/report";
import { ALL_ENVIRONMENTS, RANGE_PRESETS, type TracesSearch } from "../traces/range";

type Texts = Record<string, string>;
type RuleGroups = Schemas["RuleGroups"];

/** `activeAt` is in Unix seconds. `query` is absent if the rule has no metrics query that can be charted. */
export type FiringAlert = {
  group: string;
  rule: string;
  query: string | undefined;
  activeAt: number;
  labels: Texts;
  summary: string;
  /** The ID of the record, if the alert reports a recorded incident. */
  incidentId: string | undefined;
};

/** A rule whose query has failed, or whose alerts a receiver does not accept. */
export type FailingRule = { group: string; rule: string; error: string };

/** The seconds that a chart shows on each side of the time when an alert became active. */
const CHART_MARGIN = 1800;
/** A rule evaluates the recent past, so its alert can begin this many seconds after the end of an incident. */
const ALERT_DELAY = 600;
const SUBJECT_LABELS = ["resource_service_name", "service", "cause"];
const ENVIRONMENT_LABELS = [
  "deployment_environment",
  "resource_deployment_environment",
  "resource_deployment_environment_name",
];
/** Matches the value of a condition such as `resource.service.name = "cart"`, but not of one with `!=`. */
const REQUIRED_VALUE = /[^!<>]=\s*"([^"]*)"/g;

const describeLabels = (labels: Texts) =>
  Object.entries(labels)
    .flatMap(([name, value]) => (name === "alertname" ? [] : `${name}=${value}`))
    .join(", ");

/** Lists the firing alerts of all rules, newest first. */
export const firingAlerts = ({ groups }: RuleGroups): FiringAlert[] =>
  groups
    .flatMap(({ name: group, rules }) =>
      rules
        .filter((rule) => rule.type === "alerting")
        .flatMap(({ name: rule, query, alerts }) =>
          alerts
            .filter(({ state }) => state === "firing")
            .map(({ activeAt, labels, annotations }) => ({
              group,
              rule,
              query: query && parseQuery(query).metric ? query : undefined,
              activeAt: Math.floor(Date.parse(activeAt) / 1000),
              labels,
              summary: annotations.summary || describeLabels(labels),
              incidentId: annotations.incident_id || undefined,
            })),
        ),
    )
    .sort((a, b) => b.activeAt - a.activeAt);

export const failingRules = ({ groups }: RuleGroups): FailingRule[] =>
  groups.flatMap(({ name: group, rules }) =>
    rules.flatMap(({ name: rule, lastError }) => (lastError ? [{ group, rule, error: lastError }] : [])),
  );

/** Returns the search that charts an alert's rule. Rules cover all environments. */
export function chartSearch({ query, activeAt }: FiringAlert, tenant: string | undefined) {
  const to = Math.min(activeAt + CHART_MARGIN, 60 * Math.ceil(Date.now() / 60_000));
  return { tenant, environment: ALL_ENVIRONMENTS, q: query, from: activeAt - CHART_MARGIN, to };
}

/** Returns the scope in which to look for an alert's incident. It uses a preset range, so that alerts share requests. */
export function incidentScope({ activeAt }: FiringAlert, tenant: string | undefined): TracesSearch {
  const seconds = Math.max(3600, Date.now() / 1000 - activeAt + ALERT_DELAY);
  const [since] = RANGE_PRESETS.find(([preset]) => Number(preset) >= seconds) ?? RANGE_PRESETS.at(-1)!;
  return { tenant, environment: ALL_ENVIRONMENTS, since };
}

type AlertSubject = Pick<FiringAlert, "activeAt" | "labels"> & { query?: string | undefined };

/** Returns the names that an alert is about: the services or causes in its labels, or else all values in its labels and query. */
function namesIn({ labels, query = "" }: AlertSubject) {
  const subjects = SUBJECT_LABELS.flatMap((label) => labels[label] ?? []);
  if (subjects.length > 0) return subjects;
  const required = [...query.matchAll(REQUIRED_VALUE)].flatMap(([, value]) => value ?? []);
  return [...Object.values(labels), ...required];
}

/** Returns the incident that overlaps an alert, is in its environment, and has a service or a cause that it names. */
export function overlappingIncident(alert: AlertSubject, incidents: readonly Incident[]) {
  const names = namesIn(alert);
  const environment = ENVIRONMENT_LABELS.map((label) => alert.labels[label]).find(Boolean);
  const related = incidents.filter(
    (incident) =>
      (incident.end === undefined || incident.end >= alert.activeAt - ALERT_DELAY) &&
      (!environment || !incident.environment || incident.environment === environment) &&
      involves(incident, names),
  );
  return nearestIncident(related, alert.activeAt);
}

/** Whether an alert reports one of `incidents`. A list that was computed on request has no IDs to compare. */
export function reportsIncident(alert: FiringAlert, incidents: readonly Incident[]): boolean {
  if (!alert.incidentId) return false;
  const unrecorded = incidents.filter(({ id, end }) => !id && end === undefined);
  return incidents.some(({ id }) => id === alert.incidentId) || overlappingIncident(alert, unrecorded) !== undefined;
}
