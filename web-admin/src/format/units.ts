import { formatExactDuration, parseDuration } from "./duration";
import { formatUnitPrice, INVALID_NUMBER_MESSAGE, parseAmount, parseFraction, parseScaledDecimal } from "./money";
import { groupThousands } from "./text";

/** Converts between an integer of the API and the text that people type and read. `parse` inverts `format` exactly. */
export type Unit = {
  format: (value: bigint) => string;
  /** Returns undefined if the text is not a quantity of this unit. */
  parse: (text: string) => bigint | undefined;
  /** The error message for text that `parse` rejects. */
  hint: string;
};

const SIZES = [
  ["PB", 10n ** 15n],
  ["TB", 10n ** 12n],
  ["TiB", 2n ** 40n],
  ["GB", 10n ** 9n],
  ["GiB", 2n ** 30n],
  ["MB", 10n ** 6n],
  ["MiB", 2n ** 20n],
  ["kB", 10n ** 3n],
  ["KiB", 2n ** 10n],
] as const;
const bytesBySuffix = new Map<string, bigint>([
  ...["b", "byte", "bytes"].map((name) => [name, 1n] as const),
  ...SIZES.flatMap(([name, size]) => [name, name.slice(0, -1)].map((one) => [one.toLowerCase(), size] as const)),
]);
const factorsBySuffix = new Map([
  ["k", 10n ** 3n],
  ["thousand", 10n ** 3n],
  ["m", 10n ** 6n],
  ["million", 10n ** 6n],
  ["billion", 10n ** 9n],
]);

/** Parses a number with an optional suffix, such as `1.5 GB`. Rounds a fraction up, as the server does. */
function parseWithSuffix(text: string, factors: ReadonlyMap<string, bigint>): bigint | undefined {
  const [, number = "", suffix = ""] = /^\s*([\d,.]+)\s*([a-z]*)\s*$/i.exec(text) ?? [];
  const factor = suffix ? factors.get(suffix.toLowerCase()) : 1n;
  const fraction = parseFraction(number);
  // `1.000` means a thousand in many countries, so it must not become 1.
  if (!factor || !fraction || (factor === 1n && number.includes("."))) return undefined;

  return (fraction.numerator * factor + fraction.denominator - 1n) / fraction.denominator;
}

/** Formats `value / scale` as an exact decimal. `scale` must be a power of ten. */
export function formatDecimal(value: bigint, scale: bigint): string {
  const decimals = String(value % scale)
    .padStart(String(scale).length - 1, "0")
    .replace(/0+$/, "");
  return `${value / scale}${decimals && `.${decimals}`}`;
}

export const BYTES: Unit = {
  format(value) {
    const exact = SIZES.find(([, size]) => value >= size && (value * 100n) % size === 0n);
    return exact ? `${formatDecimal((value * 100n) / exact[1], 100n)} ${exact[0]}` : `${groupThousands(value)} B`;
  },
  parse: (text) => parseWithSuffix(text, bytesBySuffix),
  hint: "Enter a size, such as 500 kB, 1.5 GB or 64 MiB.",
};

export const COUNT: Unit = {
  format: groupThousands,
  parse: (text) => parseWithSuffix(text, factorsBySuffix),
  hint: "Enter a whole number, such as 2,500 or 10k.",
};

/** Returns the unit of a duration that the API counts in steps of `step` nanoseconds. */
const durationIn = (step: bigint, stepName: string): Unit => ({
  format: (value) => formatExactDuration(value * step),
  parse(text) {
    const nanos = parseDuration(text);
    return nanos === undefined || nanos % step !== 0n ? undefined : nanos / step;
  },
  hint: `Enter a duration with its unit, such as 30 s, 12 h or 7 days.${stepName && ` Use whole ${stepName}.`}`,
});

export const NANOSECONDS = durationIn(1n, "");
export const MILLISECONDS = durationIn(1_000_000n, "milliseconds");
export const SECONDS = durationIn(1_000_000_000n, "seconds");

