//! Retention for the traces that sampling dropped. Their blocks last `sampling.dropped_retention`,
//! or `compaction.block_retention` if that is shorter.
//!
//! The periodic verification skips the blocks and partitions of dropped traces.

use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, stream};
use takt_follower::TenantState;
use takt_lifecycle::Sweep;
use takt_model::{BlockId, Limits, TenantId, UnixNano};
use takt_store::catalogue::CommitError;
use takt_store::{BlockDisposal, Catalogue, TenantBlocks};
use tokio::time::{Instant, sleep};

use crate::CompactorContext;
use crate::index::{IndexStep, plan_partition_removal, remove_partitions};
use crate::plan::{MergePolicy, retention_start};
use crate::planner::TENANTS_AT_ONCE;

/// How often the blocks of dropped traces are checked for expiry.
const SWEEP_EVERY: Duration = Duration::from_secs(300);
/// A merged block expires with its newest span, so it covers at most this part of the retention.
const WINDOWS_PER_RETENTION: u32 = 24;

/// The storage for traces that sampling dropped, which is separate from that of kept traces.
#[derive(Debug, Clone)]
pub struct DroppedTraceStore {
    pub catalogue: Catalogue,
}

fn retention_of(limits: &Limits) -> Duration {
    match limits.block_retention.is_zero() {
        true => limits.dropped_retention,
        false => limits.dropped_retention.min(limits.block_retention),
    }
}

impl CompactorContext {
    /// Returns a context that works on the store of dropped traces, or `None` if dropped traces are not stored.
    pub(crate) fn for_dropped_traces(&self) -> Option<Self> {
        Some(Self {
            catalogue: self.dropped.as_ref()?.catalogue.clone(),
            dropped: None,
            ..self.clone()
        })
    }

    /// Returns the merge policy for dropped traces. They are rarely read and soon expire, so they
    /// are merged only to keep a large tenant's catalogue short.
    pub(crate) fn dropped_trace_merge_policy(&self, tenant: &TenantId) -> MergePolicy {
        let kept = self.merge_policy(tenant);
        let max_window = retention_of(self.view.load().limits(tenant)) / WINDOWS_PER_RETENTION;
        let window = kept.window.map(|window| window.min(max_window));
        MergePolicy {
            window: window.filter(|window| !window.is_zero()),
            is_native: true,
            merges_only_full_blocks: true,
            ..kept
        }
    }
}

impl DroppedTraceStore {
    /// Periodically deletes the expired blocks of dropped traces. A failed deletion is logged and retried in the next cycle.
    pub(crate) async fn run_retention(self, parts: CompactorContext) {
        let mut swept_at = Instant::now();
        loop {
            sleep(parts.settings.busy_interval.min(SWEEP_EVERY)).await;
            let is_due =
                swept_at.elapsed() >= SWEEP_EVERY || Sweep::has_short_retention(&parts.view.load());
            if !is_due || self.catalogue.store().ensure_may_delete_blocks().is_err() {
                continue;
            }
            swept_at = Instant::now();
            if let Err(error) = self.clean_up_own_tenants(&parts).await {
                tracing::warn!(%error, "cannot list the tenants that have dropped traces; retrying");
            }
        }
    }

    /// Cleans up each tenant whose planner is this process, and logs those that fail.
    pub(crate) async fn clean_up_own_tenants(
        &self,
        parts: &CompactorContext,
    ) -> Result<(), takt_store::Error> {
        let mut cleanups = Vec::new();
        for tenant in parts.list_own_tenants(self.catalogue.store()).await? {
            let cleanup = async move {
                if let Err(error) = Box::pin(self.clean_up_tenant(&tenant, parts)).await {
                    tracing::warn!(%tenant, %error, "cannot delete expired blocks of dropped traces; these blocks stay in the object store longer than the retention period");
                }
            };
            cleanups.push(cleanup.boxed());
        }

        let cleanups = stream::iter(cleanups).buffer_unordered(TENANTS_AT_ONCE);
        cleanups.collect::<()>().await;
        Ok(())
    }

