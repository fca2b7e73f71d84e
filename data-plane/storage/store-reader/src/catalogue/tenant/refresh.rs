//! Updates a tenant's state from a listing of the store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use takt_block::BlockMeta;
use takt_block::partition::PartitionId;
use takt_kit::StoreAccessLevel;
use takt_model::{BlockFormat, BlockId, TenantId, UnixNano};
use tokio::time::Instant;

use super::{
    BACKLOG_FILTER_BYTES, CatalogueState, LISTING_MARGIN, MAX_READS, REWRITE_THRESHOLD,
    TenantCatalogue, enforce_filter_budget,
};
use crate::catalogue::{CatalogueChange, CatalogueIndex, block_creation_time};
use crate::listing::{ListedObject, ObjectListing};
use crate::{Error, StoreReader, StoredMeta};

/// The objects that a poll has read, before they are applied to the tenant's state.
struct PollResult {
    began: Instant,
    index: Option<Arc<CatalogueIndex>>,
    /// The metadata of listed blocks that are missing from the catalogue index, or were rewritten since.
    newer: BTreeMap<BlockId, StoredMeta>,
    failed_reads: BTreeSet<BlockId>,
    changes: BTreeMap<u64, Arc<CatalogueChange>>,
    partitions: BTreeMap<PartitionId, ListedObject>,
    /// Whether the store's owner has deleted the tenant, so that its blocks do not count as lost.
    is_tenant_deleted: bool,
}

/// A complete listing of a tenant's objects, used to detect deleted blocks.
struct FullListing<'a> {
    names: &'a ObjectListing,
    /// The blocks known before the listing began. Any other block that the listing lacks may be newer, so it does not count as deleted.
    known: BTreeSet<BlockId>,
    /// The blocks that were unreadable before the listing began.
    known_unreadable: BTreeSet<BlockId>,
    is_shared_with_tempo: bool,
}

impl FullListing<'_> {
    /// Whether the listing shows what Tempo leaves of a block that it removes: a `meta.compacted.json`, and later nothing.
    fn looks_removed_by_tempo(&self, block: BlockId) -> bool {
        let names = self.names;
        self.is_shared_with_tempo
            && !names.metas.contains_key(&block)
            && (names.compacted.contains(&block) || !names.objects.contains_key(&block))
    }

    fn is_removed_by_tempo(&self, block: BlockId) -> bool {
        self.known.contains(&block) && self.looks_removed_by_tempo(block)
    }

    /// Whether an operator has given up an unreadable block, by deleting its directory.
    fn is_dismissed(&self, block: BlockId) -> bool {
        self.known_unreadable.contains(&block) && !self.names.objects.contains_key(&block)
    }

    fn is_fully_deleted(&self, block: BlockId) -> bool {
        self.known.contains(&block) && !self.names.objects.contains_key(&block)
    }
}

impl TenantCatalogue {
    /// Updates the tenant's state from the objects that are newer than the index. Lists everything if Tempo shares the tenant.
    pub(in crate::catalogue) async fn poll(
        &self,
        store: &StoreReader,
        tenant: &TenantId,
    ) -> Result<(), Error> {
        let everywhere = async || Box::pin(self.poll_full(store, tenant)).await.map(drop);
        if self.state.lock().compacted.is_some() {
            return everywhere().await;
        }
        let began = Instant::now();
        let index = self.cached_or_stored_index(store, tenant).await?;
        let names = match &index {
            Some(index) => store.list_objects_since(tenant, index).await?,
            None => store.list_objects(tenant, None).await?,
        };
        if names.is_shared_with_tempo() {
            return everywhere().await;
        }
        let skipped = index.clone();
        let found = self
            .read_new_objects(store, tenant, index, &names, began)
            .await?;
        let covers = |skipped: Arc<CatalogueIndex>| {
            let index = found.index.as_ref();
            index.is_some_and(|it| {
                it.listed >= skipped.listed && it.next_change >= skipped.next_change
            })
        };
        // If the index is now damaged or older, it lacks some of the objects that the partial listing skipped.
        if !skipped.is_none_or(covers) {
            return everywhere().await;
        }
        self.apply_poll(found, None);
        Ok(())
    }

