//! Lists the blocks of each tenant. A list is loaded on first use, and then kept up to date.
//!
//! Besides its blocks, a tenant has a *catalogue index* and *change records*. The index is one object with the metadata of all blocks
//! that existed when it was written. A change record is immutable, and states which blocks replaced which. A reader therefore needs
//! only the index, a listing of newer objects, and their metadata. A block of new spans is active as soon as its `meta.json` exists.
//! A block that replaces others becomes active through a change record, which removes the replaced blocks at the same moment.
//!
//! Start reading at [`CatalogueReader::blocks`].

mod partitions;
mod poll;
mod removals;
mod stored;
mod tenant;
mod wait;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use moka::ops::compute::Op;
use moka::sync::Cache;
use object_store::ObjectStoreExt as _;
use parking_lot::Mutex;
use takt_block::BlockMeta;
use takt_kit::{StoreAccessLevel, Tasks};
use takt_model::{BlockId, TenantId, UnixNano};
use tokio::time::Instant;

pub use self::partitions::{IndexPartitions, PartitionState};
pub use self::stored::{CatalogueChange, CatalogueIndex};
pub use self::tenant::{LISTING_MARGIN, TenantBlocks, TenantCatalogue, UnreadableBlock};
use crate::{Error, Metrics, StoreReader};

/// Settings of the catalogue.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Maximum age of a tenant's list of blocks. A request for an older list polls the store for blocks of other processes.
    pub poll: Duration,
    /// Memory limit for the block metadata of all tenants. The least recently used tenants are evicted first.
    pub cache_bytes: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            poll: Duration::from_secs(300),
            cache_bytes: 256 << 20,
        }
    }
}

/// A tenant's list of blocks is evicted from memory if it has not been used for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3600);
/// Assumed maximum duration of a poll. A new block is announced to other processes for the poll interval plus this time.
const MAX_POLL_DURATION: Duration = Duration::from_secs(120);

/// The known blocks of a tenant, and the reason why some may be missing.
#[derive(Debug, Clone)]
pub struct BlockListing {
    pub blocks: Arc<TenantBlocks>,
    pub partial_reason: Option<String>,
}

/// Lists the blocks of tenants. Clones share their state.
#[derive(Debug, Clone)]
pub struct CatalogueReader {
    store: StoreReader,
    settings: Settings,
    metrics: Metrics,
    tenants: Cache<TenantId, Arc<TenantCatalogue>>,
    recent: Arc<Mutex<RecentCatalogueUpdates>>,
    /// The background tasks that poll the store. They only read, so shutdown does not wait for them.
    polls: Tasks,
}

#[derive(Debug, Default)]
struct RecentCatalogueUpdates {
    /// The blocks that this process has stored and that other processes may not have polled yet, the oldest first.
    stored: VecDeque<(Instant, TenantId, BlockId)>,
    /// Number of calls of [`CatalogueReader::mark_all_stale`].
    outdated: u64,
    /// The latest time that was passed to [`CatalogueReader::observe_redaction`].
    redacted_at: UnixNano,
    /// When this process learned of that redaction.
    redaction_observed_at: Option<Instant>,
}

/// Recent updates to a tenant's blocks, which another process may not know yet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CatalogueDelta {
    pub blocks: Vec<BlockId>,
    /// The number of change records that the tenant is known to have. A reader that has seen fewer must poll the store.
    pub changes: u64,
}

impl CatalogueReader {
    #[must_use]
    pub fn new(store: StoreReader, settings: Settings, metrics: Metrics) -> Self {
        let weigher = |_: &TenantId, entry: &Arc<TenantCatalogue>| entry.cache_weight();
        Self {
            tenants: Cache::builder()
                .max_capacity(settings.cache_bytes)
                .time_to_idle(IDLE_TIMEOUT)
                .weigher(weigher)
                .build(),
            recent: Arc::default(),
            polls: Tasks::default(),
            store,
            settings,
            metrics,
        }
    }

    #[must_use]
    pub fn store(&self) -> &StoreReader {
        &self.store
    }

    /// Returns the blocks of a tenant. Polls for the blocks of other processes if the last poll is too old.
    ///
    /// # Errors
    /// When the store is unreachable, and there is no previous list or that list may predate a
    /// redaction.
    pub async fn blocks(&self, tenant: &TenantId) -> Result<BlockListing, Error> {
        self.blocks_with_delta(tenant, &CatalogueDelta::default())
            .await
    }

    /// Loads a tenant's list of blocks before its first query, if that is cheap: the store is local, and has a catalogue index.
    pub async fn preload(&self, tenant: &TenantId) {
        let index = self.store.index_path(tenant);
        if self.store.local_directory().is_some()
            && self.store.objects.head(&index).await.is_ok()
            && let Err(error) = Box::pin(self.blocks(tenant)).await
        {
            tracing::warn!(%tenant, %error, "cannot load the list of blocks; the first query will try again");
        }
    }

