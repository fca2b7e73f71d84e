import { create } from "@bufbuild/protobuf";
import { type Price, type PriceList, PriceListSchema, PriceScheme } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { micro, plain, scaled } from "../../format/money";

/** A price while it is written. Quantities are in `step(unit)`, amounts in the unit of the currency. */
export type PriceDraft = {
  sku: string;
  dimension: string;
  unit: bigint;
  included: string;
  scheme: PriceScheme;
  /** The last has no bound, whatever it says. */
  tiers: { upTo: string; price: string }[];
};

/** What quantities of a price are written in: gigabytes, where a gigabyte has a price; 3,600 seconds have no decimals. */
export const step = (unit: bigint) => (/^10*$/.test(String(unit)) ? unit : 1n);

export const GB = 1_000_000_000n;

export const fresh = (): PriceDraft => ({
  sku: "",
  dimension: "received_bytes",
  unit: GB,
  included: "",
  scheme: PriceScheme.GRADUATED,
  tiers: [{ upTo: "", price: "" }],
});

/** How prices stand, to be changed. */
export const written = (prices: Record<string, Price>): PriceDraft[] =>
  Object.entries(prices).map(([sku, price]) => ({
    sku,
    dimension: price.dimension,
    unit: price.unit,
    included: price.included ? decimal(price.included, step(price.unit)) : "",
    scheme: price.scheme,
    tiers: price.tiers.map(({ upTo, unitPrice }) => ({
      upTo: upTo === undefined ? "" : decimal(upTo, step(price.unit)),
      price: plain(unitPrice),
    })),
  }));

/** Whether something that was typed for a number is none. */
export const isMistyped = ({ unit, included, tiers }: PriceDraft) =>
  [included, ...tiers.slice(0, -1).map(({ upTo }) => upTo)].some(
    (text) => text && scaled(text, step(unit)) === undefined,
  ) || tiers.some(({ price }) => price && micro(price) === undefined);

/** What was written, as the server takes it; nothing while a number is missing or is none. */
export function read(drafts: PriceDraft[], minimum: bigint): PriceList | undefined {
  const prices: Record<string, Price> = {};
  for (const { sku, dimension, unit, included, scheme, tiers } of drafts) {
    const free = scaled(included || "0", step(unit));
    const steps = tiers.map(({ upTo, price }, index) => ({
      unitPrice: micro(price),
      upTo: index === tiers.length - 1 ? null : scaled(upTo, step(unit)),
    }));
    if (!sku || sku in prices || free === undefined) return undefined;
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

/** `quantity` of `unit` with all its digits; `unit` is a power of ten. */
function decimal(quantity: bigint, unit: bigint): string {
  const places = String(unit).length - 1;
  const part = String(quantity % unit)
    .padStart(places, "0")
    .replace(/0+$/, "");
  return `${quantity / unit}${part && `.${part}`}`;
}
