//! Plans the indexing of a tenant's kept and dropped traces, and updates its decision segments.

use std::sync::Arc;
use std::time::Duration;

use takt_block::BlockMeta;
use takt_follower::{ControlChannel, View};
use takt_journal::Topic;
use takt_model::TenantId;
use takt_store::TenantBlocks;
use takt_wire::takt::control::log::v1 as log;
use takt_wire::takt::control::log::v1::job_payload::Kind;

use super::{BETWEEN_TENANTS, CompactionBacklog, CompactionPlanner, PlanningError};
use crate::CompactorContext;
use crate::decision_segments::{self, TenantCatalogues, TraceSamplingOutcome};
use crate::index::{next_step, plan_rollup_rebuild, remove_partitions};
use crate::plan::{self, MergePolicy};

/// Maximum planning interval for a tenant whose unindexed traces would fill at least one stripe.
const LARGE_TENANT_CYCLE: Duration = Duration::from_secs(30);

impl<S: ControlChannel> CompactionPlanner<S> {
    /// Verifies the partitions that are suspected to be damaged, and removes those that are. Returns the updated list of blocks.
    pub(super) async fn verify_suspect_partitions(
        &self,
        parts: &CompactorContext,
        tenant: &TenantId,
        mut blocks: Arc<TenantBlocks>,
    ) -> Result<Arc<TenantBlocks>, PlanningError> {
        for suspect in parts.catalogue.suspect_partitions(tenant) {
            Box::pin(parts.tenant_compactor(tenant).verify_partition(&suspect)).await?;
            blocks = parts.catalogue.refresh(tenant).await?;
        }
        Ok(blocks)
    }

    /// Plans an index job if one is due. Returns the time until the next check.
    pub(super) async fn plan_index(
        &self,
        parts: &CompactorContext,
        tenant: &TenantId,
        blocks: &TenantBlocks,
        policy: &MergePolicy,
    ) -> Result<Duration, PlanningError> {
        let store = parts.catalogue.store();
        let unindexed = plan::unindexed_blocks(blocks, store, policy);
        let attributes = parts.tenant_compactor(tenant).rollup_attributes();
        let is_index_due = next_step(blocks, &unindexed, policy).is_some()
            || plan_rollup_rebuild(blocks, &attributes).is_some();
        if is_index_due {
            let index = Kind::Index(log::IndexJob {});
            self.submit_job(tenant, index, 3).await?;
        }
        let lacks_index = |meta: &&Arc<BlockMeta>| {
            store.may_modify(meta) && blocks.partitions.find_for_block(meta.block).is_none()
        };
        // Include the blocks that wait for a merge, because the merge indexes them.
        let waiting = Vec::from_iter(blocks.metas.iter().filter(lacks_index));
        let waiting_traces: u64 = waiting.iter().map(|meta| meta.traces).sum();
        let is_index_coming = !waiting.is_empty();
        if is_index_coming {
            self.record_work(tenant);
        }
        let again = if waiting_traces >= policy.sizes.max_stripe_traces() {
            // A query with a cold cache reads the trace filter of every unindexed block, so keep such blocks few.
            parts.settings.busy_interval.min(LARGE_TENANT_CYCLE)
        } else if is_index_due || is_index_coming {
            parts.settings.busy_interval
        } else {
            parts.settings.idle_interval
        };
        Ok(again)
    }

    /// Plans the merges and the indexing of a tenant's dropped traces, and updates its decision
    /// segments. Returns the time until the next check.
    ///
    /// `view` must be older than `kept`. Only then is a registered partition that the catalogue lacks known to have been removed.
    pub(super) async fn plan_sampled_traces(
        &self,
        tenant: &TenantId,
        view: &View,
        kept: &TenantBlocks,
        backlog: &mut CompactionBacklog,
    ) -> Result<Duration, PlanningError> {
        let Some(of_dropped) = self.parts.for_dropped_traces() else {
            return Ok(self.parts.settings.idle_interval);
        };
        let dropped = of_dropped.catalogue.refresh(tenant).await?;
        let dropped = self
            .verify_suspect_partitions(&of_dropped, tenant, dropped)
            .await?;
        let policy = self.parts.dropped_trace_merge_policy(tenant);
        // Few tenants fill a block, and checking the journals takes requests.
        if !plan::plan_merges(&dropped.metas, &policy).is_empty() {
            self.plan_merges(tenant, Topic::DROPPED, &dropped, &policy, backlog)
                .await?;
        }
        let again = self
            .plan_index(&of_dropped, tenant, &dropped, &policy)
            .await?;
        let catalogues = TenantCatalogues {
            tenant,
            kept,
            dropped: &dropped,
            limits: view.limits(tenant),
            now: policy.now,
        };
        let changes = catalogues.diff_decision_segments(
            &decision_segments::registered_decision_segments(view, tenant),
        );
        for (traces, partition) in &changes.rebuild {
            let parts = match traces {
                TraceSamplingOutcome::Kept => &self.parts,
                TraceSamplingOutcome::Dropped => &of_dropped,
            };
            self.record_work(tenant);
            remove_partitions(&parts.catalogue, tenant, vec![*partition]).await?;
            tracing::info!(%tenant, %partition, "removed the index partition of a retired decision segment; the index job rebuilds it");
        }
        if let Err(status) = self
            .control
            .update_decision_segments(tenant.as_str(), &changes)
            .await
        {
            self.record_work(tenant);
            tracing::warn!(%tenant, message = status.message(), "cannot update the tenant's decision segments; queries are not affected");
        }
        Ok(if changes.rebuild.is_empty() {
            again
        } else {
            BETWEEN_TENANTS
        })
    }
}