    /// Removes a tenant's expired blocks and empty partitions, and deletes their objects. It does not need the control plane.
    pub(crate) async fn clean_up_tenant(
        &self,
        tenant: &TenantId,
        parts: &CompactorContext,
    ) -> Result<(), takt_store::Error> {
        let catalogue = &self.catalogue;
        let state = parts.view.load().tenants.get(tenant).map(|it| it.state);
        if state == Some(TenantState::Deleted) {
            // An index job or a block builder may have written objects after the purge.
            catalogue.evict_tenant(tenant);
            return catalogue.store().delete_tenant(tenant).await;
        }
        let blocks = catalogue.refresh(tenant).await?;
        let has_expired = self.remove_expired_blocks(tenant, &blocks, parts).await?;
        // Queries and index jobs would report a partition or block as damaged if it were deleted while they still read it.
        if has_expired && blocks.partitions.all().is_empty() {
            catalogue.clean_up(tenant, Duration::ZERO).await?;
        } else if has_expired || catalogue.needs_cleanup(tenant) {
            catalogue.clean_up(tenant, parts.settings.grace).await?;
        }
        // Remove empty partitions last, so that a failure here does not keep expired traces in the store.
        if let Some(IndexStep::Remove(unused)) = plan_partition_removal(&blocks) {
            remove_partitions(catalogue, tenant, unused).await?;
        }
        Ok(())
    }

    /// Removes the blocks that are past their retention. Returns false if there are none.
    async fn remove_expired_blocks(
        &self,
        tenant: &TenantId,
        blocks: &TenantBlocks,
        parts: &CompactorContext,
    ) -> Result<bool, takt_store::Error> {
        let keep = retention_of(parts.view.load().limits(tenant));
        let now = parts.clock.now();
        let gaps = parts.clock_gaps(now).await?;
        let is_over = |from: UnixNano| from.plus(keep) <= gaps.subtract(from, now);
        let metas = blocks
            .metas
            .iter()
            .filter(|meta| is_over(retention_start(meta)));
        let unreadable = blocks
            .unreadable
            .iter()
            .filter(|known| is_over(known.created_at));
        let unreadable = unreadable.map(|known| known.block);
        let gone: Vec<BlockId> = metas.map(|meta| meta.block).chain(unreadable).collect();
        if gone.is_empty()
            || parts
                .now_unless_clock_skewed()
                .await?
                .is_none_or(|time| time < now)
        {
            return Ok(false);
        }
        let removed = self
            .catalogue
            .commit(tenant, Vec::new(), gone, BlockDisposal::Delete)
            .await;
        removed
            .or_else(CommitError::ignore_if_already_removed)
            .map(|()| true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, YEAR};

    #[tokio::test]
    async fn dropped_traces_do_not_outlive_the_retention_of_kept_ones() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let dropped = DroppedTraceStore {
            catalogue: fixture.parts.catalogue.clone(),
        };
        fixture.clock.advance(Duration::from_mins(5));

        for (minutes, remaining) in [(0, 1), (1, 0)] {
            let mut view = takt_follower::View::default();
            std::sync::Arc::make_mut(&mut view.defaults).block_retention =
                Duration::from_mins(minutes);
            fixture.parts.view.publish(view);
            let cleaned = dropped.clean_up_tenant(&fixture.tenant, &fixture.parts);
            Box::pin(cleaned).await.unwrap();
            assert_eq!(fixture.blocks().await.metas.len(), remaining);
        }
    }

    #[tokio::test]
    async fn a_clock_that_is_ahead_deletes_no_dropped_traces() {
        let fixture = Fixture::new(Duration::ZERO).await;
        let dropped = DroppedTraceStore {
            catalogue: fixture.parts.catalogue.clone(),
        };
        fixture.clock.advance(YEAR);
        let cleaned = dropped.clean_up_tenant(&fixture.tenant, &fixture.parts);
        Box::pin(cleaned).await.unwrap();
        assert_eq!(fixture.blocks().await.metas.len(), 1);
    }
}
