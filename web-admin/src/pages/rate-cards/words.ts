import { type Price, PriceScheme } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { price as written } from "../../format/money";
import { billed } from "../../format/quantity";

/** Describes the tiers of a price: `0.40 up to 1,000 GB, then 0.25`. */
export function tiers({ tiers, unit, dimension, scheme }: Price): string {
  const parts = tiers.map(({ upTo, unitPrice }, at) => {
    const bound = upTo === undefined ? "" : ` up to ${billed(upTo, unit, dimension)}`;
    return `${upTo === undefined && at > 0 ? "then " : ""}${written(unitPrice)}${bound}`;
  });
  return `${parts.join(", ")}${tiers.length > 1 && scheme === PriceScheme.VOLUME ? ", applied to the whole volume" : ""}`;
}
