import { create } from "@bufbuild/protobuf";
import { PriceListSchema, PriceScheme } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { expect, test } from "vitest";
import { emptyPriceDraft, findNameError, fromPriceDrafts, hasInvalidNumber, toPriceDrafts } from "./prices";

test("prices that are written down and read again are the same", () => {
  const list = create(PriceListSchema, {
    minimum: 25_000_000n,
    prices: {
      ingest: {
        dimension: "received_bytes",
        unit: 1_000_000_000n,
        included: 500_000_000n,
        scheme: PriceScheme.VOLUME,
        tiers: [{ upTo: 1_500_000_000_000n, unitPrice: 400_000n }, { unitPrice: 193_750n }],
      },
      support: {
        dimension: "seconds",
        unit: 3_600n,
        included: 1_800n,
        scheme: PriceScheme.GRADUATED,
        tiers: [{ unitPrice: 90_000_000n }],
      },
    },
  });
  const drafts = toPriceDrafts(list.prices, "EUR");
  expect(drafts[0]).toMatchObject({ included: "0.5", tiers: [{ upTo: "1500", price: "0.40" }, { price: "0.19375" }] });
  expect(fromPriceDrafts(drafts, 25_000_000n)).toEqual(list);

  const support = (currency: string) => toPriceDrafts(list.prices, currency)[1]?.tiers[0]?.price;
  expect(["JPY", "EUR", "KWD"].map(support)).toEqual(["90", "90.00", "90.000"]);
});

test("what is not finished is no price list", () => {
  const price = { ...emptyPriceDraft(), sku: "ingest", tiers: [{ upTo: "", price: "0.40" }] };
  expect(fromPriceDrafts([price], 0n)?.prices.ingest?.tiers[0]?.unitPrice).toBe(400_000n);
  expect(fromPriceDrafts([emptyPriceDraft()], 0n)).toBeUndefined();
  expect(fromPriceDrafts([price, price], 0n)).toBeUndefined();
  expect(fromPriceDrafts([{ ...price, tiers: [{ upTo: "", price: "0.0000001" }] }], 0n)).toBeUndefined();
});

test("what is not typed yet is not mistyped", () => {
  const drafts = ["", "0.40", "0,40"].map((price) => ({ ...emptyPriceDraft(), tiers: [{ upTo: "", price }] }));
  expect(drafts.map(hasInvalidNumber)).toEqual([false, false, true]);
});

test("a quantity can have its own unit, and keeps it if the pricing unit is binary", () => {
  const draft = { ...emptyPriceDraft(), sku: "ingest", included: "2 TB", tiers: [{ upTo: "", price: "0.40" }] };
  expect(fromPriceDrafts([draft], 0n)?.prices.ingest?.included).toBe(2_000_000_000_000n);

  const binary = fromPriceDrafts([{ ...draft, unit: 1n << 30n, included: "10GiB" }], 0n);
  expect(binary?.prices.ingest?.included).toBe(10n << 30n);
  expect(toPriceDrafts(binary?.prices ?? {}, "EUR")[0]?.included).toBe("10 GiB");
});

test("a repeated or missing name is reported at its price", () => {
  const price = { ...emptyPriceDraft(), sku: "ingest", tiers: [{ upTo: "", price: "0.40" }] };
  const drafts = [price, price, { ...price, sku: "" }, emptyPriceDraft()];
  expect(drafts.map((_, at) => findNameError(drafts, at))).toEqual([
    undefined,
    "Another price is already called “ingest”.",
    "Enter a name for this price.",
    undefined,
  ]);
});
