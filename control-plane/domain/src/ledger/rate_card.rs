//! Rate cards, their dated price lists, and the billing terms of tenants.

use std::collections::BTreeMap;

use takt_model::{Revision, UnixNano};

use super::invoice::details::{check_address, check_cost_centre, check_payment_days};
use super::money::Ratio;
use super::names::{CardName, Dimension, Sku};
use super::{BillingPeriod, Currency, EffectiveDate, LedgerError, MAX_AMOUNT};

pub const MAX_CARDS: usize = 1024;
/// Maximum number of price lists in a rate card.
pub const MAX_LISTS: usize = 64;
pub const MAX_SKUS: usize = 64;
pub const MAX_TIERS: usize = 16;
pub const MAX_TERMS: usize = 64;
/// 100% in parts per million.
pub const ALL_PPM: u32 = 1_000_000;

/// A rate card: a series of price lists, each with the day on which it takes effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BillingRateCard {
    /// The currency of all prices. It never changes.
    pub currency: Currency,
    pub lists: BTreeMap<EffectiveDate, RateCardPrices>,
    pub version: Revision,
}

/// One price list of a rate card. It applies from its start day until the next list starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RateCardPrices {
    pub prices: BTreeMap<Sku, Price>,
    /// Minimum charge for a full month, in millionths of a currency unit. If the price list changes during a month,
    /// the minimum of the list in effect on the first day applies.
    pub minimum: i64,
    /// Name and address of the issuer of invoices. As for the minimum, a month's first list applies.
    pub issuer: String,
    /// Number of days from the finalisation of an invoice to its due date.
    pub payment_days: Option<u32>,
}

/// The price of one billable item (SKU).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Price {
    /// The usage dimension that the price applies to.
    pub dimension: Dimension,
    /// The quantity that a unit price refers to, such as 1,000,000,000 bytes or 3,600 seconds.
    pub unit: u64,
    /// Quantity of usage that is free in a full month. The price tiers apply only to usage beyond it.
    pub included: u64,
    pub scheme: TieredPricingModel,
    /// Tiers in ascending order. The last one has no upper limit.
    pub tiers: Vec<PricingTier>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TieredPricingModel {
    /// Each part of the quantity is charged at the price of its own tier.
    Graduated,
    /// The whole quantity is charged at the price of the tier that the total falls in.
    Volume,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PricingTier {
    /// Inclusive upper limit of the tier. `None` for the last tier.
    pub up_to: Option<u64>,
    /// Price of one unit of usage (`Price::unit`), in millionths of a currency unit.
    pub unit_price: i64,
}

/// A tenant's billing agreement. It applies from a given billing period until later terms replace it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BillingTerms {
    pub card: CardName,
    /// Negotiated prices, which take precedence over those of the rate card.
    pub overrides: BTreeMap<Sku, Price>,
    /// Negotiated minimum charge, which takes precedence over that of the rate card.
    pub minimum: Option<i64>,
    /// Tax rate on usage, in parts per million. See [`compute_bill`](super::invoice::compute_bill).
    pub tax_ppm: u32,
    /// Start of these terms, if that is partway through their first period. Until then, the previous terms apply, or
    /// nothing is billed. The period's minimum charge and included quantities are prorated.
    pub since: Option<UnixNano>,
    /// End of service. Later usage is not billed, and the minimum charge and the free quantities are prorated.
    pub until: Option<UnixNano>,
    /// Name and address of the recipient of invoices.
    pub recipient: String,
    pub cost_centre: String,
    /// Negotiated number of days until an invoice is due, which takes precedence over that of the rate card.
    pub payment_days: Option<u32>,
}

impl BillingRateCard {
    /// Returns the price list in effect at the start of `period`, with its start day.
    #[must_use]
    pub fn opening_price_list(
        &self,
        period: BillingPeriod,
    ) -> Option<(EffectiveDate, &RateCardPrices)> {
        let (from, list) = self
            .lists
            .range(..=EffectiveDate::from(period))
            .next_back()?;
        Some((*from, list))
    }

