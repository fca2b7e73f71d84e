//! Converts the bytes that a remedy removes into a monthly saving at the tenant's prices.

use std::collections::BTreeMap;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::State;
use takt_domain::ledger::budget::{cost_before_credits, ledger_with_replaced_usage};
use takt_domain::ledger::{BillingPeriod, Currency, Dimension};
use takt_domain::policies::Spec;
use takt_model::TenantId;
use takt_policy::recommendation::KeptBytes;
use takt_policy::support::affects_tail_sampling;
use tonic::Status;

use super::{CurrentVolume, volume_reader};
use crate::call::AdminCallContext;

const MONTH_SECONDS: f64 = 30.0 * 86_400.0;

/// The bytes per second that a remedy removes.
#[derive(Debug, Clone, Copy)]
pub(super) struct RemovedBytes {
    pub(super) received: f64,
    pub(super) kept: f64,
}

/// Estimates the savings of one tenant's remedies.
pub(super) struct SavingEstimator<'a> {
    pub(super) call: &'a AdminCallContext,
    pub(super) state: &'a State,
    pub(super) tenant: &'a TenantId,
    pub(super) volume: CurrentVolume,
    /// The fraction of the received bytes that the tenant's policies keep.
    kept_fraction: f64,
}

impl<'a> SavingEstimator<'a> {
    pub(super) fn new(
        call: &'a AdminCallContext,
        state: &'a State,
        tenant: &'a TenantId,
        volume: CurrentVolume,
    ) -> Self {
        Self {
            call,
            state,
            tenant,
            volume,
            kept_fraction: 1.0,
        }
    }

    pub(super) fn policies(&self) -> Vec<Spec> {
        let set = self.state.policies.for_tenant(self.tenant).into_iter();
        set.flat_map(|set| set.specs().cloned()).collect()
    }

    /// Runs a backtest of the tenant's policies and of the `proposed` sets. The results for the
    /// tenant's policies come first.
    pub(super) async fn backtest(
        &mut self,
        proposed: Vec<Vec<Spec>>,
        attribute: Option<String>,
    ) -> Result<KeptBytes, Status> {
        let mut sets = [vec![self.policies()], proposed].concat();
        for set in &mut sets {
            set.retain(affects_tail_sampling);
        }
        let reader = volume_reader(self.call)?;
        let caller = self.call.read_caller();
        let kept = reader.backtest(caller, self.tenant, self.volume.range, sets, attribute);
        let kept = kept.await?;

        self.kept_fraction = kept.by_set[0];
        self.volume.missing.extend(kept.missing.iter().cloned());
        Ok(kept)
    }

    /// Takes the fraction of kept bytes from this month's usage, instead of from a backtest.
    pub(super) fn assume_billed_kept_fraction(&mut self) -> f64 {
        let received = self.usage_this_month("received_bytes");
        if received > 0.0 {
            self.kept_fraction = (self.usage_this_month("kept_bytes") / received).min(1.0);
        }
        self.kept_fraction
    }

    pub(super) fn saving(&self, removed: RemovedBytes) -> wire::RemedySaving {
        let kept_now = self.volume.bytes_per_second * self.kept_fraction;
        let share = match kept_now > 0.0 {
            true => (removed.kept / kept_now).min(1.0),
            false => 0.0,
        };
        let mut saving = wire::RemedySaving {
            received_bytes: monthly(removed.received),
            kept_bytes: monthly(removed.kept),
            share,
            ..wire::RemedySaving::default()
        };

        let Some((currency, cost)) = self.monthly_cost(0.0, 0.0) else {
            "The tenant has no rate card.".clone_into(&mut saving.zero_reason);
            return saving;
        };
        let saved = |received, kept_share| {
            let reduced = self.monthly_cost(received, kept_share);
            cost.saturating_sub(reduced.map_or(cost, |(_, cost)| cost))
        };
        saving.currency = currency.to_string();
        saving.amount = saved(removed.received, share).cast_signed();

        if saving.amount == 0 {
            let reason = if saving.received_bytes == 0 && saving.kept_bytes == 0 {
                "This would remove no bytes at present."
            } else if saved(self.volume.bytes_per_second, 1.0) == 0 {
                "The tenant's bill does not depend on its bytes: they have no price, or are within its minimum or free allowance."
            } else if saved(0.0, 1.0) == 0 && removed.received == 0.0 {
                "The rate card charges for received bytes, which sampling does not reduce. Remove attributes, or sample before sending."
            } else {
                "The saving is too small to change the bill."
            };
            reason.clone_into(&mut saving.zero_reason);
        }
        saving
    }

    /// Returns the cost of 30 days at the current volume, without `removed_received` bytes per second
    /// and without the fraction `removed_kept` of the kept bytes.
    fn monthly_cost(&self, removed_received: f64, removed_kept: f64) -> Option<(Currency, u64)> {
        let volume = &self.volume;
        let now = self.call.now();
        let this_month = BillingPeriod::containing(now);
        let created_at = self.state.tenants.get(self.tenant).map(|it| it.created_at);
        let billed_since = this_month.start().max(created_at.unwrap_or_default());
        let seconds_so_far = now.since(billed_since).as_secs_f64().max(3600.0);
        let rate_so_far = |dimension| self.usage_this_month(dimension) / seconds_so_far;

        let remaining = 1.0 - removed_kept;
        let kept = volume.bytes_per_second * self.kept_fraction;
        let rates = [
            ("received_bytes", volume.bytes_per_second - removed_received),
            ("received_spans", volume.spans_per_second),
            ("kept_bytes", kept * remaining),
            (
                "stored_byte_hours",
                rate_so_far("stored_byte_hours") * remaining,
            ),
        ];
        let mut usage = BTreeMap::new();
        for (dimension, _) in self.book_usage() {
            usage.insert(dimension.clone(), monthly(rate_so_far(dimension.as_str())));
        }
        for (dimension, rate) in rates {
            usage.insert(Dimension::new(dimension).ok()?, monthly(rate));
        }

        // The next month has the newest prices throughout, and is not prorated.
        let month = this_month.next();
        let ledger = ledger_with_replaced_usage(&self.state.ledger, self.tenant, month, usage);
        cost_before_credits(&ledger, self.tenant, month)
    }

    fn book_usage(&self) -> impl Iterator<Item = (&Dimension, &u64)> {
        let book = self.state.ledger.tenant_ledger(self.tenant);
        let usage = book.usage.get(&BillingPeriod::containing(self.call.now()));
        usage.into_iter().flat_map(|usage| usage.iter())
    }

    fn usage_this_month(&self, dimension: &str) -> f64 {
        let found = self.book_usage().find(|(it, _)| it.as_str() == dimension);
        found.map_or(0.0, |(_, quantity)| *quantity as f64)
    }
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a negative estimate becomes zero"
)]
fn monthly(per_second: f64) -> u64 {
    (per_second * MONTH_SECONDS).round() as u64
}
