//! Commits changes to a tenant's set of blocks. A change is committed by creating the change record with the next number.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use takt_block::partition::{IndexPartition, PartitionId};
use takt_block::{BlockMeta, BlockSpec, EncodedBlock};
use takt_model::{BlockId, TenantId, UnixNano};
use takt_store_reader::catalogue::{CatalogueChange, LISTING_MARGIN, block_creation_time};
use takt_store_reader::{DATA, INDEX, META, StoredMeta};

use super::Catalogue;
use crate::{BlockUpload, Error, IndexPartitions, TenantBlocks};

/// The reason why a change to the catalogue could not be committed.
#[derive(Debug, thiserror::Error)]
pub enum CommitError {
    #[error("block `{0}` was replaced or deleted by another operation")]
    Gone(BlockId),
    #[error(transparent)]
    Store(#[from] Error),
}

impl CommitError {
    /// Treats a block that another operation has already replaced or deleted as success.
    ///
    /// # Errors
    /// Any error of the store.
    pub fn ignore_if_already_removed(self) -> Result<(), Error> {
        match self {
            Self::Gone(_) => Ok(()),
            Self::Store(error) => Err(error),
        }
    }
}

/// What happens to the blocks that a commit removes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum BlockDisposal {
    /// The removed blocks are deleted once no reader needs them.
    #[default]
    Delete,
    /// The removed blocks expire: they can be [restored](Catalogue::restore) until they are [purged](Catalogue::purge_expired).
    Expire,
    /// The removed blocks had already expired and are now deleted. Their replacements become expired blocks.
    ReplaceExpired,
}

/// The index partitions that a commit adds and removes.
#[derive(Debug, Clone, Default)]
pub struct PartitionChange {
    /// The partition to add. Its object must already be stored.
    pub adds: Option<IndexPartition>,
    pub removes: Vec<PartitionId>,
    /// The partitions against which the new one was checked for split traces, if it indexes new blocks. The commit fails if other
    /// blocks have been indexed since then, because no partition would list the traces that they share with the new blocks.
    pub compared_with: Option<Arc<IndexPartitions>>,
}

/// The state that blocks must be in for a change to be committed.
#[derive(Debug, Default)]
pub(super) struct CommitPrecondition {
    pub(super) active: Vec<BlockId>,
    pub(super) expired: Vec<BlockId>,
    /// Staged blocks, which must be neither committed nor removed as abandoned.
    pub(super) staged: Vec<BlockId>,
    pub(super) compared_with: Option<Arc<IndexPartitions>>,
}

impl CommitPrecondition {
    fn require_active(active: Vec<BlockId>) -> Self {
        Self {
            active,
            ..Self::default()
        }
    }

    pub(super) fn require_expired(expired: Vec<BlockId>) -> Self {
        Self {
            expired,
            ..Self::default()
        }
    }
}

