import { useState } from "react";
import { BillingService, type RateCard } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { micro, month, NO_NUMBER, plain } from "../../format/money";
import { around, holding, lastMonths } from "../../format/period";
import { Change } from "../../ui/Change";
import { Field, TextField } from "../../ui/Dialog";
import { PriceEditor } from "../money/PriceEditor";
import { fresh, type PriceDraft, read, written } from "../money/prices";

/** The form that sets new prices for `card`, or creates a rate card, optionally as a copy of `like`. */
export function SetPrices({ card, like, onClose }: { card?: RateCard; like?: RateCard; onClose: () => void }) {
  const [now = "", before = ""] = lastMonths(2);
  const [name, setName] = useState(card?.card ?? "");
  const [currency, setCurrency] = useState((card ?? like)?.currency ?? "EUR");
  // A new card starts in the previous month, so that it can be simulated on that month's invoices.
  const [from, setFrom] = useState(card ? now : before);
  // Unedited fields keep the values that apply in the chosen month.
  const last = (card ? holding(card.prices, from) : like?.prices.at(-1))?.list;
  const [minimum = last?.minimum ? plain(last.minimum) : "", setMinimum] = useState<string>();
  const [prices = last ? written(last.prices) : [fresh()], setPrices] = useState<PriceDraft[]>();
  const least = micro(minimum || "0");
  const list = least === undefined ? undefined : read(prices, least);
  return (
    <Change
      title={card ? `Set prices for ${card.card}` : like ? `Copy rate card ${like.card}` : "Create a rate card"}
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
            help="Not shown to tenants."
            autoFocus
            spellCheck={false}
            value={name}
            onWrite={(text) => setName(text.trim())}
          />
          <TextField
            label="Currency"
            help="A three-letter ISO 4217 code, such as EUR. Cannot be changed later."
            value={currency}
            maxLength={3}
            onWrite={(text) => setCurrency(text.toUpperCase())}
          />
        </>
      )}
      <Field
        label="From"
        help="Earlier months keep their prices. Takt recreates the drafts for the selected month and later months."
      >
        <select value={from} onChange={(event) => setFrom(event.target.value)}>
          {around(now).map((one) => (
            <option key={one} value={one}>
              {month(one)}
            </option>
          ))}
        </select>
      </Field>
      <TextField
        label={`Monthly minimum (${currency})`}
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
