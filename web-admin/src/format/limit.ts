import { parseScaledDecimal } from "./money";
import { BYTES, COUNT, formatDecimal, money, NANOSECONDS, orUnlimited, per, type Unit } from "./units";

/** The part of the server's description of a limit that determines its unit. */
export type LimitFormat = { name: string; unit: string; per: string; zeroIsUnbounded: boolean };

/** The only limit that is an amount of money. The server describes it as a count of micro-units. */
export const BUDGET_AMOUNT = "budget.amount";

/** The unit of a limit, and the conversion of its integers from and to the text that the server stores. */
export type LimitQuantity = {
  unit: Unit;
  fromStored: (stored: string) => bigint | undefined;
  toStored: (value: bigint) => string;
};

const ONE = 10n ** 30n;
const SECOND = 10n ** 9n;

/** A fraction is shown as a percentage. A number without a percent sign is the fraction itself. */
const FRACTION: Unit = {
  format: (value) => `${formatDecimal(value, ONE / 100n)} %`,
  parse(text) {
    const [, percent] = /^(.*)%\s*$/.exec(text) ?? [];
    const value = percent === undefined ? parseScaledDecimal(text, ONE) : parseScaledDecimal(percent, ONE / 100n);
    return value !== undefined && value >= 0n && value <= ONE ? value : undefined;
  },
  hint: "Enter a percentage from 0 % to 100 %.",
};

const integer = (unit: Unit): LimitQuantity => ({
  unit,
  fromStored: (stored) => (/^\d+$/.test(stored) ? BigInt(stored) : undefined),
  toStored: String,
});

const quantitiesByUnit: Record<string, LimitQuantity> = {
  bytes: integer(BYTES),
  count: integer(COUNT),
  // The server reads each number of a duration as a float, so one large number of nanoseconds would lose digits.
  duration: {
    unit: NANOSECONDS,
    fromStored: NANOSECONDS.parse,
    toStored: (nanos) => `${nanos / SECOND}s${nanos % SECOND ? `${nanos % SECOND}ns` : ""}`,
  },
  "fraction from 0 to 1": { unit: FRACTION, fromStored: FRACTION.parse, toStored: (one) => formatDecimal(one, ONE) },
};

/** Returns how to type and show a limit, or undefined if it is not a quantity. */
export function limitQuantity(field: LimitFormat, currency?: string): LimitQuantity | undefined {
  const quantity = field.name === BUDGET_AMOUNT ? integer(money(currency)) : quantitiesByUnit[field.unit];
  if (!quantity) return undefined;

  const unit = field.per ? per(quantity.unit, field.per) : quantity.unit;
  return { ...quantity, unit: field.zeroIsUnbounded ? orUnlimited(unit) : unit };
}

/** Formats a stored limit without rounding. Returns a value that is not a quantity unchanged. */
export function formatLimit(stored: string, field: LimitFormat, currency?: string): string {
  const quantity = limitQuantity(field, currency);
  const value = quantity?.fromStored(stored);
  return quantity && value !== undefined ? quantity.unit.format(value) : stored;
}

/** Converts a typed limit to the server's format. Returns undefined if it is not a valid quantity. */
export function parseLimit(text: string, field: LimitFormat, currency?: string): string | undefined {
  const quantity = limitQuantity(field, currency);
  if (!quantity) return text.trim();

  const value = quantity.unit.parse(text);
  return value === undefined ? undefined : quantity.toStored(value);
}
