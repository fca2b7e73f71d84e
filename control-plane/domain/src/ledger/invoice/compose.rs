//! Computes the bill for a period. Each line is rounded to the currency's minor unit, such as a cent, so the total
//! needs no rounding.
//!
//! If prices change within the period, usage is charged at the price in effect when the usage occurred. Tiers and
//! included quantities do not restart at a price change: earlier usage in the period counts towards them. The minimum
//! charge comes from the period's first price list.
//!
//! If the terms change within the period, each set of terms bills its own part, with its own tiers and a prorated
//! minimum charge. The later terms determine the tax and the invoice's details.
//!
//! Promotional credits are discounts, and reduce the taxable amount. Prepaid credits and commitments are means of
//! payment. They are not taxed when bought, so the usage that they pay for is taxed here.

use std::collections::BTreeMap;

use takt_model::{TenantId, UnixNano};
use uuid::Uuid;

use super::{ItemisedCharges, LineItem};
use crate::ledger::entry::{Account, EntryCause, EntryLine as Booking, LedgerEntry};
use crate::ledger::names::{CardName, Sku};
use crate::ledger::rate_card::{BillingRateCard, BillingTerms, Price, RateCardPrices};
use crate::ledger::rating::{CumulativeUsageRange, add_free_usage, compute_tier_costs};
use crate::ledger::service::ServicePeriod;
use crate::ledger::terms::check_single_currency;
use crate::ledger::{
    BillingPeriod, EffectiveDate, Ledger, LedgerError, SpendCommitment, TenantLedger,
};

/// Computes the bill for a period from its current usage: the preview of an open period, or the draft of a closed one.
///
/// With `card_override`, it uses that rate card and ignores negotiated prices. The tenant then needs no terms.
///
/// # Errors
/// Fails if the terms, the rate card or its prices are missing for the period, or if the amounts overflow 64 bits.
pub fn compute_bill(
    ledger: &Ledger,
    tenant: &TenantId,
    period: BillingPeriod,
    card_override: Option<&CardName>,
) -> Result<ItemisedCharges, LedgerError> {
    let composed = build_bill(ledger, tenant, period, card_override);
    composed.map_err(|rejection| match rejection {
        LedgerError::AmountTooLarge(what) => LedgerError::BillTooLarge {
            tenant: tenant.clone(),
            period,
            what,
        },
        other => other,
    })
}

fn build_bill(
    ledger: &Ledger,
    tenant: &TenantId,
    period: BillingPeriod,
    card_override: Option<&CardName>,
) -> Result<ItemisedCharges, LedgerError> {
    let book = ledger.tenant_ledger(tenant);
    let mut services = book.service_periods(period);
    let substitute = card_override.map(|card| BillingTerms {
        card: card.clone(),
        overrides: BTreeMap::new(),
        minimum: None,
        tax_ppm: book.terms(period).map_or(0, |(_, terms)| terms.tax_ppm),
        since: None,
        until: None,
        recipient: String::new(),
        cost_centre: String::new(),
        payment_days: None,
    });
    if let Some(terms) = &substitute {
        replace_terms(&mut services, terms, period);
    }
    let missing = || LedgerError::TermsMissing(tenant.clone(), period);
    let terms = services.last().ok_or_else(missing)?.terms;
    let (card, since, list) = opening_prices(ledger, terms, period)?;
    check_single_currency(ledger, &services)?;

    let (mut lines, shortfall) = usage_charges(ledger, book, &services)?;
    let mut owed = UnpaidCharges::from_lines(&lines);
    if shortfall > 0 {
        owed.minimum = shortfall;
        let amount = amount_to_i64(shortfall)?;
        lines.push(LineItem::Minimum { amount });
    }
    lines.extend(owed.pay_with_credits(book, card, period)?);
    let purchases = commitments_for_period(book, card, period).into_iter();
    let purchases = purchases
        .filter(|(id, made)| made.unbilled && !book.other_draft_bills_commitment(period, *id));
    let purchases: Vec<LineItem> = purchases
        .map(|(commitment, made)| LineItem::Purchase {
            commitment,
            amount: made.promise.amount,
        })
        .collect();
    lines.extend(purchases);
    lines.extend(owed.pay_with_commitments(book, card, period)?);
    let base = amount_to_i64(owed.taxable())?;
    let tax = terms.tax_on(base, card.currency);
    if tax > 0 {
        lines.push(LineItem::Tax {
            ppm: terms.tax_ppm,
            base,
            amount: tax,
        });
    }
    let amounts = || lines.iter().map(|line| i128::from(line.amount()));
    // If the absolute values sum without overflow, then so does any subset of the lines.
    amount_to_i64(amounts().map(i128::abs).sum())?;
    Ok(ItemisedCharges {
        period,
        currency: card.currency,
        card: terms.card.clone(),
        list: since,
        total: amount_to_i64(amounts().sum())?,
        lines,
        details: super::InvoiceDetails::new(list, terms),
    })
}

