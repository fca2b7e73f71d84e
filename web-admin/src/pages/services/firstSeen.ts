// Finds the minute in which a version first appeared. A report gives only the step, which depends on its time range.

import type { ServiceReport } from "./report";

/** The length of the shortest step of a report, in seconds. */
export const MIN_STEP = 60;

/** Loads the service's report for a time range, with short steps and without the period before. */
type LoadReport = (start: number, end: number) => Promise<ServiceReport>;

/** Returns the start of the first step with `version`, in a report without the period before. */
function firstStep({ start, stepSeconds, versions, services }: ServiceReport, version: string) {
  const entry = versions.find((it) => it.version === version);
  if (!entry || entry.firstSeen !== undefined) return entry?.firstSeen;

  // No other version is older, so this one served the first requests.
  const index = services[0]?.series?.rate.findIndex(Boolean) ?? -1;
  return index < 0 ? undefined : start + index * stepSeconds;
}

/** Narrows the step that begins at `start` down to the minute in which `version` first appeared. */
export async function findFirstMinute(
  version: string,
  start: number,
  stepSeconds: number,
  load: LoadReport,
): Promise<number> {
  if (stepSeconds <= MIN_STEP) return start;
  const report = await load(start, start + stepSeconds);
  const narrowed = firstStep(report, version);
  if (narrowed === undefined || report.stepSeconds >= stepSeconds) return start;
  return findFirstMinute(version, narrowed, report.stepSeconds, load);
}
