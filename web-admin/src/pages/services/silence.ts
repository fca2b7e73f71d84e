// Detects that a tenant's spans have stopped arriving. Times are Unix seconds.

import type { ServiceReport } from "./report";

/** Exporters and tail sampling delay spans, so a shorter silence is normal. */
const MIN_SILENCE_SECONDS = 180;
/** In sparse traffic, a silence counts only if this many requests were to be expected in it. */
const MIN_MISSED_REQUESTS = 5;

/**
 * Returns the start of the last step with requests, or of the period before if no step has any.
 * The newest span is later than that.
 */
export function lastActiveStep({ start, end, stepSeconds, services }: ServiceReport): number {
  const steps = services.map(({ series }) => series?.rate.findLastIndex(Boolean) ?? -1);
  const last = Math.max(-1, ...steps);
  return last < 0 ? start - (end - start) : start + last * stepSeconds;
}

/** Whether it is unusual for the services of a report to send no spans for this many seconds. */
export function isUnusualSilence({ services }: ServiceReport, seconds: number): boolean {
  const rates = services.map(({ series, previous }) => activeRate(series?.rate ?? []) || (previous?.rate ?? 0));
  // One request passes through several services, so their sum would be too high.
  return seconds >= MIN_SILENCE_SECONDS && seconds * Math.max(0, ...rates) >= MIN_MISSED_REQUESTS;
}

/** Returns the mean rate from the first step with requests to the last one. */
function activeRate(rates: readonly (number | null)[]): number {
  const steps = rates.findLastIndex(Boolean) - rates.findIndex(Boolean) + 1;
  return rates.reduce<number>((sum, rate) => sum + (rate ?? 0), 0) / steps;
}
