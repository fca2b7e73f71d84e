//! Computes the cost of a quantity of usage.
//!
//! All arithmetic uses 128-bit integers. The cost of a SKU is computed exactly, and then rounded half up to the
//! currency's minor unit, such as a cent. It is rounded once for each price that is in effect during the period. The
//! amounts of a price's tiers are multiples of the minor unit too, and sum to the rounded cost.

use super::LedgerError;
use super::money::{Ratio, divide_preserving_sum};
use super::names::Sku;
use super::rate_card::{Price, TieredPricingModel};

/// The quantity and cost in one tier of a price.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TierCost {
    /// Index of the tier, starting at 0.
    pub tier: u32,
    pub quantity: u64,
    /// Price of one unit of usage, in millionths of a currency unit.
    pub unit_price: i64,
    /// Cost of the quantity in this tier, in millionths of a currency unit.
    pub amount: i64,
}

/// The part of a month's usage that is charged at one price, given as running totals. `from` is the month's usage
/// when the price starts, and `to` when it ends. Price tiers and free quantities count from the start of the month,
/// so the difference alone would not be enough.
#[derive(Debug, Clone, Copy)]
pub struct CumulativeUsageRange {
    /// Usage earlier in the period, at other prices.
    pub from: u64,
    pub to: u64,
    /// Total usage of the period.
    pub all: u64,
}

/// Treats a month's total usage as one range, for a month in which the price did not change.
impl From<u64> for CumulativeUsageRange {
    fn from(all: u64) -> Self {
        Self {
            from: 0,
            to: all,
            all,
        }
    }
}

/// Returns the cost of the usage `used` in each tier of `price`. Costs are rounded to multiples of `smallest`, such as
/// a cent. The price's free quantity is scaled by `share`, the fraction of the month in which the tenant was a
/// customer.
///
/// # Errors
/// Fails if the cost overflows 64 bits.
pub fn compute_tier_costs(
    sku: &Sku,
    price: &Price,
    used: impl Into<CumulativeUsageRange>,
    share: Ratio,
    smallest: i64,
) -> Result<Vec<TierCost>, LedgerError> {
    let (used, included) = (used.into(), share.scale_quantity(price.included));
    let billable = CumulativeUsageRange {
        from: used.from.saturating_sub(included),
        to: used.to.saturating_sub(included),
        all: used.all.saturating_sub(included),
    };
    let mut parts = match price.scheme {
        TieredPricingModel::Graduated => split_into_graduated_tiers(price, billable),
        TieredPricingModel::Volume => select_volume_tier(price, billable),
    };
    // No price is negative.
    let smallest = u128::from(smallest.unsigned_abs());
    let exact = parts
        .iter()
        .map(|part| u128::from(part.quantity) * u128::from(part.unit_price.unsigned_abs()));
    let whole = divide_preserving_sum(
        &exact.collect::<Vec<_>>(),
        u128::from(price.unit) * smallest,
    );
    let too_large = || LedgerError::AmountTooLarge(sku.to_string());
    i64::try_from(whole.iter().sum::<u128>() * smallest).map_err(|_| too_large())?;
    for (part, count) in parts.iter_mut().zip(whole) {
        part.amount = i64::try_from(count * smallest).map_err(|_| too_large())?;
    }
    Ok(parts)
}

/// Adds the usage that the price's free quantity covers to `parts`, as a first part with a price of 0. `used` and
/// `share` are the arguments with which [`compute_tier_costs`] returned `parts`.
pub(super) fn add_free_usage(
    parts: &mut Vec<TierCost>,
    price: &Price,
    used: CumulativeUsageRange,
    share: Ratio,
) {
    let included = share.scale_quantity(price.included);
    let free = used.to.min(included).saturating_sub(used.from);
    if free == 0 {
        return;
    }
    match parts.first_mut() {
        Some(first) if first.tier == 0 && first.unit_price == 0 => first.quantity += free,
        _ => parts.insert(0, unpriced_tier(0, free, 0)),
    }
}

fn unpriced_tier(tier: usize, quantity: u64, unit_price: i64) -> TierCost {
    TierCost {
        tier: u32::try_from(tier).unwrap_or(u32::MAX),
        quantity,
        unit_price,
        amount: 0,
    }
}

fn split_into_graduated_tiers(price: &Price, billable: CumulativeUsageRange) -> Vec<TierCost> {
    let mut floor = billable.from;
    let mut parts = Vec::new();
    for (index, tier) in price.tiers.iter().enumerate() {
        let ceiling = tier.up_to.unwrap_or(u64::MAX).min(billable.to);
        if ceiling > floor {
            parts.push(unpriced_tier(index, ceiling - floor, tier.unit_price));
            floor = ceiling;
        }
    }
    parts
}

fn select_volume_tier(price: &Price, billable: CumulativeUsageRange) -> Vec<TierCost> {
    let quantity = billable.to.saturating_sub(billable.from);
    if quantity == 0 {
        return Vec::new();
    }
    let mut tiers = price.tiers.iter().enumerate();
    let found = tiers.find(|(_, tier)| tier.up_to.is_none_or(|up_to| billable.all <= up_to));
    found
        .map(|(index, tier)| unpriced_tier(index, quantity, tier.unit_price))
        .into_iter()
        .collect()
}
