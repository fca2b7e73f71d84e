import { Link } from "@tanstack/react-router";
import { QueryApiError } from "../../api/queryApi";
import { formatMinuteInZone, zoneName } from "../../format/timeZone";
import { Breadcrumb } from "../../ui/Breadcrumb";
import { EmptyState, Loading } from "../../ui/EmptyState";
import page from "../../ui/Page.module.css";
import { QueryError } from "../../ui/QueryError";
import { SectionList } from "../../ui/Section";
import { useTimeZone } from "../../ui/useTimeZone";
import type { TracesSearch } from "../traces/range";
import { ReportMessage, useUpdateSearch } from "../traces/ScopedPage";
import { NO_TENANT, TenantPicker, TenantSwitcher } from "../traces/TenantPicker";
import { reportFilter } from "../traces/useReport";
import { IncidentDetails } from "./IncidentDetails";
import { hasOldFigures, recordScope } from "./records";
import { useIncidentRecord } from "./useRecord";

/** Shows a recorded incident. Of `search`, only the tenant selects it; the rest leads back to the same list. */
export function IncidentRecordPage({ id, search }: { id: string; search: TracesSearch }) {
  const { tenant } = search;
  const zone = useTimeZone();
  const update = useUpdateSearch();
  const { report, error, isMissing } = useIncidentRecord(id, tenant);
  if (error instanceof QueryApiError && error.needsTenant)
    return <TenantPicker onChoose={(tenant) => update({ tenant })} />;
  const incident = report?.incidents[0];
  const { q } = reportFilter(search);
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>
          <Breadcrumb to="/incidents" search={search} activeOptions={{ exact: true }}>
            Incidents
          </Breadcrumb>
          Incident
        </h1>
        <TenantSwitcher tenant={tenant} onSwitchTenant={() => update(NO_TENANT)} />
      </header>
      <QueryError error={error} />
      <ReportMessage of={report} className={page.remark} />
      {incident ? (
        <SectionList>
          {q && (
            <p role="status" className={page.faint}>
              This page ignores filters, so its figures can differ from those in the list.
            </p>
          )}
          {hasOldFigures(incident, report, Date.now() / 1000) && (
            <p role="status" className={page.faint}>
              The figures and the chart cover only the time until {formatMinuteInZone(report.end, zone)}{" "}
              {zoneName(zone)}.
            </p>
          )}
          <IncidentDetails incident={incident} report={report} search={recordScope(report, tenant)} />
        </SectionList>
      ) : isMissing ? (
        <EmptyState>
          <b>Incident not found.</b> This tenant has no record with the ID <code>{id}</code>, or your token has a label
          policy, which hides all records.{" "}
          <Link to="/incidents" search={search} activeOptions={{ exact: true }}>
            Show all incidents
          </Link>
        </EmptyState>
      ) : (
        !error && <Loading />
      )}
    </div>
  );
}
