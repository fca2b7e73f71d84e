import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { useMemo } from "react";
import { BillingService, type DatedPrices, LedgerService, type RateCard } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import type { Price } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { useShownDate } from "../../api/then";
import { useWhole } from "../../api/useWhole";
import { money, month } from "../../format/money";
import { lastMonths } from "../../format/period";
import { billed, dimension, several } from "../../format/quantity";
import { Act } from "../../ui/Act";
import { Change } from "../../ui/Change";
import { Empty } from "../../ui/Empty";
import page from "../../ui/Page.module.css";
import { Plain } from "../../ui/Plain";
import { Refusal } from "../../ui/Refusal";
import { Section, Sections } from "../../ui/Section";
import type { Column } from "../../ui/Table";
import css from "./RateCards.module.css";
import { SetPrices } from "./SetPrices";
import { tiers } from "./words";

const { listRateCards, deleteRateCard } = BillingService.method;
type Row = readonly [sku: string, price: Price];

const columns: readonly Column<Row>[] = [
  { name: "Price", width: "120px", cell: ([sku]) => <b className={css.sku}>{sku}</b> },
  { name: "Usage metric", width: "200px", cell: ([, price]) => dimension(price.dimension) },
  { name: "Unit", width: "96px", cell: ([, { unit, dimension }]) => billed(unit, unit, dimension) },
  { name: "Unit price", width: "auto", cell: ([, price]) => tiers(price) },
  {
    name: "Free per month",
    width: "104px",
    number: true,
    cell: ([, { included, unit, dimension }]) => included > 0n && billed(included, unit, dimension),
  },
];

export function RateCards() {
  const { data, error } = useQuery(listRateCards, {});
  const users = useUsers();
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Rate cards</h1>
        <Act main form={(close) => <SetPrices onClose={close} />}>
          Create rate card
        </Act>
      </header>
      {error && <Refusal error={error} />}
      {data && (
        <Sections>
          {data.cards.map((card) => (
            <Card key={card.card} card={card} users={users.get(card.card) ?? 0} />
          ))}
          {data.cards.length === 0 && (
            <Empty>
              <b>No rate cards yet.</b> To invoice a tenant each month, create a rate card and select it in the tenant's
              billing terms.
            </Empty>
          )}
        </Sections>
      )}
    </div>
  );
}

function Card({ card, users }: { card: RateCard; users: number }) {
  const today = useShownDate().toISOString().slice(0, 10);
  const coming = card.prices.filter(({ from }) => from > today);
  const [now, ...before] = card.prices.filter(({ from }) => from <= today).toReversed();
  const act = (
    <span className={page.acts}>
      <Link className={css.link} to="/rate-cards/$card" params={{ card: card.card }}>
        Preview on last month’s usage
      </Link>
      <Act form={(close) => <SetPrices like={card} onClose={close} />}>Copy</Act>
      {users === 0 && <Act form={(close) => <Delete card={card} onClose={close} />}>Delete</Act>}
      <Act form={(close) => <SetPrices card={card} onClose={close} />}>Set prices</Act>
    </span>
  );
  return (
    <Section title={`${card.card}, ${card.currency}`} act={act}>
      <p className={css.note}>Used by {several(users, "tenant")}.</p>
      {[...(now ? [now] : []), ...coming].map((one) => (
        <Prices key={one.from} of={one} currency={card.currency} />
      ))}
      {before.length > 0 && (
        <details className={css.before}>
          <summary>Earlier prices</summary>
          {before.map((one) => (
            <Prices key={one.from} of={one} currency={card.currency} />
          ))}
        </details>
      )}
    </Section>
  );
}

const Prices = ({ of: { from, list }, currency }: { of: DatedPrices; currency: string }) => (
  <div className={css.prices}>
    <h3>
      From {month(from)}
      {!!list?.minimum && `, minimum ${money(list.minimum, currency)} per month`}
    </h3>
    <Plain
      label={`Prices from ${month(from)}`}
      columns={columns}
      rows={Object.entries(list?.prices ?? {}).sort(([a], [b]) => (a < b ? -1 : 1))}
      id={([sku]) => sku}
      empty="No prices are set."
    />
  </div>
);

const Delete = ({ card, onClose }: { card: RateCard; onClose: () => void }) => (
  <Change
    title={`Delete ${card.card}`}
    method={deleteRateCard}
    request={{ card: card.card }}
    ifMatch={card.version}
    action="Delete rate card"
    onClose={onClose}
  />
);

/** Returns the number of tenants on each rate card in the month shown. */
function useUsers(): ReadonlyMap<string, number> {
  const { pages } = useWhole(LedgerService.method.listAccounts, {});
  const [now = ""] = lastMonths(1, useShownDate());
  return useMemo(() => {
    const users = new Map<string, number>();
    for (const { terms } of pages?.flatMap((one) => one.accounts) ?? []) {
      const card = terms.findLast(({ from }) => from <= now)?.terms?.card;
      if (card) users.set(card, (users.get(card) ?? 0) + 1);
    }
    return users;
  }, [pages, now]);
}
