import { useRef, useState } from "react";
import { asSpan } from "../../format/span";
import { seconds } from "../../format/time";
import { fromInput, periodIn, toInput, type Zone } from "../../format/zone";
import { Bare, Button, Choice } from "../../ui/controls";
import { Dialog, TextField } from "../../ui/Dialog";
import { chooseZone, useZone } from "../../ui/useZone";
import { Kept } from "./Kept";
import css from "./RangePicker.module.css";
import { bounds, LAST, LAST_SECOND, type Range } from "./range";

type Props = { range: Range; onChange: (range: Range) => void; tenant: string | undefined };

const MORE_PRESETS = [
  ["300", "5 min"],
  ["1800", "30 min"],
  ["10800", "3 hours"],
  ["43200", "12 hours"],
  ["259200", "3 days"],
  ["604800", "7 days"],
] as const;
const ZONES = [
  ["utc", "UTC"],
  ["local", "Local time"],
] as const;

/** Chooses a time range: a preset that ends now, or any two moments. Also sets the time zone of the trace pages. */
export function RangePicker({ range, onChange, tenant }: Props) {
  const zone = useZone();
  const [isOpen, setOpen] = useState(false);
  const since = "since" in range ? range.since : "";
  const move = (direction: -1 | 1) => {
    const { start, end } = bounds(range);
    const by = Math.max(-start, Math.min(direction * (end - start), LAST_SECOND - end));
    onChange({ from: start + by, to: end + by });
  };
  return (
    <div className={css.picker}>
      <Choice<string> label="Time range" of={LAST} value={since} onChoose={(since) => onChange({ since })} />
      <span className={css.custom}>
        <span className={css.earlier}>
          <Bare label="Earlier" icon="right" onClick={() => move(-1)} />
        </span>
        <Button aria-haspopup="dialog" onClick={() => setOpen(true)}>
          {describe(range, zone)}
        </Button>
        {"from" in range && <Bare label="Later" icon="right" onClick={() => move(1)} />}
      </span>
      {isOpen && <CustomRange range={range} onChange={onChange} tenant={tenant} onClose={() => setOpen(false)} />}
    </div>
  );
}

function describe(range: Range, zone: Zone): string {
  if ("from" in range) return periodIn(range.from, range.to, zone);
  if (LAST.some(([since]) => since === range.since)) return "Custom range";
  return `Last ${MORE_PRESETS.find(([since]) => since === range.since)?.[1] ?? asSpan(seconds(Number(range.since)))}`;
}

function CustomRange({ range, onChange, tenant, onClose }: Props & { onClose: () => void }) {
  const zone = useZone();
  const [typed, setTyped] = useState(() => {
    const { start, end } = bounds(range);
    return { from: toInput(start, zone), to: toInput(end, zone) };
  });
  const from = fromInput(typed.from, zone);
  const to = fromInput(typed.to, zone);
  const fromProblem = problem(from);
  const toProblem = problem(to) ?? (Number(to) <= Number(from) ? "The end must be after the start." : undefined);

  const heading = useRef<HTMLHeadingElement>(null);
  // Closing the element, unlike removing it, returns the focus to the button that opened it.
  const close = () => heading.current?.closest("dialog")?.close();
  const apply = (chosen: Range) => {
    close();
    onChange(chosen);
  };
  const switchZone = (next: Zone) => {
    const convert = (moment: number | undefined) => (moment === undefined ? "" : toInput(moment, next));
    setTyped({ from: convert(from), to: convert(to) });
    chooseZone(next);
  };
  const submit = () => {
    if (from !== undefined && to !== undefined && !fromProblem && !toProblem) apply({ from, to });
  };
  return (
    <Dialog label="Time range" onClose={onClose} onSubmit={submit}>
      <h2 ref={heading}>Time range</h2>
      <div className={css.row}>
        <span>Last</span>
        <Choice<string>
          label="More presets"
          of={MORE_PRESETS}
          value={"since" in range ? range.since : ""}
          onChoose={(since) => apply({ since })}
        />
      </div>
      <div className={css.moments}>
        <TextField
          label="From"
          type="datetime-local"
          step={1}
          value={typed.from}
          wrong={fromProblem}
          onWrite={(from) => setTyped({ ...typed, from })}
        />
        <TextField
          label="To"
          type="datetime-local"
          step={1}
          value={typed.to}
          wrong={toProblem}
          onWrite={(to) => setTyped({ ...typed, to })}
        />
      </div>
      <div className={css.row}>
        <span>Show times in</span>
        <Choice label="Time zone" of={ZONES} value={zone} onChoose={switchZone} />
      </div>
      <div className={css.retention}>
        <Kept tenant={tenant} />
      </div>
      <footer>
        <Button onClick={close}>Close</Button>
        <Button main type="submit">
          Apply range
        </Button>
      </footer>
    </Dialog>
  );
}

function problem(moment: number | undefined): string | undefined {
  if (moment === undefined) return "Enter a date and a time.";
  return moment < 0 || moment > LAST_SECOND ? "Enter a year from 1970 to 2105." : undefined;
}
