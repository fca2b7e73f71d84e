import { useState } from "react";
import { BillingService, type RateCard } from "../../api/gen/takt/admin/v1/ledger_pb";
import { micro, month, NO_NUMBER, plain } from "../../format/money";
import { lastMonths, shifted } from "../../format/period";
import { Change } from "../../ui/Change";
import { Field, TextField } from "../../ui/Dialog";
import { PriceEditor } from "../money/PriceEditor";
import { fresh, read, written } from "../money/prices";

/** New prices of `card`, or a card of its own that may begin as one `like` another. */
export function SetPrices({ card, like, onClose }: { card?: RateCard; like?: RateCard; onClose: () => void }) {
  const last = (card ?? like)?.prices.at(-1)?.list;
  // A card that nobody pays by yet may have prices for months that are over, to try them.
  const months = card ? lastMonths(1).flatMap((now) => ahead(now)) : lastMonths(2).toReversed().concat(next());
  const [name, setName] = useState(card?.card ?? "");
  const [currency, setCurrency] = useState((card ?? like)?.currency ?? "EUR");
  const [from, setFrom] = useState(months[0] ?? "");
  const [minimum, setMinimum] = useState(last?.minimum ? plain(last.minimum) : "");
  const [prices, setPrices] = useState(last ? written(last.prices) : [fresh()]);
  const least = micro(minimum || "0");
  const list = least === undefined ? undefined : read(prices, least);
  return (
    <Change
      title={card ? `Set prices of ${card.card}` : like ? `Create a rate card like ${like.card}` : "Create a rate card"}
      method={BillingService.method.updateRateCard}
      request={name && currency && list ? { card: name, currency, from, list } : undefined}
      ifMatch={card?.version}
      action={card ? "Set prices" : "Create rate card"}
      onClose={onClose}
    >
      {!card && (
        <>
          <TextField
            label="Name"
            help="Tenants do not see it."
            autoFocus
            spellCheck={false}
            value={name}
            onWrite={(text) => setName(text.trim())}
          />
          <TextField
            label="Currency"
            help="Three letters, as in ISO 4217. It never changes."
            value={currency}
            maxLength={3}
            onWrite={(text) => setCurrency(text.toUpperCase())}
          />
        </>
      )}
      <Field label="From" help="Months before it keep their prices.">
        <select value={from} onChange={(event) => setFrom(event.target.value)}>
          {months.map((one) => (
            <option key={one} value={one}>
              {month(one)}
            </option>
          ))}
        </select>
      </Field>
      <TextField
        label={`Minimum a month, ${currency}`}
        wrong={least === undefined ? NO_NUMBER : undefined}
        inputMode="decimal"
        placeholder="0.00"
        value={minimum}
        onWrite={setMinimum}
      />
      <PriceEditor currency={currency} prices={prices} onWrite={setPrices} />
    </Change>
  );
}

const ahead = (now: string) => Array.from({ length: 12 }, (_, months) => shifted(now, months));
const next = () => lastMonths(1).flatMap((now) => ahead(now).slice(1, 4));