impl Catalogue {
    /// Adds a stored block through a change record if readers could miss it. Readers list only the IDs that are newer than the
    /// catalogue index, so they miss a block that was stored long after its ID was created, or whose ID comes from a slow clock.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn ensure_block_discoverable(
        &self,
        tenant: &TenantId,
        block: BlockId,
    ) -> Result<(), Error> {
        let store = &self.store;
        let meta = store.block_object_path(tenant, block, META);
        let index = store.index_path(tenant);
        let (meta, index) =
            tokio::try_join!(store.last_modified(&meta), store.last_modified(&index))?;
        let now = self.clock.now();
        let by_store = meta.max(index).unwrap_or_default();
        if now.max(by_store).since(block_creation_time(block)) < LISTING_MARGIN / 2 {
            return Ok(());
        }
        let StoredMeta::Block(meta) = store.read_meta(tenant, block).await? else {
            return Ok(());
        };
        self.announce_blocks(tenant, now, vec![BlockMeta::clone(&meta)])
            .await
    }

    /// Records a change that adds blocks which are already stored.
    pub(super) async fn announce_blocks(
        &self,
        tenant: &TenantId,
        at: UnixNano,
        adds: Vec<BlockMeta>,
    ) -> Result<(), Error> {
        let change = CatalogueChange {
            at,
            adds,
            ..CatalogueChange::default()
        };
        let committed = self
            .commit_change(tenant, change, CommitPrecondition::default())
            .await;
        committed.or_else(CommitError::ignore_if_already_removed)
    }

    /// Removes a block that this process has just written. Unlike other removals, this does not require owning the store.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn remove_just_written_block(
        &self,
        tenant: &TenantId,
        block: BlockId,
    ) -> Result<(), Error> {
        let change = CatalogueChange {
            at: self.clock.now(),
            removes: vec![block],
            ..CatalogueChange::default()
        };
        let precondition = CommitPrecondition::require_active(vec![block]);
        let committed = self.commit_change(tenant, change, precondition).await;
        committed.or_else(CommitError::ignore_if_already_removed)
    }

    /// Stores a block that will replace others. Readers ignore it until it is [committed](Self::commit).
    ///
    /// # Errors
    /// When a block that it replaces belongs to Tempo, or the store is unreachable.
    pub async fn stage_block(&self, block: &EncodedBlock) -> Result<(), Error> {
        self.check_removable(&block.meta.tenant, &block.meta.takt.replaces)?;
        self.ensure_index(&block.meta.tenant).await?;
        self.store.put_block(block).await
    }

    /// Starts the upload of a striped block that will replace others. Readers ignore it until it is committed.
    ///
    /// # Errors
    /// As [`stage_block`](Self::stage_block).
    pub async fn stage_striped_block(&self, spec: &BlockSpec) -> Result<BlockUpload, Error> {
        self.check_removable(&spec.tenant, &spec.replaces)?;
        self.ensure_index(&spec.tenant).await?;
        BlockUpload::begin(&self.store, &spec.tenant, spec.block).await
    }

    /// Checks that this process may remove `blocks`, and returns the metadata of those that are in the cached block list.
    ///
    /// # Errors
    /// When this process does not own the store, or a block is Tempo's and not adopted.
    pub fn check_removable(
        &self,
        tenant: &TenantId,
        blocks: &[BlockId],
    ) -> Result<Vec<Arc<BlockMeta>>, Error> {
        self.store.ensure_may_delete_blocks()?;
        if let Some(foreign) = blocks.iter().find(|it| !self.store.may_modify_by_id(**it)) {
            return Err(Error::Foreign(*foreign));
        }
        let known = self.tenant_entry(tenant).blocks();
        let blocks = BTreeSet::from_iter(blocks);
        let metas = known.metas.iter().filter(|it| blocks.contains(&it.block));
        self.store.ensure_modifiable(metas.clone())?;
        Ok(metas.cloned().collect())
    }

    /// Writes the tenant's catalogue index if it has none. Without one, readers would use a staged block before it is committed.
    async fn ensure_index(&self, tenant: &TenantId) -> Result<(), Error> {
        if !self.tenant_entry(tenant).has_index() {
            self.write_index(tenant).await?;
        }
        Ok(())
    }

    /// Atomically replaces the blocks `removes` with blocks that were [staged](Self::stage_block), if there are any.
    ///
    /// # Errors
    /// When one of `removes` is no longer active, or the store is unreachable. In the second case the change may still have
    /// been committed; refresh the list of blocks to find out.
    pub async fn commit(
        &self,
        tenant: &TenantId,
        staged: Vec<BlockMeta>,
        removes: Vec<BlockId>,
        disposal: BlockDisposal,
    ) -> Result<(), CommitError> {
        let indexing = PartitionChange::default();
        let committed = self.commit_with_partitions(tenant, staged, removes, disposal, indexing);
        committed.await.map(drop)
    }

    /// Like [`commit`](Self::commit), but also changes partitions in the same commit. Returns false and changes nothing if `indexing`
    /// is out of date: a partition that it removes or a block that it indexes is gone, or other blocks have been indexed.
    ///
    /// # Errors
    /// As [`commit`](Self::commit).
    pub async fn commit_with_partitions(
        &self,
        tenant: &TenantId,
        staged: Vec<BlockMeta>,
        removes: Vec<BlockId>,
        disposal: BlockDisposal,
        indexing: PartitionChange,
    ) -> Result<bool, CommitError> {
        let mut hidden = self.check_removable(tenant, &removes)?;
        self.ensure_index(tenant).await?;
        self.ensure_still_staged(&staged).await?;
        let mut change = CatalogueChange {
            at: self.clock.now(),
            adds: staged.clone(),
            removes: removes.clone(),
            adds_partitions: Vec::from_iter(indexing.adds),
            removes_partitions: indexing.removes,
            ..CatalogueChange::default()
        };
        let mut precondition = match disposal {
            BlockDisposal::Delete => CommitPrecondition::require_active(removes),
            BlockDisposal::Expire => {
                change.expires.clone_from(&removes);
                CommitPrecondition::require_active(removes)
            }
            BlockDisposal::ReplaceExpired => {
                change.expires = staged.iter().map(|meta| meta.block).collect();
                change.removes.extend(&change.expires);
                hidden.extend(change.adds.drain(..).map(Arc::new));
                CommitPrecondition::require_expired(removes)
            }
        };
        precondition.staged = staged.iter().map(|meta| meta.block).collect();
        precondition.compared_with = indexing.compared_with;
        let added = change.adds.clone();
        let committed = self.try_commit_change(tenant, change, precondition).await;
        match &committed {
            Ok(true) => {
                if let Err(error) = self.store.publish_to_tempo(&added, &hidden).await {
                    tracing::warn!(%tenant, %error, "cannot mark replaced blocks as compacted for Tempo; a Tempo that uses this bucket still sees them until they are deleted");
                }
            }
            // The staged blocks can never be committed. If a deletion fails here, `clean_up` repeats it later.
            Err(CommitError::Gone(_)) => {
                let entry = self.tenant_entry(tenant);
                for meta in Vec::from_iter(staged.iter().filter(|it| !entry.has_meta(it.block))) {
                    let _swept = self.store.delete_block(tenant, meta.block).await;
                }
            }
            Ok(false) | Err(CommitError::Store(_)) => {}
        }
        committed
    }

    /// Checks that the objects of slowly written blocks still exist, because a redaction may have deleted them as abandoned.
    async fn ensure_still_staged(&self, staged: &[BlockMeta]) -> Result<(), CommitError> {
        let slow = |meta: &&BlockMeta| meta.is_streamed() || meta.takt.is_part;
        for meta in Vec::from_iter(staged.iter().filter(slow)) {
            for object in [DATA, INDEX, META] {
                let path = self
                    .store
                    .block_object_path(&meta.tenant, meta.block, object);
                if !self.store.has_object(&path).await? {
                    return Err(CommitError::Gone(meta.block));
                }
            }
        }
        Ok(())
    }

    /// Removes a block that was staged and never committed, so that a slow writer cannot commit it any more. Returns false if the
    /// writer has already committed it.
    pub(super) async fn abandon_staged_block(
        &self,
        tenant: &TenantId,
        block: BlockId,
    ) -> Result<bool, Error> {
        let change = CatalogueChange {
            at: self.clock.now(),
            removes: vec![block],
            ..CatalogueChange::default()
        };
        let precondition = CommitPrecondition {
            staged: vec![block],
            ..CommitPrecondition::default()
        };
        match self.commit_change(tenant, change, precondition).await {
            Ok(()) => Ok(true),
            Err(CommitError::Gone(_)) => Ok(false),
            Err(CommitError::Store(error)) => Err(error),
        }
    }

    /// Excludes a damaged block from all queries, whose results then report the omission. Its objects are kept for repair.
    /// The block stays listed as unreadable until it is repaired, it expires, or an operator deletes its directory.
    ///
    /// # Errors
    /// When the block is no longer active, or the store is unreachable.
    pub async fn quarantine(
        &self,
        tenant: &TenantId,
        block: BlockId,
        reason: String,
    ) -> Result<(), CommitError> {
        self.store.ensure_may_delete_blocks()?;
        let change = CatalogueChange {
            at: self.clock.now(),
            damaged: BTreeMap::from([(block, reason)]),
            ..CatalogueChange::default()
        };
        let precondition = CommitPrecondition::require_active(vec![block]);
        let is_marked = self.mark_if_missing(tenant, block).await?;
        let committed = self.commit_change(tenant, change, precondition).await;
        if is_marked && matches!(committed, Err(CommitError::Gone(_))) {
            self.remove_missing_marker(tenant, block).await?;
        }
        committed
    }

    pub(super) async fn commit_change(
        &self,
        tenant: &TenantId,
        change: CatalogueChange,
        precondition: CommitPrecondition,
    ) -> Result<(), CommitError> {
        self.try_commit_change(tenant, change, precondition)
            .await
            .map(drop)
    }

    /// Commits `change` if `precondition` is met, retrying after concurrent commits. Returns false if its partitions are out of date.
    async fn try_commit_change(
        &self,
        tenant: &TenantId,
        change: CatalogueChange,
        precondition: CommitPrecondition,
    ) -> Result<bool, CommitError> {
        let entry = self.tenant_entry(tenant);
        let _listing = entry.listing.lock().await;
        loop {
            self.poll_store(tenant, &entry).await?;
            entry.mark_polled();
            if entry.is_change_applied(&change) {
                return Ok(true);
            }
            let (active, expired) = (&precondition.active, &precondition.expired);
            let inactive = active.iter().find(|block| !entry.has_block(**block));
            let purged = expired.iter().find(|block| !entry.is_expired(**block));
            let mut staged = precondition.staged.iter();
            let decided = staged.find(|block| entry.has_meta(**block) || entry.is_removed(**block));
            if let Some(gone) = inactive.or(purged).or(decided) {
                return Err(CommitError::Gone(*gone));
            }
            if !partitions_are_current(&entry.blocks(), &change, &precondition) {
                return Ok(false);
            }
            let number = entry.next_change_number();
            let path = self.store.change_path(tenant, number);
            if self.store.put_if_absent(path, change.to_json()).await? {
                entry.apply(number, change);
                return Ok(true);
            }
            // Another writer has used this change number. Poll again to read its change, and retry.
        }
    }
}

fn partitions_are_current(
    now: &TenantBlocks,
    change: &CatalogueChange,
    precondition: &CommitPrecondition,
) -> bool {
    let is_listed = |id: &PartitionId| {
        now.partitions.all().iter().any(|it| it.id == *id) || now.partitions.outdated().contains(id)
    };
    if !change.removes_partitions.iter().all(is_listed) {
        return false;
    }
    let Some(partition) = change.adds_partitions.first() else {
        return true;
    };
    let active = now.metas.iter().map(|meta| meta.block);
    let active: BTreeSet<BlockId> = active
        .chain(change.adds.iter().map(|it| it.block))
        .collect();
    let is_compared = |block: BlockId| {
        let compared = precondition.compared_with.as_ref();
        compared.is_none_or(|it| it.find_for_block(block).is_some())
            || change.removes.contains(&block)
    };
    partition.blocks.iter().all(|it| active.contains(&it.block))
        && now.partitions.indexed_blocks().all(is_compared)
}
