import { useNavigate } from "@tanstack/react-router";
import { useCallback, useMemo, useRef, useState } from "react";
import type { TimeSeries } from "../../../api/queryApi";
import { fullTraceId } from "../../../trace/traceId";
import { withFieldValues } from "../../../traceql/filter";
import { callArguments, groupingFields, printQuery, type Query, spanFilterOnly } from "../../../traceql/query";
import { isNil, toTraceQlLiteral } from "../../../traceql/values";
import { type ChartLine, type ChartMarker, LegendLabel, LineChart } from "../../../ui/Chart";
import { hideIncompleteSteps } from "../../../ui/incompleteSteps";
import page from "../../../ui/Page.module.css";
import { sortRows } from "../../../ui/sorting";
import { type Column, VirtualTable } from "../../../ui/Table";
import { NoResults } from "../NoResults";
import css from "../Search.module.css";
import { searchedByQuery } from "../searchedData";
import { fieldLabel } from "./fields";
import { ResultNotes } from "./Notes";
import { metricLabel } from "./QueryBuilder";
import type { SearchScope } from "./scope";
import {
  describeStep,
  formatNumber,
  formatSeconds,
  groupLabels,
  isDurationField,
  lineColours,
  seriesName,
  stepEnds,
  valuesAt,
} from "./series";
import type { SeriesResult } from "./useSeries";

/** Maximum number of lines in a chart, which is the number of colours. */
const MAX_LINES = 12;
const STATISTICS = [
  ["min", "Minimum"],
  ["average", "Average"],
  ["max", "Maximum"],
] as const;

type Exemplar = { trace: string; time: number; value: number };
type SeriesRow = ChartLine & { series: TimeSeries; exemplars: Exemplar[]; min: number; average: number; max: number };

/** Returns a search for the spans of one series. */
export function queryForSeries(query: Query, series: TimeSeries): Query {
  // Arithmetic has no single filter, so only the labels remain.
  const spans = query.stages.length > 0 ? spanFilterOnly(query) : { stages: ["{ }"], hints: query.hints };
  return groupLabels(series).reduce((narrowed, { key, value }) => {
    const literal = isNil(value) ? "nil" : toTraceQlLiteral(key, value);
    return literal === undefined ? narrowed : withFieldValues(narrowed, key, [literal]);
  }, spans);
}

/** Returns the series with the largest average first. `isPerSpan` is true if values use a single span's scale. */
function buildSeriesRows({ steps, series, now }: SeriesResult, times: number[], isPerSpan: boolean): SeriesRow[] {
  const rows = series.flatMap((series) => {
    // A quantile of zero means that the step has no spans.
    const isQuantile = series.labels?.some(({ key }) => key === "p");
    const all = valuesAt(times, series).map((value) => (isQuantile && value === 0 ? null : value));
    const values = isPerSpan ? all : hideIncompleteSteps(all, times, now);
    const known = values.filter((value) => value !== null);
    if (known.length === 0) return [];
    const exemplars = (series.exemplars ?? []).flatMap(({ labels, timestampMs, value = 0 }) => {
      const trace = labels?.find(({ key }) => key === "trace:id")?.value?.stringValue;
      const time = Number(timestampMs) / 1000;
      const at = times.findIndex((end) => end >= time);
      const onLine = values[at];
      if (!trace || time < steps.start || typeof onLine !== "number") return [];
      return isPerSpan
        ? { trace, time: Math.max(time, times[0]!), value: Number(value) }
        : { trace, time: times[at]!, value: onLine };
    });
    const average = known.reduce((a, b) => a + b) / known.length;
    return {
      name: seriesName(series),
      series,
      values,
      exemplars,
      average,
      min: Math.min(...known),
      max: Math.max(...known),
    };
  });
  rows.sort((a, b) => b.average - a.average);
  const colours = lineColours(
    rows.map(({ name }) => name),
    MAX_LINES,
  );
  return rows.map((row, rank) => {
    const isError = groupLabels(row.series).some(({ key, value }) => key === "status" && value.stringValue === "error");
    return { ...row, colour: isError && rank < MAX_LINES ? "--bad" : colours[rank]! };
  });
}

