//! One sampler serves all tenants, and a regular expression can take milliseconds a span. So each tenant has a part of its time.

use std::collections::BTreeMap;
use std::time::Duration;

use takt_model::TenantId;
use tokio::time::Instant;

/// A tenant's conditions may take so long a span, and beyond that one part in so many of the time, of which so much can be saved up.
const PER_SPAN: Duration = Duration::from_micros(20);
const ONE_IN: u32 = 10;
const SAVED: Duration = Duration::from_secs(2);
/// A process that was paused is nobody's debt for long.
const LONGEST_DEBT: Duration = Duration::from_secs(120);

/// Of each tenant who has spent some, when it will have all of it again.
#[derive(Debug, Default)]
pub(super) struct Allowances(BTreeMap<TenantId, Instant>);

impl Allowances {
    /// Runs `work` on so many spans. It is given a function that says whether there is time left.
    pub(super) fn spend<T>(
        &mut self,
        tenant: &TenantId,
        spans: u32,
        work: impl FnOnce(&dyn Fn() -> bool) -> T,
    ) -> T {
        let (began, free) = (Instant::now(), PER_SPAN * spans);
        let owed = self
            .0
            .remove(tenant)
            .map_or(Duration::ZERO, |whole| whole - began);
        let until = began
            + SAVED
                .checked_sub(owed / ONE_IN)
                .map_or(Duration::ZERO, |left| left + free);
        let done = work(&|| Instant::now() < until);
        let owed = owed + began.elapsed().saturating_sub(free) * ONE_IN;
        if !owed.is_zero() {
            self.0
                .insert(tenant.clone(), Instant::now() + owed.min(LONGEST_DEBT));
        }
        done
    }
}
