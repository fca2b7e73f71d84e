//! Monthly budgets, and forecasts of a month's usage and cost from the usage so far.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use takt_model::{Limits, TenantId, TimeRange, UnixNano};

use super::invoice::{LineItem, compute_bill};
use super::{BillingPeriod, Currency, Dimension, EffectiveDate, Ledger, TenantLedger};

/// Time from the start of a month, or of a new customer's service, until forecasts are available. Earlier usage says
/// too little about the whole month.
pub const FORECAST_AFTER: Duration = Duration::from_hours(72);

/// Name of the usage dimension that counts received bytes. A monthly budget in bytes limits this usage.
pub const RECEIVED_BYTES: &str = "received_bytes";

/// Name of the usage dimension for the bytes that are kept after sampling.
const KEPT_BYTES: &str = "kept_bytes";

/// The quantity that a budget applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BudgetKind {
    ReceivedBytes,
    /// Cost of usage before credits and tax, in millionths of a unit of this currency.
    Amount(Currency),
}

/// A tenant's budget for the current month, and how much of it is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MonthlyBudget {
    pub kind: BudgetKind,
    pub budget: u64,
    pub used: u64,
    /// Forecast of `used` at the end of the month. `None` during the month's first three days.
    pub forecast: Option<u64>,
}

/// Returns the monthly budgets, in bytes and in money, that `limits` sets for a tenant, with the usage so far. The
/// budget in money is omitted if no bill can be computed, for example because the tenant has no billing terms.
#[must_use]
pub fn monthly_budgets(
    ledger: &Ledger,
    tenant: &TenantId,
    limits: &Limits,
    now: UnixNano,
) -> Vec<MonthlyBudget> {
    let (bytes, amount) = (limits.budget_bytes.0, limits.budget_amount);
    if bytes == 0 && amount == 0 {
        return Vec::new();
    }
    let period = BillingPeriod::containing(now);
    let at_end = extrapolate_to_month_end(ledger, tenant, period, now);
    let mut budgets = Vec::new();
    if bytes > 0 {
        let received = |ledger: &Ledger| received_bytes(ledger.tenant_ledger(tenant), period);
        budgets.push(MonthlyBudget {
            kind: BudgetKind::ReceivedBytes,
            budget: bytes,
            used: received(ledger),
            forecast: at_end.as_ref().map(received),
        });
    }
    if amount > 0
        && let Some((currency, used)) = cost_before_credits(ledger, tenant, period)
    {
        let forecast = at_end.and_then(|ledger| cost_before_credits(&ledger, tenant, period));
        budgets.push(MonthlyBudget {
            kind: BudgetKind::Amount(currency),
            budget: amount,
            used,
            forecast: forecast.map(|(_, amount)| amount),
        });
    }
    budgets
}

/// Returns whether the tenant has a rate card for the current month, without which a cost budget has no effect.
#[must_use]
pub fn has_prices(ledger: &Ledger, tenant: &TenantId, now: UnixNano) -> bool {
    let period = BillingPeriod::containing(now);
    ledger.tenant_ledger(tenant).terms(period).is_some()
}

/// Forecasts the cost of the current month's usage, in millionths of a currency unit. Returns `None` during the
/// month's first three days, or if no bill can be computed.
#[must_use]
pub fn forecast_cost(ledger: &Ledger, tenant: &TenantId, now: UnixNano) -> Option<u64> {
    let period = BillingPeriod::containing(now);
    let (_, amount) = cost_before_credits(
        &extrapolate_to_month_end(ledger, tenant, period, now)?,
        tenant,
        period,
    )?;
    Some(amount)
}

/// Returns a copy of the ledger in which the tenant's usage in `period` is `usage`, for pricing hypothetical usage.
/// The copy charges all of that usage at the prices from the start of the period.
#[must_use]
pub fn ledger_with_replaced_usage(
    ledger: &Ledger,
    tenant: &TenantId,
    period: BillingPeriod,
    usage: BTreeMap<Dimension, u64>,
) -> Ledger {
    let mut book = TenantLedger::clone(ledger.tenant_ledger(tenant));
    book.usage.insert(period, Arc::new(usage));
    book.timelines.clear();
    book.repriced.clear();
    book.attributed.clear();
    let mut ledger = ledger.clone();
    ledger.books.insert(tenant.clone(), Arc::new(book));
    ledger
}