/// Makes `terms` apply in all of `services`, or in the whole `month` if there are none.
fn replace_terms<'a>(
    services: &mut Vec<ServicePeriod<'a>>,
    terms: &'a BillingTerms,
    month: BillingPeriod,
) {
    for service in &mut *services {
        service.terms = terms;
    }
    if services.is_empty() {
        services.push(ServicePeriod {
            terms,
            month,
            time: month.start()..month.end(),
            is_last: true,
        });
    }
}

/// Returns the rate card of `terms`, and the start day and the prices of the list with which `period` begins.
fn opening_prices<'a>(
    ledger: &'a Ledger,
    terms: &BillingTerms,
    period: BillingPeriod,
) -> Result<(&'a BillingRateCard, EffectiveDate, &'a RateCardPrices), LedgerError> {
    let card: &BillingRateCard = ledger
        .cards
        .get(&terms.card)
        .ok_or_else(|| LedgerError::CardUnknown(terms.card.clone()))?;
    let (since, list) = card
        .opening_price_list(period)
        .ok_or_else(|| LedgerError::NoPrices(terms.card.clone(), period))?;
    Ok((card, since, list))
}

/// Returns the usage lines of a month, and the amount by which they fall short of the minimum charges.
fn usage_charges(
    ledger: &Ledger,
    book: &TenantLedger,
    services: &[ServicePeriod<'_>],
) -> Result<(Vec<LineItem>, i128), LedgerError> {
    let (mut lines, mut shortfall) = (Vec::new(), 0_i128);
    for (index, service) in services.iter().enumerate() {
        let (card, _, list) = opening_prices(ledger, service.terms, service.month)?;
        let first_day = match index {
            0 => service.month.into(),
            _ => EffectiveDate::containing(service.time.start),
        };
        let items = usage_line_items(book, card, service, first_day)?;

        let minimum = service.fraction_of_month().scale_amount(
            service.terms.minimum.unwrap_or(list.minimum),
            card.currency.micros_per_minor_unit(),
        );
        let charged: i128 = items.iter().map(|line| i128::from(line.amount())).sum();
        shortfall += (i128::from(minimum) - charged).max(0);
        lines.extend(items);
    }
    Ok((lines, shortfall))
}

/// Returns the lines for the usage of one service period. No line shows a date before `first_day`.
fn usage_line_items(
    book: &TenantLedger,
    card: &BillingRateCard,
    service: &ServicePeriod<'_>,
    first_day: EffectiveDate,
) -> Result<Vec<LineItem>, LedgerError> {
    let (terms, period) = (service.terms, service.month);
    let share = service.fraction_of_month();
    let end = EffectiveDate::from(period.next());
    let mut lines = Vec::new();
    for (sku, prices) in prices_by_sku(card, terms, period) {
        let ends = prices.iter().skip(1).map(|(from, _)| *from).chain([end]);
        for ((from, price), until) in prices.iter().zip(ends) {
            let Some(price) = price else { continue };
            let before = |day| book.billable_usage_before(service, &price.dimension, day);
            let used = CumulativeUsageRange {
                from: if from.is_month_start() {
                    0
                } else {
                    before(*from)
                },
                to: before(until),
                all: before(end),
            };
            let mut rated = compute_tier_costs(
                sku,
                price,
                used,
                share,
                card.currency.micros_per_minor_unit(),
            )?;
            add_free_usage(&mut rated, price, used, share);

            let from = first_day.max(*from);
            lines.extend(rated.into_iter().map(|part| LineItem::Usage {
                sku: sku.clone(),
                dimension: price.dimension.clone(),
                unit: price.unit,
                tier: part.tier,
                quantity: part.quantity,
                unit_price: part.unit_price,
                amount: part.amount,
                from: (!from.is_month_start()).then_some(from),
            }));
        }
    }
    Ok(lines)
}

/// Returns the prices of each billable item (SKU) during `period`, each with the day on which it starts. A price of
/// `None` means that the item is not charged from that day on.
fn prices_by_sku<'a>(
    card: &'a BillingRateCard,
    terms: &'a BillingTerms,
    period: BillingPeriod,
) -> BTreeMap<&'a Sku, Vec<(EffectiveDate, Option<&'a Price>)>> {
    let lists: Vec<_> = card.price_lists_during(period).collect();
    let skus = lists.iter().flat_map(|(_, list)| list.prices.keys());
    let prices = skus.chain(terms.overrides.keys()).map(|sku| {
        let all = lists.iter().map(|(from, list)| {
            let negotiated = terms.overrides.get(sku);
            (*from, negotiated.or_else(|| list.prices.get(sku)))
        });
        let mut changes: Vec<(EffectiveDate, Option<&Price>)> = all.collect();
        changes.dedup_by_key(|(_, price)| *price);
        (sku, changes)
    });
    prices.collect()
}

