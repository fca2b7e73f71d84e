import { Link, Navigate } from "@tanstack/react-router";
import { useCallback, useMemo } from "react";
import { service as route } from "../../routes";
import { serviceConditions } from "../../trace/filters";
import { Breadcrumb } from "../../ui/Breadcrumb";
import { type ChartLine, LineChart } from "../../ui/Chart";
import { EmptyState } from "../../ui/EmptyState";
import { KeyValueList, SectionList } from "../../ui/Section";
import { TopIncidents, useTopIncidents } from "../incidents/IncidentList";
import { PERCENTILE_COLOURS } from "../traces/explore/series";
import { NoResults } from "../traces/NoResults";
import type { TracesSearch } from "../traces/range";
import { searchedByReport } from "../traces/searchedData";
import { CallersAndCallees } from "./Calls";
import { ErrorGroupsSection } from "./ErrorGroups";
import { ExplainSlowButton } from "./ExplainSlow";
import { FailureSummary } from "./FailureSummary";
import { ModelsSection } from "./Models";
import {
  ErrorRate,
  formatLatency,
  formatRate,
  formatRoundedPercent,
  HealthStatus,
  LatencyPercentile,
  RequestRate,
} from "./metrics";
import { OperationsSection } from "./Operations";
import { ServiceReportLayout, useSetRange } from "./ReportPage";
import {
  displayName,
  nodeId,
  type RequestSeries,
  type ServiceReport,
  type ServiceStats,
  searchWithConditions,
  seriesTimestamps,
  serviceNode,
  type VersionStats,
} from "./report";
import css from "./Services.module.css";
import { StatementsSection } from "./Statements";
import { VersionsSection } from "./Versions";
import { useVersions, versionMarks } from "./versionMarks";

const FAILED = "status = error";
const anyOf = (conditions: string[]) =>
  conditions.length === 1 ? conditions[0]! : `(${conditions.map((condition) => `(${condition})`).join(" || ")})`;

/** One service with its charts, callers, callees and operations. */
export function ServicePage() {
  const { service: name } = route.useParams();
  const { namespace, ...search } = route.useSearch();
  const fullName = displayName({ name, namespace });
  const title = (
    <>
      <Breadcrumb to="/services" search={search} activeOptions={{ exact: true }}>
        Services
      </Breadcrumb>
      {fullName}
    </>
  );
  const details = (report: ServiceReport) => {
    const [service, ...namesakes] = report.services;
    if (!service)
      return (
        <EmptyState>
          <NoResults title="This service has no matching spans." searched={searchedByReport(search)}>
            Widen the time range, or change the filter or the environment.
          </NoResults>
        </EmptyState>
      );
    // A URL without a namespace matches the name in all namespaces. The service without one takes precedence.
    if (namespace === undefined && (service.namespace || namesakes.length > 0)) {
      const chosen = report.services.find((it) => !it.namespace) ?? service;
      return <Navigate to="." search={{ ...search, namespace: chosen.namespace ?? "" }} replace />;
    }
    const spans = searchWithConditions(search, ...serviceConditions(name, namespace));
    return <ServiceDetails service={service} report={report} search={search} spans={spans} />;
  };
  const params = { service: name, namespace, points: 60 };
  return (
    // The key hides the previous service's report while the next one loads.
    <ServiceReportLayout key={JSON.stringify(params)} title={title} search={search} params={params}>
      {details}
    </ServiceReportLayout>
  );
}

type DetailsProps = {
  service: ServiceStats;
  report: ServiceReport;
  search: TracesSearch;
  /** The search for the spans of this service. */
  spans: TracesSearch;
};