    /// Returns the blocks of a tenant, including at least the updates in `delta`, which other processes have announced.
    ///
    /// # Errors
    /// As [`blocks`](Self::blocks).
    pub async fn blocks_with_delta(
        &self,
        tenant: &TenantId,
        delta: &CatalogueDelta,
    ) -> Result<BlockListing, Error> {
        let entry = self.tenant_entry(tenant);
        Box::pin(self.apply_removals(tenant, &entry)).await?;
        let mut listed = self.poll_or_use_stale(tenant, &entry, delta).await?;
        if let StoreAccessLevel::WrongStore(reason) = self.store.access().level() {
            listed.partial_reason = Some(format!("stored spans may be missing: {reason}"));
        }
        Ok(listed)
    }

    /// Polls for the blocks of other processes now, and returns the tenant's blocks.
    ///
    /// # Errors
    /// When the store is unreachable. The previous list then stays unchanged.
    pub async fn refresh(&self, tenant: &TenantId) -> Result<Arc<TenantBlocks>, Error> {
        let entry = self.tenant_entry(tenant);
        let _listing = entry.listing.lock().await;
        self.poll_store(tenant, &entry).await?;
        entry.mark_polled();
        Ok(entry.blocks())
    }

    /// Updates `entry` from the store. The caller must hold [`TenantCatalogue::listing`].
    pub async fn poll_store(
        &self,
        tenant: &TenantId,
        entry: &Arc<TenantCatalogue>,
    ) -> Result<(), Error> {
        self.metrics.polls.inc();
        let polled = entry.poll(&self.store, tenant).await;
        match &polled {
            Ok(()) => {
                // Reinsert the entry to update its cache weight. Skip an evicted entry, which may lack blocks that were added since.
                let slot = self.tenants.entry_by_ref(tenant);
                slot.and_compute_with(|cached| match cached {
                    Some(cached) if Arc::ptr_eq(cached.value(), entry) => {
                        Op::Put(Arc::clone(entry))
                    }
                    _ => Op::Nop,
                });
            }
            Err(_) => {
                self.metrics.poll_failures.inc();
            }
        }
        polled
    }

    /// Returns the recent updates to a tenant's blocks, which other processes may lack for up to [`Settings::poll`].
    #[must_use]
    pub fn recent_delta(&self, tenant: &TenantId) -> CatalogueDelta {
        let changes = self
            .tenants
            .get(tenant)
            .map_or(0, |it| it.next_change_number());
        let lately = self.recent.lock();
        let stored = lately.stored.iter();
        let stored =
            stored.filter(|(at, of, _)| of == tenant && at.elapsed() < self.delta_lifetime());
        CatalogueDelta {
            blocks: stored.map(|(_, _, block)| *block).collect(),
            changes,
        }
    }

    fn delta_lifetime(&self) -> Duration {
        self.settings.poll.saturating_add(MAX_POLL_DURATION)
    }

    /// Makes the next request for each tenant poll the store. Call it if there may be new blocks that no process will announce.
    pub fn mark_all_stale(&self) {
        self.recent.lock().outdated += 1;
    }

    /// Marks all block lists as stale if `finished_at` is a new redaction, so that no query reads its deleted blocks from a cache.
    pub fn observe_redaction(&self, finished_at: UnixNano) {
        let mut recent = self.recent.lock();
        if finished_at > recent.redacted_at {
            recent.redacted_at = finished_at;
            recent.redaction_observed_at = Some(Instant::now());
            recent.outdated += 1;
        }
    }

    /// Evicts a tenant's list of blocks from memory. The next request loads it again.
    pub fn evict_tenant(&self, tenant: &TenantId) {
        self.tenants.invalidate(tenant);
    }

    /// Records a newly stored block, so that [`Self::recent_delta`] announces it to other processes.
    pub fn record_recently_stored_block(&self, tenant: TenantId, block: BlockId) {
        let stored = &mut self.recent.lock().stored;
        let is_old = |(at, ..): &mut (Instant, _, _)| at.elapsed() >= self.delta_lifetime();
        while stored.pop_front_if(is_old).is_some() {}
        stored.push_back((Instant::now(), tenant, block));
    }

    /// Adds a block that was just stored to its tenant's list.
    pub fn add_block(&self, meta: BlockMeta) {
        self.record_recently_stored_block(meta.tenant.clone(), meta.block);
        // If the tenant's list is not loaded, a later request finds the block in the store.
        if let Some(entry) = self.tenants.get(&meta.tenant) {
            entry.add_block(Arc::new(meta));
        }
    }

    /// Returns whether the tenant's catalogue index is outdated, or objects await deletion. Checks only the state in memory.
    #[must_use]
    pub fn needs_cleanup(&self, tenant: &TenantId) -> bool {
        let entry = self.tenants.get(tenant);
        entry.is_some_and(|entry| entry.needs_cleanup())
    }

    /// Returns the tenant's in-memory catalogue, and creates an empty one if none is cached. Writers use it to commit changes.
    pub fn tenant_entry(&self, tenant: &TenantId) -> Arc<TenantCatalogue> {
        let new = || Arc::new(TenantCatalogue::new(&self.metrics));
        self.tenants.get_with_by_ref(tenant, new)
    }
}

/// Returns when a block was created, according to the timestamp in its id. Returns the maximum time if the id has none.
#[must_use]
pub fn block_creation_time(block: BlockId) -> UnixNano {
    let made = block.0.get_timestamp();
    made.map_or(UnixNano::MAX, |made| {
        UnixNano::from_secs(made.to_unix().0 + 1)
    })
}
