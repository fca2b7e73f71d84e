import type { Found } from "../../api/tempo";
import { count } from "../../format/quantity";
import { asDay, asTime, millis } from "../../format/time";
import { State } from "../../ui/controls";
import page from "../../ui/Page.module.css";
import type { Column } from "../../ui/Table";
import { chance } from "./chance";
import css from "./Search.module.css";

export type Hit = NonNullable<Found["traces"]>[number];

/** `slowest` is the duration, in milliseconds, whose bar is as long as there is room. */
export const columnsFor = (slowest: number, isSampled: boolean): Column<Hit>[] => [
  {
    name: "Trace",
    width: "minmax(200px, 3fr)",
    small: "minmax(0, 1fr)",
    cell: (hit) => (
      <>
        <b style={{ fontWeight: 500 }}>{hit.rootServiceName}</b>{" "}
        <span style={{ color: "var(--soft)" }}>{hit.rootTraceName}</span>
      </>
    ),
  },
  {
    name: "Duration",
    width: "minmax(140px, 2fr)",
    small: "64px",
    cell: (hit) => (
      <span className={css.took}>
        <span>{millis(hit.durationMs)}</span>
        <i style={{ width: `${(100 * (hit.durationMs ?? 0)) / slowest}%` }} />
      </span>
    ),
  },
  ...(isSampled ? [sampled] : []),
  { name: "Spans", width: "56px", small: false, number: true, cell: (hit) => count(stats(hit, "spanCount")) },
  {
    name: "Errors",
    width: "56px",
    small: "40px",
    number: true,
    cell: (hit) => (stats(hit, "errorCount") ? <State tone="bad">{count(stats(hit, "errorCount"))}</State> : null),
  },
  {
    name: "Start (UTC)",
    width: "112px",
    small: false,
    number: true,
    cell: ({ startTimeUnixNano = 0 }) => (
      <span className={page.faint}>
        {asDay(BigInt(startTimeUnixNano)).slice(0, 6)}, {asTime(BigInt(startTimeUnixNano))}
      </span>
    ),
  },
];

const sampled: Column<Hit> = {
  name: "Sampled",
  hint: "Fraction of similar traces that sampling keeps. Empty if sampling keeps all similar traces",
  width: "84px",
  small: false,
  number: true,
  cell: (hit) => <span className={page.faint}>{chance(hit)}</span>,
};

const stats = (hit: Hit, of: "spanCount" | "errorCount") =>
  Object.values(hit.serviceStats ?? {}).reduce((sum, one) => sum + (one[of] ?? 0), 0);
