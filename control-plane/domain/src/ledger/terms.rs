//! Rules for changing rate cards and the billing terms of tenants.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use takt_model::{Revision, TenantId, UnixNano};

use super::rules::BillingCommandHandler;
use super::service::ServicePeriod;
use super::tenant_ledger::check_tenant_known;
use super::{
    BillingPeriod, BillingTerms, CardName, Currency, Dimension, EffectiveDate, Event,
    ItemisedCharges, Ledger, LedgerError, Sku, TenantLedger, rate_card,
};
use crate::precondition::check_version;
use crate::{CommandContext, DecideResult, State};

pub(super) fn put_price_list(
    state: &State,
    name: &CardName,
    (currency, from): (Currency, EffectiveDate),
    list: &rate_card::RateCardPrices,
    if_match: Option<Revision>,
    facts: &CommandContext,
) -> DecideResult<Event> {
    list.check()?;
    match state.ledger.cards.get(name) {
        Some(card) => {
            check_version(if_match, card.version)?;
            if card.currency != currency {
                return Err(LedgerError::CardCurrency(name.clone(), card.currency).into());
            }
            match card.lists.get(&from) {
                Some(found) if found == list => return Ok(Vec::new()),
                None if card.lists.len() >= rate_card::MAX_LISTS => {
                    return Err(LedgerError::TooManyLists(name.clone()).into());
                }
                Some(_) | None => {}
            }
        }
        None => {
            check_version(if_match, Revision(0))?;
            if state.ledger.cards.len() >= rate_card::MAX_CARDS {
                return Err(LedgerError::TooManyCards.into());
            }
        }
    }
    let lists = state.ledger.cards.get(name).map(|card| &card.lists);
    // Untimed usage is split by price list when it is posted, so a new mid-month list cannot start today or earlier.
    let today = EffectiveDate::containing(facts.at);
    let is_there = lists.is_some_and(|lists| lists.contains_key(&from));
    if !from.is_month_start() && from <= today && !is_there {
        return Err(LedgerError::PricesBegun { from, today }.into());
    }

    let mut events = vec![Event::PricesPut {
        card: name.clone(),
        currency,
        from,
        list: list.clone(),
    }];
    events.extend(invalidate_priced_drafts(state, name, from)?);
    Ok(events)
}

pub(super) fn delete_price_list(
    state: &State,
    name: &CardName,
    from: EffectiveDate,
    facts: &CommandContext,
) -> DecideResult<Event> {
    let card = state.ledger.cards.get(name);
    let card = card.ok_or_else(|| LedgerError::CardUnknown(name.clone()))?;
    if !card.lists.contains_key(&from) {
        return Ok(Vec::new());
    }
    if card.lists.len() == 1 {
        return delete_rate_card(state, name, None);
    }

    if let Some((_, period)) = state.ledger.terms_needing_prices(name, from).next() {
        return Err(LedgerError::NoPrices(name.clone(), period).into());
    }
    // Such a list could not be added again, because untimed usage would no longer be split by it.
    if !from.is_month_start() && from <= EffectiveDate::containing(facts.at) {
        return Err(LedgerError::PricesInEffect(from).into());
    }

    let card = name.clone();
    let mut events = vec![Event::PricesDeleted { card, from }];
    events.extend(invalidate_priced_drafts(state, name, from)?);
    Ok(events)
}

/// Returns the events that discard the drafts which depend on a rate card's prices from the day `from`
/// until its next price list. Fails if a final invoice depends on them.
fn invalidate_priced_drafts(
    state: &State,
    name: &CardName,
    from: EffectiveDate,
) -> DecideResult<Event> {
    let lists = state.ledger.cards.get(name).map(|card| &card.lists);
    let after = (Bound::Excluded(from), Bound::Unbounded);
    let next = lists.and_then(|lists| lists.range(after).next());
    let next = next.map(|(next, _)| *next);

    let mut events = Vec::new();
    for (tenant, book) in &state.ledger.books {
        // A month in which the next list starts is billed with both lists.
        let has_them = |bill: &ItemisedCharges| {
            let services = book.service_periods(bill.period);
            (bill.card == *name || services.iter().any(|it| it.terms.card == *name))
                && bill.period >= from.period()
                && next.is_none_or(|next| EffectiveDate::from(bill.period) < next)
        };
        events.extend(book.invalidate_drafts(tenant, has_them)?);
    }
    Ok(events)
}

