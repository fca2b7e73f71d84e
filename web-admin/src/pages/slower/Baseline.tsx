import type { ComponentProps } from "react";
import { periodIn } from "../../format/zone";
import { Editor } from "../../traceql/Editor";
import { Choice } from "../../ui/controls";
import { useZone } from "../../ui/useZone";
import { RangePicker } from "../traces/RangePicker";
import { bounds } from "../traces/range";
import css from "./Slower.module.css";
import { NO_BASELINE, type Period, type SlowerSearch } from "./search";

type Props = {
  search: SlowerSearch;
  period: Period;
  completion: ComponentProps<typeof Editor>["names"];
  onChange: (change: SlowerSearch) => void;
};

/** The numbers are offsets in seconds. */
const CHOICES = [
  ["before", "Period before"],
  ["86400", "Day before"],
  ["604800", "Week before"],
  ["range", "Other period"],
  ["query", "Other traces"],
] as const;

/** Chooses the traces to compare with. */
export function Baseline({ search, period, completion, onChange }: Props) {
  const zone = useZone();
  const { baselineQ, baselineFrom, baselineOffset, tenant } = search;
  const chosen = baselineQ ? "query" : baselineFrom ? "range" : String(baselineOffset ?? "before");
  const fixed = ({ start, end }: Period) => ({ baselineFrom: start, baselineTo: end });
  const choose = (choice: string) => {
    const named: Record<string, SlowerSearch> = { before: {}, range: fixed(period), query: { baselineQ: "{ }" } };
    onChange({ ...NO_BASELINE, ...(named[choice] ?? { baselineOffset: Number(choice) }) });
  };
  return (
    <>
      <fieldset className={css.baseline} aria-label="Baseline">
        <span>Compare with</span>
        <Choice<string> label="Kind of baseline" of={CHOICES} value={chosen} onChoose={choose} />
        {baselineFrom ? (
          <RangePicker
            range={{ from: period.start, to: period.end }}
            tenant={tenant}
            onChange={(range) => onChange(fixed(bounds(range)))}
          />
        ) : (
          <span>{periodIn(period.start, period.end, zone)}</span>
        )}
      </fieldset>
      {baselineQ && (
        <fieldset className={css.query} aria-label="Traces of the baseline">
          <Editor value={baselineQ} names={completion} onAsk={(text) => onChange({ baselineQ: text || "{ }" })} />
        </fieldset>
      )}
    </>
  );
}
