import { Link } from "@tanstack/react-router";
import { useCallback, useRef, useState } from "react";
import { pluralize } from "../../format/quantity";
import { services as route } from "../../routes";
import { SearchField } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { sortRows } from "../../ui/sorting";
import { type Column, VirtualTable } from "../../ui/Table";
import { TopAlerts } from "../alerts/AlertList";
import { AttentionNotice } from "../attention/AttentionNotice";
import { TopIncidents, useTopIncidents } from "../incidents/IncidentList";
import { NoResults, NoSpansMatch } from "../traces/NoResults";
import { readTracesSearch } from "../traces/range";
import { searchedByReport } from "../traces/searchedData";
import { FailureSummary } from "./FailureSummary";
import { ModelsSection } from "./Models";
import { HealthStatus, metricColumns } from "./metrics";
import { ServiceReportLayout } from "./ReportPage";
import { displayName, nodeId, type ServiceReport, type ServiceStats, serviceLink, serviceNode } from "./report";
import css from "./Services.module.css";
import { SilenceNotice, useSilenceStart } from "./SilenceNotice";

const COLUMNS: Column<ServiceStats>[] = [
  {
    name: "Service",
    width: "minmax(96px, 1fr)",
    order: ["name", displayName],
    cell: (service) => {
      const cause = service.failingCallee ? ` (calls to ${displayName(service.failingCallee)} fail)` : "";
      return (
        <span className={cause ? css.withCause : undefined} title={displayName(service) + cause}>
          <span className={page.name}>{displayName(service)}</span>
          <span className={page.faint}>{cause}</span>
        </span>
      );
    },
  },
  { name: "Status", width: "112px", small: "64px", cell: ({ problems }) => <HealthStatus of={problems} /> },
  ...metricColumns<ServiceStats>(),
];

/** The start page, which lists the incidents, the firing alerts, and all services with the unhealthy ones first. */
export function ServicesPage() {
  const search = route.useSearch();
  return (
    <ServiceReportLayout title="Services" search={search} params={{ points: 36 }} notice={<AttentionNotice />}>
      {(report) => <ServiceList report={report} />}
    </ServiceReportLayout>
  );
}

function ServiceList({ report }: { report: ServiceReport }) {
  const { services, models } = report;
  const search = route.useSearch();
  const silenceStart = useSilenceStart(report, search);
  const hasSilenceNotice = silenceStart !== undefined;
  const incidents = useTopIncidents(search, { hasSilenceNotice });
  const navigate = route.useNavigate();
  const scroller = useRef<HTMLDivElement>(null);
  const [text, setText] = useState(search.name ?? "");
  const to = useCallback((service: ServiceStats) => serviceLink(service, search), [search]);
  const filter = (name: string) => {
    setText(name);
    void navigate({ search: { ...search, name: name || undefined }, replace: true });
  };
  const matching = services.filter((service) => displayName(service).toLowerCase().includes(text.trim().toLowerCase()));
  const unhealthy = services.filter(({ problems }) => problems.length > 0).length;
  return (
    <>
      <div className={css.lead}>
        {hasSilenceNotice && <SilenceNotice start={silenceStart} search={search} />}
        <TopIncidents incidents={incidents} search={search} />
        <TopAlerts tenant={search.tenant} incidents={incidents.shown} />
        <FailureSummary services={services} incidents={incidents.shown} search={search} />
      </div>
      <div className={page.bar}>
        <SearchField label="Filter by name" width={240} value={text} onChange={(event) => filter(event.target.value)} />
        <span className={page.faint}>
          {pluralize(services.length, "service")}
          {unhealthy > 0 && `, ${unhealthy} unhealthy`}. Figures cover the whole time range.
          {services.some(({ previous }) => previous) && " Changes compare with the period before."}
        </span>
        <Link to="/map" search={readTracesSearch(search)} className={css.link}>
          Show on map
        </Link>
      </div>
      <div ref={scroller} className={`${page.body} ${css.measures}`}>
        <VirtualTable
          label="Services"
          columns={COLUMNS}
          rows={sortRows(matching, COLUMNS, search.order)}
          id={(service) => nodeId(serviceNode(service))}
          to={to}
          scroller={scroller}
          order={search.order}
          onOrder={(order) => navigate({ search: { ...search, order }, replace: true })}
          empty={
            services.length > 0 ? (
              <NoResults title="No service has this name." searched={searchedByReport(search)} />
            ) : (
              <NoSpansMatch searched={searchedByReport(search)} />
            )
          }
        />
        {models.length > 0 && (
          <div className={css.models}>
            <ModelsSection models={models} />
          </div>
        )}
      </div>
    </>
  );
}
