import { expect, test } from "vitest";
import { criticalTimeByService, indexAnalysisByRow } from "./analysis";
import { traceFromOutline } from "./columns";
import { logsUrl } from "./logs";
import { matchingRows, nextMatch } from "./matches";
import { findRepeatGroups, revealSpan, visibleRows } from "./rows";

const id = (row: number) => String(row + 1).padStart(16, "0");

/** A root with two children. The second child makes four calls of the same name. */
const parent = [-1, 0, 0, 2, 2, 2, 2];
const trace = traceFromOutline("BAD", {
  began: "120000000000",
  services: ["shop", "db & cache"],
  names: ["GET /", "render", "load", "SELECT"],
  ids: parent.map((_, row) => id(row)).join(""),
  parent,
  name: [0, 1, 2, 3, 3, 3, 3],
  service: [0, 0, 0, 1, 1, 1, 1],
  start: parent.map(() => 0),
  took: parent.map(() => 5e6),
  kind: [],
  failed: [],
});

test("the critical path shows its spans with their ancestors, and ignores spans that arrived later", () => {
  const analysis = indexAnalysisByRow(trace, {
    criticalPath: [4, 99].map((row) => ({ spanId: id(row), startNanos: 0, durationNanos: 3 })),
    spans: [4, 99].map((row) => ({ spanId: id(row), selfNanos: 3, criticalNanos: 3 })),
    operations: [],
    serialCalls: [],
    durationNanos: 0,
  });
  expect([...analysis.self]).toEqual([0, 0, 0, 0, 3, 0, 0]);
  expect([...visibleRows(trace, findRepeatGroups(trace, false), new Set(), analysis.onPath)]).toEqual([0, 2, 4]);
  expect([...criticalTimeByService(trace, analysis)]).toEqual([0, 3]);
});

test("spans move by the analysis's clock corrections, and times count from the earliest start", () => {
  const { corrected } = indexAnalysisByRow(trace, {
    criticalPath: [],
    spans: [-2e6, 1e6].map((shiftNanos, at) => ({ spanId: id(at + 1), selfNanos: 0, criticalNanos: 0, shiftNanos })),
    operations: [],
    serialCalls: [],
    durationNanos: 0,
  });
  expect([...corrected.start.subarray(0, 3), corrected.duration]).toEqual([2e6, 0, 3e6, 8e6]);
});

test("a span is revealed inside a collapsed parent and a folded group", () => {
  const like = findRepeatGroups(trace, true);
  const collapsed = new Set([2]);
  expect([...visibleRows(trace, like, collapsed)]).toEqual([0, 1, 2]);
  expect([...visibleRows(trace, like, revealSpan(trace, like, collapsed, 3))]).toEqual([0, 1, 2, 3]);
  expect([...visibleRows(trace, like, revealSpan(trace, like, collapsed, 5))]).toEqual([0, 1, 2, 3, 4, 5, 6]);
});

test("spans match by name, service or ID, and stepping wraps around", () => {
  expect(matchingRows(trace, "REND", new Set([id(5)]))).toEqual([1, 5]);
  expect(matchingRows(trace, "cache")).toEqual([3, 4, 5, 6]);
  expect(matchingRows(trace, id(2))).toEqual([2]);
  expect([1, 5].map((from) => nextMatch([1, 5], from, false))).toEqual([5, 1]);
  expect([1, 3].map((from) => nextMatch([1, 5], from, true))).toEqual([5, 1]);
});

test("the link to logs escapes its values, and is only ever HTTP", () => {
  expect(logsUrl('https://logs.example/{traceId}?q={app="{service}"}&from={startMs}&to={endIso}', trace, 3, "")).toBe(
    `https://logs.example/${"bad".padStart(32, "0")}?q={app="db%20%26%20cache"}&from=60000&to=1970-01-01T00%3A03%3A00.005Z`,
  );
  expect(logsUrl("javascript:alert({traceId})", trace, 0, "")).toBeUndefined();
});