    /// Updates the tenant's state from a complete listing of its objects, and returns that listing.
    pub async fn poll_full(
        &self,
        store: &StoreReader,
        tenant: &TenantId,
    ) -> Result<ObjectListing, Error> {
        let began = Instant::now();
        let index = self.cached_or_stored_index(store, tenant).await?;
        let mut known = self.state.lock().known_blocks();
        let mut known_unreadable = self.state.lock().known_unreadable_blocks();
        let mut was_shared = self.may_be_shared_with_tempo();
        if let Some(index) = &index {
            known.extend(index.blocks.iter().map(|meta| meta.block));
            known.extend(index.removed.keys());
            known_unreadable.extend(index.unreadable.keys());
            was_shared |= index.blocks.iter().any(has_tempo_format);
        }
        let mut names = store.list_objects(tenant, None).await?;
        // List again if Tempo has merged blocks. A listing is not atomic, so it can miss both a merge's result and its sources.
        let before = self.state.lock().compacted.clone().unwrap_or_default();
        if !names.compacted.is_subset(&before) {
            names = store.list_objects(tenant, None).await?;
        }
        let found = self
            .read_new_objects(store, tenant, index, &names, began)
            .await?;
        let all = FullListing {
            names: &names,
            known,
            known_unreadable,
            is_shared_with_tempo: was_shared || names.is_shared_with_tempo(),
        };
        self.apply_poll(found, Some(&all));
        Ok(names)
    }

    /// Returns false if Takt has removed none of the tenant's blocks since the last poll. Unlike
    /// a poll, this lists nothing: a removal adds a change record, or changes or deletes the index.
    pub(in crate::catalogue) async fn may_have_changed(
        &self,
        store: &StoreReader,
        tenant: &TenantId,
    ) -> Result<bool, Error> {
        let (known_version, next_change) = {
            let state = self.state.lock();
            // Only a poll notices the deletion of a tenant that has no index. That poll is cheap,
            // unless Tempo has written many blocks.
            let is_costly = state.compacted.is_some() && state.metas.len() >= REWRITE_THRESHOLD;
            if state.index.is_none() && !is_costly {
                return Ok(true);
            }
            let version = state.index.as_ref().map(|it| it.object_version.clone());
            (version, state.next_change)
        };

        let next_change = store.change_path(tenant, next_change);
        let (version, has_new_change) = futures::try_join!(
            store.catalogue_index_version(tenant),
            store.has_object(&next_change),
        )?;
        Ok(has_new_change || version != known_version)
    }

    /// Whether Tempo may remove this tenant's blocks, which leaves no change record.
    pub fn may_be_shared_with_tempo(&self) -> bool {
        let state = self.state.lock();
        state.compacted.is_some() || state.metas.values().any(|meta| has_tempo_format(meta))
    }

    /// Returns the cached catalogue index, or reads it from the store if none is cached.
    async fn cached_or_stored_index(
        &self,
        store: &StoreReader,
        tenant: &TenantId,
    ) -> Result<Option<Arc<CatalogueIndex>>, Error> {
        let known = self.state.lock().index.clone();
        match known {
            Some(known) => Ok(Some(known)),
            None => store.read_catalogue_index(tenant).await,
        }
    }

    /// Reads the catalogue index, change records and block metadata that are listed in `names` and not yet in memory.
    async fn read_new_objects(
        &self,
        store: &StoreReader,
        tenant: &TenantId,
        mut index: Option<Arc<CatalogueIndex>>,
        names: &ObjectListing,
        began: Instant,
    ) -> Result<PollResult, Error> {
        if names.index.as_ref() != index.as_ref().map(|it| &it.object_version) {
            index = store.read_catalogue_index(tenant).await?;
        }
        let next = index.as_ref().map_or(0, |index| index.next_change);
        let (mut changes, metas, unreadable) = {
            let state = self.state.lock();
            let mut unreadable = state.unreadable.clone();
            unreadable.retain(|block, _| !state.failed_reads.contains(block));
            // A change that this process has missed may have removed a cached block, which was then deleted after the listing.
            let metas = match state.next_change < next {
                true => BTreeMap::new(),
                false => state.metas.clone(),
            };
            (state.changes.clone(), metas, unreadable)
        };
        let voids = self.state.lock().voids.clone();
        changes.retain(|number, _| *number >= next);
        let numbers = names.changes.keys().copied();
        let numbers = numbers.filter(|number| *number >= next && !changes.contains_key(number));
        let read = |number| async move {
            let change = store.read_change(tenant, number).await;
            change.map(|change| (number, Arc::new(change)))
        };
        let reads = stream::iter(numbers.map(read).collect::<Vec<_>>());
        let reads = reads.buffer_unordered(MAX_READS).try_collect::<Vec<_>>();
        changes.extend(reads.await?);
        let read = |block: BlockId| {
            let known = match (metas.get(&block), unreadable.get(&block)) {
                (Some(meta), _) if names.has_newer_meta(meta) => None,
                (Some(meta), _) => Some(StoredMeta::Block(Arc::clone(meta))),
                (_, Some(reason)) => Some(StoredMeta::Unreadable(reason.clone())),
                (None, None) => voids.contains(&block).then_some(StoredMeta::Void),
            };
            async move {
                match known {
                    Some(known) => (block, Ok(known)),
                    None => (block, store.read_meta(tenant, block).await),
                }
            }
        };
        let mut newer = BTreeSet::from_iter(names.metas.keys().copied());
        if let Some(index) = &index {
            let unchanged = index.blocks.iter().filter(|it| !names.has_newer_meta(it));
            for block in unchanged.map(|it| &it.block).chain(index.removed.keys()) {
                newer.remove(block);
            }
        }
        let reads: Vec<_> = newer.into_iter().rev().map(read).collect();
        let mut reads = stream::iter(reads).buffer_unordered(MAX_READS);
        let (mut newer, mut failed_reads) = (BTreeMap::new(), BTreeSet::new());
        let mut budget = BACKLOG_FILTER_BYTES;
        while let Some((block, meta)) = reads.next().await {
            // A failed read of one block's metadata must not keep the other blocks from being listed.
            let mut meta = meta.unwrap_or_else(|error| {
                failed_reads.insert(block);
                StoredMeta::Unreadable(error.to_string())
            });
            if let StoredMeta::Block(meta) = &mut meta {
                enforce_filter_budget(meta, &mut budget);
            }
            newer.insert(block, meta);
        }
        // A read-only process has no control plane that would tell it of a deletion.
        let is_tenant_deleted = matches!(store.access().level(), StoreAccessLevel::ReadOnly(_))
            && index.is_none()
            && names.objects.is_empty();
        Ok(PollResult {
            began,
            index,
            newer,
            failed_reads,
            changes,
            partitions: names.partitions.clone(),
            is_tenant_deleted,
        })
    }

