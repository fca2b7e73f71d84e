import { Link } from "@tanstack/react-router";
import { formatPeriodInZone } from "../../format/timeZone";
import page from "../../ui/Page.module.css";
import { TextWithCode } from "../../ui/TextWithCode";
import { useTimeZone } from "../../ui/useTimeZone";
import type { ServiceNode } from "../services/report";
import { NoResults } from "../traces/NoResults";
import { readTracesSearch, type TracesSearch } from "../traces/range";
import { ReportMessage } from "../traces/ScopedPage";
import { searchedByReport } from "../traces/searchedData";
import { useReport } from "../traces/useReport";
import { describeHarm } from "./harm";
import css from "./Incidents.module.css";
import { incidentLink } from "./links";
import { describeAcceptance, isWithdrawn } from "./records";
import { affects, type Incident, isMissingSpans, withoutOngoingSilence } from "./report";

const MAX_TOP_INCIDENTS = 3;

type ListProps = { incidents: readonly Incident[]; search: TracesSearch; empty?: string | undefined };

/** Shows each incident as one sentence that links to its page. */
export function IncidentList({ incidents, search, empty = "No incidents in this time range." }: ListProps) {
  if (incidents.length === 0)
    return (
      <p className={page.faint}>
        <NoResults isMinor title={empty} searched={searchedByReport(search)} />
      </p>
    );
  return (
    <ul className={css.incidents} aria-label="Incidents">
      {incidents.map((incident) => (
        <li key={incident.id ?? `${incident.start} ${incident.summary}`}>
          <Link {...incidentLink(incident, search)} className={highlightClass(incident)}>
            <IncidentSummary incident={incident} />
          </Link>
        </li>
      ))}
    </ul>
  );
}

function highlightClass(incident: Incident) {
  if (incident.end !== undefined) return undefined;
  return isMissingSpans(incident) ? css.warning : css.ongoing;
}

/** The content of a row in a list of incidents or minor changes. */
export function IncidentSummary({ incident }: { incident: Incident }) {
  const zone = useTimeZone();
  const harm = isMissingSpans(incident) ? "The application may be healthy" : describeHarm(incident);
  return (
    <>
      <b>
        {isMissingSpans(incident) && "Missing spans: "}
        <TextWithCode>{incident.summary}</TextWithCode>
      </b>{" "}
      <span>
        {incident.environment && `${incident.environment} · `}
        {harm && `${harm} · `}
        {formatPeriodInZone(incident.start, incident.end, zone)}
        {incident.accepted && ` · ${describeAcceptance(incident.accepted, zone)}`}
        {isWithdrawn(incident) && " · Withdrawn"}
      </span>
    </>
  );
}

type TopOptions = {
  service?: ServiceNode;
  /** Whether the page already says that spans have stopped. */
  hasSilenceNotice?: boolean;
};

/**
 * Loads the most important incidents, or only those of one service. All pages send the same
 * request, so that they share its response.
 */
export function useTopIncidents(search: TracesSearch, { service, hasSilenceNotice }: TopOptions) {
  const { data: report, error } = useReport("incidents", search);
  const all = report?.incidents.filter((incident) => !service || affects(incident, service)) ?? [];
  const listed = hasSilenceNotice ? withoutOngoingSilence(all) : all;
  const isOnlySilence = all.length > 0 && listed.length === 0;
  return { shown: listed.slice(0, MAX_TOP_INCIDENTS), total: listed.length, isOnlySilence, report, error, service };
}

type TopProps = { incidents: ReturnType<typeof useTopIncidents>; search: TracesSearch };

/** The incidents at the top of another page. That page works without them. */
export function TopIncidents({ incidents: { shown, total, isOnlySilence, report, error, service }, search }: TopProps) {
  const empty = service && "No incidents affect this service in this time range.";
  return (
    <div className={css.top}>
      {report && !isOnlySilence && <IncidentList incidents={shown} search={search} empty={empty} />}
      {report && total > shown.length && (
        <p className={page.links}>
          <Link to="/incidents" search={readTracesSearch(search)}>
            Show all {report.incidents.length} incidents
          </Link>
        </p>
      )}
      {error && <p className={page.faint}>Cannot load incidents: {error.message}</p>}
      {!report && !error && <p className={page.faint}>Looking for incidents…</p>}
      <ReportMessage of={report} className={page.faint} />
    </div>
  );
}
