//! Describes prices and billing terms.

use takt_model::TenantId;

use super::{Money, format_thousands, format_time};
use crate::ledger::rate_card::{Price, RateCardPrices};
use crate::ledger::{BillingPeriod, BillingTerms, Currency, Sku};

pub(crate) fn describe_prices(currency: Currency, list: &RateCardPrices) -> String {
    let prices = list.prices.iter();
    let prices = prices.map(|(sku, price)| describe_price(currency, sku, price));
    let minimum = format!("the minimum is {}", Money(currency, list.minimum));
    Vec::from_iter(prices.chain([minimum])).join("; ")
}

fn describe_price(currency: Currency, sku: &Sku, price: &Price) -> String {
    let tiers = price.tiers.iter().map(|tier| {
        let amount = Money(currency, tier.unit_price);
        match tier.up_to {
            Some(limit) => format!("{amount} up to {}", format_thousands(limit)),
            None => amount.to_string(),
        }
    });
    let tiers = Vec::from_iter(tiers).join(", then ");
    let (unit, dimension) = (format_thousands(price.unit), &price.dimension);
    let included = match price.included {
        0 => String::new(),
        included => format!(", with {} included", format_thousands(included)),
    };
    format!("{sku} costs {tiers} per {unit} {dimension}{included}")
}

pub(crate) fn describe_terms(
    tenant: &TenantId,
    from: BillingPeriod,
    terms: &BillingTerms,
) -> String {
    let (card, tax) = (&terms.card, describe_tax(terms.tax_ppm));
    let start = terms.since.map_or_else(|| from.to_string(), format_time);
    match terms.until.map(format_time) {
        Some(end) => format!(
            "Billing of {tenant} ends on {end}; its terms starting {start} use rate card {card}{tax}"
        ),
        None => format!("{tenant} is billed with rate card {card} starting {start}{tax}"),
    }
}

fn describe_tax(ppm: u32) -> String {
    let tax = takt_policy::sampling::Fraction::from_billionths(ppm.saturating_mul(1000))
        .filter(|_| ppm > 0);
    tax.map(|tax| format!(", with {tax} tax"))
        .unwrap_or_default()
}