    /// Returns the price lists that apply during `period`, each with the first day of the period on which it applies.
    pub(super) fn price_lists_during(
        &self,
        period: BillingPeriod,
    ) -> impl Iterator<Item = (EffectiveDate, &RateCardPrices)> {
        let first = EffectiveDate::from(period);
        let begun = self
            .opening_price_list(period)
            .map(|(_, list)| (first, list));
        let within = self.lists.range(first..EffectiveDate::from(period.next()));
        let within = within.filter(move |(from, _)| **from != first);
        let within = within.map(|(from, list)| (*from, list));
        begun.into_iter().chain(within)
    }
}

impl RateCardPrices {
    pub(super) fn check(&self) -> Result<(), LedgerError> {
        check_price_range("minimum", self.minimum)?;
        check_address("list.issuer", &self.issuer)?;
        check_payment_days("list.payment_days", self.payment_days)?;
        check_prices(&self.prices)
    }
}

impl BillingTerms {
    pub(super) fn check(&self, from: BillingPeriod) -> Result<(), LedgerError> {
        if self.tax_ppm > ALL_PPM {
            return Err(LedgerError::TaxTooHigh(self.tax_ppm));
        }
        check_price_range("minimum", self.minimum.unwrap_or_default())?;
        if self
            .since
            .is_some_and(|since| BillingPeriod::containing(since) != from)
        {
            return Err(LedgerError::SinceOutsidePeriod(from));
        }
        let start = self.since.unwrap_or_else(|| from.start());
        if self.until.is_some_and(|until| until < start) {
            return Err(LedgerError::UntilBeforeSince);
        }
        check_address("terms.recipient", &self.recipient)?;
        check_cost_centre(&self.cost_centre)?;
        check_payment_days("terms.payment_days", self.payment_days)?;
        check_prices(&self.overrides)
    }

    /// Returns the tax on a non-negative amount, in micro-units.
    pub(super) fn tax_on(&self, amount: i64, currency: Currency) -> i64 {
        Ratio::new(self.tax_ppm.into(), ALL_PPM.into())
            .scale_amount(amount, currency.micros_per_minor_unit())
    }
}

/// Checks that a unit price or minimum charge is between zero and `MAX_AMOUNT`.
fn check_price_range(what: &str, amount: i64) -> Result<(), LedgerError> {
    if amount < 0 {
        return Err(LedgerError::PriceNegative(what.to_owned()));
    }
    if amount > MAX_AMOUNT {
        return Err(LedgerError::PriceTooHigh(what.to_owned(), amount));
    }
    Ok(())
}

fn check_prices(prices: &BTreeMap<Sku, Price>) -> Result<(), LedgerError> {
    if prices.len() > MAX_SKUS {
        return Err(LedgerError::TooManySkus(prices.len()));
    }
    prices.iter().try_for_each(|(sku, price)| price.check(sku))
}

impl Price {
    fn check(&self, sku: &Sku) -> Result<(), LedgerError> {
        if self.unit == 0 {
            return Err(LedgerError::UnitZero(sku.clone()));
        }
        let mut tiers = self.tiers.iter();
        tiers.try_for_each(|tier| check_price_range(sku.as_str(), tier.unit_price))?;
        if self.tiers.len() > MAX_TIERS {
            return Err(LedgerError::TooManyTiers(sku.clone()));
        }
        let Some((last, bounded)) = self.tiers.split_last() else {
            return Err(LedgerError::TiersMalformed(sku.clone()));
        };
        let mut floor = 0;
        for tier in bounded {
            match tier.up_to {
                Some(up_to) if up_to > floor => floor = up_to,
                Some(_) | None => return Err(LedgerError::TiersMalformed(sku.clone())),
            }
        }
        match last.up_to {
            None => Ok(()),
            Some(_) => Err(LedgerError::TiersMalformed(sku.clone())),
        }
    }
}
