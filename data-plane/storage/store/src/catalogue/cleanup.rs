//! Maintains a tenant's catalogue: rewrites its index, deletes unused objects and reactivates repaired blocks.

use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use object_store::Attributes;
use takt_block::BlockMeta;
use takt_block::partition::PartitionId;
use takt_model::{BlockId, TenantId, UnixNano};
use takt_store_reader::catalogue::{CatalogueIndex, PartitionState, block_creation_time};
use takt_store_reader::listing::ObjectListing;
use takt_store_reader::tempo::COMPACTED;
use takt_store_reader::{META, StoredMeta};

use super::Catalogue;
use crate::Error;

/// How long a change record is kept after it is written, even if the index includes it, because a reader may have started with
/// the previous index. Unfinished blocks are kept equally long, because their writer may be slow.
const CLEANUP_DELAY: Duration = Duration::from_secs(24 * 3600);
/// How long an unfinished block's tombstone is kept, to stop a paused writer from finishing it. Journal fences last as long.
const VOID_RETENTION: Duration = Duration::from_hours(30 * 24);
/// Maximum number of damaged blocks that one call verifies again.
const MAX_VERIFIED: usize = 3;
/// Maximum number of blocks with unreadable metadata that one call reads again.
const MAX_REREAD: usize = 500;
/// Number of blocks that are deleted at the same time. A large tenant replaces ten every second.
const CONCURRENT_DELETIONS: usize = 32;
/// Time without a write after which an unfinished block counts as abandoned. Every request times out well before that.
const WRITER_TIMEOUT: Duration = Duration::from_secs(900);

/// The result of [`Catalogue::clean_up`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CleanupReport {
    /// Number of deleted blocks.
    pub deleted: u64,
    /// Blocks that are being written or were left unfinished, with the time of their creation.
    pub unfinished: Vec<(BlockId, UnixNano)>,
    /// Partitions that are stored but not committed, with the time at which their upload started.
    pub unfinished_partitions: Vec<(PartitionId, UnixNano)>,
}

