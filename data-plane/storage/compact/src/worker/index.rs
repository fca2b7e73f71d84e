//! The index job: updates the partitions of a tenant's kept and dropped traces, and rewrites its catalogue indexes.

use std::time::Duration;

use parking_lot::Mutex;
use takt_follower::ControlChannel;
use takt_model::TenantId;
use takt_store::TenantBlocks;
use takt_wire::takt::control::log::v1 as log;
use tokio::time::Instant;

use super::{CompactionWorker, JobError, ProgressCounter};
use crate::index::{IndexStep, next_step, plan_all_rollup_rebuilds, plan_partition_merge};
use crate::job_memory;
use crate::plan::unindexed_blocks;
use crate::rewrite::RewriteError;

/// Maximum number of steps in one index job, for kept and for dropped traces each. The limit lets other jobs run in between.
const MAX_STEPS: usize = 8;
/// Maximum number of conflicts with other jobs while a redaction rewrites partitions. The redaction then fails and is retried.
const MAX_CONFLICTS: usize = 10;

/// Limits the rebuilding of rollups to a third of a worker's time, so that it cannot crowd out merges.
#[derive(Debug)]
pub(super) struct RebuildThrottle {
    resume_at: Mutex<Instant>,
}

impl RebuildThrottle {
    /// The idle time that a worker can save up. It lets many small tenants take their turn in one planning cycle.
    const MAX_CREDIT: Duration = Duration::from_mins(5);

    pub(super) fn new() -> Self {
        Self {
            resume_at: Mutex::new(Instant::now()),
        }
    }

    /// Runs `work`, unless earlier work has used up the time.
    async fn run_if_due<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let (start, resume_at) = (Instant::now(), *self.resume_at.lock());
        let credit = start
            .checked_duration_since(resume_at)?
            .min(Self::MAX_CREDIT);
        let output = work.await;
        *self.resume_at.lock() = start + (3 * start.elapsed()) - credit;
        Some(output)
    }
}

impl<S: ControlChannel> CompactionWorker<S> {
    pub(super) async fn update_index(
        &self,
        tenant: &TenantId,
        progress: &ProgressCounter,
    ) -> Result<log::JobResult, JobError> {
        progress.reset(2 * MAX_STEPS);
        self.run_index_steps(tenant, progress).await?;
        let mut deleted = self.clean_up_catalogue(tenant).await?;
        // Clean up only after a step. Otherwise tenants without sampling would get a catalogue of dropped traces.
        if let Some(dropped) = self.for_dropped_traces()
            && dropped.run_index_steps(tenant, progress).await? > 0
        {
            deleted += dropped.clean_up_catalogue(tenant).await?;
        }
        self.rebuild_rollups(tenant).await?;
        if let Some(dropped) = self.for_dropped_traces() {
            dropped.rebuild_rollups(tenant).await?;
        }
        Ok(log::JobResult {
            objects_deleted: deleted,
            ..log::JobResult::default()
        })
    }

    /// Runs the index steps that are due, at most `MAX_STEPS`, and returns how many it ran.
    async fn run_index_steps(
        &self,
        tenant: &TenantId,
        progress: &ProgressCounter,
    ) -> Result<usize, JobError> {
        let catalogue = &self.parts.catalogue;
        let mut has_just_indexed = false;
        for taken in 0..MAX_STEPS {
            let blocks = catalogue.refresh(tenant).await?;
            let policy = match self.is_for_dropped_traces {
                true => self.parts.dropped_trace_merge_policy(tenant),
                false => self.parts.merge_policy(tenant),
            };
            let candidates = unindexed_blocks(&blocks, catalogue.store(), &policy);
            // A large tenant always has new blocks, so indexing them takes turns with merging.
            let merge = has_just_indexed.then(|| plan_partition_merge(&blocks, &policy));
            let most_urgent = || next_step(&blocks, &candidates, &policy);
            let Some(step) = merge.flatten().or_else(most_urgent) else {
                return Ok(taken);
            };
            has_just_indexed = matches!(step, IndexStep::Index(_));

            self.reserve_and_try_index_step(tenant, &step, &blocks)
                .await?;
            progress.increment();
        }
        Ok(MAX_STEPS)
    }

