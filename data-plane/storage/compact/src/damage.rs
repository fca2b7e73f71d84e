//! Removes damaged blocks and partitions from a tenant's catalogue, so that jobs can continue without them.

use takt_model::TenantId;
use takt_store::Error;
use takt_store::catalogue::CommitError;

use crate::CompactorContext;
use crate::index::remove_partitions;

impl CompactorContext {
    /// Removes the partition, or quarantines the block, that `error` reports as damaged or missing. The caller must then list the
    /// tenant's blocks again, because another operation may have replaced and deleted the block.
    ///
    /// # Errors
    /// When `error` is not about such an object, or the change cannot be committed.
    pub(crate) async fn remove_damaged_object(
        &self,
        tenant: &TenantId,
        error: Error,
    ) -> Result<(), Error> {
        let catalogue = &self.catalogue;
        if let Error::Partition { partition, .. } = error {
            return remove_partitions(catalogue, tenant, vec![partition]).await;
        }
        let Some(block) = error.damaged_block().or_else(|| error.missing_block()) else {
            return Err(error);
        };
        let listed = catalogue.refresh(tenant).await?;
        let is_active = listed.metas.iter().any(|meta| meta.block == block);
        if !is_active && !listed.expired.contains_key(&block) {
            return Ok(());
        }
        self.metrics.damaged.inc();
        tracing::error!(%tenant, %block, %error, "a block is damaged; query results omit it and are marked as partial");
        let reason = error.to_string();
        let removed = match catalogue.quarantine(tenant, block, reason).await {
            // An expired block cannot be quarantined, and a redaction must not leave it behind.
            Err(CommitError::Gone(_)) => catalogue.purge_expired(tenant, vec![block]).await,
            quarantined => quarantined,
        };
        removed.or_else(CommitError::ignore_if_already_removed)
    }
}
