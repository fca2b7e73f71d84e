import { Link } from "@tanstack/react-router";
import { capitalize } from "../../format/text";
import { formatMinuteInZone, formatPeriodInZone } from "../../format/timeZone";
import { incidents as route } from "../../routes";
import { Breadcrumb } from "../../ui/Breadcrumb";
import page from "../../ui/Page.module.css";
import { Section, SectionList } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import { TextWithCode } from "../../ui/TextWithCode";
import { useTimeZone } from "../../ui/useTimeZone";
import { NodeLink } from "../services/NodeLink";
import services from "../services/Services.module.css";
import { readTracesSearch, type TracesSearch } from "../traces/range";
import { ScopedPage } from "../traces/ScopedPage";
import { useEnvironments } from "../traces/useEnvironments";
import { useReport } from "../traces/useReport";
import { CausesSection } from "./Causes";
import { describeSymptomCoverage } from "./coverage";
import { describeHarm } from "./harm";
import { IncidentList } from "./IncidentList";
import css from "./Incidents.module.css";
import { differencesSearch, slowerSearch } from "./links";
import { MinorChangesSection } from "./MinorChanges";
import { type Incident, type IncidentReport, isMissingSpans } from "./report";
import { SymptomChart, SymptomsSection } from "./Symptoms";
import { selectIncident } from "./selection";

/** Shows the incident or minor change that the URL selects, or else lists all of them for the time range. */
export function IncidentPage() {
  const { began, service, minor, ...rest } = route.useSearch();
  const search = readTracesSearch(rest);
  const zone = useTimeZone();
  const { environments, isPending } = useEnvironments(search);
  const { data, failureReason } = useReport<IncidentReport>("incidents", search, { enabled: !isPending });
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
      const { incidents, minorChanges = [] } = report;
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

type DetailsProps = { incident: Incident; report: IncidentReport; search: TracesSearch };

function IncidentDetails({ incident, report, search }: DetailsProps) {
  const zone = useTimeZone();
  const end = incident.end ?? report.end;
  const harm = describeHarm(incident);
  return (
    <>
      {isMissingSpans(incident) && (
        <p role="status" className={services.silence}>
          <b>Missing spans.</b> The application may be healthy, because the figures below count only the spans that
          arrived. Check your SDKs and Collectors.
        </p>
      )}
      <div className={services.summary}>
        <div className={css.headline}>
          <h2>
            <TextWithCode>{incident.summary}</TextWithCode>
          </h2>
          <p>
            {formatPeriodInZone(incident.start, incident.end, zone)}. {describeSymptomCoverage(incident.symptoms[0])}
          </p>
          {harm && (
            <p>
              <b>{harm}</b> beyond the usual numbers, counted in the affected services closest to the users.
            </p>
          )}
        </div>
        {!isMissingSpans(incident) && (
          <nav aria-label="Investigate" className={services.actions}>
            <Link to="/slower" search={slowerSearch(incident, end, search)}>
              Why is it slower?
            </Link>
            <Link to="/differences" search={differencesSearch(incident, end, search)}>
              What is different?
            </Link>
          </nav>
        )}
      </div>
      <SymptomChart incident={incident} stepSeconds={report.stepSeconds} search={search} />
      <CausesSection incident={incident} search={search} />
      <SymptomsSection symptoms={incident.symptoms} />
      {incident.endpoints.length > 0 && (
        <Section title="Affected endpoints">
          <SimpleTable
            label="Affected endpoints"
            rows={incident.endpoints}
            id={(row) => JSON.stringify(row)}
            empty=""
            columns={[
              {
                name: "Service",
                width: "30%",
                cell: ({ service: name, namespace }) => (
                  <NodeLink node={{ kind: "service", name, namespace }} search={search} />
                ),
              },
              { name: "Endpoint", width: "auto", cell: ({ name }) => name },
            ]}
          />
        </Section>
      )}
    </>
  );
}
