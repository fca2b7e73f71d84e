import { Link } from "@tanstack/react-router";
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
import { IncidentList } from "./IncidentList";
import css from "./Incidents.module.css";
import { differencesSearch, slowerSearch } from "./links";
import { type Incident, type IncidentReport, nearestIncident } from "./report";
import { SymptomChart, SymptomsSection } from "./Symptoms";

/** The number of steps by which the start of one incident can differ between two requests. */
const MAX_DRIFT_STEPS = 5;

/** Shows the incident that the URL selects, or else lists all incidents of the time range. */
export function IncidentPage() {
  const { began, service, ...rest } = route.useSearch();
  const search = readTracesSearch(rest);
  const zone = useTimeZone();
  const { environments, isPending } = useEnvironments(search);
  const { data, failureReason } = useReport<IncidentReport>("incidents", search, { enabled: !isPending });
  const title =
    began === undefined ? (
      "Incidents"
    ) : (
      <>
        <Breadcrumb to="/incidents" search={search} activeOptions={{ exact: true }}>
          Incidents
        </Breadcrumb>
        Incident
      </>
    );
  const content = (report: IncidentReport) => {
    const incident = began !== undefined && nearestIncident(report.incidents, began, service ? [service] : []);
    if (!incident) return <IncidentList incidents={report.incidents} search={search} />;
    return (
      <>
        {Math.abs(incident.start - began) > MAX_DRIFT_STEPS * report.stepSeconds && (
          <p role="status" className={page.faint}>
            No incident in this time range began at {formatMinuteInZone(began, zone)}. This is the nearest one.
          </p>
        )}
        <IncidentDetails incident={incident} report={report} search={search} />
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
  return (
    <>
      <div className={services.summary}>
        <div className={css.headline}>
          <h2>
            <TextWithCode>{incident.summary}</TextWithCode>
          </h2>
          <p>
            {formatPeriodInZone(incident.start, incident.end, zone)}. {describeSymptomCoverage(incident.symptoms[0])}
          </p>
        </div>
        <nav aria-label="Investigate" className={services.actions}>
          <Link to="/slower" search={slowerSearch(incident, end, search)}>
            Why is it slower?
          </Link>
          <Link to="/differences" search={differencesSearch(incident, end, search)}>
            What is different?
          </Link>
        </nav>
      </div>
      <SymptomChart incident={incident} stepSeconds={report.stepSeconds} search={search} />
      <CausesSection causes={incident.causes} search={search} />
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
