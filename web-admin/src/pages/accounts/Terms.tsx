import { equals } from "@bufbuild/protobuf";
import { useQuery } from "@connectrpc/connect-query";
import { useState } from "react";
import { type Account, AccountSchema, BillingService, type DatedTerms } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { formatMoney, formatMonth, formatPlainAmount, formatTaxRate } from "../../format/money";
import { effectiveAt, lastMonths, monthsAround } from "../../format/period";
import { MILLIONTHS, money, parseOptional } from "../../format/units";
import { ActionButton } from "../../ui/ActionButton";
import { ChangeForm } from "../../ui/ChangeForm";
import { FormField, TextField } from "../../ui/Dialog";
import { QuantityField } from "../../ui/QuantityField";
import { Section } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { useInitialValue } from "../../ui/useInitialValue";
import { AddressField, PaymentDaysField, parsePaymentDays } from "../billing/InvoiceFields";
import { PriceEditor } from "../billing/PriceEditor";
import { fromPriceDrafts, toPriceDrafts } from "../billing/prices";

const { listRateCards, setTerms } = BillingService.method;

export function BillingTermsSection({ account }: { account: Account }) {
  const cards = useQuery(listRateCards, {}).data?.cards;
  const currency = (card: string) => cards?.find((one) => one.card === card)?.currency ?? "";
  const columns: readonly Column<DatedTerms>[] = [
    { name: "From", width: "140px", cell: ({ from }) => formatMonth(from) },
    { name: "Rate card", width: "160px", cell: ({ terms }) => terms?.card },
    { name: "Cost centre", width: "140px", cell: ({ terms }) => terms?.costCentre },
    {
      name: "Custom prices",
      width: "auto",
      cell: ({ terms }) => Object.keys(terms?.overrides ?? {}).join(", ") || "None",
    },
    {
      name: "Minimum",
      width: "120px",
      number: true,
      cell: ({ terms }) =>
        terms?.minimum === undefined ? "From rate card" : formatMoney(terms.minimum, currency(terms.card)),
    },
    { name: "Tax", width: "72px", number: true, cell: ({ terms }) => formatTaxRate(terms?.taxPpm ?? 0) },
  ];
  const actions = (
    <ActionButton form={(close) => <BillingTermsForm account={account} onClose={close} />} disabled={!cards?.length}>
      Set terms
    </ActionButton>
  );
  return (
    <Section title="Terms" actions={actions}>
      <SimpleTable
        label="Terms"
        columns={columns}
        rows={account.terms.toReversed()}
        id={({ from }) => from}
        empty="No billing terms. Usage is recorded but not billed."
      />
    </Section>
  );
}

const toTermsDraft = (terms: DatedTerms["terms"], currency: string) => ({
  card: terms?.card,
  minimum: terms?.minimum === undefined ? "" : formatPlainAmount(terms.minimum, currency),
  tax: String((terms?.taxPpm ?? 0) / 10_000),
  prices: toPriceDrafts(terms?.overrides ?? {}, currency),
  recipient: terms?.recipient ?? "",
  costCentre: terms?.costCentre ?? "",
  days: String(terms?.paymentDays ?? ""),
});

type TermsFormProps = { account: Account; period?: string; onClose: () => void };

/** The form for a tenant's billing terms. Unedited fields keep the values that apply in the chosen month. */
export function BillingTermsForm({ account, period = lastMonths(1)[0] ?? "", onClose }: TermsFormProps) {
  const opened = useInitialValue(account);
  // Usage reports also change the account's version. Only a change of the terms should cause a conflict.
  const isSame = equals(AccountSchema, opened, { ...opened, terms: account.terms });
  const { tenant, version, terms } = isSame ? account : opened;
  const cards = useQuery(listRateCards, {}).data?.cards ?? [];
  const [from, setFrom] = useState(period);
  const last = effectiveAt(terms, from);
  const now = last?.terms;
  const [touched, setTouched] = useState<Partial<ReturnType<typeof toTermsDraft>>>({});
  const currencyOf = (name?: string) => cards.find((one) => one.card === name)?.currency ?? "";
  const draft = { ...toTermsDraft(now, currencyOf(now?.card)), ...touched };
  const { card = cards[0]?.card ?? "", minimum, tax, prices, recipient, costCentre, days } = draft;
  const currency = currencyOf(card);
  const parsedMinimum = parseOptional(money(currency), minimum);
  const ppm = MILLIONTHS.parse(tax);
  const own = fromPriceDrafts(prices, 0n);
  // The service start applies only to its first month, and an end date before the new terms is dropped.
  const since = last?.from === from ? now?.since : undefined;
  const begins = BigInt(Date.parse(from)) * 1_000_000n;
  const until = now?.until && now.until > begins ? now.until : undefined;
  const term = parsePaymentDays(days);
  const ready = parsedMinimum !== undefined && ppm !== undefined && own !== undefined && term !== undefined;
  return (
    <ChangeForm
      title={`Set billing terms for ${tenant}`}
      method={setTerms}
      request={
        ready
          ? {
              tenant,
              from,
              terms: {
                card,
                taxPpm: Number(ppm),
                overrides: own.prices,
                recipient,
                costCentre,
                ...term,
                ...(parsedMinimum !== null && { minimum: parsedMinimum }),
                ...(since && { since }),
                ...(until && { until }),
              },
            }
          : undefined
      }
      ifMatch={version}
      action="Set terms"
      renderDetails={({ toBill }) =>
        toBill.length > 0 && <p>These months will be invoiced: {toBill.map(formatMonth).join(", ")}.</p>
      }
      onClose={onClose}
    >
      <FormField
        label="From"
        help="The terms apply from the selected month until newer terms start. Takt recreates the affected draft invoices."
      >
        <select autoFocus value={from} onChange={(event) => setFrom(event.target.value)}>
          {monthsAround(period).map((one) => (
            <option key={one} value={one}>
              {formatMonth(one)}
            </option>
          ))}
        </select>
      </FormField>
      <FormField label="Rate card">
        <select value={card} onChange={(event) => setTouched({ ...touched, card: event.target.value })}>
          {cards.map((one) => (
            <option key={one.card} value={one.card}>
              {one.card}, {one.currency}
            </option>
          ))}
        </select>
      </FormField>
      <QuantityField
        label={`Monthly minimum (${currency})`}
        help="Leave empty to use the rate card's minimum charge."
        unit={money(currency)}
        inputMode="decimal"
        value={minimum}
        onValueChange={(minimum) => setTouched({ ...touched, minimum })}
      />
      <QuantityField
        label="Tax (%)"
        unit={MILLIONTHS}
        inputMode="decimal"
        value={tax}
        onValueChange={(tax) => setTouched({ ...touched, tax })}
      />
      <AddressField
        label="Recipient"
        help="Printed on invoices: the tenant's name and address."
        value={recipient}
        onValueChange={(recipient) => setTouched({ ...touched, recipient })}
      />
      <TextField
        label="Cost centre"
        value={costCentre}
        onValueChange={(costCentre) => setTouched({ ...touched, costCentre })}
      />
      <PaymentDaysField
        help="Leave empty to use the rate card's number."
        value={days}
        onValueChange={(days) => setTouched({ ...touched, days })}
      />
      <p>Custom prices override the prices on the rate card.</p>
      <PriceEditor currency={currency} prices={prices} onValueChange={(prices) => setTouched({ ...touched, prices })} />
    </ChangeForm>
  );
}