    /// Rebuilds the tenant's state from a poll's result, keeping the blocks that this process added in the meantime.
    /// `all` is a listing of all the tenant's objects, if the poll made one. It reveals which blocks were deleted.
    fn apply_poll(&self, found: PollResult, all: Option<&FullListing<'_>>) {
        let (index, mut failed_reads) = (found.index, found.failed_reads);
        let mut state = self.state.lock();
        let before = std::mem::take(&mut *state);
        if let Some(index) = &index {
            state.next_change = index.next_change;
            state.removed.clone_from(&index.removed);
            state.expired.clone_from(&index.expired);
            state.partitions.clone_from(&index.partitions);
            state.unreadable.clone_from(&index.unreadable);
            if let Some(all) = all {
                // `found.newer` has the current state of the blocks that have a `meta.json`.
                let metas = &all.names.metas;
                state
                    .unreadable
                    .retain(|block, _| !metas.contains_key(block));
            }
            // A block stays active even if its objects are missing, so that its loss is reported (ADR 42).
            for meta in &index.blocks {
                let known = before.metas.get(&meta.block).cloned();
                let known = known.unwrap_or_else(|| Arc::new(meta.clone()));
                state.metas.insert(meta.block, known);
            }
        }
        for (block, meta) in found.newer {
            let recorded = index.as_ref().and_then(|it| it.unreadable_reason(block));
            // The next index must list the block too, because nothing else may record that it was active.
            if recorded.is_some() {
                failed_reads.remove(&block);
            }
            match meta {
                // If there is an index, a block that replaces others becomes active only through a change record.
                StoredMeta::Block(meta) if meta.takt.replaces.is_empty() || index.is_none() => {
                    state.metas.insert(block, meta);
                }
                StoredMeta::Block(_) => state.unreadable.extend(recorded.map(|it| (block, it))),
                StoredMeta::Absent => {}
                StoredMeta::Void => _ = state.voids.insert(block),
                StoredMeta::Unreadable(reason) => {
                    if !before.unreadable.contains_key(&block) {
                        tracing::warn!(%block, reason, "cannot read a block's metadata; query results omit the block");
                    }
                    state.unreadable.insert(block, reason);
                }
            }
        }
        if let Some(index) = &index {
            for block in &index.damaged {
                if state.metas.remove(block).is_some() || state.unreadable.contains_key(block) {
                    let reason = index.unreadable.get(block).cloned();
                    state.unreadable.insert(*block, reason.unwrap_or_default());
                    state.damaged.insert(*block);
                }
            }
        } else {
            state.remove_replaced_blocks();
        }
        state.index = index;
        state.failed_reads = failed_reads;
        for (number, change) in &found.changes {
            state.apply(*number, change);
        }
        (state.changes, state.listed_partitions) = (found.changes, found.partitions);
        let unlisted = match found.is_tenant_deleted {
            true => Vec::new(),
            false => state.unlisted_blocks(&before),
        };
        if let Some(all) = all {
            state.forget_deleted(all);
        }
        state.retain_local_blocks(before.own, found.began, all.is_some());
        for meta in unlisted {
            if all.is_none_or(|all| !all.is_removed_by_tempo(meta.block)) {
                state.metas.insert(meta.block, meta);
            }
        }
        self.publish_snapshot(&mut state);
    }
}

