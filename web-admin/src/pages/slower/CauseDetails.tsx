import { Link } from "@tanstack/react-router";
import { formatCount, formatPercent } from "../../format/quantity";
import { equalsCondition, serviceConditions } from "../../trace/filters";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { ExampleTraces } from "../traces/ExampleTraces";
import { readTracesSearch } from "../traces/range";
import {
  causeName,
  describeContribution,
  formatSignedDuration,
  type LatencyContribution,
  type SlowdownCause,
} from "./comparison";
import css from "./Slower.module.css";
import type { SlowerSearch } from "./search";

type Props = {
  cause: SlowdownCause;
  rank: number;
  /** The duration in nanoseconds that a full-width bar represents. */
  scale: number;
  search: SlowerSearch;
};

/** One service that makes requests slower: where the time goes, the evidence, and example traces. */
export function CauseDetails({ cause, rank, scale, search: pageSearch }: Props) {
  const { examples, baselineExample, traces } = cause;
  const service = causeName(cause);
  const search = readTracesSearch(pageSearch);
  const spansOf = ({ service, name }: LatencyContribution) => {
    const namespace = service === cause.service ? cause.namespace : undefined;
    return `{ ${[...serviceConditions(service, namespace), equalsCondition("span:name", name)].join(" && ")} }`;
  };
  const columns: Column<LatencyContribution>[] = [
    {
      name: "Where",
      width: "auto",
      cell: (row) => (
        <>
          <Link to="/traces" search={{ ...search, q: spansOf(row) }} className={css.link}>
            {row.name}
          </Link>
          {row.caller !== undefined && (
            <small>
              Gap between {row.caller} and {row.service}: network, queue or connection pool
            </small>
          )}
        </>
      ),
    },
    { name: "What changed", width: "340px", cell: (row) => describeContribution(row, cause) },
    {
      name: "Added per request",
      width: "240px",
      cell: ({ addedNanos }) => (
        <span className={css.added}>
          <span>{formatSignedDuration(addedNanos)}</span>
          <i style={{ width: `${(100 * addedNanos) / scale}%` }} />
        </span>
      ),
    },
  ];
  const [first] = examples;
  return (
    <section className={css.cause} aria-label={`Cause ${rank}: ${service}`}>
      <header>
        <h3>
          <span>{rank}</span> {service}
        </h3>
        <b>{formatSignedDuration(cause.addedNanos)} per request</b>
      </header>
      <p>
        Takes {cause.slowdownFactor.toFixed(cause.slowdownFactor < 10 ? 1 : 0)} times as long (geometric mean), and is
        used by {formatPercent(cause.affectedFraction)} of requests. Based on {formatCount(traces.current)} current and{" "}
        {formatCount(traces.baseline)} baseline traces.
      </p>
      <SimpleTable
        label={`Added time in ${service}`}
        columns={columns}
        rows={cause.contributions}
        id={({ caller, service, name, change }) => JSON.stringify([caller, service, name, change])}
        empty="The added time is spread over many operations."
      />
      <footer>
        {first && <span>Example traces</span>}
        {first && <ExampleTraces ids={examples.map(({ traceId }) => traceId)} search={search} />}
        {first && baselineExample && (
          <Link
            to="/traces/$trace/against/$other"
            params={{ trace: first.traceId, other: baselineExample.traceId }}
            search={search}
            className={css.link}
          >
            Compare with a baseline trace
          </Link>
        )}
      </footer>
    </section>
  );
}
