import { Link } from "@tanstack/react-router";
import { formatPeriodInZone } from "../../format/timeZone";
import page from "../../ui/Page.module.css";
import { TextWithCode } from "../../ui/TextWithCode";
import { useTimeZone } from "../../ui/useTimeZone";
import { readTracesSearch, type TracesSearch } from "../traces/range";
import { ReportMessage } from "../traces/ScopedPage";
import { useReport } from "../traces/useReport";
import css from "./Incidents.module.css";
import { incidentLink } from "./links";
import type { Incident, IncidentReport } from "./report";

const MAX_ON_FIRST_PAGE = 3;

/** Shows each incident as one sentence that links to its page. */
export function IncidentList({ incidents, search }: { incidents: readonly Incident[]; search: TracesSearch }) {
  const zone = useTimeZone();
  if (incidents.length === 0) return <p className={page.faint}>No incidents in this time range.</p>;
  return (
    <ul className={css.incidents} aria-label="Incidents">
      {incidents.map((incident) => (
        <li key={`${incident.start} ${incident.summary}`}>
          <Link {...incidentLink(incident, search)} className={incident.end === undefined ? css.ongoing : undefined}>
            <b>
              <TextWithCode>{incident.summary}</TextWithCode>
            </b>{" "}
            <span>{formatPeriodInZone(incident.start, incident.end, zone)}</span>
          </Link>
        </li>
      ))}
    </ul>
  );
}

/** The most important incidents, for the first page. That page works without them. */
export function TopIncidents({ search }: { search: TracesSearch }) {
  const { data, error } = useReport<IncidentReport>("incidents", search);
  return (
    <div className={css.top}>
      {data && <IncidentList incidents={data.incidents.slice(0, MAX_ON_FIRST_PAGE)} search={search} />}
      {data && data.incidents.length > MAX_ON_FIRST_PAGE && (
        <p className={page.links}>
          <Link to="/incidents" search={readTracesSearch(search)}>
            Show all {data.incidents.length} incidents
          </Link>
        </p>
      )}
      {error && <p className={page.faint}>Cannot load incidents: {error.message}</p>}
      {!data && !error && <p className={page.faint}>Looking for incidents…</p>}
      <ReportMessage of={data} className={page.faint} />
    </div>
  );
}
