//! Builds, merges and repairs the partitions that index a tenant's blocks (ADR 87).

mod builder;
mod compare;
mod copies;
mod corrections;
mod marks;
mod plan;
mod rollups;

use std::sync::Arc;

use bytes::Bytes;
use takt_block::BlockMeta;
use takt_block::partition::{IndexPartition, PartitionId};
use takt_block::rollup::RollupSet;
use takt_model::{BlockId, RollupAttributes, TenantId};
use takt_store::catalogue::CommitError;
use takt_store::{BlockDisposal, Catalogue, Error, PartitionChange, RowGroupSpans};

pub(crate) use self::builder::{BlockReplacement, IndexPartitionBuilder, SpanIndexData};
pub use self::plan::{IndexStep, next_step, plan_rollup_rebuild};
pub(crate) use self::plan::{
    plan_all_rollup_rebuilds, plan_partition_merge, plan_partition_removal,
};
use self::rollups::{BlockRollupBuilder, StripeCounts, max_summary_bytes};
use crate::TenantCompactor;
use crate::rewrite::RewriteError;

/// Removes partitions from a tenant's catalogue. Later index steps index their blocks again.
pub(crate) async fn remove_partitions(
    catalogue: &Catalogue,
    tenant: &TenantId,
    removes: Vec<PartitionId>,
) -> Result<(), Error> {
    let indexing = PartitionChange {
        removes,
        ..PartitionChange::default()
    };
    let disposal = BlockDisposal::Delete;
    let commit =
        catalogue.commit_with_partitions(tenant, Vec::new(), Vec::new(), disposal, indexing);
    let committed = Box::pin(commit).await.map(drop);
    committed.or_else(CommitError::ignore_if_already_removed)
}

