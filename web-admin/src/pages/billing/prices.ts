import { create } from "@bufbuild/protobuf";
import { type Price, type PriceList, PriceListSchema, PriceScheme } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { formatPlainAmount, parseAmount, parseScaledDecimal } from "../../format/money";
import { formatDecimal, usageUnit } from "../../format/units";

/** The form state of a price. `parseQuantity` reads its quantities, and its amounts are in currency units. */
export type PriceDraft = {
  sku: string;
  dimension: string;
  unit: bigint;
  included: string;
  scheme: PriceScheme;
  /** The price tiers. The last one is unlimited, so its `upTo` is ignored. */
  tiers: { upTo: string; price: string }[];
};

type PricingUnit = Pick<PriceDraft, "dimension" | "unit">;

/** Returns whether a bare number counts pricing units. Other units, such as 3,600 s, have no exact decimal multiples. */
export const isPowerOfTen = (unit: bigint) => /^10*$/.test(String(unit));

const formatQuantity = (quantity: bigint, { dimension, unit }: PricingUnit) =>
  isPowerOfTen(unit) ? formatDecimal(quantity, unit) : usageUnit(dimension).format(quantity);

/** Parses a quantity with its own unit, such as `2 TB`, or a bare number. */
const parseQuantity = (text: string, { dimension, unit }: PricingUnit) =>
  (isPowerOfTen(unit) ? parseScaledDecimal(text, unit) : undefined) ?? usageUnit(dimension).parse(text);

export const GB = 1_000_000_000n;

export const emptyPriceDraft = (): PriceDraft => ({
  sku: "",
  dimension: "received_bytes",
  unit: GB,
  included: "",
  scheme: PriceScheme.GRADUATED,
  tiers: [{ upTo: "", price: "" }],
});

/** Converts prices to their form state. */
export const toPriceDrafts = (prices: Record<string, Price>, currency: string): PriceDraft[] =>
  Object.entries(prices).map(([sku, price]) => ({
    sku,
    dimension: price.dimension,
    unit: price.unit,
    included: price.included ? formatQuantity(price.included, price) : "",
    scheme: price.scheme,
    tiers: price.tiers.map(({ upTo, unitPrice }) => ({
      upTo: upTo === undefined ? "" : formatQuantity(upTo, price),
      price: formatPlainAmount(unitPrice, currency),
    })),
  }));

/** Returns whether any numeric field contains text that is not a valid number. */
export const hasInvalidNumber = ({ included, tiers, ...pricing }: PriceDraft) =>
  [included, ...tiers.slice(0, -1).map(({ upTo }) => upTo)].some(
    (text) => text && parseQuantity(text, pricing) === undefined,
  ) || tiers.some(({ price }) => price && parseAmount(price) === undefined);

/** Returns what is wrong with the name of the price at the index `at`. A price that is still empty needs no name yet. */
export function findNameError(drafts: readonly PriceDraft[], at: number): string | undefined {
  const { sku = "", tiers = [] } = drafts[at] ?? {};
  if (!sku) return tiers.some(({ price }) => price) ? "Enter a name for this price." : undefined;

  const isRepeated = drafts.slice(0, at).some((earlier) => earlier.sku === sku);
  return isRepeated ? `Another price is already called “${sku}”.` : undefined;
}

/** Converts the form state to a price list. Returns undefined if a SKU or a number is missing or invalid. */
export function fromPriceDrafts(drafts: PriceDraft[], minimum: bigint): PriceList | undefined {
  const prices: Record<string, Price> = {};
  for (const { sku, dimension, unit, included, scheme, tiers } of drafts) {
    const free = parseQuantity(included || "0", { dimension, unit });
    const steps = tiers.map(({ upTo, price }, index) => ({
      unitPrice: parseAmount(price),
      upTo: index === tiers.length - 1 ? null : parseQuantity(upTo, { dimension, unit }),
    }));
    if (!sku || Object.hasOwn(prices, sku) || free === undefined) return undefined;
    if (steps.some((step) => step.unitPrice === undefined || step.upTo === undefined)) return undefined;
    const list = create(PriceListSchema, {
      prices: {
        [sku]: {
          dimension,
          unit,
          included: free,
          scheme,
          tiers: steps.map(({ upTo, unitPrice = 0n }) => ({ unitPrice, ...(upTo != null && { upTo }) })),
        },
      },
    });
    Object.assign(prices, list.prices);
  }
  return create(PriceListSchema, { prices, minimum });
}
