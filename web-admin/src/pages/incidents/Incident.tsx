import { Navigate } from "@tanstack/react-router";
import { capitalize } from "../../format/text";
import { formatMinuteInZone } from "../../format/timeZone";
import { incidents as route } from "../../routes";
import { Breadcrumb } from "../../ui/Breadcrumb";
import page from "../../ui/Page.module.css";
import { SectionList } from "../../ui/Section";
import { useTimeZone } from "../../ui/useTimeZone";
import { readTracesSearch } from "../traces/range";
import { ScopedPage } from "../traces/ScopedPage";
import { useEnvironments } from "../traces/useEnvironments";
import { useReport } from "../traces/useReport";
import { IncidentDetails } from "./IncidentDetails";
import { IncidentList } from "./IncidentList";
import { IncidentRecordPage } from "./IncidentRecord";
import { MinorChangesSection } from "./MinorChanges";
import type { IncidentReport } from "./report";
import { searchForPastIncident, selectIncident } from "./selection";

export function IncidentPage() {
  const { id, ...rest } = route.useSearch();
  return id ? <IncidentRecordPage id={id} search={readTracesSearch(rest)} /> : <IncidentsInRange />;
}

/** Shows the incident or minor change that the URL selects, or else lists all of them for the time range. */
function IncidentsInRange() {
  const { began, service, minor, ...rest } = route.useSearch();
  const search = readTracesSearch(rest);
  const zone = useTimeZone();
  const { environments, isPending } = useEnvironments(search);
  const { data, failureReason } = useReport("incidents", search, { enabled: !isPending });

  const past = data && searchForPastIncident(data, { ...search, began, service, minor });
  if (past) return <Navigate to="/incidents" search={past} replace />;

  const selected = data && selectIncident(data, { began, service, minor });
  const noun = (selected ? selected.isMinor : minor) ? "minor change" : "incident";
  const title =
    began === undefined ? (
      "Incidents"
    ) : (
      <>
        <Breadcrumb to="/incidents" search={search} activeOptions={{ exact: true }}>
          Incidents
        </Breadcrumb>
        {capitalize(noun)}
      </>
    );
  const content = (report: IncidentReport) => {
    if (began === undefined || !selected) {
      const { incidents, minorChanges } = report;
      return (
        <>
          <IncidentList incidents={incidents} search={search} />
          {minorChanges.length > 0 && <MinorChangesSection changes={minorChanges} search={search} />}
        </>
      );
    }
    return (
      <>
        {!selected.isExact && (
          <p role="status" className={page.faint}>
            No {noun} in this time range began at {formatMinuteInZone(began, zone)}. This is the nearest one.
          </p>
        )}
        <IncidentDetails incident={selected.incident} report={report} search={search} />
      </>
    );
  };
  return (
    <ScopedPage title={title} search={search} environments={environments} report={data} error={failureReason}>
      {(report) => <SectionList>{content(report)}</SectionList>}
    </ScopedPage>
  );
}
