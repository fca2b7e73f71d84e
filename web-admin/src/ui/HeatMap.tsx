import { type KeyboardEvent, type PointerEvent, type ReactNode, useId, useMemo, useState } from "react";
import { several } from "../format/quantity";
import { periodIn, timeLabels, timeTicks } from "../format/zone";
import chart from "./Chart.module.css";
import css from "./HeatMap.module.css";
import { type Cell, type Grid, LEVELS, type Region, regionBetween, rowTicks, shades } from "./heat";
import { useZone } from "./useZone";

type Props = {
  title: string;
  grid: Grid;
  height: number;
  /** Formats the bounds of the rows. */
  format: (value: number) => string;
  /** Called when the user presses Enter. */
  onOpen?: ((region: Region) => void) | undefined;
  /** Renders the actions for the selected region. */
  actions?: ((region: Region) => ReactNode) | undefined;
};

/** The corners of a selection. The pointer and the arrow keys move `head`. */
type Selection = { anchor: Cell; head: Cell };

const ARROWS: Record<string, Cell> = {
  ArrowLeft: { column: -1, row: 0 },
  ArrowRight: { column: 1, row: 0 },
  ArrowUp: { column: 0, row: 1 },
  ArrowDown: { column: 0, row: -1 },
};
const percent = (fraction: number) => `${100 * fraction}%`;

/** Shows span counts by time and value. The user selects a region by dragging, or with Shift and the arrow keys. */
export function HeatMap({ title, grid, height, format, onOpen, actions }: Props) {
  const zone = useZone();
  const help = useId();
  const [selection, select] = useState<Selection>();
  const [hovered, hover] = useState<Cell>();
  const [isDragging, setDragging] = useState(false);
  const paths = useMemo(() => shades(grid), [grid]);
  const { columns, start, step, bounds } = grid;
  const rows = bounds.length - 1;
  // A selection refers to cells, so it does not carry over to other axes.
  const axes = String([start, step, columns, bounds]);
  const [shownAxes, showAxes] = useState(axes);
  if (axes !== shownAxes) {
    showAxes(axes);
    select(undefined);
    hover(undefined);
  }

  const clamp = ({ column, row }: Cell): Cell => ({
    column: Math.max(0, Math.min(columns - 1, column)),
    row: Math.max(0, Math.min(rows - 1, row)),
  });
  const cellAt = ({ currentTarget, clientX, clientY }: PointerEvent) => {
    const box = currentTarget.getBoundingClientRect();
    return clamp({
      column: Math.floor(((clientX - box.left) / box.width) * columns),
      row: Math.floor(((box.bottom - clientY) / box.height) * rows),
    });
  };
  const onPointerDown = (event: PointerEvent) => {
    if (event.button !== 0) return;
    event.currentTarget.setPointerCapture(event.pointerId);
    const head = cellAt(event);
    select({ anchor: (event.shiftKey && selection?.anchor) || head, head });
    setDragging(true);
  };
  const onPointerMove = (event: PointerEvent) => {
    const head = cellAt(event);
    hover(head);
    if (isDragging && selection) select({ ...selection, head });
  };

  const region = selection && regionBetween(grid, selection.anchor, selection.head);
  const onKeyDown = (event: KeyboardEvent) => {
    const last = { column: columns - 1, row: rows - 1 };
    const from = selection?.head ?? last;
    const arrow = ARROWS[event.key];
    const move = (head: Cell) => select({ anchor: event.shiftKey ? (selection?.anchor ?? last) : head, head });
    if (arrow && !selection && !event.shiftKey) move(last);
    else if (arrow) move(clamp({ column: from.column + arrow.column, row: from.row + arrow.row }));
    else if (event.key === "Home") move({ ...from, column: 0 });
    else if (event.key === "End") move({ ...from, column: last.column });
    else if (event.key === "Escape") select(undefined);
    else if (event.key === "Enter" && region && region.count > 0) onOpen?.(region);
    else return;
    event.preventDefault();
  };

  const describe = ({ count, min, max, from, to }: Region) =>
    `${several(Math.round(count), "span")}, ${format(min)} to ${format(max)}, ${periodIn(from, to, zone)}`;
  const outline = ({ anchor, head }: Selection) => ({
    left: percent(Math.min(anchor.column, head.column) / columns),
    width: percent((Math.abs(anchor.column - head.column) + 1) / columns),
    bottom: percent(Math.min(anchor.row, head.row) / rows),
    height: percent((Math.abs(anchor.row - head.row) + 1) / rows),
  });
  const ticks = timeTicks(start, start + columns * step, zone);
  return (
    <figure className={`${chart.chart} ${css.map}`}>
      <figcaption>
        <b>{title}</b>
        <span className={css.hint}>{actions && "Drag to select spans"}</span>
        <span id={help} className={css.keys}>
          Arrows move, Shift selects{onOpen && ", Enter compares"}
        </span>
      </figcaption>
      <div className={css.frame} style={{ height }}>
        <div
          className={css.plot}
          role="application"
          aria-roledescription="heat map"
          aria-label={title}
          aria-describedby={help}
          tabIndex={0}
          onPointerDown={onPointerDown}
          onPointerMove={onPointerMove}
          onPointerLeave={() => hover(undefined)}
          onLostPointerCapture={() => setDragging(false)}
          onKeyDown={onKeyDown}
        >
          <svg viewBox={`0 0 ${columns} ${rows}`} preserveAspectRatio="none" aria-hidden="true">
            {paths.map(({ level, path }) => (
              <path key={level} d={path} opacity={0.2 + (0.8 * level) / (LEVELS - 1)} />
            ))}
          </svg>
          {hovered && !isDragging && <i className={css.hovered} style={outline({ anchor: hovered, head: hovered })} />}
          {selection && <i className={css.selected} style={outline(selection)} />}
        </div>
        <div className={css.axes} aria-hidden="true">
          {rowTicks(grid, Math.floor(height / 26)).map((tick) => (
            <span key={tick.value} className={css.y} style={{ bottom: percent(tick.height) }}>
              {format(tick.value)}
            </span>
          ))}
          {timeLabels(ticks, zone).map((label, at) => (
            <span key={ticks[at]} className={css.x} style={{ left: percent((ticks[at]! - start) / (columns * step)) }}>
              {label}
            </span>
          ))}
        </div>
        {hovered && !region && <p className={css.readout}>{describe(regionBetween(grid, hovered, hovered))}</p>}
      </div>
      <div className={css.selection}>
        <span aria-live="polite">{region && describe(region)}</span>
        {region && region.count > 0 && !isDragging && actions?.(region)}
      </div>
    </figure>
  );
}
