//! Submits the merges that are due for a tenant's kept or dropped traces.

use std::collections::HashMap;
use std::sync::Arc;

use takt_block::BlockMeta;
use takt_follower::ControlChannel;
use takt_journal::{LogId, Offset, Topic};
use takt_model::{BlockId, TenantId};
use takt_store::TenantBlocks;
use takt_wire::takt::control::log::v1 as log;
use takt_wire::takt::control::log::v1::job_payload::Kind;

use super::{CompactionBacklog, CompactionPlanner, PlanningError};
use crate::plan::{self, MergePolicy};
use crate::rewrite::stored_bytes;

/// The priority of all merges. Within one priority, the control plane lets tenants take turns.
const MERGE_PRIORITY: u32 = 1;

impl<S: ControlChannel> CompactionPlanner<S> {
    /// Submits the merges of `blocks`, which were built from the journal's `topic`, and adds them to
    /// `backlog`.
    pub(super) async fn plan_merges(
        &self,
        tenant: &TenantId,
        topic: Topic,
        blocks: &TenantBlocks,
        policy: &MergePolicy,
        backlog: &mut CompactionBacklog,
    ) -> Result<(), PlanningError> {
        if policy.window.is_none() {
            return Ok(());
        }

        let known = blocks.metas.iter().map(|meta| (meta.block, meta));
        let known: HashMap<BlockId, &Arc<BlockMeta>> = known.collect();
        let mergeable = self.mergeable_blocks(topic, &blocks.metas).await?;
        for merge in plan::plan_merges(&mergeable, policy) {
            let metas = || merge.iter().map(|block| known[block]);
            let bytes = metas().map(|meta| stored_bytes(meta)).sum();
            // The merge has been waiting since its last span arrived, regardless of the spans' own timestamps.
            let complete = metas().map(|meta| plan::last_arrival_time(meta)).max();
            let complete = complete.unwrap_or(policy.now);
            backlog.blocks += merge.len();
            backlog.bytes += bytes;
            backlog.age = backlog.age.max(policy.now.since(complete));
            let blocks = merge.iter().map(|block| block.0.as_bytes().to_vec());
            let compaction = Kind::Compaction(log::CompactionJob {
                blocks: blocks.collect(),
                bytes,
                oldest: complete.0,
            });
            self.submit_job(tenant, compaction, MERGE_PRIORITY).await?;
        }
        Ok(())
    }

    /// Returns `blocks` without those that a journal replay may still look for, and would write again if they had been merged.
    async fn mergeable_blocks(
        &self,
        topic: Topic,
        blocks: &[Arc<BlockMeta>],
    ) -> Result<Vec<Arc<BlockMeta>>, PlanningError> {
        let Some(bucket) = self.parts.placement.journal_bucket() else {
            return Ok(plan::exclude_newest_per_journal(blocks));
        };
        let mut blocks = blocks.to_vec();
        if blocks.iter().any(|meta| plan::journal_end(meta).is_some()) {
            let marks = bucket.low_watermarks(topic).await?;
            let is_reached = |(log, to)| marks.has_reached(LogId(log), Offset(to));
            blocks.retain(|meta| plan::journal_end(meta).is_none_or(is_reached));
        }
        Ok(blocks)
    }
}
