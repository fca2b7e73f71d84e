//! The state of one tenant's blocks in memory, and its updates.

mod refresh;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use futures::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use takt_block::BlockMeta;
use takt_block::partition::PartitionId;
use takt_model::{BlockId, TenantId, UnixNano};
use tokio::time::Instant;

use super::partitions::{IndexPartitions, PartitionState};
use super::poll::PollState;
use super::stored::{CatalogueChange, CatalogueIndex, listing_cursor_at};
use super::{BlockListing, block_creation_time};
use crate::listing::{ListedObject, ObjectListing};
use crate::{Error, Metrics, StoreReader, StoredMeta};

/// The catalogue index is rewritten once the tenant has this many more blocks than the index lists.
const REWRITE_THRESHOLD: usize = 10;
/// Maximum number of concurrent reads.
const MAX_READS: usize = 32;
/// Maximum size of the trace filters of a tenant's unindexed blocks. The others are read from the store on demand. Each compaction
/// cycle writes the filters to the catalogue index, which every process reads, so they must stay small if indexing falls behind.
const BACKLOG_FILTER_BYTES: usize = 4 << 20;
/// A poll lists the blocks whose IDs are at most this much older than the tenant's stored list of blocks. This allows for clock
/// skew, and for the time needed to store a block. A block that takes longer is found when that list is rewritten.
pub const LISTING_MARGIN: Duration = Duration::from_secs(900);

/// A snapshot of a tenant's blocks and index partitions.
#[derive(Debug, Clone, Default)]
pub struct TenantBlocks {
    /// The metadata of the active blocks, sorted by end time, newest first.
    pub metas: Vec<Arc<BlockMeta>>,
    /// Blocks that are damaged or have unreadable metadata. Query results omit them until they are repaired or deleted.
    pub unreadable: Vec<UnreadableBlock>,
    /// Blocks that retention has removed and that can still be restored, with the time of their removal.
    pub expired: BTreeMap<BlockId, UnixNano>,
    pub partitions: Arc<IndexPartitions>,
}

/// A block that cannot be queried, because it is damaged or missing, or its metadata cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreadableBlock {
    pub block: BlockId,
    /// When the block was created, according to its id. All of its spans had arrived by then.
    pub created_at: UnixNano,
    pub reason: String,
}

/// The in-memory catalogue of one tenant: its blocks, partitions and polling state.
#[derive(Debug)]
pub struct TenantCatalogue {
    /// Lock that is held while the tenant's objects are listed, or while a change is committed.
    pub listing: Arc<tokio::sync::Mutex<()>>,
    pub(super) polls: Mutex<PollState>,
    /// Lock that is held while fetching the metadata of blocks announced by other processes, so that each is read only once.
    fetching: tokio::sync::Mutex<()>,
    /// Lock that is held while checking for changes, so that concurrent queries share one check.
    pub(super) confirming: tokio::sync::Mutex<()>,
    state: Mutex<CatalogueState>,
    blocks: ArcSwap<TenantBlocks>,
    metrics: Metrics,
}

#[derive(Debug, Default)]
struct CatalogueState {
    /// Whether this process wrote a catalogue index that it has not read back yet.
    wrote_index: bool,
    /// The catalogue index that was read last.
    index: Option<Arc<CatalogueIndex>>,
    metas: BTreeMap<BlockId, Arc<BlockMeta>>,
    unreadable: BTreeMap<BlockId, String>,
    /// The blocks of `unreadable` for which the request to the store failed, so a retry may succeed.
    failed_reads: BTreeSet<BlockId>,
    /// The blocks of `unreadable` that were quarantined, because their data or index is damaged or missing.
    damaged: BTreeSet<BlockId>,
    removed: BTreeMap<BlockId, UnixNano>,
    /// The blocks of `removed` that retention has expired, and that can still be restored.
    expired: BTreeSet<BlockId>,
    /// The change records that are newer than the catalogue index, by sequence number.
    changes: BTreeMap<u64, Arc<CatalogueChange>>,
    next_change: u64,
    /// Blocks that this process stored or another process announced, but that no poll has found yet, with the time they were added.
    own: BTreeMap<BlockId, (Arc<BlockMeta>, Instant)>,
    voids: BTreeSet<BlockId>,
    /// Blocks that other processes announced, but that no longer exist.
    absent: BTreeSet<BlockId>,
    /// The blocks that Tempo had marked as compacted at the last poll. `None` unless Tempo may also write to the tenant.
    compacted: Option<BTreeSet<BlockId>>,
    partitions: PartitionState,
    /// The partition objects that the last listing found in the store.
    listed_partitions: BTreeMap<PartitionId, ListedObject>,
}

