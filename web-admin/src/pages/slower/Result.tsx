import { formatCount, formatPercent } from "../../format/quantity";
import { formatDuration } from "../../format/time";
import { KeyValueList, Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { NoResults } from "../traces/NoResults";
import { searchedByQuery } from "../traces/searchedData";
import { CauseDetails } from "./CauseDetails";
import {
  causeName,
  describeVerdict,
  formatSignedDuration,
  type LatencyComparison,
  type RequestType,
} from "./comparison";
import css from "./Slower.module.css";
import type { SlowerSearch } from "./search";

type RequestTypeStats = RequestType["current"];

const formatBaselineAndCurrent = (type: RequestType, show: (traffic: RequestTypeStats) => string) =>
  [type.baseline, type.current].map((traffic) => (traffic.fraction > 0 ? show(traffic) : "none")).join(" → ");

const TYPE_COLUMNS: Column<RequestType>[] = [
  {
    name: "Request",
    width: "auto",
    cell: ({ service, name = "(rare operations)", firstCall }) => (
      <>
        <b>{service}</b> {name} {firstCall && <span className={css.soft}>calling {firstCall}</span>}
      </>
    ),
  },
  {
    name: "Share of requests",
    width: "200px",
    number: true,
    cell: (type) => formatBaselineAndCurrent(type, ({ fraction }) => formatPercent(fraction)),
  },
  {
    name: "Mean duration",
    width: "200px",
    number: true,
    cell: (type) => formatBaselineAndCurrent(type, ({ meanNanos }) => formatDuration(meanNanos)),
  },
];

/** Shows the verdict, the ranked causes and the request types. */
export function ComparisonResult({ comparison, search }: { comparison: LatencyComparison; search: SlowerSearch }) {
  const { verdict, baseline, current, causes, requestTypes } = comparison;
  const { heading, detail } = describeVerdict(comparison);
  const largest = Math.max(...causes.flatMap(({ contributions }) => contributions.map((it) => it.addedNanos)));
  return (
    <div className={css.result}>
      <div className={css.verdict}>
        <div role="status">
          <h2>{heading}</h2>
          <p>
            {causes.length === 0 ? <NoResults isMinor title={detail} searched={searchedByQuery(search)} /> : detail}
          </p>
        </div>
        {verdict !== "insufficientData" && (
          <KeyValueList
            of={[
              ["Mean duration", `${formatDuration(baseline.meanNanos)} → ${formatDuration(current.meanNanos)}`],
              ["Change for the same requests", formatSignedDuration(comparison.addedNanos)],
              ["Change from the request mix", formatSignedDuration(comparison.mixNanos)],
              ["Baseline traces compared", formatComparedCount(baseline)],
              ["Current traces compared", formatComparedCount(current)],
            ]}
          />
        )}
      </div>
      {causes.map((cause, index) => (
        <CauseDetails key={causeName(cause)} cause={cause} rank={index + 1} scale={largest} search={search} />
      ))}
      {requestTypes.length > 0 && (
        <Section title="Request types that take the most time">
          <SimpleTable
            label="Request types"
            columns={TYPE_COLUMNS}
            rows={requestTypes}
            id={({ service, name, firstCall }) => JSON.stringify([service, name, firstCall])}
            empty=""
          />
        </Section>
      )}
    </div>
  );
}

function formatComparedCount({ comparedTraces, sampledTraces, estimatedTraces }: LatencyComparison["current"]): string {
  const all = Math.round(estimatedTraces);
  return `${formatCount(comparedTraces)} of ${all === sampledTraces ? "" : "about "}${formatCount(all)}`;
}
