import { formatCount, formatPercent, pluralize } from "../../format/quantity";
import { formatDuration } from "../../format/time";
import type { SerialCalls } from "../../trace/analysis";
import { findSpanRow, type Trace } from "../../trace/columns";
import { OperationName } from "../../trace/Name";
import css from "./Trace.module.css";

const MAX_SHOWN = 2;

type Props = { trace: Trace; calls: readonly SerialCalls[]; onChoose: (row: number) => void };

/** Points out repeated calls that ran one after another (the N+1 problem). Shows those that took the most time. */
export function SerialCallsHint({ trace, calls, onChoose }: Props) {
  if (calls.length === 0) return null;
  const slowest = calls.toSorted((a, b) => b.totalNanos - a.totalNanos).slice(0, MAX_SHOWN);
  return (
    <section className={css.hint} aria-label="Serial calls">
      {slowest.map((call) => (
        <p key={call.spanIds[0]}>
          <strong>Possible N+1:</strong> <OperationName service={call.service} name={call.name} /> ran{" "}
          {formatCount(call.count)} times in sequence, for {formatDuration(call.totalNanos)} (
          {formatPercent(call.totalNanos / trace.duration)} of the trace). If they are independent, batch them or run
          them concurrently.{" "}
          <button type="button" onClick={() => onChoose(findSpanRow(trace, call.spanIds[0]) ?? 0)}>
            Go to the first call
          </button>
        </p>
      ))}
      {calls.length > MAX_SHOWN && <p>Not shown: {pluralize(calls.length - MAX_SHOWN, "shorter sequence")}.</p>}
    </section>
  );
}
