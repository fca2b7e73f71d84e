import { count, part } from "../../format/quantity";
import { duration } from "../../format/time";
import { Plain } from "../../ui/Plain";
import { Facts, Section } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import { CauseDetails } from "./CauseDetails";
import { type Comparison, conclusion, type RequestType, signed } from "./comparison";
import css from "./Slower.module.css";
import type { SlowerSearch } from "./search";

type Traffic = RequestType["current"];

const beforeAndNow = (type: RequestType, show: (traffic: Traffic) => string) =>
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
    cell: (type) => beforeAndNow(type, ({ fraction }) => part(fraction)),
  },
  {
    name: "Mean duration",
    width: "200px",
    number: true,
    cell: (type) => beforeAndNow(type, ({ meanNanos }) => duration(meanNanos)),
  },
];

/** Shows the verdict, the ranked causes and the request types. */
export function Result({ comparison, search }: { comparison: Comparison; search: SlowerSearch }) {
  const { verdict, baseline, current, causes, requestTypes } = comparison;
  const { heading, detail } = conclusion(comparison);
  const largest = Math.max(...causes.flatMap(({ contributions }) => contributions.map((it) => it.addedNanos)));
  return (
    <div className={css.result}>
      <div className={css.verdict}>
        <div role="status">
          <h2>{heading}</h2>
          <p>{detail}</p>
        </div>
        {verdict !== "insufficientData" && (
          <Facts
            of={[
              ["Mean duration", `${duration(baseline.meanNanos)} → ${duration(current.meanNanos)}`],
              ["Change for the same requests", signed(comparison.addedNanos)],
              ["Change from the request mix", signed(comparison.mixNanos)],
              ["Baseline traces compared", compared(baseline)],
              ["Current traces compared", compared(current)],
            ]}
          />
        )}
      </div>
      {causes.map((cause, index) => (
        <CauseDetails key={cause.service} cause={cause} rank={index + 1} scale={largest} search={search} />
      ))}
      {requestTypes.length > 0 && (
        <Section title="Request types that take the most time">
          <Plain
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

function compared({ comparedTraces, sampledTraces, estimatedTraces }: Comparison["current"]): string {
  const all = Math.round(estimatedTraces);
  return `${count(comparedTraces)} of ${all === sampledTraces ? "" : "about "}${count(all)}`;
}
