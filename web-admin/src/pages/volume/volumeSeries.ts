import type { HourlyVolume } from "takt-admin/gen/takt/admin/v1/volume_pb";

export const toSeconds = (unixNanos: bigint) => Number(unixNanos / 1_000_000_000n);

type Steps = { seconds: number; count: number; now: number };

/** Sums hourly volumes in steps that end with the current one. Steps before the first spans have no value. */
export function sumBySteps(
  hours: readonly Pick<HourlyVolume, "start" | "bytes" | "spans">[],
  measure: "bytes" | "spans",
  { seconds, count, now }: Steps,
) {
  const first = Math.floor(now / seconds) - count + 1;
  const stepOf = (start: bigint) => Math.floor(toSeconds(start) / seconds) - first;
  const firstKnown = hours[0] ? stepOf(hours[0].start) : count;

  const values = Array.from({ length: count }, (_, step): number | null => (step < firstKnown ? null : 0));
  for (const hour of hours) {
    // The server's clock can be ahead of the browser's.
    const step = Math.min(stepOf(hour.start), count - 1);
    if (step >= 0) values[step] = (values[step] ?? 0) + Number(hour[measure]);
  }
  return { times: values.map((_, step) => (first + step) * seconds), values };
}
