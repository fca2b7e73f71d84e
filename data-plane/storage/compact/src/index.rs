//! Builds, merges and repairs the partitions that index a tenant's blocks (ADR 87).

mod builder;
mod compare;
mod plan;

use std::sync::Arc;

use takt_block::BlockMeta;
use takt_block::partition::{IndexPartition, PartitionId};
use takt_store::{BlockDisposal, PartitionChange, RowGroupSpans};

pub(crate) use self::builder::{BlockReplacement, IndexPartitionBuilder, SpanIndexData};
pub use self::plan::{IndexStep, next_step};
use crate::TenantCompactor;
use crate::rewrite::RewriteError;

impl TenantCompactor<'_> {
    /// Runs one index step. Removes a partition that turns out to be damaged, so that later steps index its blocks again.
    ///
    /// # Errors
    /// When the store is unreachable, a block is damaged, or other jobs keep changing the tenant's blocks.
    pub async fn run_index_step(&self, step: &IndexStep) -> Result<(), RewriteError> {
        let done = match step {
            IndexStep::Remove(partitions) => {
                return self.remove_partitions(partitions.clone()).await;
            }
            IndexStep::Index(blocks) => Box::pin(self.index_blocks(blocks)).await,
            IndexStep::Merge(partitions) => Box::pin(self.merge_partitions(partitions)).await,
        };
        self.remove_partition_if_damaged(done).await
    }

    /// Reads a whole partition, and removes it if it is damaged.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn verify_partition(&self, partition: &IndexPartition) -> Result<(), RewriteError> {
        // The partition may have been replaced in the meantime, or its tenant deleted.
        let listed = self.catalogue.blocks(self.tenant).await?;
        if !(listed.blocks.partitions.all().iter()).any(|it| it.id == partition.id) {
            return Ok(());
        }
        let store = self.catalogue.store().uncached();
        let verified = store
            .partition_reader(self.tenant, partition)
            .verify()
            .await;
        self.remove_partition_if_damaged(verified.map_err(Into::into))
            .await
    }

    async fn remove_partition_if_damaged(
        &self,
        done: Result<(), RewriteError>,
    ) -> Result<(), RewriteError> {
        match done {
            Err(RewriteError::Store(takt_store::Error::Partition { partition, .. })) => {
                self.remove_partitions(vec![partition]).await
            }
            done => done,
        }
    }

    pub(crate) async fn remove_partitions(
        &self,
        removes: Vec<PartitionId>,
    ) -> Result<(), RewriteError> {
        let indexing = PartitionChange {
            removes,
            ..PartitionChange::default()
        };
        let (tenant, disposal) = (self.tenant, BlockDisposal::Delete);
        let catalogue = self.catalogue;
        let committed =
            catalogue.commit_with_partitions(tenant, Vec::new(), Vec::new(), disposal, indexing);
        Ok(committed.await.map(drop)?)
    }

    async fn index_blocks(&self, blocks: &[Arc<BlockMeta>]) -> Result<(), RewriteError> {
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
    ) -> Result<(), takt_store::Error> {
        let store = self.catalogue.store().uncached();
        for meta in blocks {
            let mut groups = store.stream_row_groups(meta).await?;
            while let Some(RowGroupSpans { stripe, spans, .. }) = groups.next().await? {
                let digest = takt_kit::blocking(move || SpanIndexData::from_spans(&spans)).await;
                builder.add_spans(stripe, digest).await?;
            }
            builder.finish_block(Arc::clone(meta)).await;
        }
        Ok(())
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