/** Draws time series with their exemplars, above a table that leads to the traces of each series. */
export function SeriesChart({ scope, result, metric }: { scope: SearchScope; result: SeriesResult; metric: string }) {
  const { query, search } = scope;
  const navigate = useNavigate();
  const scroller = useRef<HTMLDivElement>(null);
  const [order, setOrder] = useState("average");
  const format = isDurationField(callArguments(String.raw`\w+_over_time`, metric)?.[0]) ? formatSeconds : formatNumber;
  const isPerSpan = /^(?:min|max|avg|quantile)_over_time/.test(metric);
  const open = useCallback(
    ({ trace }: Exemplar) => navigate({ to: "/traces/$trace", params: { trace }, search }),
    [navigate, search],
  );
  const { times, rows, lines, markers } = useMemo(() => {
    const times = stepEnds(result.steps);
    const rows = buildSeriesRows(result, times, isPerSpan);
    const lines = rows.slice(0, MAX_LINES);
    const markers = lines.flatMap(({ exemplars, colour }) =>
      exemplars.map(
        (exemplar): ChartMarker => ({
          ...exemplar,
          colour,
          label: `Open trace ${fullTraceId(exemplar.trace)}${isPerSpan ? ` (${format(exemplar.value)})` : ""}`,
          onOpen: () => open(exemplar),
        }),
      ),
    );
    return { times, rows, lines, markers };
  }, [result, isPerSpan, format, open]);

  const perStep = describeStep(metric, result.steps.step);
  const columns: Column<SeriesRow>[] = [
    {
      name: "Series",
      width: "minmax(0, 1fr)",
      order: ["name", ({ name }) => name],
      cell: ({ name, colour }) => <LegendLabel name={name} colour={colour} />,
    },
    ...STATISTICS.map(
      ([key, name]): Column<SeriesRow> => ({
        name: perStep ? `${name} ${perStep}` : name,
        hint: `${name} of the values in the chart`,
        width: perStep ? "144px" : "80px",
        small: key === "average" && (perStep ? "128px" : "64px"),
        number: true,
        order: [key, (row) => row[key]],
        cell: (row) => format(row[key]),
      }),
    ),
    {
      name: "Exemplar",
      hint: "The trace of the highest exemplar of the series",
      width: "80px",
      cell: ({ exemplars }) => {
        const [highest] = exemplars.toSorted((a, b) => b.value - a.value);
        return (
          highest && (
            <button type="button" className={css.exemplar} onClick={() => open(highest)}>
              Open trace
            </button>
          )
        );
      },
    },
  ];
  const grouping = groupingFields(metric).map(fieldLabel).join(", ");
  const label = metricLabel(query);
  return (
    <>
      <div className={css.series}>
        <LineChart
          title={[label ?? metric, perStep, label && grouping && `by ${grouping}`].filter(Boolean).join(" ")}
          times={times}
          lines={lines}
          markers={markers}
          height={280}
          format={format}
          onRange={scope.onZoom}
        />
      </div>
      <ResultNotes
        notes={[rows.length > MAX_LINES && `The chart shows the ${MAX_LINES} largest of ${rows.length} series.`]}
      />
      <div ref={scroller} className={page.body}>
        <VirtualTable
          label="Series"
          columns={columns}
          rows={sortRows(rows, columns, order)}
          id={({ series }) => JSON.stringify(series.labels ?? [])}
          to={({ series }) => ({ to: "/traces", search: { ...search, q: printQuery(queryForSeries(query, series)) } })}
          scroller={scroller}
          order={order}
          onOrder={setOrder}
          empty={<NoResults title="No series has a value." searched={searchedByQuery(search)} />}
        />
      </div>
    </>
  );
}
