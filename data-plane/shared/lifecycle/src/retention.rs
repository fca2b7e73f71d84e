//! Decides which derived data has expired.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use takt_follower::{TenantState, View};
use takt_model::{Limits, TenantId, UnixNano};
use takt_store::Store;
use takt_store::catalogue::ClockGaps;

/// A tenant with a shorter retention is part of every sweep, and not only of the full ones.
const SHORT_RETENTION: Duration = Duration::from_hours(24);

/// One pass of retention over all holders.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Sweep {
    /// The current time, which the planner has compared with other clocks. It is 0 while they
    /// differ, so that nothing expires.
    pub now: UnixNano,
    /// The periods that retention does not count.
    pub gaps: ClockGaps,
    /// Whether the sweep covers all tenants, or only those with a short retention.
    pub is_full: bool,
}

impl Sweep {
    /// Whether a sweep that is not full covers any tenant.
    #[must_use]
    pub fn has_short_retention(view: &View) -> bool {
        is_short(&view.defaults) || view.tenants.values().any(|it| is_short(&it.limits))
    }
}

fn is_short(limits: &Limits) -> bool {
    !limits.block_retention.is_zero() && limits.block_retention < SHORT_RETENTION
}

/// The retention of all tenants during one [`Sweep`]. Cheap to clone.
#[derive(Clone, derive_more::Debug)]
#[debug("Retention({sweep:?})")]
pub struct Retention {
    sweep: Arc<Sweep>,
    view: Arc<View>,
    is_planner_of: Arc<dyn Fn(&TenantId) -> bool + Send + Sync>,
}

impl Retention {
    #[must_use]
    pub fn new(sweep: Sweep, view: Arc<View>) -> Self {
        Self {
            sweep: Arc::new(sweep),
            view,
            is_planner_of: Arc::new(|_| true),
        }
    }

    /// Limits the tenants that are [due](Self::is_due) to those of this process.
    #[must_use]
    pub fn with_tenant_filter(
        mut self,
        is_planner_of: impl Fn(&TenantId) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.is_planner_of = Arc::new(is_planner_of);
        self
    }

    #[must_use]
    pub fn sweep(&self) -> &Sweep {
        &self.sweep
    }

    #[must_use]
    pub fn limits(&self, tenant: &TenantId) -> &Limits {
        self.view.limits(tenant)
    }

    #[must_use]
    pub fn is_deleted(&self, tenant: &TenantId) -> bool {
        is_deleted(&self.view, tenant)
    }

    /// Whether the names, messages and values that a tenant had at `time` must be removed.
    #[must_use]
    pub fn has_expired(&self, tenant: &TenantId, time: UnixNano) -> bool {
        self.is_deleted(tenant) || self.has_outlived(self.limits(tenant), time)
    }

    /// Whether `time` is before the shortest retention of all tenants.
    #[must_use]
    pub fn has_expired_for_any_tenant(&self, time: UnixNano) -> bool {
        let mut tenants = self.view.tenants.values();
        self.has_outlived(&self.view.defaults, time)
            || tenants.any(|it| self.has_outlived(&it.limits, time))
    }

    fn has_outlived(&self, limits: &Limits, time: UnixNano) -> bool {
        let period = limits.block_retention;
        !period.is_zero() && self.is_older_than(period, time)
    }

    /// Whether this process must check a tenant's objects in this sweep.
    #[must_use]
    pub fn is_due(&self, tenant: &TenantId) -> bool {
        (self.is_planner_of)(tenant) && (self.sweep.is_full || is_short(self.limits(tenant)))
    }

    /// Whether `period` has passed since `time`.
    #[must_use]
    pub fn is_older_than(&self, period: Duration, time: UnixNano) -> bool {
        time.plus(period) <= self.sweep.gaps.subtract(time, self.sweep.now)
    }

    /// Returns the tenants with objects in `store` that this process must check in this sweep.
    /// Deletes the objects of deleted tenants, which a process can have written after the purge.
    ///
    /// # Errors
    /// Fails if the store cannot be listed or changed.
    pub async fn list_due_tenants(
        &self,
        store: &Store,
    ) -> Result<Vec<TenantId>, takt_store::Error> {
        let mut tenants = store.list_tenants().await?;
        tenants.retain(|tenant| (self.is_planner_of)(tenant));

        let mut due = Vec::new();
        for tenant in tenants {
            if self.is_deleted(&tenant) {
                store.delete_tenant(&tenant).await?;
            } else if self.is_due(&tenant) {
                due.push(tenant);
            }
        }
        Ok(due)
    }
}

pub(crate) fn is_deleted(view: &View, tenant: &TenantId) -> bool {
    let state = view.tenants.get(tenant).map(|it| it.state);
    state == Some(TenantState::Deleted)
}
