/** Exporters send spans in batches, so a step still grows for about this many seconds after its end. */
const EXPORT_DELAY = 10;

/**
 * Hides the false drop at the end of a series. `ends` are the ends of the steps, and `now` is the time of the
 * query, in Unix seconds. An incomplete step stays only if it already exceeds the last complete one.
 */
export function hideIncompleteSteps(values: (number | null)[], ends: number[], now: number): (number | null)[] {
  const lastComplete = ends.findLastIndex((end) => end + EXPORT_DELAY <= now);
  return values.map((value, at) => (at <= lastComplete || (value ?? 0) > (values[lastComplete] ?? 0) ? value : null));
}
