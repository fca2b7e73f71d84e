import { parseScaledDecimal } from "./money";
import { pluralize } from "./quantity";

const UNITS = [
  ["h", 3_600_000_000_000n],
  ["m", 60_000_000_000n],
  ["s", 1_000_000_000n],
  ["ms", 1_000_000n],
  ["µs", 1_000n],
  ["ns", 1n],
] as const;
const DAY = 86_400_000_000_000n;
const SIZES = new Map<string, bigint>([...UNITS, ["us", 1_000n], ["d", DAY], ["w", 7n * DAY], ["y", 365n * DAY]]);
const ABBREVIATIONS = new Map([
  ["millisecond", "ms"],
  ["second", "s"],
  ["sec", "s"],
  ["minute", "m"],
  ["min", "m"],
  ["hour", "h"],
  ["day", "d"],
  ["week", "w"],
  ["year", "y"],
]);

/** Formats a configured duration without rounding: `1.5 s`, `36 h`, `14 days`. */
export function formatExactDuration(nanos: bigint): string {
  if (nanos === 0n) return "0 s";
  if (nanos % DAY === 0n) return pluralize(nanos / DAY, "day");
  for (const [name, size] of UNITS.slice(0, -1)) {
    const hundredths = (nanos * 100n) / size;
    const decimals = `.${String(hundredths % 100n).padStart(2, "0")}`.replace(/\.?0*$/, "");
    if (nanos >= size && (nanos * 100n) % size === 0n) return `${hundredths / 100n}${decimals} ${name}`;
  }
  return `${nanos} ns`;
}

/** Parses a duration such as `1h30m`, `1.5 s` or `2 weeks` into nanoseconds. Returns undefined if it is invalid. */
export function parseDuration(text: string): bigint | undefined {
  if (text.trim() === "0") return 0n;
  if (!/^\s*(\d[\d,.]*\s*[a-zµ]+\s*)+$/.test(text)) return undefined;

  let sum = 0n;
  for (const [, value = "", unit = ""] of text.matchAll(/([\d,.]+)\s*([a-zµ]+)/g)) {
    const size = SIZES.get(ABBREVIATIONS.get(unit.replace(/s$/, "")) ?? unit);
    const nanos = size && parseScaledDecimal(value, size);
    if (nanos === undefined) return undefined;
    sum += nanos;
  }
  return sum;
}

/** Formats a retention period: `for 14 days`, or `forever` if it is zero. */
export function formatRetention(value: string): string {
  const nanos = parseDuration(value);
  if (nanos === undefined) return `for ${value}`;
  return nanos === 0n ? "forever" : `for ${formatExactDuration(nanos)}`;
}
