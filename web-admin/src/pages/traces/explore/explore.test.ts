import { expect, test } from "vitest";
import { ambiguousFields } from "../../../traceql/resultKeys";
import { regionBetween } from "../../../ui/heatMapGrid";
import { compareFields } from "./compare";
import { selectedFieldValue, toResultRows } from "./rows";
import { durationLiteral, lineColours, seriesName, stepEnds, toHeatMapGrid, valuesAt } from "./series";

const label = (key: string, stringValue: string) => ({ key, value: { stringValue } });
const bucket = (doubleValue: number) => [{ key: "__bucket", value: { doubleValue } }];
const sample = (seconds: number, value: number) => ({ timestampMs: String(seconds * 1000), value });

test("a chart has the steps that overlap the time range, with gaps where a series has no sample", () => {
  const times = stepEnds({ start: 65, end: 200, step: 60 });
  expect(times).toEqual([120, 180, 240]);
  expect(valuesAt(times, { samples: [sample(60, 9), { timestampMs: "120000" }, sample(240, 3)] })).toEqual([
    0,
    null,
    3,
  ]);
});

test("a series is named by its labels and its quantile", () => {
  const labels = [{ key: "p", value: { doubleValue: 0.999 } }, label("kind", "server")];
  expect(seriesName({ labels })).toBe("server · p99.9");
  expect(seriesName({ labels: [label("__name__", "rate")] })).toBe("all spans");
});

test("a heat map has a row for each bucket, including the empty ones between the others", () => {
  const grid = toHeatMapGrid(
    { start: 0, end: 120, step: 60 },
    [
      { labels: bucket(8), samples: [sample(120, 1)] },
      { labels: bucket(2), samples: [sample(60, 5), sample(120, 4)] },
      { labels: bucket(1.5), samples: [sample(120, 3)] },
      { labels: bucket(64), samples: [sample(0, 1)] },
    ],
    "span.size",
  )!;
  expect(grid.bounds).toEqual([1, 2, 4, 8]);
  const region = regionBetween(grid, { column: 1, row: 2 }, { column: 1, row: 0 });
  expect(region).toEqual({ from: 60, to: 120, min: 1, max: 8, count: 8 });
});

test("a heat map counts zero and negative values in its lowest row", () => {
  const series = [8, 0, -2].map((upper) => ({ labels: bucket(upper), samples: [sample(60, 1)] }));
  const grid = toHeatMapGrid({ start: 0, end: 60, step: 60 }, series, "span.size")!;
  expect(grid.bounds).toEqual([2, 4, 8]);
  expect(grid.counts.map((row) => row.reduce((a, b) => a + b))).toEqual([2, 1]);
});

test("a duration is written with three digits and a unit", () => {
  expect([0.134217728, 2.147483648, 0.000065536].map(durationLiteral)).toEqual(["134ms", "2.15s", "65.5us"]);
});

test("selected fields are found under the keys that the server uses", () => {
  const attributes = [label("service.name", "cart"), label("status", "error"), label("a b", "quoted")];
  const spanSets = [{ matched: 1, spans: [{ spanID: "1", name: "GET", attributes }] }];
  const [row] = toResultRows([{ traceID: "a", rootTraceName: "root", spanSets }], "span");
  const fields = ["resource.service.name", "span:status", 'span."a b"', "span:name", "rootName", "span.name"];
  expect(fields.map((field) => selectedFieldValue(row!, field, [])?.stringValue)).toEqual([
    "cart",
    "error",
    "quoted",
    "GET",
    "root",
    undefined,
  ]);
});

test("a field that shares its key never shows the value of another one", () => {
  const fields = ["span.region", "resource.region", "span:status", "span.other"];
  const ambiguous = ambiguousFields(`{ span.status = "a" && status = ok } | select(${fields})`, fields);
  expect(ambiguous).toEqual(["span.region", "resource.region", "span:status"]);
  expect(ambiguousFields("{ status = ok } | select(span:status)", ["span:status"])).toEqual([]);
  const values = (...attributes: ReturnType<typeof label>[]) => {
    const row = { id: "a", hit: { traceID: "a" }, span: { spanID: "1", attributes } };
    return fields.map((field) => selectedFieldValue(row, field, ambiguous)?.stringValue);
  };
  const scoped = [label("span.status", "a"), label("status", "ok"), label("resource.region", "eu")];
  expect(values(...scoped)).toEqual([undefined, "eu", "ok", undefined]);
  // A cell that runs Tempo ignores the hint.
  expect(values(label("region", "eu"), label("other", "b"))).toEqual([undefined, undefined, undefined, "b"]);
});

test("a comparison does not take a value that the server left out for an absent one", () => {
  const series = (type: string, field: string, text: string, value: number) => ({
    labels: [label("__meta_type", type), label(field, text)],
    value,
  });
  const { sizes, fields } = compareFields([
    series("selection", "name", "a", 5),
    series("selection_total", "name", "nil", 10),
    series("baseline", "name", "b", 40),
    series("baseline_total", "name", "nil", 100),
    series("selection", "span.retry", "yes", 8),
    series("selection_total", "span.retry", "nil", 8),
  ]);
  expect(sizes).toEqual({ selection: 10, baseline: 100 });
  expect(fields.map(({ field, values }) => [field, values[0]?.selection, values[0]?.baseline])).toEqual([
    ["span.retry", 0.8, 0],
    ["name", 0.5, undefined],
  ]);
});

test("percentiles keep their colours whatever their rank, and other lines get the rest", () => {
  expect(lineColours(["p99", "p90", "p50"], 12)).toEqual(["--service-3", "--service-2", "--service-1"]);
  expect(lineColours(["a", "b", "c"], 2)).toEqual(["--service-1", "--service-2", "--line"]);
});
