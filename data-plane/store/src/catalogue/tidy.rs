//! Maintains a tenant's list of blocks: rewrites its index, deletes unused objects and lists repaired blocks again.

use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use takt_block::Meta;
use takt_block::partition::PartitionId;
use takt_model::{BlockId, TenantId, UnixNano};
use takt_store_reader::catalogue::{Index, PartitionState, cut};
use takt_store_reader::listing::Names;
use takt_store_reader::tempo::COMPACTED;
use takt_store_reader::{META, StoredMeta};

use super::Catalogue;
use crate::Error;

/// Changes that an index contains are kept for so long: a reader may have begun with the index before it. So are blocks
/// that nobody finished: whoever writes one may be slow.
const KEPT: Duration = Duration::from_secs(24 * 3600);

/// As long as the fences of a journal: whoever sleeps longer could finish a block whose spans are in another.
const VOIDS_KEPT: Duration = Duration::from_hours(30 * 24);

/// So many damaged blocks are read again at once.
const MENDED_AT_ONCE: usize = 3;

/// Of so many others the metas are.
const READ_AT_ONCE: usize = 500;

/// Nobody writes a block who has not written to it for so long: every request has a deadline of minutes.
const SILENT: Duration = Duration::from_secs(900);

/// What [`Catalogue::tidy`] came to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tidied {
    /// Blocks.
    pub deleted: u64,
    /// Blocks that somebody is writing or has left unfinished, and when they were cut.
    pub unfinished: Vec<(BlockId, UnixNano)>,
    /// Partitions that are stored but not committed, and when they were begun.
    pub unfinished_partitions: Vec<(PartitionId, UnixNano)>,
}

impl Catalogue {
    /// Leaves a tenant so that who goes by metas alone, as Tempo does, sees each span once: blocks that were replaced, or can never
    /// be committed, lose theirs. False if the tenant's list for Tempo was left for Tempo to make anew.
    ///
    /// # Errors
    /// When the store cannot be asked.
    pub async fn hand_over(&self, tenant: &TenantId) -> Result<bool, Error> {
        let (entry, (index, found)) = (self.entry(tenant), self.write_index(tenant).await?);
        for block in entry.uncounted(&found) {
            let StoredMeta::Block(meta) = self.store.meta(tenant, block).await? else {
                continue;
            };
            let mut replaces = meta.takt.replaces.iter();
            if entry.has_removed(block) || replaces.any(|other| entry.has_removed(*other)) {
                // Asked last: a change that came meanwhile may have removed them for this one.
                if !entry.has(block) {
                    if entry.is_expired(block) {
                        self.store.copy_meta(&meta, META, COMPACTED).await?;
                    }
                    self.store.retire(&meta).await?;
                }
            }
        }
        Ok(self.store.owns_tenant_index(&index, &found))
    }

    /// Takes blocks into answers again that can be read now: somebody mended them, or this build knows later versions than the one
    /// that listed them. Looks at some, others the next time.
    ///
    /// # Errors
    /// When the store cannot be asked.
    pub async fn take_mended(&self, tenant: &TenantId) -> Result<(), Error> {
        let now = self.clock.now();
        let (damaged, unread) = self.entry(tenant).unreadable();
        let turn = |blocks: Vec<BlockId>, most: usize| {
            let first = usize::try_from(now.as_secs()).unwrap_or(0) % blocks.len().max(1);
            let count = most.min(blocks.len());
            blocks.into_iter().cycle().skip(first).take(count)
        };
        let metas = turn(damaged, MENDED_AT_ONCE).chain(turn(unread.clone(), READ_AT_ONCE));
        let metas = stream::iter(metas).map(|block| self.store.meta(tenant, block));
        let mut metas = metas.buffered(MENDED_AT_ONCE);
        let mut adds = Vec::new();
        while let Some(meta) = metas.try_next().await? {
            let StoredMeta::Block(meta) = meta else {
                continue;
            };
            // Its sources are still active, so it was never committed. Adding it would duplicate their spans.
            let (entry, sources) = (self.entry(tenant), &meta.takt.replaces);
            if unread.contains(&meta.block)
                && !sources.is_empty()
                && sources.iter().all(|source| entry.has_meta(*source))
            {
                self.abandon(tenant, meta.block).await?;
                continue;
            }
            // Of those whose metas could not be read nothing else was found to be wrong.
            if !unread.contains(&meta.block) {
                match self.store.verify(&meta).await {
                    Err(error) if error.damaged().is_some() => continue,
                    verified => verified?,
                }
            }
            tracing::info!(%tenant, block = %meta.block, "a previously unreadable block is readable again");
            adds.push(Meta::clone(&meta));
        }
        if adds.is_empty() {
            return Ok(());
        }
        self.announce(tenant, now, adds).await
    }