    /// Rebuilds some outdated rollups. A failed rebuild does not fail the job, because queries can do without it.
    async fn rebuild_rollups(&self, tenant: &TenantId) -> Result<(), JobError> {
        let blocks = self.parts.catalogue.blocks(tenant).await?.blocks;
        let attributes = self.parts.tenant_compactor(tenant).rollup_attributes();
        let steps = Vec::from_iter(plan_all_rollup_rebuilds(&blocks, &attributes));
        if !steps.is_empty() {
            let rebuild = Box::pin(self.run_until_one_succeeds(tenant, &steps, &blocks));
            self.rebuilds.run_if_due(rebuild).await;
        }
        Ok(())
    }

    /// Tries the rebuild `steps` in order, so that a block that is never readable does not keep the others outdated.
    async fn run_until_one_succeeds(
        &self,
        tenant: &TenantId,
        steps: &[IndexStep],
        blocks: &TenantBlocks,
    ) {
        for step in steps {
            match Box::pin(self.reserve_and_try_index_step(tenant, step, blocks)).await {
                Ok(true) => return,
                Ok(false) => {}
                Err(error) => {
                    tracing::warn!(%tenant, %error, "cannot rebuild outdated rollups; the next index job tries again");
                    // If the whole store is unavailable, the other steps would fail too.
                    if self.parts.catalogue.refresh(tenant).await.is_err() {
                        return;
                    }
                }
            }
        }
    }

    /// Rewrites the tenant's catalogue index, and deletes removed blocks after their grace period. Returns how many it deleted.
    async fn clean_up_catalogue(&self, tenant: &TenantId) -> Result<u64, JobError> {
        let grace = self.parts.settings.grace;
        Ok(self.parts.catalogue.clean_up(tenant, grace).await?.deleted)
    }

    /// Rewrites or removes the partitions that still contain data from removed blocks, such as trace hashes or exemplars.
    pub(super) async fn unindex_removed_blocks(&self, tenant: &TenantId) -> Result<(), JobError> {
        let mut conflicts = 0;
        while conflicts < MAX_CONFLICTS {
            let blocks = self.parts.catalogue.refresh(tenant).await?;
            let Some(step) = IndexStep::for_removed_blocks(&blocks) else {
                return Ok(());
            };
            let memory = job_memory::for_index_step(&step, &blocks);
            let _turn = self.reservation.take_turn(tenant.as_str(), memory).await;
            conflicts += usize::from(!self.try_index_step(tenant, &step).await?);
        }
        Err(RewriteError::Contended.into())
    }

    async fn reserve_and_try_index_step(
        &self,
        tenant: &TenantId,
        step: &IndexStep,
        blocks: &TenantBlocks,
    ) -> Result<bool, JobError> {
        let memory = job_memory::for_index_step(step, blocks);
        self.reservation.reserve_memory(memory).await;
        self.try_index_step(tenant, step).await
    }

    /// Runs one index step. Returns false if the step must be planned again, because a block or partition has changed or was damaged.
    async fn try_index_step(&self, tenant: &TenantId, step: &IndexStep) -> Result<bool, JobError> {
        match Box::pin(self.parts.tenant_compactor(tenant).run_index_step(step)).await {
            Ok(()) => Ok(true),
            Err(RewriteError::Contended | RewriteError::Gone(_)) => Ok(false),
            Err(RewriteError::Store(error)) => {
                self.parts.remove_damaged_object(tenant, error).await?;
                Ok(false)
            }
            Err(error) => Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn rebuilds_take_a_third_of_the_time() {
        let (throttle, start, mut runs) = (RebuildThrottle::new(), Instant::now(), 0);
        while start.elapsed() < Duration::from_hours(1) {
            let work = async { tokio::time::sleep(Duration::from_mins(2)).await };
            runs += usize::from(throttle.run_if_due(work).await.is_some());
            tokio::time::sleep(Duration::from_mins(1)).await;
        }
        assert_eq!(runs, 10);
    }
}