impl Catalogue {
    /// Prepares a tenant for Tempo, which finds blocks only by their metadata and must see each span once. Removes the metadata of
    /// blocks that were replaced or can never be committed. Returns false if Tempo has to rebuild its list of blocks itself.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn hand_over_to_tempo(&self, tenant: &TenantId) -> Result<bool, Error> {
        let (entry, (index, found)) = (self.tenant_entry(tenant), self.write_index(tenant).await?);
        for block in entry.inactive_blocks(&found) {
            let StoredMeta::Block(meta) = self.store.read_meta(tenant, block).await? else {
                continue;
            };
            let mut replaces = meta.takt.replaces.iter();
            if entry.is_removed(block) || replaces.any(|other| entry.is_removed(*other)) {
                // Checked last, because a concurrent change may have replaced the sources with this block.
                if !entry.has_block(block) {
                    if entry.is_expired(block) {
                        self.store.copy_meta(&meta, META, COMPACTED).await?;
                    }
                    self.store.remove_inactive_block_meta(&meta).await?;
                }
            }
        }
        Ok(self.store.may_write_tenant_index(&index, &found))
    }

    /// Reactivates unreadable blocks that have become readable: they were repaired, or this build supports a newer format than the
    /// build that found them unreadable. Forgets those whose directory was deleted. Each call checks only some of the blocks.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn reactivate_repaired_blocks(&self, tenant: &TenantId) -> Result<(), Error> {
        let now = self.clock.now();
        let (damaged, unread) = self.tenant_entry(tenant).damaged_and_unreadable_blocks();
        let turn = |blocks: Vec<BlockId>, max: usize| {
            let first = usize::try_from(now.as_secs()).unwrap_or(0) % blocks.len().max(1);
            let count = max.min(blocks.len());
            blocks.into_iter().cycle().skip(first).take(count)
        };
        let metas = turn(damaged, MAX_VERIFIED).chain(turn(unread.clone(), MAX_REREAD));
        let read = |block: BlockId| async move {
            Ok::<_, Error>((block, self.store.read_meta(tenant, block).await?))
        };
        let reads: Vec<_> = metas.map(read).collect();
        let mut metas = stream::iter(reads).buffered(MAX_VERIFIED);
        let (mut adds, mut is_any_deleted) = (Vec::new(), false);
        while let Some((block, meta)) = metas.try_next().await? {
            if !is_any_deleted && matches!(meta, StoredMeta::Absent) {
                is_any_deleted = self.lacks_data_and_marker(tenant, block).await?;
            }
            let StoredMeta::Block(meta) = meta else {
                continue;
            };
            // If the blocks that it replaces are still active, this block was never committed. Adding it would duplicate their spans.
            let (entry, sources) = (self.tenant_entry(tenant), &meta.takt.replaces);
            if unread.contains(&meta.block)
                && !sources.is_empty()
                && sources.iter().all(|source| entry.has_meta(*source))
            {
                self.abandon_staged_block(tenant, meta.block).await?;
                continue;
            }
            // A block whose metadata was unreadable has no other known damage, so it is not verified.
            if !unread.contains(&meta.block) {
                match self.store.verify_block(&meta).await {
                    Err(error) if error.damaged_block().is_some() => continue,
                    verified => verified?,
                }
            }
            tracing::info!(%tenant, block = %meta.block, "a previously unreadable block is readable again");
            adds.push(BlockMeta::clone(&meta));
        }
        if is_any_deleted {
            Box::pin(self.write_index(tenant)).await?;
        }
        if adds.is_empty() {
            return Ok(());
        }
        self.announce_blocks(tenant, now, adds).await
    }

    /// Rewrites a tenant's index from a full listing, and deletes inactive blocks and the changes that the index has made obsolete.
    /// If `grace` is zero, replaced blocks are deleted immediately, and unfinished blocks as soon as no process can still be
    /// writing them. Quarantines the active blocks whose objects are missing.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn clean_up(
        &self,
        tenant: &TenantId,
        grace: Duration,
    ) -> Result<CleanupReport, Error> {
        let entry = self.tenant_entry(tenant);
        let now = self.clock.now();
        let (index, found) = self.write_index(tenant).await?;
        // An object is old only if both this machine's clock and the store's say so.
        let written = self
            .store
            .last_modified(&self.store.index_path(tenant))
            .await?;
        let now = now.min(written.unwrap_or_default());
        let is_old = |at: UnixNano| now.since(at) >= CLEANUP_DELAY;
        for (&number, &modified) in &found.changes {
            if number >= index.next_change || !is_old(modified) {
                continue;
            }
            // Also check the time in the record, because the store's clock may have been behind when the record was written.
            let read = self.store.read_change(tenant, number).await;
            if read.ok().is_none_or(|change| is_old(change.at)) {
                let path = self.store.change_path(tenant, number);
                self.store.delete(&path).await?;
            }
        }
        let silent = if grace.is_zero() {
            WRITER_TIMEOUT
        } else {
            CLEANUP_DELAY
        };
        // A removal time far in the future comes from a wrong clock, and must not keep a block until then.
        let is_past_grace = |at: UnixNano| now.since(at) >= grace || at.since(now) >= CLEANUP_DELAY;
        let (begun, voided) = (now.minus(silent), now.minus(VOID_RETENTION));
        let (mut tidied, uncounted) = (CleanupReport::default(), entry.inactive_blocks(&found));
        let mut deletions = Vec::new();
        for (block, is_over) in entry.leftover_blocks(&found, is_past_grace, begun, voided) {
            // Skip Tempo's blocks unless the catalogue has removed them, which only a process that adopted them can do.
            if !self.store.may_modify_by_id(block) && !entry.is_removed(block) {
                continue;
            }
            if is_over {
                let is_staged = !entry.is_removed(block) && uncounted.binary_search(&block).is_ok();
                if is_staged && !self.abandon_staged_block(tenant, block).await? {
                    continue;
                }
                deletions.push(self.delete_listed_block(tenant, block, &found).boxed());
            } else if !entry.is_removed(block) {
                // Use the earlier time, because the block's ID may come from a clock that was ahead.
                let begun = block_creation_time(block).min(found.objects[&block]);
                tidied.unfinished.push((block, begun));
            }
        }
        tidied.deleted = deletions.len() as u64;
        let deletions = stream::iter(deletions).buffer_unordered(CONCURRENT_DELETIONS);
        deletions.try_collect::<()>().await?;

        let partitions = entry.partitions();
        tidied.unfinished_partitions = self
            .delete_unused_partitions(tenant, &partitions, &found, is_past_grace, begun)
            .await?;
        for id in self.store.delete_temp_files(tenant, silent).await? {
            tidied
                .unfinished_partitions
                .push((id, block_creation_time(BlockId(id))));
        }
        Box::pin(self.quarantine_missing_blocks(tenant, &found)).await?;
        Ok(tidied)
    }

    async fn delete_listed_block(
        &self,
        tenant: &TenantId,
        block: BlockId,
        found: &ObjectListing,
    ) -> Result<(), Error> {
        self.store.delete_block(tenant, block).await?;
        for name in found.others.get(&block).into_iter().flatten() {
            let path = self.store.block_object_path(tenant, block, name);
            self.store.delete(&path).await?;
        }
        Ok(())
    }

    pub(super) async fn write_index(
        &self,
        tenant: &TenantId,
    ) -> Result<(CatalogueIndex, ObjectListing), Error> {
        self.store.ensure_may_delete_blocks()?;
        let entry = self.tenant_entry(tenant);
        let _listing = entry.listing.lock().await;
        let now = self.clock.now();
        let found = entry.poll_full(&self.store, tenant).await?;
        entry.mark_polled();
        let index = entry.build_index(now);
        let (path, bytes) = (self.store.index_path(tenant), index.to_bytes().into());
        self.store.put(path, bytes, Attributes::default()).await?;
        entry.mark_index_written();
        self.store
            .put_tenant_index(tenant, &index, &found, now)
            .await?;
        Ok((index, found))
    }

    /// Deletes retired partitions whose grace period has passed, and uncommitted partitions that were stored before `abandoned`.
    /// Returns the other uncommitted partitions, with the time at which their upload started.
    async fn delete_unused_partitions(
        &self,
        tenant: &TenantId,
        state: &PartitionState,
        found: &ObjectListing,
        is_past_grace: impl Fn(UnixNano) -> bool,
        abandoned: UnixNano,
    ) -> Result<Vec<(PartitionId, UnixNano)>, Error> {
        let mut unfinished = Vec::new();
        for (id, object) in &found.partitions {
            let is_over = match state.retired.get(id) {
                _ if state.contains(*id) => false,
                Some(at) => is_past_grace(UnixNano(*at)),
                None if object.modified <= abandoned => true,
                None => {
                    let begun = block_creation_time(BlockId(*id)).min(object.modified);
                    unfinished.push((*id, begun));
                    false
                }
            };
            if is_over {
                self.store.delete_partition(tenant, *id).await?;
                self.store.clear_suspect_partition(*id);
            }
        }
        Ok(unfinished)
    }
}
