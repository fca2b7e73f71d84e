import { Link } from "@tanstack/react-router";
import { useTraceTenant } from "../../api/traceTenant";
import { formatPeriodInZone } from "../../format/timeZone";
import { CopyableId } from "../../ui/controls";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import { TextWithCode } from "../../ui/TextWithCode";
import { useTimeZone } from "../../ui/useTimeZone";
import { NodeLink } from "../services/NodeLink";
import services from "../services/Services.module.css";
import { CopyLinkButton } from "../traces/CopyLinkButton";
import type { TracesSearch } from "../traces/range";
import { AcceptanceButton } from "./AcceptIncident";
import { CausesSection } from "./Causes";
import { describeSymptomCoverage } from "./coverage";
import { describeHarm } from "./harm";
import css from "./Incidents.module.css";
import { differencesSearch, slowerSearch } from "./links";
import { canBeAccepted, describeAcceptance, isWithdrawn, permanentPath } from "./records";
import { type Incident, type IncidentReport, isMissingSpans } from "./report";
import { SymptomChart, SymptomsSection } from "./Symptoms";

type DetailsProps = { incident: Incident; report: IncidentReport; search: TracesSearch };

export function IncidentDetails({ incident, report, search }: DetailsProps) {
  const zone = useTimeZone();
  const { id, accepted } = incident;
  const end = incident.end ?? report.end;
  const harm = describeHarm(incident);
  return (
    <>
      {isWithdrawn(incident) && (
        <p role="status" className={css.outcome}>
          <b>Withdrawn.</b> Spans that arrived late showed that there was no fault. The figures below were calculated
          without them.
        </p>
      )}
      {accepted && (
        <p role="status" className={css.outcome}>
          <b>{describeAcceptance(accepted, zone)}.</b> This ended the incident, but its symptoms may continue.
        </p>
      )}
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
          {incident.environment && <p>Environment: {incident.environment}</p>}
          {harm && (
            <p>
              <b>{harm}</b> beyond the usual numbers, counted in the affected services closest to the users.
            </p>
          )}
          {id && <RecordId id={id} tenant={search.tenant} />}
        </div>
        <div className={services.actions}>
          {!isMissingSpans(incident) && end > incident.start && (
            <nav aria-label="Investigate" className={services.actions}>
              <Link to="/slower" search={slowerSearch(incident, end, search)}>
                Why is it slower?
              </Link>
              <Link to="/differences" search={differencesSearch(incident, end, search)}>
                What is different?
              </Link>
            </nav>
          )}
          {id && (accepted || canBeAccepted(incident)) && (
            <AcceptanceButton key={id} id={id} tenant={search.tenant} isAccepted={accepted !== undefined} />
          )}
        </div>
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

/** The ID of a recorded incident, and its permanent link. */
function RecordId({ id, tenant }: { id: string; tenant: string | undefined }) {
  // The link names the tenant even if this user does not need to, because its recipient may.
  const linkedTenant = useTraceTenant(tenant) || tenant;
  return (
    <div className={css.record}>
      ID <CopyableId>{id}</CopyableId>
      <CopyLinkButton key={id} label="Copy link" path={() => permanentPath(id, linkedTenant)} />
    </div>
  );
}