fn has_tempo_format(meta: &BlockMeta) -> bool {
    meta.block_format() != BlockFormat::Native
}

impl CatalogueState {
    /// Returns the IDs of the active blocks and of the removed blocks that are still tracked.
    fn known_blocks(&self) -> BTreeSet<BlockId> {
        let removed = self.removed.keys();
        self.metas.keys().chain(removed).copied().collect()
    }

    /// Returns the IDs of the unreadable blocks, and of those that a poll would mark as damaged when it applies the changes again.
    fn known_unreadable_blocks(&self) -> BTreeSet<BlockId> {
        let damaged = self.changes.values().flat_map(|it| it.damaged.keys());
        self.unreadable.keys().chain(damaged).copied().collect()
    }

    /// Returns the blocks of new spans that were active `before` and that this state lacks, although no change has removed them.
    /// Only its `meta.json` records such a block until the catalogue index lists it.
    fn unlisted_blocks(&self, before: &Self) -> Vec<Arc<BlockMeta>> {
        let first_change = |state: &Self| state.index.as_ref().map_or(0, |it| it.next_change);
        // Without every change record, a block may have been merged and deleted unnoticed.
        let has_all_changes = (self.index.is_some() || before.index.is_none())
            && self.next_change >= before.next_change
            && (first_change(before)..first_change(self))
                .all(|number| before.changes.contains_key(&number));
        let is_unlisted = |meta: &&Arc<BlockMeta>| {
            has_all_changes
                && !self.metas.contains_key(&meta.block)
                && meta.takt.replaces.is_empty()
                && !self.unreadable.contains_key(&meta.block)
                && !self.removed.contains_key(&meta.block)
                && !self.voids.contains(&meta.block)
        };
        before.metas.values().filter(is_unlisted).cloned().collect()
    }

    /// Removes the blocks that other blocks name as replaced. For a tenant without an index, whose change records may be missing too.
    fn remove_replaced_blocks(&mut self) {
        let metas = self.metas.values().filter(|meta| !meta.takt.is_part);
        let replaced: BTreeMap<BlockId, UnixNano> = metas
            .flat_map(|meta| {
                let replaced = meta.takt.replaces.iter();
                replaced.map(|block| (*block, block_creation_time(meta.block)))
            })
            .collect();
        self.metas.retain(|block, _| !replaced.contains_key(block));
        // Record them as removed, so that they stay inactive after their replacement is itself replaced.
        self.removed.extend(replaced);
    }

    /// Forgets the blocks and retired partitions that a complete listing shows to be deleted on purpose.
    fn forget_deleted(&mut self, all: &FullListing<'_>) {
        self.removed
            .retain(|block, _| !all.is_fully_deleted(*block));
        self.expired.retain(|block| !all.is_fully_deleted(*block));
        let (names, retired) = (all.names, &mut self.partitions.retired);
        retired.retain(|id, _| names.partitions.contains_key(id));
        // Tempo may have deleted any block, including one that a change record has just added back.
        self.metas
            .retain(|block, _| !all.is_removed_by_tempo(*block));
        let stays = |block: BlockId| !all.is_dismissed(block) && !all.looks_removed_by_tempo(block);
        self.unreadable.retain(|block, _| stays(*block));
        self.damaged.retain(|block| stays(*block));
        self.compacted = names
            .is_shared_with_tempo()
            .then(|| names.compacted.clone());
    }

    /// Adds back the locally known blocks (`own`) that the listing could have missed.
    fn retain_local_blocks(
        &mut self,
        own: BTreeMap<BlockId, (Arc<BlockMeta>, Instant)>,
        began: Instant,
        saw_all: bool,
    ) {
        let listed = self.index.as_ref().map(|index| index.listed);
        for (block, (meta, since)) in own {
            let is_hidden = !saw_all && listed.is_some_and(|listed| block < listed);
            let is_unmet = since >= began || is_hidden && since.elapsed() < LISTING_MARGIN;
            if is_unmet && !self.removed.contains_key(&block) && !self.metas.contains_key(&block) {
                self.metas.insert(block, Arc::clone(&meta));
                self.own.insert(block, (meta, since));
            }
        }
    }
}
