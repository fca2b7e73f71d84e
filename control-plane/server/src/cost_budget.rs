//! Finds the cost budgets that have no effect, because their tenant has no prices.
//!
//! Takt accepts such a budget, because tools such as Terraform may set it before the billing terms.

use takt_domain::ledger::budget::has_prices;
use takt_domain::{OverrideLayer, State, TenantStatus};
use takt_model::{TenantId, UnixNano};

pub(crate) const COST_BUDGET: &str = "budget.amount";
pub(crate) const ADVICE: &str = "`budget.amount` needs prices. Set billing terms with a rate card, or use `budget.received_bytes`.";

/// Returns a warning if `layer` sets a cost budget that has no effect for a tenant.
pub(crate) fn missing_prices_warning(
    state: &State,
    layer: &OverrideLayer,
    now: UnixNano,
) -> Option<String> {
    let amount = state.overrides.get(layer)?.fields.get(COST_BUDGET)?;
    if amount == "0" {
        return None;
    }

    let lacks_prices = |tenant: &TenantId| !has_prices(&state.ledger, tenant, now);
    if let Some(tenant) = layer.tenant() {
        return lacks_prices(tenant)
            .then(|| format!("The cost budget of {tenant} has no effect. {ADVICE}"));
    }

    let tenants = state.tenants.iter();
    let active = tenants.filter(|(_, it)| matches!(it.status, TenantStatus::Active));
    let count = active.filter(|(id, _)| lacks_prices(id)).count();
    (count > 0)
        .then(|| format!("The cost budget has no effect for {count} of the tenants. {ADVICE}"))
}