pub(super) fn delete_rate_card(
    state: &State,
    name: &CardName,
    if_match: Option<Revision>,
) -> DecideResult<Event> {
    let card = state.ledger.cards.get(name);
    let card = card.ok_or_else(|| LedgerError::CardUnknown(name.clone()))?;
    check_version(if_match, card.version)?;
    let mut books = state.ledger.books.iter();
    let user = books.find(|(_, book)| book.terms.values().any(|terms| terms.card == *name));
    match user {
        Some((tenant, _)) => Err(LedgerError::CardInUse(name.clone(), tenant.clone()).into()),
        None => Ok(vec![Event::CardDeleted { card: name.clone() }]),
    }
}

impl BillingCommandHandler<'_> {
    pub(super) fn set_terms(
        &self,
        from: BillingPeriod,
        terms: &BillingTerms,
        if_match: Option<Revision>,
    ) -> DecideResult<Event> {
        check_tenant_known(self.state, self.tenant)?;
        check_version(if_match, self.book.version)?;
        terms.check(from)?;
        let card = self.state.ledger.cards.get(&terms.card);
        let card = card.ok_or_else(|| LedgerError::CardUnknown(terms.card.clone()))?;
        if card.opening_price_list(from).is_none() {
            return Err(LedgerError::NoPrices(terms.card.clone(), from).into());
        }
        let skus: BTreeSet<&Sku> = card
            .lists
            .values()
            .flat_map(|list| list.prices.keys())
            .collect();
        let all = skus.union(&terms.overrides.keys().collect()).count();
        if all > rate_card::MAX_SKUS {
            return Err(LedgerError::TooManySkus(all).into());
        }
        match self.book.terms.get(&from) {
            Some(found) if **found == *terms => return Ok(Vec::new()),
            None if self.book.terms.len() >= rate_card::MAX_TERMS => {
                return Err(LedgerError::TooManyTerms(self.tenant.clone()).into());
            }
            Some(_) | None => {}
        }
        if self.book.is_past_retention(from) {
            return Err(LedgerError::PeriodForgotten(from).into());
        }
        check_currency_change(self.state, self.book, from, card.currency)?;
        let mut events = vec![Event::TermsSet {
            tenant: self.tenant.clone(),
            from,
            terms: terms.clone(),
        }];

        let mut changed = self.book.clone();
        changed.terms.insert(from, Arc::new(terms.clone()));
        events.extend(self.invalidate_drafts_under_terms(from, &changed)?);
        self.check_usage_known_at_new_boundaries(&changed)?;
        Ok(events)
    }

    /// Rejects a start or end of service that only `changed` has, if a bill would have to estimate the usage on each
    /// side of it. Dimensions without a price do not matter.
    fn check_usage_known_at_new_boundaries(
        &self,
        changed: &TenantLedger,
    ) -> Result<(), LedgerError> {
        let existing = self.book.service_boundaries();
        let mut added = changed.service_boundaries();
        added.retain(|moment| !existing.contains(moment));

        let mut priced: BTreeSet<&Dimension> = BTreeSet::new();
        for terms in changed.terms.values() {
            let card = self.state.ledger.cards.get(&terms.card);
            let lists = card.into_iter().flat_map(|card| card.lists.values());
            let prices = lists.flat_map(|list| list.prices.values());
            priced.extend(
                prices
                    .chain(terms.overrides.values())
                    .map(|it| &it.dimension),
            );
        }

        for ((_, dimension), timeline) in &self.book.timelines {
            if priced.contains(dimension) && !added.iter().all(|it| timeline.is_exact_at(*it)) {
                return Err(LedgerError::TermsDivideUsage(dimension.clone()));
            }
        }
        Ok(())
    }

    pub(super) fn delete_terms(&self, from: BillingPeriod) -> DecideResult<Event> {
        let mut changed = self.book.clone();
        if changed.terms.remove(&from).is_none() {
            return Ok(Vec::new());
        }
        if self.book.is_past_retention(from) {
            return Err(LedgerError::PeriodForgotten(from).into());
        }
        if let Some(currency) = self.state.ledger.currency(&changed, from) {
            check_currency_change(self.state, self.book, from, currency)?;
        }

        let tenant = self.tenant.clone();
        let mut events = vec![Event::TermsDeleted { tenant, from }];
        events.extend(self.invalidate_drafts_under_terms(from, &changed)?);
        self.check_usage_known_at_new_boundaries(&changed)?;
        Ok(events)
    }

    /// Returns the events that discard the drafts from the period `from` until the next terms. `changed`
    /// has the new terms. Fails if a final invoice is affected, or a month would have two currencies.
    fn invalidate_drafts_under_terms(
        &self,
        from: BillingPeriod,
        changed: &TenantLedger,
    ) -> DecideResult<Event> {
        // Terms that begin in mid-month share that month with the terms before them.
        let next = self.book.terms.range(from.next()..).next();
        let last = next.and_then(|(next, later)| match later.since {
            Some(_) => Some(*next),
            None => next.previous(),
        });
        for month in last.into_iter().chain([from]) {
            check_single_currency(&self.state.ledger, &changed.service_periods(month))?;
        }

        Ok(self.book.invalidate_drafts(self.tenant, |bill| {
            bill.period >= from && last.is_none_or(|last| bill.period <= last)
        })?)
    }
}

