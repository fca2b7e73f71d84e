import type { Schemas } from "../../api/types";
import { pluralize } from "../../format/quantity";
import { formatMillis } from "../../format/time";

export type ComparedTrace = Schemas["TraceSummary"];
type DiffSummary = {
  stats: Pick<Schemas["SummaryDeltas"], "traceLatencyDeltaMs" | "spanCountDelta" | "errorSpanDelta">;
};
type SpanReference = Schemas["SpanRef"];
type FieldChange = Schemas["SpanChange"];
type SpanSnapshot = Schemas["SpanSnapshot"];
export type TracePatch = Pick<Schemas["TracePatch"], "modified" | "added" | "removed">;

/**
 * A span that differs between two traces. Durations are in nanoseconds. They are undefined if a trace lacks the span,
 * and `null` if they are about equal.
 */
export type SpanDiff = {
  key: string;
  service: string;
  name: string;
  before: number | null | undefined;
  after: number | null | undefined;
  delta: number;
  /** Descriptions of the changes to the span's other fields. `attributes` has those of its attributes. */
  fields: string[];
  attributes: string[];
  isWorse: boolean;
};

/** Summarises a comparison: `This trace took 1.2 s longer, with 3 more spans and 1 more error`. */
export function describeDiffSummary({ stats }: DiffSummary): string {
  const { traceLatencyDeltaMs: time, spanCountDelta: spans, errorSpanDelta: errors } = stats;
  const took = time === 0 ? "as long as the other" : `${formatMillis(Math.abs(time))} ${time > 0 ? "longer" : "less"}`;
  const of = (number: number, what: string) =>
    number === 0 ? [] : [pluralize(Math.abs(number), `${number > 0 ? "more" : "fewer"} ${what}`)];
  const rest = [...of(spans, "span"), ...of(errors, "error")];
  return `This trace took ${took}${rest.length ? `, with ${rest.join(" and ")}` : ""}`;
}

/** Returns the spans that differ: first the newly failing ones, then those that cost the most time. */
export function listSpanDiffs({ modified, added, removed }: TracePatch): SpanDiff[] {
  const changed = modified.map(({ span, changes }): SpanDiff => {
    const took = changes.find(({ target }) => target.type === "field" && target.name === "duration_nanos");
    const others = changes.filter((change) => change !== took);
    const [before, after] = took ? [Number(took.before), Number(took.after)] : [null, null];
    return {
      ...spanIdentity(span, "="),
      before,
      after,
      delta: (after ?? 0) - (before ?? 0),
      fields: others.filter(({ target }) => target.type === "field").map(describeFieldChange),
      attributes: others.filter(({ target }) => target.type === "attribute").map(describeFieldChange),
      isWorse: others.some(
        ({ target, after }) => target.type === "field" && target.name === "status" && after === "error",
      ),
    };
  });
  const only = (span: SpanSnapshot, sign: "+" | "-"): SpanDiff => ({
    ...spanIdentity(span, sign),
    before: sign === "-" ? span.duration_nanos : undefined,
    after: sign === "+" ? span.duration_nanos : undefined,
    delta: sign === "+" ? span.duration_nanos : -span.duration_nanos,
    fields: [],
    attributes: [],
    isWorse: sign === "+" && span.status === "error",
  });
  return [...changed, ...added.map(({ span }) => only(span, "+")), ...removed.map(({ span }) => only(span, "-"))].sort(
    (a, b) => Number(b.isWorse) - Number(a.isWorse) || Math.abs(b.delta) - Math.abs(a.delta),
  );
}

const spanIdentity = (span: SpanReference, sign: string) => ({
  key: `${sign}${span.path.join("/")}`,
  service: span.service,
  name: span.name,
});
const describeFieldChange = ({ target, before, after }: FieldChange) =>
  `${target.type === "field" ? target.name : target.key}: ${formatValue(before)} → ${formatValue(after)}`;
const formatValue = (value: unknown) =>
  value === null || value === undefined ? "not set" : typeof value === "object" ? JSON.stringify(value) : String(value);
