import { useRef, useState } from "react";
import { formatRangeInZone, fromDateTimeInput, type TimeZone, toDateTimeInput } from "../../format/timeZone";
import { Button, IconButton, SegmentedControl } from "../../ui/controls";
import { Dialog, TextField } from "../../ui/Dialog";
import { setTimeZone, useTimeZone } from "../../ui/useTimeZone";
import css from "./RangePicker.module.css";
import { RetentionNote } from "./RetentionNote";
import { formatSince, MAX_UNIX_SECONDS, MORE_PRESETS, RANGE_PRESETS, rangeBounds, type TimeRange } from "./range";

type Props = { range: TimeRange; onChange: (range: TimeRange) => void; tenant: string | undefined };

const ZONES = [
  ["utc", "UTC"],
  ["local", "Local time"],
] as const;

/** Chooses a time range: a preset that ends now, or any two moments. Also sets the time zone of the trace pages. */
export function TimeRangePicker({ range, onChange, tenant }: Props) {
  const zone = useTimeZone();
  const [isOpen, setOpen] = useState(false);
  const since = "since" in range ? range.since : "";
  const move = (direction: -1 | 1) => {
    const { start, end } = rangeBounds(range);
    const by = Math.max(-start, Math.min(direction * (end - start), MAX_UNIX_SECONDS - end));
    onChange({ from: start + by, to: end + by });
  };
  return (
    <div className={css.picker}>
      <SegmentedControl<string>
        label="Time range"
        of={RANGE_PRESETS}
        value={since}
        onChoose={(since) => onChange({ since })}
      />
      <span className={css.custom}>
        <span className={css.earlier}>
          <IconButton label="Earlier" icon="right" onClick={() => move(-1)} />
        </span>
        <Button aria-haspopup="dialog" onClick={() => setOpen(true)}>
          {rangeButtonLabel(range, zone)}
        </Button>
        {"from" in range && <IconButton label="Later" icon="right" onClick={() => move(1)} />}
      </span>
      {isOpen && <CustomRangeDialog range={range} onChange={onChange} tenant={tenant} onClose={() => setOpen(false)} />}
    </div>
  );
}

function rangeButtonLabel(range: TimeRange, zone: TimeZone): string {
  if ("from" in range) return formatRangeInZone(range.from, range.to, zone);
  if (RANGE_PRESETS.some(([since]) => since === range.since)) return "Custom range";
  return `Last ${formatSince(range.since)}`;
}

function CustomRangeDialog({ range, onChange, tenant, onClose }: Props & { onClose: () => void }) {
  const zone = useTimeZone();
  const [typed, setTyped] = useState(() => {
    const { start, end } = rangeBounds(range);
    return { from: toDateTimeInput(start, zone), to: toDateTimeInput(end, zone) };
  });
  const from = fromDateTimeInput(typed.from, zone);
  const to = fromDateTimeInput(typed.to, zone);
  const fromProblem = validateTimestamp(from);
  const toProblem =
    validateTimestamp(to) ?? (Number(to) <= Number(from) ? "The end must be after the start." : undefined);

  const heading = useRef<HTMLHeadingElement>(null);
  // Closing the element, unlike removing it, returns the focus to the button that opened it.
  const close = () => heading.current?.closest("dialog")?.close();
  const apply = (chosen: TimeRange) => {
    close();
    onChange(chosen);
  };
  const switchZone = (next: TimeZone) => {
    const convert = (moment: number | undefined) => (moment === undefined ? "" : toDateTimeInput(moment, next));
    setTyped({ from: convert(from), to: convert(to) });
    setTimeZone(next);
  };
  const submit = () => {
    if (from !== undefined && to !== undefined && !fromProblem && !toProblem) apply({ from, to });
  };
  return (
    <Dialog label="Time range" onClose={onClose} onSubmit={submit}>
      <h2 ref={heading}>Time range</h2>
      <div className={css.row}>
        <span>Last</span>
        <SegmentedControl<string>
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
          errorMessage={fromProblem}
          onValueChange={(from) => setTyped({ ...typed, from })}
        />
        <TextField
          label="To"
          type="datetime-local"
          step={1}
          value={typed.to}
          errorMessage={toProblem}
          onValueChange={(to) => setTyped({ ...typed, to })}
        />
      </div>
      <div className={css.row}>
        <span>Show times in</span>
        <SegmentedControl label="Time zone" of={ZONES} value={zone} onChoose={switchZone} />
      </div>
      <div className={css.retention}>
        <RetentionNote tenant={tenant} />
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

function validateTimestamp(moment: number | undefined): string | undefined {
  if (moment === undefined) return "Enter a date and a time.";
  return moment < 0 || moment > MAX_UNIX_SECONDS ? "Enter a year from 1970 to 2105." : undefined;
}
