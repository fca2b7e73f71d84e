import { Link } from "@tanstack/react-router";
import { QueryApiError } from "../../api/queryApi";
import { formatCount, formatPercent, pluralize } from "../../format/quantity";
import { capitalize } from "../../format/text";
import { Button } from "../../ui/controls";
import { EmptyState } from "../../ui/EmptyState";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { NoResults } from "../traces/NoResults";
import { searchedByQuery } from "../traces/searchedData";
import { TenantPicker } from "../traces/TenantPicker";
import { TypedQueryError } from "../traces/TypedQueryError";
import css from "./Differences.module.css";
import type { DifferencesSearch } from "./search";
import { dominantOperation, searchWithCondition, selectionSearchWithCondition } from "./selections";
import {
  type AttributeCondition,
  type AttributeDifference,
  type DifferencesResponse,
  type FractionEstimate,
  useProgressiveRanking,
} from "./useProgressiveRanking";

/** With fewer spans than this on either side, an empty ranking is inconclusive. */
const FEW_SPANS = 10;

type Props = {
  search: DifferencesSearch;
  onTenant: (tenant: string) => void;
  onQueryChange: (q: string | undefined) => void;
};

/** Lists the differences, and refines them while the server reads more spans. */
export function DifferenceRanking({ search, onTenant, onQueryChange }: Props) {
  const { ranked, error, isRefining, stop, readAll } = useProgressiveRanking(search);
  if (error instanceof QueryApiError && error.needsTenant) return <TenantPicker onChoose={onTenant} />;
  const alert = error && <TypedQueryError error={error} typed={[search.q]} tenant={search.tenant} />;
  if (!ranked) return alert || <EmptyState>Comparing spans…</EmptyState>;
  const { differences, selectionSpans, baselineSpans, sample, remarks } = ranked;
  const operation = dominantOperation(differences);
  return (
    <>
      {alert}
      <div className={css.summary}>
        <p role="status">
          <b>
            {sample && "About "}
            {pluralize(selectionSpans, "selected span")}
          </b>{" "}
          compared with {formatCount(baselineSpans)} others.{" "}
          {sample
            ? `Estimated from ${formatPercent(sample.spans / sample.totalSpans)} of the stored spans.`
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
          {capitalize(remark)}
        </p>
      ))}
      {operation && (
        <p className={css.narrow}>
          <span>
            Most selected spans have the {operation.attribute} <b>{operation.value}</b>. Comparing them with other
            operations can hide the cause.
          </span>
          <Button onClick={() => onQueryChange(searchWithCondition(search, operation.condition).q)}>
            Compare only spans with this {operation.attribute}
          </Button>
        </p>
      )}
      <SimpleTable
        label="Differences"
        columns={rankingColumns(search)}
        rows={differences}
        id={(difference) => `${difference.query ?? difference.condition} ${difference.value}`}
        empty={<EmptyRankingMessage ranked={ranked} search={search} />}
      />
    </>
  );
}

function EmptyRankingMessage({ ranked, search }: { ranked: DifferencesResponse; search: DifferencesSearch }) {
  const { selectionSpans, baselineSpans, sample } = ranked;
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
    <NoResults title={title} searched={searchedByQuery(search)}>
      {advice}
    </NoResults>
  );
}

const rankingColumns = (search: DifferencesSearch): Column<AttributeDifference>[] => [
  {
    name: "More frequent in the selection",
    width: "44%",
    cell: ({ equivalent, ...property }) => (
      <>
        <AttributeConditionLink search={search} property={property} />
        {equivalent && (
          <details className={css.equivalent}>
            <summary>Same spans as {pluralize(equivalent.length, "other attribute")}</summary>
            {equivalent.map((other) => (
              <AttributeConditionLink key={other.query ?? other.condition} search={search} property={other} />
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
        <FractionBar label="Selected" of={selection} colour="var(--service-2)" />
        <FractionBar label="Others" of={baseline} colour="var(--service-11)" />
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
    cell: ({ condition, query }) => (
      <Link
        className={css.examples}
        title="Show the selected traces that have this value"
        to="/traces"
        search={selectionSearchWithCondition(search, condition, query)}
      >
        Examples
      </Link>
    ),
  },
];

function AttributeConditionLink({ search, property }: { search: DifferencesSearch; property: AttributeCondition }) {
  const { attribute, match, value, condition, query } = property;
  return (
    <Link
      className={css.property}
      title={query ?? condition}
      to="/traces"
      search={searchWithCondition(search, condition, query)}
    >
      <span>{attribute}</span>{" "}
      {match === "value" ? <b>{value || "(empty)"}</b> : <i>{match === "present" ? "is set" : "is not set"}</i>}
    </Link>
  );
}

const formatFixedPercent = (fraction: number) => `${(100 * fraction).toFixed(1)} %`;

function FractionBar({
  label,
  of: { fraction, low, high },
  colour,
}: {
  label: string;
  of: FractionEstimate;
  colour: string;
}) {
  const interval = `95 % confidence interval: ${formatFixedPercent(low)} to ${formatFixedPercent(high)}`;
  return (
    <div className={css.bar}>
      <span>{label}</span> <b>{formatFixedPercent(fraction)}</b>
      <span className={css.track} role="img" aria-label={interval} title={interval}>
        <span style={{ width: `${100 * fraction}%`, background: colour }} />
        <i style={{ left: `${100 * low}%`, width: `${100 * (high - low)}%` }} />
      </span>
    </div>
  );
}
