import type { Schemas } from "../api/types";
import { shiftSpans, spanId, type Trace } from "./columns";

export type OperationTimings = Schemas["OperationStats"];
type CriticalPathSegment = Schemas["CriticalPathInterval"];
export type SerialCalls = Schemas["SerialCalls"];

export type TraceAnalysis = Schemas["TraceAnalysisResponse"];

/** An analysis whose figures for spans are indexed by the rows of the trace. Times are nanoseconds. */
export type IndexedAnalysis = Pick<TraceAnalysis, "operations" | "serialCalls" | "tokens" | "warnings"> & {
  /** The trace with the clock corrections of the analysis. The critical path refers to its times. */
  corrected: Trace;
  self: Float64Array;
  critical: Float64Array;
  /** The parts of each span that are on the critical path, in time order. */
  segments: Map<number, CriticalPathSegment[]>;
  /** 1 for the spans on the critical path, and for their ancestors. */
  onPath: Uint8Array;
};

export function indexAnalysisByRow(trace: Trace, { spans, criticalPath, ...totals }: TraceAnalysis): IndexedAnalysis {
  // Backwards, so that the first row wins if spans share an ID.
  const rows = new Map<string, number>();
  for (let row = trace.length - 1; row >= 0; row--) rows.set(spanId(trace, row), row);
  const self = new Float64Array(trace.length);
  const critical = new Float64Array(trace.length);
  const shifts = new Float64Array(trace.length);
  for (const span of spans) {
    // A span has no row if it arrived after the outline was loaded.
    const row = rows.get(span.spanId);
    if (row === undefined) continue;
    self[row]! += span.selfNanos;
    critical[row]! += span.criticalNanos;
    shifts[row] = span.shiftNanos ?? 0;
  }
  const segments = Map.groupBy(criticalPath, (segment) => rows.get(segment.spanId) ?? -1);
  const onPath = new Uint8Array(trace.length);
  for (let row of segments.keys()) for (; row >= 0 && !onPath[row]; row = trace.parent[row]!) onPath[row] = 1;
  return { ...totals, corrected: shiftSpans(trace, shifts), self, critical, segments, onPath };
}

/** Returns the time on the critical path for each of `trace.services`. */
export function criticalTimeByService(trace: Trace, { critical }: IndexedAnalysis): Float64Array {
  const totals = new Float64Array(trace.services.length);
  for (let row = 0; row < trace.length; row++) totals[trace.service[row]!]! += critical[row]!;
  return totals;
}