impl TenantCatalogue {
    pub(super) fn new(metrics: &Metrics) -> Self {
        Self {
            listing: Arc::default(),
            polls: Mutex::default(),
            fetching: tokio::sync::Mutex::default(),
            confirming: tokio::sync::Mutex::default(),
            state: Mutex::default(),
            blocks: ArcSwap::default(),
            metrics: metrics.clone(),
        }
    }

    /// Records that the store has just been listed, which postpones the next poll.
    pub fn mark_polled(&self) {
        let mut polls = self.polls.lock();
        (polls.listed_at, polls.failure) = (Some(Instant::now()), None);
    }

    pub fn blocks(&self) -> Arc<TenantBlocks> {
        self.blocks.load_full()
    }

    pub(super) fn block_listing(&self, reason: Option<&str>) -> BlockListing {
        let partial_reason = reason.map(|reason| {
            format!("blocks recently written by other processes may be missing, because polling the object store failed: {reason}")
        });
        BlockListing {
            blocks: self.blocks(),
            partial_reason,
        }
    }

    /// Estimates the memory of this catalogue in bytes, for use as its weight in the cache of tenants.
    pub(super) fn cache_weight(&self) -> u32 {
        let blocks = self.blocks.load();
        let bytes: usize = blocks.metas.iter().map(|it| 1000 + it.memory()).sum();
        u32::try_from(bytes + 1000).unwrap_or(u32::MAX)
    }

    pub(super) fn add_block(&self, meta: Arc<BlockMeta>) {
        let mut state = self.state.lock();
        if !state.removed.contains_key(&meta.block) {
            state
                .own
                .insert(meta.block, (Arc::clone(&meta), Instant::now()));
            state.metas.insert(meta.block, meta);
            self.publish_snapshot(&mut state);
        }
    }

    /// Returns the tenant's current list of blocks, or `None` if the catalogue has no record of one of `blocks`.
    pub(super) fn listing_if_blocks_known(&self, blocks: &[BlockId]) -> Option<BlockListing> {
        // Snapshots are published under the state lock, so holding it keeps the returned list consistent with the check.
        let state = self.state.lock();
        state
            .unknown_blocks(blocks)
            .is_empty()
            .then(|| self.block_listing(None))
    }

    /// Reads the metadata of blocks that other processes have announced.
    pub(super) async fn fetch_announced_blocks(
        &self,
        store: &StoreReader,
        tenant: &TenantId,
        blocks: &[BlockId],
    ) -> Result<(), Error> {
        let _learning = self.fetching.lock().await;
        let read = |block| async move { (block, store.read_meta(tenant, block).await) };
        let unknown = self.state.lock().unknown_blocks(blocks);
        let mut metas = stream::iter(unknown).map(read).buffer_unordered(MAX_READS);
        while let Some((block, meta)) = metas.next().await {
            match meta? {
                StoredMeta::Block(meta) => self.add_block(meta),
                StoredMeta::Absent | StoredMeta::Void => _ = self.state.lock().absent.insert(block),
                StoredMeta::Unreadable(reason) => {
                    let mut state = self.state.lock();
                    state.unreadable.insert(block, reason);
                    self.publish_snapshot(&mut state);
                }
            }
        }
        Ok(())
    }

    /// Returns the blocks that were found to be damaged, and the blocks whose metadata cannot be read.
    pub fn damaged_and_unreadable_blocks(&self) -> (Vec<BlockId>, Vec<BlockId>) {
        let state = self.state.lock();
        let all = state.unreadable.keys().copied();
        all.partition(|block| state.damaged.contains(block))
    }

    pub fn has_block(&self, block: BlockId) -> bool {
        let state = self.state.lock();
        state.metas.contains_key(&block) || state.unreadable.contains_key(&block)
    }

    /// Whether a block is active and its metadata is readable.
    pub fn has_meta(&self, block: BlockId) -> bool {
        self.state.lock().metas.contains_key(&block)
    }

    pub fn is_expired(&self, block: BlockId) -> bool {
        self.state.lock().expired.contains(&block)
    }

