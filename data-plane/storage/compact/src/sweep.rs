//! Applies retention to the data that is derived from spans (ADR 153).

use std::time::Duration;

use takt_lifecycle::{Retention, Sweep};
use takt_model::UnixNano;
use tokio::time::{Instant, sleep};

use crate::CompactorContext;

/// Maximum time until the first sweep, and between two sweeps of a tenant with a short retention.
const MAX_PAUSE: Duration = Duration::from_mins(5);
/// How often all tenants are swept, which takes a few requests for each.
const FULL_SWEEP_EVERY: Duration = Duration::from_hours(1);

/// Never returns. A failure is logged, and retried in the next sweep.
pub(crate) async fn run_sweeps(parts: CompactorContext) {
    let mut full_sweep_due = Instant::now() + MAX_PAUSE;
    loop {
        sleep(parts.settings.busy_interval.min(MAX_PAUSE)).await;
        let is_full = full_sweep_due <= Instant::now();
        let is_due = is_full || Sweep::has_short_retention(&parts.view.load());
        if !is_due || parts.catalogue.store().ensure_may_delete_blocks().is_err() {
            continue;
        }

        if is_full {
            full_sweep_due = Instant::now() + FULL_SWEEP_EVERY;
        }
        if let Err(error) = Box::pin(parts.sweep(is_full)).await {
            tracing::warn!(%error, "cannot apply retention to the data that is derived from spans; retrying later");
        }
    }
}

impl CompactorContext {
    pub(crate) async fn sweep(&self, is_full: bool) -> Result<(), takt_lifecycle::HolderError> {
        let mut sweep = Sweep {
            now: UnixNano::MIN,
            is_full,
            ..Sweep::default()
        };
        if let Some(now) = self.now_unless_clock_skewed().await? {
            sweep.now = now;
            sweep.gaps = self.clock_gaps(now).await?;
        }

        let parts = self.clone();
        let retention = Retention::new(sweep, self.view.load())
            .with_tenant_filter(move |tenant| parts.is_planner_of(tenant));
        Ok(Box::pin(self.holders.expire(&retention)).await?)
    }
}
