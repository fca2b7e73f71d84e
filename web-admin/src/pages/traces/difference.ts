import { several } from "../../format/quantity";
import { millis } from "../../format/time";

export type Side = {
  traceId: string;
  rootService?: string;
  rootName?: string;
  spanCount: number;
  errorSpanCount: number;
  durationMs: number;
};
type Summary = {
  base: Side;
  compare: Side;
  stats: { traceLatencyDeltaMs: number; spanCountDelta: number; errorSpanDelta: number };
};
type Reference = { path: number[]; service: string; name: string };
type Change = {
  target: { type: "field"; name: string } | { type: "attribute"; key: string };
  before: unknown;
  after: unknown;
};
type Snapshot = Reference & { duration_nanos: number; status: string };
export type Patch = {
  modified: { span: Reference; changes: Change[] }[];
  added: { span: Snapshot }[];
  removed: { span: Snapshot }[];
};
export type Composed = { summary: Summary; patch?: Patch; patchOmitted?: { bytes: number } };

/**
 * A span that differs between two traces. Durations are in nanoseconds. They are undefined if a trace lacks the span,
 * and `null` if they are about equal.
 */
export type Place = {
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
export function said({ stats }: Summary): string {
  const { traceLatencyDeltaMs: time, spanCountDelta: spans, errorSpanDelta: errors } = stats;
  const took = time === 0 ? "as long as the other" : `${millis(Math.abs(time))} ${time > 0 ? "longer" : "less"}`;
  const of = (number: number, what: string) =>
    number === 0 ? [] : [several(Math.abs(number), `${number > 0 ? "more" : "fewer"} ${what}`)];
  const rest = [...of(spans, "span"), ...of(errors, "error")];
  return `This trace took ${took}${rest.length ? `, with ${rest.join(" and ")}` : ""}`;
}

/** Returns the spans that differ: first the newly failing ones, then those that cost the most time. */
export function rows({ modified, added, removed }: Patch): Place[] {
  const changed = modified.map(({ span, changes }): Place => {
    const took = changes.find(({ target }) => target.type === "field" && target.name === "duration_nanos");
    const others = changes.filter((change) => change !== took);
    const [before, after] = took ? [Number(took.before), Number(took.after)] : [null, null];
    return {
      ...place(span, "="),
      before,
      after,
      delta: (after ?? 0) - (before ?? 0),
      fields: others.filter(({ target }) => target.type === "field").map(inWords),
      attributes: others.filter(({ target }) => target.type === "attribute").map(inWords),
      isWorse: others.some(
        ({ target, after }) => target.type === "field" && target.name === "status" && after === "error",
      ),
    };
  });
  const only = (span: Snapshot, sign: "+" | "-"): Place => ({
    ...place(span, sign),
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

const place = (span: Reference, sign: string) => ({
  key: `${sign}${span.path.join("/")}`,
  service: span.service,
  name: span.name,
});
const inWords = ({ target, before, after }: Change) =>
  `${target.type === "field" ? target.name : target.key}: ${show(before)} → ${show(after)}`;
const show = (value: unknown) => (value === null || value === undefined ? "not set" : String(value));