    /// Whether the catalogue in memory already reflects every effect of `change`.
    pub fn is_change_applied(&self, change: &CatalogueChange) -> bool {
        let state = self.state.lock();
        let expires = BTreeSet::from_iter(&change.expires);
        let is_removed = |block: &BlockId| {
            state.removed.contains_key(block)
                && state.expired.contains(block) == expires.contains(block)
        };
        change
            .adds
            .iter()
            .all(|meta| state.metas.contains_key(&meta.block))
            && change.removes.iter().all(is_removed)
            && change
                .damaged
                .keys()
                .all(|block| state.unreadable.contains_key(block))
            && (change.adds_partitions.iter()).all(|it| state.partitions.contains(it.id))
            && !(change.removes_partitions.iter()).any(|id| state.partitions.contains(*id))
    }

    pub fn partitions(&self) -> PartitionState {
        self.state.lock().partitions.clone()
    }

    pub(super) fn listed_partition_size(&self, partition: PartitionId) -> Option<u64> {
        let state = self.state.lock();
        state.listed_partitions.get(&partition).map(|it| it.size)
    }

    pub fn has_index(&self) -> bool {
        let state = self.state.lock();
        state.index.is_some() || state.wrote_index
    }

    /// Records that this process has written the tenant's catalogue index. The next poll reads it.
    pub fn mark_index_written(&self) {
        self.state.lock().wrote_index = true;
    }

    /// Whether the stored catalogue index should be rewritten, or removed blocks or partitions await deletion.
    pub(super) fn needs_cleanup(&self) -> bool {
        let state = self.state.lock();
        let indexed = state.index.as_ref().map_or(0, |it| it.blocks.len());
        // Detects a block that was stored so late that its ID is below the listing cursor, so other processes' polls would miss it.
        let is_hidden = |index: &Arc<CatalogueIndex>| {
            let first = state.own.keys().next();
            first.is_some_and(|first| *first < index.listed)
        };
        state.removed.len() > state.expired.len()
            || state.metas.len() >= indexed + REWRITE_THRESHOLD
            || !state.partitions.retired.is_empty()
            || state
                .changes
                .values()
                .any(|it| !it.adds_partitions.is_empty())
            || state.index.as_ref().is_some_and(is_hidden)
    }

    pub fn next_change_number(&self) -> u64 {
        self.state.lock().next_change
    }

    pub fn apply(&self, number: u64, change: CatalogueChange) {
        let mut state = self.state.lock();
        state.apply(number, &change);
        state.changes.insert(number, Arc::new(change));
        self.publish_snapshot(&mut state);
    }

    /// Returns the inactive, unexpired blocks that still have objects, each with whether it may be deleted now. A removed block may
    /// be once it `is_past_grace`, an unfinished block if unchanged since `begun`, and a tombstone if unchanged since `voided`.
    pub fn leftover_blocks(
        &self,
        all: &ObjectListing,
        is_past_grace: impl Fn(UnixNano) -> bool,
        begun: UnixNano,
        voided: UnixNano,
    ) -> Vec<(BlockId, bool)> {
        let state = self.state.lock();
        let left = |(block, &touched): (&BlockId, &UnixNano)| {
            let counts = state.metas.contains_key(block) || state.unreadable.contains_key(block);
            match state.removed.get(block) {
                Some(_) if state.expired.contains(block) => None,
                Some(at) => Some((*block, is_past_grace(*at))),
                None if state.voids.contains(block) => {
                    (touched <= voided).then_some((*block, true))
                }
                None => (!counts).then_some((*block, touched <= begun)),
            }
        };
        all.objects.iter().filter_map(left).collect()
    }

    /// Returns the blocks of the listing that have a `meta.json` but are not in the catalogue, except for tombstones.
    pub fn inactive_blocks(&self, all: &ObjectListing) -> Vec<BlockId> {
        let voids = self.state.lock().voids.clone();
        let blocks = all.metas.keys().copied().filter(|it| !voids.contains(it));
        blocks.filter(|block| !self.has_block(*block)).collect()
    }

    pub fn is_removed(&self, block: BlockId) -> bool {
        self.state.lock().removed.contains_key(&block)
    }

