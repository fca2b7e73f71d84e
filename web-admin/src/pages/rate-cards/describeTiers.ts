import { type Price, PriceScheme } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { formatUnitPrice } from "../../format/money";
import { formatBilledQuantity } from "../../format/quantity";

/** Describes the tiers of a price: `0.40 up to 1,000 GB, then 0.25`. */
export function describeTiers({ tiers, unit, dimension, scheme }: Price, currency: string): string {
  const parts = tiers.map(({ upTo, unitPrice }, at) => {
    const upperLimit = upTo === undefined ? "" : ` up to ${formatBilledQuantity(upTo, unit, dimension)}`;
    return `${upTo === undefined && at > 0 ? "then " : ""}${formatUnitPrice(unitPrice, currency)}${upperLimit}`;
  });
  return `${parts.join(", ")}${tiers.length > 1 && scheme === PriceScheme.VOLUME ? ", applied to the whole volume" : ""}`;
}

/** Describes a whole price: `EUR per 1 GB: 10 GB free; 0.40 up to 1,000 GB, then 0.25`. */
export function describePrice(price: Price, currency: string): string {
  const { included, unit, dimension } = price;
  const free = included > 0n ? `${formatBilledQuantity(included, unit, dimension)} free; ` : "";
  return `${currency} per ${formatBilledQuantity(unit, unit, dimension)}: ${free}${describeTiers(price, currency)}`;
}
