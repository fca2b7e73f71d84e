import { equals } from "@bufbuild/protobuf";
import { useQuery } from "@connectrpc/connect-query";
import { useState } from "react";
import { type Account, AccountSchema, BillingService, type DatedTerms } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import { micro, money, month, NO_NUMBER, plain, rate, scaled } from "../../format/money";
import { around, holding, lastMonths } from "../../format/period";
import { Act } from "../../ui/Act";
import { Change } from "../../ui/Change";
import { Field, TextField } from "../../ui/Dialog";
import { Plain } from "../../ui/Plain";
import { Section } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import { useFirst } from "../../ui/useFirst";
import { PriceEditor } from "../money/PriceEditor";
import { read, written } from "../money/prices";

const { listRateCards, setTerms } = BillingService.method;

export function Terms({ account }: { account: Account }) {
  const cards = useQuery(listRateCards, {}).data?.cards;
  const currency = (card: string) => cards?.find((one) => one.card === card)?.currency ?? "";
  const columns: readonly Column<DatedTerms>[] = [
    { name: "From", width: "140px", cell: ({ from }) => month(from) },
    { name: "Rate card", width: "160px", cell: ({ terms }) => terms?.card },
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
        terms?.minimum === undefined ? "From rate card" : money(terms.minimum, currency(terms.card)),
    },
    { name: "Tax", width: "72px", number: true, cell: ({ terms }) => rate(terms?.taxPpm ?? 0) },
  ];
  const act = (
    <Act form={(close) => <SetTerms account={account} onClose={close} />} disabled={!cards?.length}>
      Set terms
    </Act>
  );
  return (
    <Section title="Terms" act={act}>
      <Plain
        label="Terms"
        columns={columns}
        rows={account.terms.toReversed()}
        id={({ from }) => from}
        empty="No billing terms. Usage is recorded but not billed."
      />
    </Section>
  );
}

const typed = (terms: DatedTerms["terms"]) => ({
  card: terms?.card,
  minimum: terms?.minimum === undefined ? "" : plain(terms.minimum),
  tax: String((terms?.taxPpm ?? 0) / 10_000),
  prices: written(terms?.overrides ?? {}),
});

type Form = { account: Account; period?: string; onClose: () => void };

/** The form for a tenant's billing terms. Unedited fields keep the values that apply in the chosen month. */
export function SetTerms({ account, period = lastMonths(1)[0] ?? "", onClose }: Form) {
  const opened = useFirst(account);
  // Usage reports also change the account's version. Only a change of the terms should cause a conflict.
  const isSame = equals(AccountSchema, opened, { ...opened, terms: account.terms });
  const { tenant, version, terms } = isSame ? account : opened;
  const cards = useQuery(listRateCards, {}).data?.cards ?? [];
  const [from, setFrom] = useState(period);
  const last = holding(terms, from);
  const now = last?.terms;
  const [touched, touch] = useState<Partial<ReturnType<typeof typed>>>({});
  const { card = cards[0]?.card ?? "", minimum, tax, prices } = { ...typed(now), ...touched };
  const currency = cards.find((one) => one.card === card)?.currency ?? "";
  const least = minimum.trim() ? micro(minimum) : null;
  const ppm = scaled(tax, 10_000n);
  const own = read(prices, 0n);
  // The service start applies only to its first month, and an end date before the new terms is dropped.
  const since = last?.from === from ? now?.since : undefined;
  const begins = BigInt(Date.parse(from)) * 1_000_000n;
  const until = now?.until && now.until > begins ? now.until : undefined;
  const ready = least !== undefined && ppm !== undefined && own !== undefined;
  return (
    <Change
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
                ...(least !== null && { minimum: least }),
                ...(since && { since }),
                ...(until && { until }),
              },
            }
          : undefined
      }
      ifMatch={version}
      action="Set terms"
      also={({ toBill }) => toBill.length > 0 && <p>These months will be invoiced: {toBill.map(month).join(", ")}.</p>}
      onClose={onClose}
    >
      <Field
        label="From"
        help="The terms apply from the selected month until newer terms start. Takt recreates the affected draft invoices."
      >
        <select autoFocus value={from} onChange={(event) => setFrom(event.target.value)}>
          {around(period).map((one) => (
            <option key={one} value={one}>
              {month(one)}
            </option>
          ))}
        </select>
      </Field>
      <Field label="Rate card">
        <select value={card} onChange={(event) => touch({ ...touched, card: event.target.value })}>
          {cards.map((one) => (
            <option key={one.card} value={one.card}>
              {one.card}, {one.currency}
            </option>
          ))}
        </select>
      </Field>
      <TextField
        label={`Monthly minimum (${currency})`}
        help="Leave empty to use the rate card's minimum charge."
        wrong={least === undefined ? NO_NUMBER : undefined}
        inputMode="decimal"
        value={minimum}
        onWrite={(minimum) => touch({ ...touched, minimum })}
      />
      <TextField
        label="Tax (%)"
        wrong={ppm === undefined ? NO_NUMBER : undefined}
        inputMode="decimal"
        value={tax}
        onWrite={(tax) => touch({ ...touched, tax })}
      />
      <p>Custom prices override the prices on the rate card.</p>
      <PriceEditor currency={currency} prices={prices} onWrite={(prices) => touch({ ...touched, prices })} />
    </Change>
  );
}
