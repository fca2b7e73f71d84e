// Rules for incidents that the server has recorded. Only those have an ID.

import type { WhoAmIResponse } from "takt-admin/gen/takt/admin/v1/session_pb";
import { formatMinuteInZone, type TimeZone, zoneName } from "../../format/timeZone";
import { stringifySearch } from "../searchParams";
import { ALL_ENVIRONMENTS, readTracesSearch, type TracesSearch } from "../traces/range";
import type { Acceptance, Incident, IncidentReport } from "./report";

const ACCEPT_SCOPE = "rules:write";
/** The server revises a record for ten minutes after its end. This allows for its next round of detection. */
const REVISED_AFTER_END = 15 * 60;
/** The figures of a record are normally less than this many seconds behind its incident. */
const MAX_USUAL_LAG = 10 * 60;

/** Whether late spans showed that there was no fault. */
export const isWithdrawn = ({ start, end }: Incident) => end === start;

/** A report omits an end that is after its time range, so an accepted incident can lack one. */
export const canBeAccepted = ({ end, accepted }: Incident) => end === undefined && !accepted;

/** Whether the server can still revise, withdraw or reopen a record at the time `now`. */
export const canChange = ({ end, accepted }: Incident, now: number) =>
  !accepted && (end === undefined || now < end + REVISED_AFTER_END);

/** Whether a record's figures end well before its incident. The server stops revising a long incident. */
export const hasOldFigures = ({ end }: Incident, report: IncidentReport, now: number) =>
  report.end + MAX_USUAL_LAG < (end ?? now);

export const describeAcceptance = ({ by, at }: Acceptance, zone: TimeZone, now?: number) =>
  `Accepted as normal by ${by} at ${formatMinuteInZone(at, zone, now)} ${zoneName(zone)}`;

/** Returns the scope for the charts and links of a record, which has its environment and no filter. */
export const recordScope = ({ start, end, incidents }: IncidentReport, tenant: string | undefined): TracesSearch =>
  readTracesSearch({ tenant, environment: incidents[0]?.environment ?? ALL_ENVIRONMENTS, from: start, to: end });

/** Returns the path and query of a record's page. They do not depend on the reader's time range. */
export const permanentPath = (id: string, tenant: string | undefined) =>
  `/console/incidents${stringifySearch({ tenant: tenant || undefined, id })}`;

/** Returns a message if the user may not accept the incidents of `tenant`. */
export function missingAcceptPermission(who: Pick<WhoAmIResponse, "may" | "tenants">, tenant: string) {
  const inTenant = who.tenants.filter((one) => !one.tenant || one.tenant === tenant).flatMap((one) => one.may);
  const isAllowed = [...who.may, ...inTenant].includes(ACCEPT_SCOPE);
  return isAllowed ? undefined : `You need the ${ACCEPT_SCOPE} permission to do this`;
}