function ServiceDetails({ service, report, search, spans }: DetailsProps) {
  const { errorGroups, models } = report;
  const versions = useVersions(report, service, search);
  const id = nodeId(serviceNode(service));
  const incidents = useTopIncidents(search, { service: serviceNode(service) });
  const failing = report.operations.filter(({ current }) => current?.errors);
  // Failed requests are compared with other requests. Among all spans, the many calls that they make would hide the cause.
  const kinds = ["server", "consumer"].filter((kind) => failing.some((operation) => operation.kind === kind));
  const requests = kinds.length > 0 ? [`(${kinds.map((kind) => `kind = ${kind}`).join(" || ")})`] : [];
  const isUnreachable = service.problems.includes("unreachable");
  const failedCallers = report.edges
    .filter(({ caller, callee, current }) => nodeId(callee) === id && caller.kind === "service" && current?.errors)
    .map(({ caller }) => serviceConditions(caller.name, caller.namespace).join(" && "));
  return (
    <SectionList>
      <div className={css.banners}>
        <TopIncidents incidents={incidents} search={search} />
        {(service.failingCallee || isUnreachable) && (
          <FailureSummary services={[service]} incidents={incidents.shown} search={search} />
        )}
        {incidents.total > 0 && (
          <p className={css.detail}>The figures below cover the whole time range, and not only the incident.</p>
        )}
      </div>
      <div className={css.summary}>
        <KeyValueList
          of={[
            ["Status", <HealthStatus key="status" of={service.problems} />],
            ["Rate", <RequestRate key="rate" of={service} />],
            ["Errors", <ErrorRate key="errors" of={service} />],
            ...(["p50", "p95", "p99"] as const).map(
              (name) => [name, <LatencyPercentile key={name} of={service} name={name} />] as const,
            ),
          ]}
        />
        <nav aria-label="Investigate" className={css.actions}>
          <Link to="/traces" search={spans}>
            Traces
          </Link>
          {isUnreachable && failedCallers.length > 0 && (
            <Link to="/traces" search={searchWithConditions(search, anyOf(failedCallers), "kind = client", FAILED)}>
              Failed calls of its callers
            </Link>
          )}
          {failing.length > 0 && (
            <>
              <Link to="/traces" search={searchWithConditions(spans, FAILED)}>
                Failed traces
              </Link>
              <Link
                to="/differences"
                search={{ ...searchWithConditions(spans, ...requests), selection: `{ ${FAILED} }` }}
              >
                What is different about the errors?
              </Link>
            </>
          )}
          <ExplainSlowButton key={JSON.stringify(search)} search={spans} />
          <Link to="/slower" search={spans}>
            Why is it slower?
          </Link>
          <Link to="/map" search={{ ...search, focus: id }}>
            Show on map
          </Link>
        </nav>
      </div>
      {service.countsAllSpans && (
        <p className={css.note}>
          {search.q ? "No matching span" : "No span"} of this service has the kind server or consumer. The rate, errors
          and latency count every span as a request.
        </p>
      )}
      {service.series && <ServiceCharts series={service.series} report={report} versions={versions} />}
      {errorGroups.length > 0 && <ErrorGroupsSection groups={errorGroups} service={service} search={search} />}
      <CallersAndCallees of={id} edges={report.edges} search={search} />
      {versions.length > 1 && <VersionsSection versions={versions} spans={spans} />}
      <StatementsSection service={service} search={search} />
      {models.length > 0 && <ModelsSection models={models} />}
      <OperationsSection report={report} spans={spans} />
    </SectionList>
  );
}

type ChartsProps = { series: RequestSeries; report: ServiceReport; versions: readonly VersionStats[] };

function ServiceCharts({ series, report, versions }: ChartsProps) {
  const setRange = useSetRange();
  const zoom = useCallback(
    (from: number, to: number) => setRange({ from: Math.floor(from), to: Math.ceil(to) }),
    [setRange],
  );
  const { times, annotations, rate, errors, percentiles } = useMemo(() => {
    const line = (name: string, colour: string, values: ChartLine["values"]): ChartLine => ({ name, colour, values });
    return {
      times: seriesTimestamps(series, report),
      annotations: versionMarks(versions),
      rate: [line("requests", "--service-1", series.rate)],
      errors: [line("failed requests", "--bad", series.errorRatio)],
      percentiles: (["p50", "p95", "p99"] as const).map((name) => line(name, PERCENTILE_COLOURS[name], series[name])),
    };
  }, [series, report, versions]);
  const shared = { times, annotations, onRange: zoom };
  return (
    <div className={css.charts}>
      <LineChart title="Rate" lines={rate} format={formatRate} {...shared} />
      <LineChart title="Errors" lines={errors} format={formatRoundedPercent} {...shared} />
      <LineChart title="Latency" lines={percentiles} format={formatLatency} {...shared} />
    </div>
  );
}
