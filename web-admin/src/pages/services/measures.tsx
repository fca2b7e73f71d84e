import type { ReactNode } from "react";
import { count, part } from "../../format/quantity";
import { capital } from "../../format/text";
import { duration } from "../../format/time";
import { State } from "../../ui/controls";
import type { Column } from "../../ui/Table";
import { change, errorRatio, isFailing, type Measures, type Problem, pointChange } from "./report";
import css from "./Services.module.css";
import { Sparkline } from "./Sparkline";

export const perSecond = (rate: number) =>
  `${rate > 0 && rate < 0.01 ? "< 0.01" : count(Number(rate.toPrecision(3)))}/s`;
/** Rounds to fewer digits than `part`, but like it never shows a fraction as 0 or as 100 %. */
export const percent = (ratio: number) =>
  ratio < 0.0001 || ratio > 0.999 ? part(ratio) : `${Number((100 * ratio).toFixed(ratio < 0.01 ? 2 : 1))} %`;
export const latency = (seconds: number) => duration(seconds * 1e9);

export const Problems = ({ of }: { of: readonly Problem[] }) =>
  of.length > 0 ? (
    <State tone={of[0] === "failing" ? "bad" : "warn"}>{capital(of.join(", "))}</State>
  ) : (
    <State>OK</State>
  );

type ValueProps = {
  value: number | undefined;
  before: number | undefined;
  format: (value: number) => string;
  describe?: typeof change;
  isBad?: boolean;
  children?: ReactNode;
};

/** Shows a value with its change from the period before. */
function Value({ value, before, format, describe = change, isBad, children }: ValueProps) {
  return (
    <span className={css.value} title={before === undefined ? undefined : `Period before: ${format(before)}`}>
      {children}
      <span className={isBad ? css.bad : undefined}>{value === undefined ? "–" : format(value)}</span>
      <small>{describe(value, before)}</small>
    </span>
  );
}

type Props = { of: Measures; children?: ReactNode };

export const Rate = ({ of: { current, previous }, children }: Props) => (
  <Value value={current?.rate ?? 0} before={previous?.rate} format={perSecond}>
    {children}
  </Value>
);

export const Errors = ({ of: { current, previous }, children }: Props) => (
  <Value
    value={errorRatio(current)}
    before={errorRatio(previous)}
    format={percent}
    describe={pointChange}
    isBad={isFailing(current)}
  >
    {children}
  </Value>
);

export const Percentile = ({ of, name, children }: Props & { name: "p50" | "p95" | "p99" }) => (
  <Value value={of.current?.[name]} before={of.previous?.[name]} format={latency}>
    {children}
  </Value>
);

/** Returns the table columns for rate, errors and percentiles. Rows with a series get sparklines. */
export function measureColumns<T extends Measures>(): Column<T>[] {
  const percentile = (name: "p50" | "p99"): Column<T> => ({
    name,
    width: "var(--percentile)",
    small: false,
    number: true,
    order: [name, ({ current }) => current?.[name]],
    cell: (row) => <Percentile of={row} name={name} />,
  });
  const wide = { width: "var(--measure)", small: "72px", number: true };
  return [
    {
      ...wide,
      name: "Rate",
      small: false,
      order: ["rate", ({ current }) => current?.rate],
      cell: (row) => (
        <Rate of={row}>
          <Sparkline values={row.series?.rate} />
        </Rate>
      ),
    },
    {
      ...wide,
      name: "Errors",
      order: ["errors", ({ current }) => errorRatio(current)],
      cell: (row) => (
        <Errors of={row}>
          <Sparkline values={row.series?.errorRatio} isBad={isFailing(row.current)} minTop={0.02} />
        </Errors>
      ),
    },
    percentile("p50"),
    {
      ...wide,
      name: "p95",
      order: ["p95", ({ current }) => current?.p95],
      cell: (row) => (
        <Percentile of={row} name="p95">
          <Sparkline values={row.series?.p95} />
        </Percentile>
      ),
    },
    percentile("p99"),
  ];
}