    /// Builds the catalogue index to store from the current state. `polled_at` is the start time of the last poll.
    pub fn build_index(&self, polled_at: UnixNano) -> CatalogueIndex {
        let (listed, state) = (listing_cursor_at(polled_at), self.state.lock());
        // Keep the listing cursor at or below the blocks whose read failed, so that later polls retry them.
        let failed = state.failed_reads.first().copied();
        let unreadable = state.unreadable.iter();
        let unreadable = unreadable.filter(|(block, _)| !state.failed_reads.contains(*block));
        CatalogueIndex {
            object_version: String::new(),
            next_change: state.next_change,
            listed: failed.map_or(listed, |failed| failed.min(listed)),
            blocks: state
                .metas
                .values()
                .map(|it| state.meta_for_index(it))
                .collect(),
            unreadable: unreadable
                .map(|(block, reason)| (*block, reason.clone()))
                .collect(),
            damaged: state.damaged.clone(),
            removed: state.removed.clone(),
            expired: state.expired.clone(),
            partitions: state.partitions.clone(),
        }
    }

    fn publish_snapshot(&self, state: &mut CatalogueState) {
        let partitions = Arc::new(IndexPartitions::new(&state.partitions, &state.metas));
        let mut budget = BACKLOG_FILTER_BYTES;
        for meta in state.metas.values_mut().rev() {
            match partitions.find_for_block(meta.block) {
                Some(_) => enforce_filter_budget(meta, &mut 0),
                None => enforce_filter_budget(meta, &mut budget),
            }
        }
        let mut metas: Vec<_> = state.metas.values().cloned().collect();
        metas.sort_by_key(|meta| (Reverse(meta.end), meta.block));
        let unreadable = state
            .unreadable
            .iter()
            .map(|(block, reason)| UnreadableBlock {
                block: *block,
                created_at: block_creation_time(*block),
                reason: reason.clone(),
            });
        let unreadable = unreadable.collect();
        let expired = state.expired.iter();
        let expired = expired.filter_map(|block| Some((*block, *state.removed.get(block)?)));
        let now = TenantBlocks {
            metas,
            unreadable,
            expired: expired.collect(),
            partitions,
        };
        self.metrics.update_block_gauges(&self.blocks.load(), &now);
        self.blocks.store(Arc::new(now));
    }
}

/// Subtracts the memory of a block's trace filter from `budget`, or removes the filter from `meta` if it does not fit.
fn enforce_filter_budget(meta: &mut Arc<BlockMeta>, budget: &mut usize) {
    match budget.checked_sub(meta.memory()) {
        Some(left) => *budget = left,
        None => *meta = Arc::new(meta.without_trace_filter()),
    }
}

impl Drop for TenantCatalogue {
    fn drop(&mut self) {
        self.metrics
            .update_block_gauges(&self.blocks.load(), &TenantBlocks::default());
    }
}

impl CatalogueState {
    /// Returns the IDs in `blocks` that the catalogue has no record of.
    fn unknown_blocks(&self, blocks: &[BlockId]) -> Vec<BlockId> {
        let is_known = |block: &BlockId| {
            self.metas.contains_key(block)
                || self.removed.contains_key(block)
                || self.unreadable.contains_key(block)
                || self.absent.contains(block)
        };
        blocks.iter().copied().filter(|it| !is_known(it)).collect()
    }

    /// Returns a block's metadata for the catalogue index. Omits a streamed block's `replaces` list once those blocks are deleted.
    fn meta_for_index(&self, meta: &BlockMeta) -> BlockMeta {
        let mut meta = meta.clone();
        let is_stored = |block: &BlockId| self.removed.contains_key(block);
        if meta.is_streamed() && !meta.takt.replaces.iter().any(is_stored) {
            meta.takt.replaces.clear();
        }
        meta
    }

    fn apply(&mut self, number: u64, change: &CatalogueChange) {
        for block in &change.restores {
            self.expired.remove(block);
            self.removed.remove(block);
        }
        for meta in &change.adds {
            if !self.removed.contains_key(&meta.block) {
                self.unreadable.remove(&meta.block);
                self.damaged.remove(&meta.block);
                self.metas
                    .entry(meta.block)
                    .or_insert_with(|| Arc::new(meta.clone()));
            }
        }
        for block in &change.removes {
            self.metas.remove(block);
            self.unreadable.remove(block);
            self.damaged.remove(block);
            self.own.remove(block);
            self.expired.remove(block);
            self.removed.entry(*block).or_insert(change.at);
        }
        self.expired.extend(&change.expires);
        for (block, reason) in &change.damaged {
            // `metas` lacks a block that has vanished before the catalogue index listed it.
            if !self.removed.contains_key(block) {
                self.metas.remove(block);
                self.own.remove(block);
                self.unreadable.insert(*block, reason.clone());
                self.damaged.insert(*block);
            }
        }
        self.partitions.apply(change);
        self.next_change = self.next_change.max(number.saturating_add(1));
    }
}
