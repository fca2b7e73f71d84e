import type { MatchingTrace } from "../../api/find";
import { formatCount } from "../../format/quantity";
import { formatMillis } from "../../format/time";
import { formatDateTimeInZone, type TimeZone, zoneName } from "../../format/timeZone";
import { OperationName } from "../../trace/Name";
import page from "../../ui/Page.module.css";
import type { Column } from "../../ui/Table";

const sampling: Column<MatchingTrace> = {
  name: "Sampling",
  width: "64px",
  cell: ({ dropped }) => (dropped ? "Dropped" : "Kept"),
};

export const findResultColumns = (zone: TimeZone, hasDropped: boolean): Column<MatchingTrace>[] => [
  {
    name: "Trace",
    width: "minmax(160px, 3fr)",
    small: "minmax(0, 1fr)",
    cell: (trace) => <OperationName service={trace.rootServiceName} name={trace.rootTraceName} />,
  },
  ...(hasDropped ? [sampling] : []),
  {
    name: "Matched attribute",
    width: "minmax(120px, 2fr)",
    small: "minmax(0, 1fr)",
    cell: ({ spans }) => <code>{[...new Set(spans.flatMap((span) => span.attributes))].join(", ")}</code>,
  },
  {
    name: "In span",
    width: "minmax(120px, 3fr)",
    small: false,
    cell: ({ spans: [span] }) => span && <OperationName service={span.service} name={span.name} />,
  },
  {
    name: "Matches",
    hint: "Number of spans with the value",
    width: "56px",
    small: false,
    number: true,
    cell: (trace) => formatCount(trace.matched),
  },
  { name: "Duration", width: "64px", number: true, cell: (trace) => formatMillis(trace.durationMs) },
  {
    name: `Start (${zoneName(zone)})`,
    width: "112px",
    small: false,
    number: true,
    cell: ({ startTimeUnixNano }) => (
      <span className={page.faint}>{formatDateTimeInZone(Number(startTimeUnixNano) / 1e9, zone)}</span>
    ),
  },
];
