import { asDay, asTime, seconds } from "./time";

/** The time zone in which trace pages show times: UTC, or that of the browser. */
export type Zone = "utc" | "local";

/** Seconds by which the zone's clock is ahead of UTC at a moment. All moments in this file are Unix seconds. */
export const offset = (moment: number, zone: Zone) =>
  zone === "utc" ? 0 : -60 * new Date(moment * 1000).getTimezoneOffset();

const wallClock = (moment: number, zone: Zone) => seconds(moment + offset(moment, zone));

/** `04 Sep` */
export const dayIn = (moment: number, zone: Zone) => asDay(wallClock(moment, zone)).slice(0, 6);

/** `14:05:09` */
export const timeIn = (moment: number, zone: Zone) => asTime(wallClock(moment, zone));

/** `04 Sep, 14:05:09` */
export const momentIn = (moment: number, zone: Zone) => `${dayIn(moment, zone)}, ${timeIn(moment, zone)}`;

export const zoneName = (zone: Zone) => (zone === "utc" ? "UTC" : "local time");

/** `04 Sep, 14:05:09 to 15:05:09 UTC`. The end has its own day only if that is another day. */
export function periodIn(from: number, to: number, zone: Zone): string {
  const isOneDay = toInput(from, zone).slice(0, 10) === toInput(to, zone).slice(0, 10);
  return `${momentIn(from, zone)} to ${(isOneDay ? timeIn : momentIn)(to, zone)} ${zoneName(zone)}`;
}

/** Labels the ticks of a time axis: midnight with its day, and seconds only if a tick needs them. */
export function timeLabels(ticks: number[], zone: Zone): string[] {
  const length = ticks.some((tick) => tick % 60 !== 0) ? 8 : 5;
  return ticks.map((tick) =>
    timeIn(tick, zone) === "00:00:00" ? dayIn(tick, zone) : timeIn(tick, zone).slice(0, length),
  );
}

/** Formats a moment as the value of a `datetime-local` input. */
export const toInput = (moment: number, zone: Zone) =>
  new Date((moment + offset(moment, zone)) * 1000).toISOString().slice(0, 19);

/** Parses the value of a `datetime-local` input. Returns undefined if the value is incomplete. */
export function fromInput(value: string, zone: Zone): number | undefined {
  const millis = Date.parse(zone === "utc" ? `${value}Z` : value);
  return value === "" || Number.isNaN(millis) ? undefined : Math.floor(millis / 1000);
}

const TICK_INTERVALS = [1, 5, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200, 86_400];
const MAX_TICKS = 5;

/** Returns a few round moments between `from` and `to`, for a time axis. */
export function timeTicks(from: number, to: number, zone: Zone): number[] {
  const least = (to - from) / MAX_TICKS;
  const interval = TICK_INTERVALS.find((one) => one >= least) ?? 86_400 * Math.ceil(least / 86_400);
  const shift = offset(from, zone);
  const first = Math.ceil((from + shift) / interval) * interval - shift;
  return Array.from({ length: Math.ceil((to - first) / interval) }, (_, at) => first + at * interval);
}
