import { formatDate, formatTime, secondsToNanos } from "./time";

/** The time zone in which trace pages show times: UTC, or that of the browser. */
export type TimeZone = "utc" | "local";

/** Seconds by which the zone's clock is ahead of UTC at a moment. All moments in this file are Unix seconds. */
export const utcOffsetSeconds = (moment: number, zone: TimeZone) =>
  zone === "utc" ? 0 : -60 * new Date(moment * 1000).getTimezoneOffset();

const wallClockNanos = (moment: number, zone: TimeZone) => secondsToNanos(moment + utcOffsetSeconds(moment, zone));

/** `04 Sep` */
export const formatDayInZone = (moment: number, zone: TimeZone) => formatDate(wallClockNanos(moment, zone)).slice(0, 6);

/** `14:05:09` */
export const formatTimeInZone = (moment: number, zone: TimeZone) => formatTime(wallClockNanos(moment, zone));

/** `04 Sep, 14:05:09` */
export const formatDateTimeInZone = (moment: number, zone: TimeZone) =>
  `${formatDayInZone(moment, zone)}, ${formatTimeInZone(moment, zone)}`;

export const zoneName = (zone: TimeZone) => (zone === "utc" ? "UTC" : "local time");

/** `04 Sep 2026, 14:05:09 UTC` */
export const formatMomentInZone = (moment: number, zone: TimeZone) =>
  `${formatDate(wallClockNanos(moment, zone))}, ${formatTimeInZone(moment, zone)} ${zoneName(zone)}`;

/** `04 Sep, 14:05:09 to 15:05:09 UTC`. The end has its own day only if that is another day. */
export function formatRangeInZone(from: number, to: number, zone: TimeZone): string {
  const isOneDay = toDateTimeInput(from, zone).slice(0, 10) === toDateTimeInput(to, zone).slice(0, 10);
  return `${formatDateTimeInZone(from, zone)} to ${(isOneDay ? formatTimeInZone : formatDateTimeInZone)(to, zone)} ${zoneName(zone)}`;
}

/** `14:05`, or `04 Sep, 14:05` on another day than that of `now`. */
export function formatMinuteInZone(moment: number, zone: TimeZone, now = Date.now() / 1000): string {
  const isToday = formatDayInZone(moment, zone) === formatDayInZone(now, zone);
  return (isToday ? formatTimeInZone : formatDateTimeInZone)(moment, zone).slice(0, -3);
}

/** `Since 14:05 UTC`, or `14:05 to 14:20 UTC` if the period has an end. */
export function formatPeriodInZone(start: number, end: number | undefined, zone: TimeZone, now?: number): string {
  const from = formatMinuteInZone(start, zone, now);
  return `${end === undefined ? `Since ${from}` : `${from} to ${formatMinuteInZone(end, zone, start)}`} ${zoneName(zone)}`;
}

/** Labels the ticks of a time axis: midnight with its day, and seconds only if a tick needs them. */
export function formatTickLabels(ticks: number[], zone: TimeZone): string[] {
  const length = ticks.some((tick) => tick % 60 !== 0) ? 8 : 5;
  return ticks.map((tick) =>
    formatTimeInZone(tick, zone) === "00:00:00"
      ? formatDayInZone(tick, zone)
      : formatTimeInZone(tick, zone).slice(0, length),
  );
}

/** Formats a moment as the value of a `datetime-local` input. */
export const toDateTimeInput = (moment: number, zone: TimeZone) =>
  new Date((moment + utcOffsetSeconds(moment, zone)) * 1000).toISOString().slice(0, 19);

/** Parses the value of a `datetime-local` input. Returns undefined if the value is incomplete. */
export function fromDateTimeInput(value: string, zone: TimeZone): number | undefined {
  const millis = Date.parse(zone === "utc" ? `${value}Z` : value);
  return value === "" || Number.isNaN(millis) ? undefined : Math.floor(millis / 1000);
}

const TICK_INTERVALS = [1, 5, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200, 86_400];
const MAX_TICKS = 5;

/** Returns a few round moments between `from` and `to`, for a time axis. */
export function timeTicks(from: number, to: number, zone: TimeZone): number[] {
  const minInterval = (to - from) / MAX_TICKS;
  const interval = TICK_INTERVALS.find((one) => one >= minInterval) ?? 86_400 * Math.ceil(minInterval / 86_400);
  const shift = utcOffsetSeconds(from, zone);
  const first = Math.ceil((from + shift) / interval) * interval - shift;
  return Array.from({ length: Math.ceil((to - first) / interval) }, (_, at) => first + at * interval);
}
