//! The index job: updates the partitions of a tenant's kept and dropped traces, and rewrites its catalogue indexes.

use takt_follower::ControlChannel;
use takt_model::TenantId;
use takt_wire::takt::control::log::v1 as log;

use super::{CompactionWorker, JobError, ProgressCounter};
use crate::index::{IndexStep, next_step};
use crate::plan::unindexed_blocks;
use crate::rewrite::RewriteError;

/// Maximum number of steps in one index job, for kept and for dropped traces each. The limit lets other jobs run in between.
const MAX_STEPS: usize = 8;
/// Maximum number of conflicts with other jobs while a redaction rewrites partitions. The redaction then fails and is retried.
const MAX_CONFLICTS: usize = 10;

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
        for taken in 0..MAX_STEPS {
            let blocks = catalogue.refresh(tenant).await?;
            let policy = match self.is_for_dropped_traces {
                true => self.parts.dropped_trace_merge_policy(tenant),
                false => self.parts.merge_policy(tenant),
            };
            let candidates = unindexed_blocks(&blocks, catalogue.store(), &policy);
            let Some(step) = next_step(&blocks, &candidates, &policy) else {
                return Ok(taken);
            };
            self.try_index_step(tenant, &step).await?;
            progress.increment();
        }
        Ok(MAX_STEPS)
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
            conflicts += usize::from(!self.try_index_step(tenant, &step).await?);
        }
        Err(RewriteError::Contended.into())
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
