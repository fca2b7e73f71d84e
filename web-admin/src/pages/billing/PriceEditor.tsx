import { PriceScheme } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { INVALID_NUMBER_MESSAGE } from "../../format/money";
import { dimensionLabel, formatBilledQuantity } from "../../format/quantity";
import { Button, IconButton } from "../../ui/controls";
import { describePrice } from "../rate-cards/describeTiers";
import css from "./PriceEditor.module.css";
import {
  emptyPriceDraft,
  findNameError,
  fromPriceDrafts,
  hasInvalidNumber,
  isPowerOfTen,
  type PriceDraft,
} from "./prices";

const billableDimensions = [
  "received_bytes",
  "received_spans",
  "kept_bytes",
  "refused_bytes",
  "queried_bytes",
  "queried_cpu_nanoseconds",
  "stored_byte_hours",
];
const units = [1n, 1_000n, 1_000_000n, 1_000_000_000n, 1_000_000_000_000n];

type Props = { currency: string; prices: PriceDraft[]; onValueChange: (prices: PriceDraft[]) => void };

/** The editor for a price list, with the tiers of each SKU. */
export function PriceEditor({ currency, prices, onValueChange }: Props) {
  const put = (at: number, price: PriceDraft) => onValueChange(prices.with(at, price));
  return (
    <div className={css.prices}>
      {prices.map((price, at) => (
        <PriceFields
          key={at}
          currency={currency}
          price={price}
          nameError={findNameError(prices, at)}
          onValueChange={(next) => put(at, next)}
          onRemove={() => onValueChange(prices.toSpliced(at, 1))}
        />
      ))}
      <Button onClick={() => onValueChange([...prices, emptyPriceDraft()])}>Add a price</Button>
    </div>
  );
}

type PriceFields = {
  currency: string;
  price: PriceDraft;
  nameError: string | undefined;
  onValueChange: (price: PriceDraft) => void;
  onRemove: () => void;
};

function PriceFields({ currency, price, nameError, onValueChange, onRemove }: PriceFields) {
  const { sku, unit, included, scheme, tiers } = price;
  const name = sku || "new price";
  const put = (part: Partial<PriceDraft>) => onValueChange({ ...price, ...part });
  const shown = (of: bigint) => formatBilledQuantity(of, of, price.dimension);
  // A quantity that has its own unit, such as `2 TB`, gets no suffix.
  const suffix = (text: string) => (isPowerOfTen(unit) && !/[a-z]/i.test(text) ? shown(unit).replace(/^1 ?/, "") : "");
  const parsed = fromPriceDrafts([{ ...price, sku: name }], 0n)?.prices[name];
  const tier = (at: number, part: Partial<PriceDraft["tiers"][number]>) =>
    put({ tiers: tiers.with(at, { ...(tiers[at] ?? { upTo: "", price: "" }), ...part }) });
  return (
    <fieldset className={css.price}>
      <legend className="unseen">{name}</legend>
      <div className={css.line}>
        <input
          aria-label="Price name"
          aria-invalid={nameError !== undefined}
          placeholder="Name"
          className={css.sku}
          value={sku}
          onChange={(event) => put({ sku: event.target.value.trim() })}
        />
        <select
          aria-label={`Usage metric of ${name}`}
          value={price.dimension}
          onChange={(event) => put({ dimension: event.target.value })}
        >
          {[...new Set([...billableDimensions, price.dimension])].map((one) => (
            <option key={one} value={one}>
              {dimensionLabel(one)}
            </option>
          ))}
        </select>
        <IconButton icon="close" label={`Remove ${name}`} onClick={onRemove} />
      </div>
      {nameError && (
        <small role="alert" className={css.wrong}>
          {nameError}
        </small>
      )}
      <div className={css.line}>
        {currency} per
        <select
          aria-label={`Unit of ${name}`}
          value={String(unit)}
          onChange={(event) => put({ unit: BigInt(event.target.value) })}
        >
          {[...new Set([...units, unit])].map((one) => (
            <option key={String(one)} value={String(one)}>
              {shown(one)}
            </option>
          ))}
        </select>
        <select
          aria-label={`How tiers of ${name} are applied`}
          value={scheme}
          onChange={(event) => put({ scheme: Number(event.target.value) })}
        >
          <option value={PriceScheme.GRADUATED}>graduated tiers</option>
          <option value={PriceScheme.VOLUME}>volume tiers</option>
        </select>
      </div>
      <ol>
        <li className={css.line}>
          <span>free</span>
          <input
            aria-label={`Free allowance of ${name}`}
            placeholder="0"
            value={included}
            onChange={(event) => put({ included: event.target.value })}
          />
          <span>{suffix(included)}</span>
        </li>
        {tiers.map(({ upTo, price: amount }, at) => {
          const last = at === tiers.length - 1;
          return (
            <li key={at} className={css.line}>
              <span>{!last ? "up to" : at > 0 ? "above" : "all"}</span>
              {last ? (
                <i />
              ) : (
                <input
                  aria-label={`Upper limit of tier ${at + 1} of ${name}`}
                  value={upTo}
                  onChange={(event) => tier(at, { upTo: event.target.value })}
                />
              )}
              <span>{!last && suffix(upTo)}</span>
              <input
                aria-label={`Price of tier ${at + 1} of ${name}`}
                inputMode="decimal"
                placeholder="0.40"
                value={amount}
                onChange={(event) => tier(at, { price: event.target.value })}
              />
              {last ? (
                <IconButton
                  icon="plus"
                  label={`Add a tier to ${name}`}
                  onClick={() => put({ tiers: tiers.toSpliced(at, 0, { upTo: "", price: "" }) })}
                />
              ) : (
                <IconButton
                  icon="close"
                  label={`Remove tier ${at + 1} of ${name}`}
                  onClick={() => put({ tiers: tiers.toSpliced(at, 1) })}
                />
              )}
            </li>
          );
        })}
      </ol>
      {parsed && <small aria-live="polite">= {describePrice(parsed, currency)}</small>}
      {hasInvalidNumber(price) && (
        <small role="alert" className={css.wrong}>
          {INVALID_NUMBER_MESSAGE}
        </small>
      )}
    </fieldset>
  );
}