/// Returns the commitments that cover `period` and are in the card's currency.
fn commitments_for_period<'a>(
    book: &'a TenantLedger,
    card: &BillingRateCard,
    period: BillingPeriod,
) -> Vec<(Uuid, &'a SpendCommitment)> {
    let commitments = book.commitments.iter();
    let covering = commitments.filter(|(_, made)| {
        made.promise.currency == card.currency
            && (made.promise.from..=made.promise.through).contains(&period)
    });
    covering.map(|(id, made)| (*id, made.as_ref())).collect()
}

fn amount_to_i64(exact: i128) -> Result<i64, LedgerError> {
    i64::try_from(exact).map_err(|_| LedgerError::AmountTooLarge("the invoice".into()))
}

/// The charges of a bill that are still unpaid while credits and commitments are applied to it. The totals are
/// 128-bit, so that adding 64-bit amounts cannot overflow.
struct UnpaidCharges {
    skus: BTreeMap<Sku, i128>,
    minimum: i128,
    /// Amount paid by prepaid credits. It is already subtracted from `skus` and `minimum`.
    prepaid: i128,
    /// Amount paid by commitments.
    committed: i128,
}

impl UnpaidCharges {
    fn from_lines(lines: &[LineItem]) -> Self {
        let mut skus: BTreeMap<Sku, i128> = BTreeMap::new();
        for line in lines {
            if let LineItem::Usage { sku, amount, .. } = line {
                *skus.entry(sku.clone()).or_default() += i128::from(*amount);
            }
        }
        Self {
            skus,
            minimum: 0,
            prepaid: 0,
            committed: 0,
        }
    }

    fn total(&self) -> i128 {
        self.skus.values().sum::<i128>() + self.minimum - self.committed
    }

    fn taxable(&self) -> i128 {
        self.total() + self.prepaid + self.committed
    }

