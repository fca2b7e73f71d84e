import { formatCount, pluralize } from "../../format/quantity";
import { formatMinuteInZone, zoneName } from "../../format/timeZone";
import { errors as route } from "../../routes";
import { StatusBadge } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import { SectionList } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { useTimeZone } from "../../ui/useTimeZone";
import { NodeLink } from "../services/NodeLink";
import css from "../services/Services.module.css";
import { Sparkline } from "../services/Sparkline";
import { NoResults } from "../traces/NoResults";
import { ScopedPage } from "../traces/ScopedPage";
import { searchedByReport } from "../traces/searchedData";
import { useEnvironments } from "../traces/useEnvironments";
import { useReport } from "../traces/useReport";
import { ErrorLink } from "./ErrorLink";
import { type ErrorGroupStats, errorGroupId } from "./report";

const MAX_VERSIONS = 3;

function listVersions({ versions }: ErrorGroupStats): string {
  const names = versions.flatMap(({ name }) => name || []);
  const more = names.length > MAX_VERSIONS ? ` and ${names.length - MAX_VERSIONS} more` : "";
  return names.slice(0, MAX_VERSIONS).join(", ") + more || "–";
}

/** Lists the failures of all services, grouped by service, cause and function. New groups come first. */
export function ErrorsPage() {
  const search = route.useSearch();
  const zone = useTimeZone();
  const { environments, isPending } = useEnvironments(search);
  const { data, failureReason } = useReport("errors", search, { enabled: !isPending });
  const columns: Column<ErrorGroupStats>[] = [
    { name: "Error", width: "auto", cell: (group) => <ErrorLink group={group} search={search} /> },
    { name: "(Status)", width: "64px", cell: ({ isNew }) => isNew && <StatusBadge tone="bad">New</StatusBadge> },
    {
      name: "Began in",
      width: "15%",
      cell: ({ service: name, namespace }) => <NodeLink node={{ kind: "service", name, namespace }} search={search} />,
    },
    { name: "Versions", width: "12%", cell: listVersions },
    {
      name: "Count",
      width: "152px",
      number: true,
      cell: ({ trend, count }) => (
        <span className={`${css.value} ${css.trend}`}>
          <Sparkline values={trend} isBad />
          {formatCount(Math.round(count))}
        </span>
      ),
    },
    { name: "First seen", width: "96px", number: true, cell: ({ firstSeen }) => formatMinuteInZone(firstSeen, zone) },
    { name: "Last seen", width: "72px", number: true, cell: ({ lastSeen }) => formatMinuteInZone(lastSeen, zone) },
  ];
  return (
    <ScopedPage title="Errors" search={search} environments={environments} report={data} error={failureReason}>
      {({ groups, omittedGroups }) => (
        <SectionList>
          <SimpleTable
            label="Errors"
            rows={groups}
            id={errorGroupId}
            columns={columns}
            empty={<NoResults title="No errors in this time range." searched={searchedByReport(search)} />}
          />
          {groups.length > 0 && (
            <p className={page.faint}>
              Times are in {zoneName(zone)}.
              {!!omittedGroups && ` Not shown: ${pluralize(omittedGroups, "other group")}. Add a filter to see them.`}
            </p>
          )}
        </SectionList>
      )}
    </ScopedPage>
  );
}
