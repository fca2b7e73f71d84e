import { Link } from "@tanstack/react-router";
import { useMemo } from "react";
import { formatCount } from "../../format/quantity";
import { formatMinuteInZone, zoneName } from "../../format/timeZone";
import { errorGroup as route } from "../../routes";
import { serviceConditions } from "../../trace/filters";
import { Breadcrumb } from "../../ui/Breadcrumb";
import { LineChart } from "../../ui/Chart";
import { StatusBadge } from "../../ui/controls";
import { EmptyState } from "../../ui/EmptyState";
import { hideIncompleteSteps } from "../../ui/incompleteSteps";
import { KeyValueList, SectionList } from "../../ui/Section";
import { useTimeZone } from "../../ui/useTimeZone";
import { NodeLink } from "../services/NodeLink";
import { searchWithConditions } from "../services/report";
import css from "../services/Services.module.css";
import { useVersionMarks } from "../services/versionMarks";
import { formatNumber } from "../traces/explore/series";
import { NoResults } from "../traces/NoResults";
import type { TracesSearch } from "../traces/range";
import { ScopedPage } from "../traces/ScopedPage";
import { searchedByReport } from "../traces/searchedData";
import { useEnvironments } from "../traces/useEnvironments";
import { useReport } from "../traces/useReport";
import { CountsSection } from "./Counts";
import { failureCondition, operationConditions } from "./conditions";
import { ErrorExamples } from "./Examples";
import { type ErrorGroupStats, type ErrorReport, findLinkedGroup } from "./report";

/** One error group with its trend, versions, stack trace, affected endpoints and example traces. */
export function ErrorGroupPage() {
  const { service } = route.useParams();
  const { namespace = "", type = "", message = "", frames, ...search } = route.useSearch();
  const { environments, isPending } = useEnvironments(search);
  const params = { service, namespace };
  const { data, failureReason } = useReport("errors", search, { params, enabled: !isPending });
  const group = findLinkedGroup(data?.groups ?? [], { service, namespace, type, message }, frames);
  const title = (
    <>
      <Breadcrumb to="/errors" search={search} activeOptions={{ exact: true }}>
        Errors
      </Breadcrumb>
      {type || message || "(no message)"}
    </>
  );
  return (
    <ScopedPage title={title} search={search} environments={environments} report={data} error={failureReason}>
      {(report) =>
        group ? (
          <GroupDetails group={group} report={report} search={search} />
        ) : (
          <EmptyState>
            <NoResults title="This error was not found." searched={searchedByReport(search)}>
              Widen the time range, or change the filter or the environment.
            </NoResults>
          </EmptyState>
        )
      }
    </ScopedPage>
  );
}

/** Returns a row of the group's summary, or none if there are no values. */
const listEntry = (label: string, values: string[] | undefined, separator: string): [string, string][] =>
  values ? [[label, values.join(separator)]] : [];

type DetailsProps = { group: ErrorGroupStats; report: ErrorReport; search: TracesSearch };

function GroupDetails({ group, report: { start, end, stepSeconds }, search }: DetailsProps) {
  const { service: name, namespace, trend, frames, wrappers } = group;
  const zone = useTimeZone();
  const time = (moment: number) => `${formatMinuteInZone(moment, zone)} ${zoneName(zone)}`;
  const service = searchWithConditions(search, ...serviceConditions(name, namespace ?? ""));
  const spans = searchWithConditions(service, ...operationConditions(group.operations));
  const failure = failureCondition(group);
  const failures = searchWithConditions(service, failure);
  const versions = useVersionMarks(name, namespace, search);
  const series = useMemo(() => {
    const times = trend.map((_, at) => Math.min(end, start + (at + 1) * stepSeconds));
    const values = hideIncompleteSteps(trend, times, Date.now() / 1000);
    return { times, lines: [{ name: `per ${stepSeconds / 60} min`, colour: "--bad", values }] };
  }, [trend, start, end, stepSeconds]);
  return (
    <SectionList>
      {group.message && <code className={css.message}>{group.message}</code>}
      <div className={css.summary}>
        <KeyValueList
          of={[
            ["Status", group.isNew ? <StatusBadge tone="bad">New</StatusBadge> : "Seen before"],
            ["Began in", <NodeLink key="service" node={{ kind: "service", name, namespace }} search={search} />],
            ...listEntry("Thrown in", frames, ", called by "),
            ...listEntry("Wrapped in", wrappers, ", "),
            ["Count", formatCount(Math.round(group.count))],
            ["First seen", time(group.firstSeen)],
            ["Last seen", time(group.lastSeen)],
          ]}
        />
        <nav aria-label="Investigate" className={css.actions}>
          <Link to="/traces" search={failures}>
            Failed traces
          </Link>
          <Link to="/differences" search={{ ...spans, selection: `{ ${failure} }` }}>
            What is different?
          </Link>
        </nav>
      </div>
      <LineChart title="Failures" format={formatNumber} annotations={versions} {...series} />
      <ErrorExamples failures={failures} />
      <div className={css.calls}>
        <CountsSection title="Operations" column="Operation" rows={group.operations} />
        <CountsSection title="Versions" column="Version" rows={group.versions} />
      </div>
    </SectionList>
  );
}