/// Returns how many bytes of kept (sampled) spans the tenant can pay for with `amount` millionths of a currency unit.
/// Assumes the most expensive price tier, so that the real cost is not higher. Returns `None` if kept bytes are free
/// or have no price.
pub(crate) fn affordable_kept_bytes(
    ledger: &Ledger,
    tenant: &TenantId,
    now: UnixNano,
    amount: u64,
) -> Option<u64> {
    const EXBIBYTE: u128 = 1 << 60;
    let (_, terms) = ledger
        .tenant_ledger(tenant)
        .terms(BillingPeriod::containing(now))?;
    let (_, list) = ledger
        .cards
        .get(&terms.card)?
        .lists
        .range(..=EffectiveDate::containing(now))
        .next_back()?;
    let listed = list
        .prices
        .iter()
        .filter(|(sku, _)| !terms.overrides.contains_key(sku));
    let prices = listed
        .chain(&terms.overrides)
        .filter(|(_, price)| price.dimension.as_str() == KEPT_BYTES);
    let of_exbibyte = prices.filter_map(|(_, price)| {
        let dearest = price.tiers.iter().map(|tier| tier.unit_price).max()?;
        (u128::try_from(dearest).ok()? * EXBIBYTE).checked_div(price.unit.into())
    });
    let bytes =
        (u128::from(amount) * EXBIBYTE).checked_div(of_exbibyte.fold(0, u128::saturating_add))?;
    Some(u64::try_from(bytes).unwrap_or(u64::MAX))
}

/// Returns a copy of the ledger in which the tenant's usage continues at its average rate until the end of the month.
/// Returns `None` during the first three days of the month or of the service.
fn extrapolate_to_month_end(
    ledger: &Ledger,
    tenant: &TenantId,
    period: BillingPeriod,
    now: UnixNano,
) -> Option<Ledger> {
    let mut book = TenantLedger::clone(ledger.tenant_ledger(tenant));

    // The days before a customer's start say nothing about its rate of usage.
    let service_start = book.service_periods(period).first().map(|it| it.time.start);
    let start = service_start.filter(|start| *start <= now);
    let start = start.unwrap_or_else(|| period.start());
    let passed = now.since(start);
    if passed < FORECAST_AFTER {
        return None;
    }

    let remaining = period.end().since(now);
    let rest_of_month = TimeRange {
        start: now,
        end: UnixNano(period.end().0 - 1),
    };
    if let Some(usage) = book.usage.get_mut(&period) {
        for (dimension, total) in Arc::make_mut(usage) {
            let key = (period, dimension.clone());
            let timeline = Arc::make_mut(book.timelines.entry(key).or_default());
            let so_far = total.saturating_sub(timeline.quantity_during(UnixNano::MIN..start));

            let expected = u128::from(so_far) * remaining.as_nanos() / passed.as_nanos();
            let expected = u64::try_from(expected).unwrap_or(u64::MAX);
            timeline.add(rest_of_month, expected);
            *total = total.saturating_add(expected);
        }
    }

    let mut ledger = ledger.clone();
    ledger.books.insert(tenant.clone(), Arc::new(book));
    Some(ledger)
}

fn received_bytes(book: &TenantLedger, period: BillingPeriod) -> u64 {
    let usage = book.usage.get(&period).into_iter();
    let mut usage = usage.flat_map(|usage| usage.iter());
    let found = usage.find(|(dimension, _)| dimension.as_str() == RECEIVED_BYTES);
    found.map_or(0, |(_, quantity)| *quantity)
}

/// Returns the cost of a period's usage, including minimum charges but before credits and tax. Returns `None` if no
/// bill can be computed.
#[must_use]
pub fn cost_before_credits(
    ledger: &Ledger,
    tenant: &TenantId,
    period: BillingPeriod,
) -> Option<(Currency, u64)> {
    let bill = compute_bill(ledger, tenant, period, None).ok()?;
    let lines = bill.lines.iter().map(|line| match line {
        LineItem::Usage { amount, .. } | LineItem::Minimum { amount } => *amount,
        // Buying a commitment is not usage. The usage that it pays for is counted above.
        LineItem::Purchase { .. }
        | LineItem::Credit { .. }
        | LineItem::Commitment { .. }
        | LineItem::Tax { .. } => 0,
    });
    Some((
        bill.currency,
        u64::try_from(lines.sum::<i64>()).unwrap_or(0),
    ))
}