/** Returns the unit of a percentage for which the API writes 100 % as `whole`, a power of ten. */
const percentOf = (whole: bigint): Unit => ({
  format: (value) => `${formatDecimal(value, whole / 100n)} %`,
  parse: (text) => nonNegative(parseScaledDecimal(text.replace(/%\s*$/, ""), whole / 100n)),
  hint: "Enter a percentage with a decimal point, such as 12.5 %.",
});

/** Returns the unit of a percentage that cannot be above 100 %. */
function fractionOf(whole: bigint): Unit {
  const { format, parse } = percentOf(whole);
  return {
    format,
    parse(text) {
      const value = parse(text);
      return value !== undefined && value <= whole ? value : undefined;
    },
    hint: "Enter a percentage of at most 100 %, with a decimal point, such as 12.5 %.",
  };
}

export const THOUSANDTHS = percentOf(10n ** 3n);
export const MILLIONTHS = fractionOf(10n ** 6n);
export const BILLIONTHS = fractionOf(10n ** 9n);

/** Returns the unit of an amount in micro-units. People type whole currency units. `currency` is empty if unknown. */
export const signedMoney = (currency = ""): Unit => ({
  format: (value) =>
    `${currency} ${value < 0n ? `−${formatUnitPrice(-value, currency)}` : formatUnitPrice(value, currency)}`.trim(),
  parse: (text) => parseAmount(withoutCurrency(text, currency)),
  hint: INVALID_NUMBER_MESSAGE,
});

/** Returns the unit of an amount that cannot be negative. */
export function money(currency = ""): Unit {
  const signed = signedMoney(currency);
  return { ...signed, parse: (text) => nonNegative(signed.parse(text)) };
}

const SYMBOLS: Record<string, string> = { EUR: "€", GBP: "£", INR: "₹", JPY: "¥", USD: "$" };

/** Removes the code or symbol of `currency` before or after an amount. Another currency stays, and is then invalid. */
function withoutCurrency(text: string, currency: string): string {
  const typed = text.trim().toUpperCase();
  for (const name of [currency, SYMBOLS[currency]]) {
    if (name && typed.startsWith(name)) return typed.slice(name.length);
    if (name && typed.endsWith(name)) return typed.slice(0, -name.length);
  }
  return typed;
}

const nonNegative = (value: bigint | undefined) => (value !== undefined && value >= 0n ? value : undefined);

/** Returns the unit of a rate. A rate per second can also be typed per minute, hour or day, and is then rounded up. */
export const per = (unit: Unit, period: string): Unit => ({
  format: (value) => `${unit.format(value)}/${period === "second" ? "s" : period}`,
  parse(text) {
    const [, quantity = text, typedPeriod = period] = /^(.*?)(?:\/|\bper\b)\s*(\S+)\s*$/.exec(text) ?? [];
    const value = unit.parse(quantity);
    if (value === undefined || typedPeriod === period) return value;

    const seconds = period === "second" ? SECONDS.parse(`1 ${typedPeriod}`) : undefined;
    return seconds ? (value + seconds - 1n) / seconds : undefined;
  },
  hint: `${unit.hint} The value is per ${period}.`,
});

/** Returns a unit in which zero means that there is no limit. */
export const orUnlimited = (unit: Unit): Unit => ({
  format: (value) => (value === 0n ? "Unlimited" : unit.format(value)),
  parse: (text) => (/^\s*unlimited\s*$/i.test(text) ? 0n : unit.parse(text)),
  hint: unit.hint,
});

/** Parses an optional field. Returns null if it is empty, and undefined if it is invalid. */
export const parseOptional = (unit: Unit, text: string) => (text.trim() ? unit.parse(text) : null);

const BYTE_HOURS: Unit = {
  format: (value) => `${BYTES.format(value)} hours`,
  parse: (text) => BYTES.parse(text.replace(/[ -]hours?\s*$/, "")),
  hint: BYTES.hint,
};

/** Returns the unit of a billing dimension, such as `received_bytes`. */
export function usageUnit(dimension: string): Unit {
  if (dimension.endsWith("byte_hours")) return BYTE_HOURS;
  if (dimension.endsWith("nanoseconds")) return NANOSECONDS;
  return dimension.endsWith("bytes") ? BYTES : COUNT;
}
