import { Link } from "@tanstack/react-router";
import { Refused } from "../../api/tempo";
import { count, part, several } from "../../format/quantity";
import { capital } from "../../format/text";
import { Button } from "../../ui/controls";
import { Empty } from "../../ui/Empty";
import { Plain } from "../../ui/Plain";
import { QueryError } from "../../ui/QueryError";
import type { Column } from "../../ui/Table";
import { Whose } from "../traces/Whose";
import css from "./Differences.module.css";
import type { DifferencesSearch } from "./search";
import { commonOperation, selectedTracesWith, tracesWith } from "./selections";
import { type Difference, type Fraction, type Property, type Ranked, useRefinement } from "./useRefinement";

/** With fewer spans than this on either side, an empty ranking is inconclusive. */
const FEW_SPANS = 10;

type Props = {
  search: DifferencesSearch;
  onTenant: (tenant: string) => void;
  onAmong: (q: string | undefined) => void;
};

/** Lists the differences, and refines them while the server reads more spans. */
export function Ranking({ search, onTenant, onAmong }: Props) {
  const { ranked, error, isRefining, stop, readAll } = useRefinement(search);
  if (error instanceof Refused && error.wantsTenant) return <Whose onChoose={onTenant} />;
  const alert = error && <QueryError error={error} />;
  if (!ranked) return alert || <Empty>Comparing spans…</Empty>;
  const { differences, selectionSpans, baselineSpans, sample, remarks } = ranked;
  const operation = commonOperation(differences);
  return (
    <>
      {alert}
      <div className={css.summary}>
        <p role="status">
          <b>
            {sample && "About "}
            {several(selectionSpans, "selected span")}
          </b>{" "}
          compared with {count(baselineSpans)} others.{" "}
          {sample
            ? `Estimated from ${part(sample.spans / sample.totalSpans)} of the stored spans.`
            : remarks.length === 0 && "All spans were read."}
          {sample && isRefining && " Reading more…"}
        </p>
        {sample && <Button onClick={isRefining ? stop : readAll}>{isRefining ? "Stop" : "Read all spans"}</Button>}
        {differences.length > 0 && (
          <span className={css.legend}>
            <i /> 95 % confidence interval
          </span>
        )}
      </div>
      {remarks.map((remark) => (
        <p key={remark} className={css.remark} role="status">
          {capital(remark)}
        </p>
      ))}
      {operation && (
        <p className={css.narrow}>
          <span>
            Most selected spans have the {operation.attribute} <b>{operation.value}</b>. Comparing them with other
            operations can hide the cause.
          </span>
          <Button onClick={() => onAmong(tracesWith(search, operation.condition).q)}>
            Compare only spans with this {operation.attribute}
          </Button>
        </p>
      )}
      <Plain
        label="Differences"
        columns={columns(search)}
        rows={differences}
        id={(difference) => `${difference.condition} ${difference.value}`}
        empty={<Nothing ranked={ranked} />}
      />
    </>
  );
}

function Nothing({ ranked: { selectionSpans, baselineSpans, sample } }: { ranked: Ranked }) {
  const [title, advice] =
    selectionSpans === 0
      ? ["No spans are selected.", "Widen the time range or change the selection."]
      : baselineSpans === 0
        ? ["All spans are selected.", "Narrow the selection, so that other spans remain to compare it with."]
        : sample
          ? ["Nothing stands out in this sample.", "A larger sample can show smaller differences."]
          : Math.min(selectionSpans, baselineSpans) < FEW_SPANS
            ? ["Too few spans to compare.", "Widen the time range or change the selection."]
            : ["Nothing stands out.", "No attribute value is clearly more frequent in the selection."];
  return (
    <>
      <b>{title}</b> {advice}
    </>
  );
}

const columns = (search: DifferencesSearch): Column<Difference>[] => [
  {
    name: "More frequent in the selection",
    width: "44%",
    cell: ({ equivalent, ...property }) => (
      <>
        <PropertyLink search={search} property={property} />
        {equivalent && (
          <details className={css.equivalent}>
            <summary>Same spans as {several(equivalent.length, "other attribute")}</summary>
            {equivalent.map((other) => (
              <PropertyLink key={other.condition} search={search} property={other} />
            ))}
          </details>
        )}
      </>
    ),
  },
  {
    name: "Fraction of spans",
    width: "auto",
    cell: ({ selection, baseline }) => (
      <>
        <Bar label="Selected" of={selection} colour="var(--service-2)" />
        <Bar label="Others" of={baseline} colour="var(--service-11)" />
      </>
    ),
  },
  {
    name: "Difference",
    width: "104px",
    number: true,
    cell: ({ selection, baseline }) => `+${Math.round(100 * (selection.fraction - baseline.fraction))} points`,
  },
  {
    name: "(Examples)",
    width: "72px",
    number: true,
    cell: ({ condition }) => (
      <Link
        className={css.examples}
        title="Show the selected traces that have this value"
        to="/traces"
        search={selectedTracesWith(search, condition)}
      >
        Examples
      </Link>
    ),
  },
];

function PropertyLink({ search, property }: { search: DifferencesSearch; property: Property }) {
  const { attribute, match, value, condition } = property;
  return (
    <Link className={css.property} title={condition} to="/traces" search={tracesWith(search, condition)}>
      <span>{attribute}</span>{" "}
      {match === "value" ? <b>{value || "(empty)"}</b> : <i>{match === "present" ? "is set" : "is not set"}</i>}
    </Link>
  );
}

const percent = (fraction: number) => `${(100 * fraction).toFixed(1)} %`;

function Bar({ label, of: { fraction, low, high }, colour }: { label: string; of: Fraction; colour: string }) {
  const interval = `95 % confidence interval: ${percent(low)} to ${percent(high)}`;
  return (
    <div className={css.bar}>
      <span>{label}</span> <b>{percent(fraction)}</b>
      <span className={css.track} role="img" aria-label={interval} title={interval}>
        <span style={{ width: `${100 * fraction}%`, background: colour }} />
        <i style={{ left: `${100 * low}%`, width: `${100 * (high - low)}%` }} />
      </span>
    </div>
  );
}