    /// Pays charges from the tenant's usable credits, and returns an invoice line for each one used. Uses the credits
    /// in order of expiry, then priority, then age.
    fn pay_with_credits(
        &mut self,
        book: &TenantLedger,
        card: &BillingRateCard,
        period: BillingPeriod,
    ) -> Result<Vec<LineItem>, LedgerError> {
        let mut credits: Vec<_> = book
            .credits
            .iter()
            .filter(|(_, credit)| {
                credit.grant.currency == card.currency && credit.is_usable(period)
            })
            .collect();
        credits.sort_by_key(|(id, credit)| {
            let expires = credit.grant.expires.unwrap_or(UnixNano::MAX);
            (expires, credit.grant.priority, credit.granted_at, **id)
        });
        let mut lines = Vec::new();
        for (id, credit) in credits {
            let reserved = book.reserved_by_other_drafts(period, *id);
            let mut left = (i128::from(credit.remaining) - reserved).max(0);
            let before = left;
            for (sku, owed) in &mut self.skus {
                if credit.grant.scope.is_empty() || credit.grant.scope.contains(sku) {
                    let paid = left.min(*owed);
                    *owed -= paid;
                    left -= paid;
                }
            }
            if credit.grant.scope.is_empty() {
                let paid = left.min(self.minimum);
                self.minimum -= paid;
                left -= paid;
            }
            if left < before {
                if credit.grant.prepaid {
                    self.prepaid += before - left;
                }
                lines.push(LineItem::Credit {
                    credit: *id,
                    amount: amount_to_i64(before - left)?,
                });
            }
        }
        Ok(lines)
    }

    /// Pays charges from the tenant's commitments, using the one that ends first, and returns the new invoice lines.
    ///
    /// In a commitment's last period, the unused amount is added to the bill as a minimum charge, which the commitment
    /// pays. This is skipped if an earlier period of the commitment still needs an invoice, because that invoice may
    /// use the amount.
    fn pay_with_commitments(
        &mut self,
        book: &TenantLedger,
        card: &BillingRateCard,
        period: BillingPeriod,
    ) -> Result<Vec<LineItem>, LedgerError> {
        let mut commitments = commitments_for_period(book, card, period);
        commitments.sort_by_key(|(id, commitment)| (commitment.promise.through, *id));
        let mut lines = Vec::new();
        for (id, commitment) in commitments {
            let reserved = book.reserved_by_other_drafts(period, id);
            let left = (i128::from(commitment.remaining) - reserved).max(0);
            let mut paid = self.total().min(left);
            let unused = left - paid;
            let (from, through) = (commitment.promise.from, commitment.promise.through);
            if unused > 0 && through == period && book.are_periods_invoiced(from, period) {
                self.minimum += unused;
                paid += unused;
                let amount = amount_to_i64(unused)?;
                lines.push(LineItem::Minimum { amount });
            }
            if paid > 0 {
                self.committed += paid;
                lines.push(LineItem::Commitment {
                    commitment: id,
                    amount: amount_to_i64(paid)?,
                });
            }
        }
        Ok(lines)
    }
}

/// Returns the bookkeeping entry that records the charges and payments of invoice `id`, or `None` if the entry would
/// change no account.
pub(super) fn ledger_entry_for_bill(
    id: Uuid,
    bill: &ItemisedCharges,
) -> Result<Option<LedgerEntry>, LedgerError> {
    let mut sums: BTreeMap<Account, i128> = BTreeMap::new();
    let mut book = |account, amount: i64| *sums.entry(account).or_default() += i128::from(amount);
    for line in &bill.lines {
        let account = match line {
            LineItem::Usage { sku, .. } => Account::Revenue(sku.clone()),
            LineItem::Minimum { .. } => Account::Minimum,
            LineItem::Credit { .. } => Account::Credits,
            LineItem::Purchase { .. } | LineItem::Commitment { .. } => Account::Commitments,
            LineItem::Tax { .. } => Account::Tax,
        };
        book(account, line.amount().saturating_neg());
    }
    book(Account::Receivable, bill.total);
    let lines: Vec<Booking> = sums
        .into_iter()
        .map(|(account, sum)| {
            Ok(Booking {
                account,
                currency: bill.currency,
                amount: amount_to_i64(sum)?,
            })
        })
        .collect::<Result<_, LedgerError>>()?;
    if lines.iter().all(|line| line.amount == 0) {
        return Ok(None);
    }
    LedgerEntry::new(EntryCause::InvoiceFinalised(id), "", lines).map(Some)
}