impl TenantCompactor<'_> {
    /// Runs one index step.
    ///
    /// # Errors
    /// When the store is unreachable, a block or partition is damaged, or other jobs keep changing the tenant's blocks.
    pub async fn run_index_step(&self, step: &IndexStep) -> Result<(), RewriteError> {
        match step {
            IndexStep::Remove(partitions) => {
                Ok(remove_partitions(self.catalogue, self.tenant, partitions.clone()).await?)
            }
            IndexStep::Index(blocks) => Box::pin(self.rewrite_or_index(blocks)).await,
            IndexStep::Merge(partitions) => Box::pin(self.merge_partitions(partitions)).await,
            IndexStep::RebuildRollups(partition) => Box::pin(self.rebuild_rollups(partition)).await,
        }
    }

    /// Reads a whole partition, and removes it if it is damaged.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn verify_partition(&self, partition: &IndexPartition) -> Result<(), Error> {
        // The partition may have been replaced in the meantime, or its tenant deleted.
        let listed = self.catalogue.blocks(self.tenant).await?;
        if !(listed.blocks.partitions.all().iter()).any(|it| it.id == partition.id) {
            return Ok(());
        }
        let store = self.catalogue.store().uncached();
        let reader = store.partition_reader(self.tenant, partition);
        let verified = reader.verify().await;
        if matches!(verified, Err(Error::Partition { .. })) {
            return remove_partitions(self.catalogue, self.tenant, vec![partition.id]).await;
        }
        verified
    }

    /// Rewrites the blocks that have a span twice, and indexes the others as they are.
    async fn rewrite_or_index(&self, blocks: &[Arc<BlockMeta>]) -> Result<(), RewriteError> {
        let mut unchanged = Vec::new();
        for meta in blocks {
            if !self.rewrite_if_it_has_copies(meta).await? {
                unchanged.push(Arc::clone(meta));
            }
        }
        if unchanged.is_empty() {
            return Ok(());
        }
        Box::pin(self.index_blocks(&unchanged)).await
    }

    /// Writes a new partition for `blocks`.
    pub(crate) async fn index_blocks(&self, blocks: &[Arc<BlockMeta>]) -> Result<(), RewriteError> {
        let mut builder = IndexPartitionBuilder::new(*self);
        if let Err(error) = Box::pin(self.add_blocks(blocks, &mut builder)).await {
            builder.delete_spilled_partitions().await;
            return Err(error.into());
        }
        Box::pin(builder.commit(&BlockReplacement::default())).await?
    }

    async fn add_blocks(
        &self,
        blocks: &[Arc<BlockMeta>],
        builder: &mut IndexPartitionBuilder<'_>,
    ) -> Result<(), Error> {
        let store = self.catalogue.store().uncached();
        for meta in blocks {
            let mut groups = store.stream_row_groups(meta).await?;
            while let Some(RowGroupSpans { stripe, spans, .. }) = groups.next().await? {
                let attributes = builder.rollup_attributes.clone();
                let digest =
                    takt_kit::blocking(move || SpanIndexData::from_spans(&spans, &attributes))
                        .await;
                builder.add_spans(stripe, digest).await?;
            }
            builder.finish_block(Arc::clone(meta)).await;
        }
        Ok(())
    }

    /// Rewrites a partition with new rollups for the newest of its blocks that have outdated ones. Skips the blocks that
    /// fail, and returns the first such error after it has stored the other rollups.
    async fn rebuild_rollups(&self, partition: &Arc<IndexPartition>) -> Result<(), RewriteError> {
        let (blocks, attributes) = (
            self.catalogue.refresh(self.tenant).await?,
            self.rollup_attributes(),
        );
        let outdated = plan::blocks_with_outdated_rollups(&blocks, &attributes);
        let outdated = Vec::from_iter(outdated.filter(|(_, it)| it.id == partition.id));

        let mut rebuilt = Vec::new();
        let mut spans_read = 0;
        let mut failure = None;
        for (meta, _) in outdated {
            if spans_read >= self.sizes.spans_per_rollup_rebuild() {
                break;
            }
            match Box::pin(self.rebuild_block(meta, &attributes)).await {
                Ok(rollups) => {
                    spans_read += meta.takt.spans;
                    rebuilt.extend(rollups.map(|it| (meta.block, it)));
                }
                Err(error) => {
                    failure.get_or_insert(error);
                    // This fails if the whole store is unavailable.
                    self.catalogue.refresh(self.tenant).await?;
                }
            }
        }

        if !rebuilt.is_empty() {
            Box::pin(self.store_rollups(partition, rebuilt)).await?;
        }
        failure.map_or(Ok(()), Err)
    }

    /// Returns new rollups for a block, or `None` if it has replaced the block by one that has them.
    async fn rebuild_block(
        &self,
        meta: &Arc<BlockMeta>,
        attributes: &RollupAttributes,
    ) -> Result<Option<RollupSet<Bytes>>, RewriteError> {
        if self.rewrite_if_it_has_copies(meta).await? {
            return Ok(None);
        }
        Ok(Some(Box::pin(self.build_rollups(meta, attributes)).await?))
    }

    /// Replaces a partition by one with the `rebuilt` rollups.
    async fn store_rollups(
        &self,
        partition: &Arc<IndexPartition>,
        rebuilt: Vec<(BlockId, RollupSet<Bytes>)>,
    ) -> Result<(), RewriteError> {
        // Blocks may have been removed during the long read.
        let blocks = self.catalogue.refresh(self.tenant).await?;
        let mut builder = IndexPartitionBuilder::new(*self);
        builder.add_partition(partition, &blocks);
        for (block, rollups) in rebuilt {
            builder.replace_rollups(block, &rollups);
        }
        Box::pin(builder.commit(&BlockReplacement::default())).await?
    }

    async fn build_rollups(
        &self,
        meta: &Arc<BlockMeta>,
        attributes: &RollupAttributes,
    ) -> Result<RollupSet<Bytes>, Error> {
        let store = self.catalogue.store().uncached();
        let mut rollups = BlockRollupBuilder::new(attributes, self.sizes.max_rollup_bytes());
        let mut groups = store.stream_row_groups(meta).await?;
        while let Some(RowGroupSpans { spans, .. }) = groups.next().await? {
            let attributes = attributes.clone();
            let add = move || {
                rollups.add(&StripeCounts::from_spans(&spans, &attributes));
                rollups
            };
            rollups = takt_kit::blocking(add).await;
        }
        let max_bytes = max_summary_bytes(meta);
        Ok(takt_kit::blocking(move || rollups.finish(max_bytes)).await)
    }

    async fn merge_partitions(
        &self,
        partitions: &[Arc<IndexPartition>],
    ) -> Result<(), RewriteError> {
        let blocks = self.catalogue.refresh(self.tenant).await?;
        let mut builder = IndexPartitionBuilder::new(*self);
        for partition in partitions {
            builder.add_partition(partition, &blocks);
        }
        Box::pin(builder.commit(&BlockReplacement::default())).await?
    }
}