    /// Writes the index of a tenant anew, from everything that is there, and deletes what nobody needs any more: blocks
    /// that do not count, and changes that the index has made superfluous. Without `grace` what was replaced goes at once, and what was
    /// never finished as soon as nobody can be writing it any more.
    ///
    /// # Errors
    /// When the store cannot be asked.
    pub async fn tidy(&self, tenant: &TenantId, grace: Duration) -> Result<Tidied, Error> {
        let entry = self.entry(tenant);
        let now = self.clock.now();
        let (index, found) = self.write_index(tenant).await?;
        // An object is old only if both this machine's clock and the store's say so.
        let written = self.store.stored_at(&self.store.index_path(tenant)).await?;
        let now = now.min(written.unwrap_or_default());
        let is_old = |at: UnixNano| now.since(at) >= KEPT;
        for change in &found.changes {
            if change.number >= index.next_change || !is_old(change.modified) {
                continue;
            }
            // The store's clock may be behind.
            let read = self.store.change(tenant, change.number).await;
            if read.ok().is_none_or(|change| is_old(change.at)) {
                self.store.delete_change(tenant, change.number).await?;
            }
        }
        let silent = if grace.is_zero() { SILENT } else { KEPT };
        // A removal time far in the future comes from a wrong clock, and must not keep a block until then.
        let is_past_grace = |at: UnixNano| now.since(at) >= grace || at.since(now) >= KEPT;
        let (begun, voided) = (now.minus(silent), now.minus(VOIDS_KEPT));
        let (mut tidied, uncounted) = (Tidied::default(), entry.uncounted(&found));
        for (block, is_over) in entry.leftovers(&found, is_past_grace, begun, voided) {
            // Who replaced one of Tempo's was allowed to.
            if !self.store.owns_id(block) && !entry.has_removed(block) {
                continue;
            }
            if is_over {
                let is_staged =
                    !entry.has_removed(block) && uncounted.binary_search(&block).is_ok();
                if is_staged && !self.abandon(tenant, block).await? {
                    continue;
                }
                self.store.delete_block(tenant, block).await?;
                for name in found.others.get(&block).into_iter().flatten() {
                    self.store
                        .delete(&self.store.path(tenant, block, name))
                        .await?;
                }
                tidied.deleted += 1;
            } else if !entry.has_removed(block) {
                // Its id may come from a clock that was ahead.
                let begun = cut(block).min(found.objects[&block]);
                tidied.unfinished.push((block, begun));
            }
        }
        let partitions = entry.partitions();
        self.sweep_partitions(
            tenant,
            &partitions,
            &found,
            is_past_grace,
            begun,
            &mut tidied,
        )
        .await?;
        for id in self.store.sweep_staged(tenant, silent).await? {
            tidied.unfinished_partitions.push((id, cut(BlockId(id))));
        }
        Ok(tidied)
    }

    pub(super) async fn write_index(&self, tenant: &TenantId) -> Result<(Index, Names), Error> {
        self.store.ensure_owner()?;
        let entry = self.entry(tenant);
        let _listing = entry.listing.lock().await;
        let now = self.clock.now();
        let found = entry.look_everywhere(&self.store, tenant).await?;
        entry.note_listing();
        let index = entry.index(now);
        self.store.put_index(tenant, &index).await?;
        entry.wrote_index();
        self.store
            .put_tenant_index(tenant, &index, &found, now)
            .await?;
        Ok((index, found))
    }

    /// Deletes the partitions that were retired at a time that `is_past_grace`, and those that were stored before `abandoned` and
    /// never committed.
    async fn sweep_partitions(
        &self,
        tenant: &TenantId,
        state: &PartitionState,
        found: &Names,
        is_past_grace: impl Fn(UnixNano) -> bool,
        abandoned: UnixNano,
        tidied: &mut Tidied,
    ) -> Result<(), Error> {
        for (id, object) in &found.partitions {
            let is_over = match state.retired.get(id) {
                _ if state.has(*id) => false,
                Some(at) => is_past_grace(UnixNano(*at)),
                None if object.modified <= abandoned => true,
                None => {
                    let begun = cut(BlockId(*id)).min(object.modified);
                    tidied.unfinished_partitions.push((*id, begun));
                    false
                }
            };
            if is_over {
                self.store.delete_partition(tenant, *id).await?;
                self.store.clear_suspicion(*id);
            }
        }
        Ok(())
    }
}