/// Checks that the service periods of one month have the same currency, because they share an invoice.
pub(super) fn check_single_currency(
    ledger: &Ledger,
    services: &[ServicePeriod<'_>],
) -> Result<(), LedgerError> {
    let currency = |service: &ServicePeriod<'_>| {
        let card = ledger.cards.get(&service.terms.card);
        card.map(|card| card.currency)
    };
    match services {
        [earlier, later] if currency(earlier) != currency(later) => {
            Err(LedgerError::CurrencyChangesMidMonth(later.month))
        }
        _ => Ok(()),
    }
}

/// Rejects a change of currency while the tenant has a usable credit or an open commitment in another currency.
fn check_currency_change(
    state: &State,
    book: &TenantLedger,
    from: BillingPeriod,
    currency: Currency,
) -> Result<(), LedgerError> {
    let before = state.ledger.currency(book, from);
    if before == Some(currency) {
        return Ok(());
    }
    let credits = book.credits.iter();
    let credits = credits.filter(|(_, credit)| credit.is_usable(from));
    let credits = credits.map(|(id, credit)| (*id, credit.grant.currency));
    let commitments = book.commitments.iter();
    let commitments = commitments
        .filter(|(_, made)| made.is_unspent_or_unbilled() && made.promise.through >= from);
    let commitments = commitments.map(|(id, made)| (*id, made.promise.currency));
    match credits.chain(commitments).find(|(_, of)| *of != currency) {
        Some((id, of)) => Err(LedgerError::TermsCurrency { id, of, currency }),
        None => Ok(()),
    }
}

/// Returns the events that end a tenant's billing terms when the tenant is deleted, or resume them when the deletion
/// is cancelled.
///
/// For a deletion, pass `None` as `undeleted`: the terms end now. To cancel a deletion, pass the time of that deletion:
/// terms that end at that time no longer end. Terms that ended earlier are unchanged.
pub(crate) fn update_billing_end_date(
    state: &State,
    tenant: &TenantId,
    undeleted: Option<UnixNano>,
    facts: &CommandContext,
) -> Vec<crate::Event> {
    let now = BillingPeriod::containing(facts.at);
    let book = state.ledger.tenant_ledger(tenant);
    let later = book
        .terms
        .range(now.next()..)
        .map(|(from, terms)| (*from, &**terms));
    let changed = book
        .terms(now)
        .into_iter()
        .chain(later)
        .filter_map(|(from, terms)| {
            let until = match undeleted {
                Some(deleted) => terms.until.filter(|until| *until != deleted),
                None => Some(terms.until.map_or(facts.at, |until| until.min(facts.at))),
            };
            let is_full = from < now && book.terms.len() >= rate_card::MAX_TERMS;
            (terms.until != until && !is_full).then(|| Event::TermsSet {
                tenant: tenant.clone(),
                from: from.max(now),
                terms: BillingTerms {
                    since: terms.since.filter(|_| from >= now),
                    until,
                    ..terms.clone()
                },
            })
        });
    changed.map(Into::into).collect()
}
