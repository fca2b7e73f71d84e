import { useState } from "react";
import { BillingService, type RateCard } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { formatMonth, formatPlainAmount } from "../../format/money";
import { effectiveAt, lastMonths, monthsAround } from "../../format/period";
import { money } from "../../format/units";
import { ChangeForm } from "../../ui/ChangeForm";
import { FormField, TextField } from "../../ui/Dialog";
import { QuantityField } from "../../ui/QuantityField";
import { AddressField, PaymentDaysField, parsePaymentDays } from "../billing/InvoiceFields";
import { PriceEditor } from "../billing/PriceEditor";
import { emptyPriceDraft, fromPriceDrafts, type PriceDraft, toPriceDrafts } from "../billing/prices";

const { createRateCard, updateRateCard } = BillingService.method;

/** The form that sets new prices for `card`, or creates a rate card, optionally as a copy of `copyOf`. */
export function RateCardForm({ card, copyOf, onClose }: { card?: RateCard; copyOf?: RateCard; onClose: () => void }) {
  const [now = "", before = ""] = lastMonths(2);
  const [name, setName] = useState(card?.card ?? "");
  const [currency, setCurrency] = useState((card ?? copyOf)?.currency ?? "EUR");
  // A new card starts in the previous month, so that it can be simulated on that month's invoices.
  const [from, setFrom] = useState(card ? now : before);
  // Unedited fields keep the values that apply in the chosen month.
  const last = (card ? effectiveAt(card.prices, from) : copyOf?.prices.at(-1))?.list;
  const [minimum = last?.minimum ? formatPlainAmount(last.minimum, currency) : "", setMinimum] = useState<string>();
  const [prices = last ? toPriceDrafts(last.prices, currency) : [emptyPriceDraft()], setPrices] =
    useState<PriceDraft[]>();
  const parsedMinimum = money(currency).parse(minimum.trim() || "0");
  const [issuer = last?.issuer ?? "", setIssuer] = useState<string>();
  const [days = String(last?.paymentDays ?? ""), setDays] = useState<string>();
  const priced = parsedMinimum === undefined ? undefined : fromPriceDrafts(prices, parsedMinimum);
  const term = parsePaymentDays(days);
  const list = priced && term && { ...priced, issuer, ...term };
  const request = name && currency && list ? { card: name, currency, from, list } : undefined;
  const fields = (
    <>
      {!card && (
        <>
          <TextField
            label="Name"
            help="Not shown to tenants."
            autoFocus
            spellCheck={false}
            value={name}
            onValueChange={(text) => setName(text.trim())}
          />
          <TextField
            label="Currency"
            help="A three-letter ISO 4217 code, such as EUR. Cannot be changed later."
            value={currency}
            maxLength={3}
            onValueChange={(text) => setCurrency(text.toUpperCase())}
          />
        </>
      )}
      <FormField
        label="From"
        help="Earlier months keep their prices. Takt recreates the drafts for the selected month and later months."
      >
        <select value={from} onChange={(event) => setFrom(event.target.value)}>
          {monthsAround(now).map((one) => (
            <option key={one} value={one}>
              {formatMonth(one)}
            </option>
          ))}
        </select>
      </FormField>
      <QuantityField
        label={`Monthly minimum (${currency})`}
        unit={money(currency)}
        inputMode="decimal"
        placeholder="0.00"
        value={minimum}
        onValueChange={setMinimum}
      />
      <PriceEditor currency={currency} prices={prices} onValueChange={setPrices} />
      <AddressField
        label="Issuer"
        help="Printed on invoices: your name, address, tax ID and bank account."
        value={issuer}
        onValueChange={setIssuer}
      />
      <PaymentDaysField help="Leave empty for invoices without a due date." value={days} onValueChange={setDays} />
    </>
  );
  return card ? (
    <ChangeForm
      title={`Set prices for ${card.card}`}
      method={updateRateCard}
      request={request}
      ifMatch={card.version}
      action="Set prices"
      onClose={onClose}
    >
      {fields}
    </ChangeForm>
  ) : (
    <ChangeForm
      title={copyOf ? `Copy rate card ${copyOf.card}` : "Create a rate card"}
      method={createRateCard}
      request={request}
      action="Create rate card"
      onClose={onClose}
    >
      {fields}
    </ChangeForm>
  );
}
