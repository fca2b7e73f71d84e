//! Budgets in money. Samplers know no prices, so such a budget is kept as one in bytes a second, too.

use takt_model::{TenantId, UnixNano};

use super::check::fields::MAX_PER_SECOND;
use super::decide::changed;
use super::{Event, Rejection, Set, Spec};
use crate::ledger::Ledger;
use crate::ledger::budget::kept_bytes_for;

/// The longest month, so that the budget holds in each.
const MONTH_SECONDS: u64 = 31 * 24 * 3600;

/// The prices that a tenant has at a time.
#[derive(Debug, Clone, Copy)]
pub(super) struct Prices<'a> {
    pub(super) ledger: &'a Ledger,
    pub(super) tenant: &'a TenantId,
    pub(super) at: UnixNano,
}

impl Prices<'_> {
    /// A policy with the bytes that its money buys, if it has any.
    pub(super) fn apply(self, spec: &Spec) -> Result<Spec, Rejection> {
        let mut spec = spec.clone();
        if let Some(amount) = spec.max_amount_per_month {
            let bytes = kept_bytes_for(self.ledger, self.tenant, self.at, amount);
            let bytes =
                bytes.ok_or_else(|| Rejection::NoPrice(spec.name.chars().take(64).collect()))?;
            spec.max_bytes_per_second = Some((bytes / MONTH_SECONDS).clamp(1, MAX_PER_SECOND));
        }
        Ok(spec)
    }

    /// What other prices change in a set. Where there is no price any more, the bytes stay.
    pub(super) fn changes(self, set: &Set) -> impl Iterator<Item = Event> {
        set.policies.iter().filter_map(move |(id, policy)| {
            policy.spec.max_amount_per_month?;
            changed(self.tenant, *id, policy, &self.apply(&policy.spec).ok()?)
        })
    }
}
