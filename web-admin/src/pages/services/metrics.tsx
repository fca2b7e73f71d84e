import type { ReactNode } from "react";
import { formatCount, formatPercent } from "../../format/quantity";
import { capitalize } from "../../format/text";
import { formatDuration } from "../../format/time";
import { StatusBadge } from "../../ui/controls";
import type { Column } from "../../ui/Table";
import {
  errorRatio,
  formatPointChange,
  formatRelativeChange,
  type HealthProblem,
  hasHighErrorRate,
  isFailing,
  type RequestMetrics,
} from "./report";
import css from "./Services.module.css";
import { Sparkline } from "./Sparkline";

export const formatRate = (rate: number) =>
  `${rate > 0 && rate < 0.01 ? "< 0.01" : formatCount(Number(rate.toPrecision(3)))}/s`;
/** Formats a percentage with fewer digits than `formatPercent`. Never rounds to 0 % or 100 %. */
export const formatRoundedPercent = (ratio: number) =>
  ratio < 0.0001 || ratio > 0.999 ? formatPercent(ratio) : `${Number((100 * ratio).toFixed(ratio < 0.01 ? 2 : 1))} %`;
export const formatLatency = (seconds: number) => formatDuration(seconds * 1e9);

export const HealthStatus = ({ of }: { of: readonly HealthProblem[] }) =>
  of.length > 0 ? (
    <StatusBadge tone={isFailing({ problems: of }) ? "bad" : "warn"}>{capitalize(of.join(", "))}</StatusBadge>
  ) : (
    <StatusBadge>OK</StatusBadge>
  );

type ValueProps = {
  value: number | undefined;
  before: number | undefined;
  format: (value: number) => string;
  describe?: typeof formatRelativeChange;
  isBad?: boolean;
  children?: ReactNode;
};

/** Shows a value with its change from the period before. */
export function ValueWithChange({
  value,
  before,
  format,
  describe = formatRelativeChange,
  isBad,
  children,
}: ValueProps) {
  return (
    <span className={css.value} title={before === undefined ? undefined : `Period before: ${format(before)}`}>
      {children}
      <span className={isBad ? css.bad : undefined}>{value === undefined ? "–" : format(value)}</span>
      <small>{describe(value, before)}</small>
    </span>
  );
}

type Props = { of: RequestMetrics; children?: ReactNode };

export const RequestRate = ({ of: { current, previous }, children }: Props) => (
  <ValueWithChange value={current?.rate ?? 0} before={previous?.rate} format={formatRate}>
    {children}
  </ValueWithChange>
);

export const ErrorRate = ({ of, children }: Props) => (
  <ValueWithChange
    value={errorRatio(of.current)}
    before={errorRatio(of.previous)}
    format={formatRoundedPercent}
    describe={formatPointChange}
    isBad={hasHighErrorRate(of)}
  >
    {children}
  </ValueWithChange>
);

export const LatencyPercentile = ({ of, name, children }: Props & { name: "p50" | "p95" | "p99" }) => (
  <ValueWithChange value={of.current?.[name]} before={of.previous?.[name]} format={formatLatency}>
    {children}
  </ValueWithChange>
);

/** Returns the table columns for rate, errors and percentiles. Rows with a series get sparklines. */
export function metricColumns<T extends RequestMetrics>(): Column<T>[] {
  const percentile = (name: "p50" | "p99"): Column<T> => ({
    name,
    width: "var(--percentile)",
    small: false,
    number: true,
    order: [name, ({ current }) => current?.[name]],
    cell: (row) => <LatencyPercentile of={row} name={name} />,
  });
  const wide = { width: "var(--charted, var(--measure))", small: "72px", number: true };
  return [
    {
      ...wide,
      name: "Rate",
      width: "var(--measure)",
      small: false,
      order: ["rate", ({ current }) => current?.rate],
      cell: (row) => (
        <RequestRate of={row}>
          <Sparkline values={row.series?.rate} isOptional />
        </RequestRate>
      ),
    },
    {
      ...wide,
      name: "Errors",
      order: ["errors", ({ current }) => errorRatio(current)],
      cell: (row) => (
        <ErrorRate of={row}>
          <Sparkline values={row.series?.errorRatio} isBad={hasHighErrorRate(row)} minTop={0.02} />
        </ErrorRate>
      ),
    },
    percentile("p50"),
    {
      ...wide,
      name: "p95",
      order: ["p95", ({ current }) => current?.p95],
      cell: (row) => (
        <LatencyPercentile of={row} name="p95">
          <Sparkline values={row.series?.p95} />
        </LatencyPercentile>
      ),
    },
    percentile("p99"),
  ];
}
