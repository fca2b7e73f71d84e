import { useQuery } from "@connectrpc/connect-query";
import { Link } from "@tanstack/react-router";
import { useMemo } from "react";
import { BillingService, type DatedPrices, LedgerService, type RateCard } from "takt-admin/gen/takt/admin/v1/ledger_pb";
import type { Price } from "takt-admin/gen/takt/control/log/v1/ledger_pb";
import { useRevisionDate } from "../../api/revisionTime";
import { useAllPages } from "../../api/useAllPages";
import { formatMoney, formatMonth } from "../../format/money";
import { lastMonths } from "../../format/period";
import { dimensionLabel, formatBilledQuantity, pluralize } from "../../format/quantity";
import { ActionButton } from "../../ui/ActionButton";
import { ChangeForm } from "../../ui/ChangeForm";
import { EmptyState, Loading } from "../../ui/EmptyState";
import { ErrorMessage } from "../../ui/ErrorMessage";
import page from "../../ui/Page.module.css";
import { Section, SectionList } from "../../ui/Section";
import { SimpleTable } from "../../ui/SimpleTable";
import type { Column } from "../../ui/Table";
import { describeTiers } from "./describeTiers";
import { RateCardForm } from "./RateCardForm";
import css from "./RateCards.module.css";

const { listRateCards, deleteRateCard } = BillingService.method;
type PriceRow = readonly [sku: string, price: Price];

const priceColumns = (currency: string): readonly Column<PriceRow>[] => [
  { name: "Price", width: "120px", cell: ([sku]) => <b className={css.sku}>{sku}</b> },
  { name: "Usage metric", width: "200px", cell: ([, price]) => dimensionLabel(price.dimension) },
  { name: "Unit", width: "96px", cell: ([, { unit, dimension }]) => formatBilledQuantity(unit, unit, dimension) },
  { name: "Unit price", width: "auto", cell: ([, price]) => describeTiers(price, currency) },
  {
    name: "Free per month",
    width: "104px",
    number: true,
    cell: ([, { included, unit, dimension }]) => included > 0n && formatBilledQuantity(included, unit, dimension),
  },
];

export function RateCardsPage() {
  const { data, error } = useQuery(listRateCards, {});
  const users = useTenantCountsByCard();
  return (
    <div className={page.page}>
      <header className={page.head}>
        <h1>Rate cards</h1>
        <ActionButton main form={(close) => <RateCardForm onClose={close} />}>
          Create rate card
        </ActionButton>
      </header>
      {error ? <ErrorMessage error={error} /> : !data && <Loading />}
      {data && (
        <SectionList>
          {data.cards.map((card) => (
            <RateCardSection key={card.card} card={card} users={users.get(card.card) ?? 0} />
          ))}
          {data.cards.length === 0 && (
            <EmptyState>
              <b>No rate cards yet.</b> To invoice a tenant each month, create a rate card and select it in the tenant's
              billing terms.
            </EmptyState>
          )}
        </SectionList>
      )}
    </div>
  );
}

function RateCardSection({ card, users }: { card: RateCard; users: number }) {
  const today = useRevisionDate().toISOString().slice(0, 10);
  const coming = card.prices.filter(({ from }) => from > today);
  const [now, ...before] = card.prices.filter(({ from }) => from <= today).toReversed();
  const actions = (
    <span className={page.acts}>
      <Link className={css.link} to="/rate-cards/$card" params={{ card: card.card }}>
        Preview on last month’s usage
      </Link>
      <ActionButton form={(close) => <RateCardForm copyOf={card} onClose={close} />}>Copy</ActionButton>
      {users === 0 && (
        <ActionButton form={(close) => <DeleteRateCardForm card={card} onClose={close} />}>Delete</ActionButton>
      )}
      <ActionButton form={(close) => <RateCardForm card={card} onClose={close} />}>Set prices</ActionButton>
    </span>
  );
  return (
    <Section title={`${card.card}, ${card.currency}`} actions={actions}>
      <p className={css.note}>Used by {pluralize(users, "tenant")}.</p>
      {[...(now ? [now] : []), ...coming].map((one) => (
        <PriceTable key={one.from} of={one} currency={card.currency} />
      ))}
      {before.length > 0 && (
        <details className={css.before}>
          <summary>Earlier prices</summary>
          {before.map((one) => (
            <PriceTable key={one.from} of={one} currency={card.currency} />
          ))}
        </details>
      )}
    </Section>
  );
}

const PriceTable = ({ of: { from, list }, currency }: { of: DatedPrices; currency: string }) => (
  <div className={css.prices}>
    <h3>
      From {formatMonth(from)}
      {!!list?.minimum && `, minimum ${formatMoney(list.minimum, currency)} per month`}
    </h3>
    <SimpleTable
      label={`Prices from ${formatMonth(from)}`}
      columns={priceColumns(currency)}
      rows={Object.entries(list?.prices ?? {}).sort(([a], [b]) => (a < b ? -1 : 1))}
      id={([sku]) => sku}
      empty="No prices are set."
    />
  </div>
);

const DeleteRateCardForm = ({ card, onClose }: { card: RateCard; onClose: () => void }) => (
  <ChangeForm
    title={`Delete ${card.card}`}
    method={deleteRateCard}
    request={{ card: card.card }}
    ifMatch={card.version}
    action="Delete rate card"
    onClose={onClose}
  />
);

/** Returns the number of tenants on each rate card in the month shown. */
function useTenantCountsByCard(): ReadonlyMap<string, number> {
  const { pages } = useAllPages(LedgerService.method.listAccounts, {});
  const [now = ""] = lastMonths(1, useRevisionDate());
  return useMemo(() => {
    const users = new Map<string, number>();
    for (const { terms } of pages?.flatMap((one) => one.accounts) ?? []) {
      const card = terms.findLast(({ from }) => from <= now)?.terms?.card;
      if (card) users.set(card, (users.get(card) ?? 0) + 1);
    }
    return users;
  }, [pages, now]);
}
