//! Verifies the checksums of blocks and partitions in the background.

use std::sync::Arc;
use std::time::Duration;

use takt_block::BlockMeta;
use takt_block::partition::IndexPartition;
use takt_follower::ControlChannel;
use takt_model::TenantId;

use super::CompactionPlanner;
use crate::plan;
use crate::rewrite::stored_bytes;

/// Maximum read rate for the background verification of blocks and partitions, in bytes per second.
const READ_RATE: u64 = 32 << 20;
/// No more objects are queued for verification while the queue has at least this many entries.
const MAX_VERIFY_QUEUE: usize = 10_000;

/// A block or partition whose checksums are verified periodically.
#[derive(Debug)]
pub(super) enum VerifyTarget {
    Block(Arc<BlockMeta>),
    Partition(TenantId, Arc<IndexPartition>),
}

impl<S: ControlChannel> CompactionPlanner<S> {
    /// Queues the tenant's blocks and partitions that have become due for verification.
    pub(super) async fn queue_verifications(&mut self, id: &TenantId) {
        if self.verify_queue.len() >= MAX_VERIFY_QUEUE {
            return;
        }
        let Ok(listed) = self.parts.catalogue.blocks(id).await else {
            return;
        };
        if let Some(tenant) = self.tenants.get_mut(id) {
            let now = self.parts.clock.now();
            let since = std::mem::replace(&mut tenant.verified_until, now);
            let within = self.parts.settings.verify_within;
            let is_due = |id| plan::is_verification_due(id, since, now, within);
            let store = self.parts.catalogue.store();
            let metas = listed.blocks.metas.iter();
            let metas = metas.filter(|meta| is_due(meta.block.0) && store.may_modify(meta));
            self.verify_queue
                .extend(metas.cloned().map(VerifyTarget::Block));
            for partition in listed.blocks.partitions.all() {
                if is_due(partition.id) {
                    let target = VerifyTarget::Partition(id.clone(), Arc::clone(partition));
                    self.verify_queue.push_back(target);
                }
            }
        }
    }

    /// Verifies a block or partition. Returns the pause needed to stay within [`READ_RATE`], or `None` if it must be retried.
    pub(super) async fn verify_object(&self, object: &VerifyTarget) -> Option<Duration> {
        let bytes = match object {
            VerifyTarget::Block(meta) => {
                let verified = self.verify_block(meta).await.inspect_err(|error| {
                    tracing::warn!(tenant = %meta.tenant, block = %meta.block, %error, "cannot verify a block; retrying");
                });
                verified.ok().map(|()| stored_bytes(meta))
            }
            VerifyTarget::Partition(tenant, partition) => {
                let job = self.parts.tenant_compactor(tenant);
                let verified = job.verify_partition(partition).await.inspect_err(|error| {
                    tracing::warn!(%tenant, partition = %partition.id, %error, "cannot verify an index partition; retrying");
                });
                verified.ok().map(|()| partition.size)
            }
        };
        Some(Duration::from_millis(1000 * bytes? / READ_RATE))
    }

    /// Verifies a block's checksums. Quarantines a damaged block, so that queries omit it.
    async fn verify_block(&self, meta: &BlockMeta) -> Result<(), takt_store::Error> {
        let catalogue = &self.parts.catalogue;
        // The block may have been replaced and deleted since it was queued.
        let listed = catalogue.blocks(&meta.tenant).await?;
        let mut metas = listed.blocks.metas.iter();
        if !metas.any(|other| other.block == meta.block) {
            return Ok(());
        }
        if let Err(error) = catalogue.store().verify_block(meta).await {
            return self.parts.remove_damaged_object(&meta.tenant, error).await;
        }
        self.parts.metrics.verified.inc();
        Ok(())
    }
}
