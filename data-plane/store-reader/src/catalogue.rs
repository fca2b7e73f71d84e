//! Which blocks a tenant has: read when somebody asks for the tenant, and kept up to date from then on.
//!
//! Beside its blocks a tenant has an *index*, an object with the metas of all blocks there were when it was written,
//! and *changes*: each says which blocks replaced which, and is created once. So a reader needs one object, one listing of
//! what is newer, and the metas of that. A block fresh from a journal counts as soon as its `meta.json` is there; one that
//! replaces others counts when a change says so, and they are gone at the same moment.
//!
//! Start reading at [`CatalogueReader::blocks`].

mod partitions;
mod poll;
mod stored;
mod tenant;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use moka::ops::compute::Op;
use moka::sync::Cache;
use parking_lot::Mutex;
use takt_block::Meta;
use takt_kit::{AccessLevel, Tasks};
use takt_model::{BlockId, TenantId, UnixNano};
use tokio::time::Instant;

pub use self::partitions::{PartitionState, Partitions};
pub(crate) use self::stored::NoIndex;
pub use self::stored::{Change, Index};
pub use self::tenant::{Blocks, Entry, MARGIN, Unreadable};
use crate::{Error, Metrics, StoreReader};

/// How the catalogue is kept.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Blocks of others are looked for when a tenant is asked for and this time has passed since the last look.
    pub poll: Duration,
    /// What the metas of tenants may hold in memory; those asked for least lately go first.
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

/// Tenants nobody has asked for so long are forgotten.
const IDLE: Duration = Duration::from_secs(3600);
/// How long a poll is assumed to take at most. News of a block is repeated for this long after the next poll is due.
const LONGEST_LOOK: Duration = Duration::from_secs(120);

/// What is known of a tenant's blocks, and why that may not be all.
#[derive(Debug, Clone)]
pub struct Listed {
    pub blocks: Arc<Blocks>,
    pub lacks: Option<String>,
}

/// Lists the blocks of tenants. Clones share their state.
#[derive(Debug, Clone)]
pub struct CatalogueReader {
    store: StoreReader,
    settings: Settings,
    metrics: Metrics,
    tenants: Cache<TenantId, Arc<Entry>>,
    lately: Arc<Mutex<Lately>>,
    /// The polls that are in progress. They only read, so nothing waits for them at shutdown.
    polls: Tasks,
}

#[derive(Debug, Default)]
struct Lately {
    /// What this process stored since others last had to look, the oldest first.
    stored: VecDeque<(Instant, TenantId, BlockId)>,
    /// How often it was [outdated](CatalogueReader::outdate).
    outdated: u64,
}

/// What another process may not know yet of a tenant's blocks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct News {
    pub blocks: Vec<BlockId>,
    /// How many changes there are, at least.
    pub changes: u64,
}

impl CatalogueReader {
    #[must_use]
    pub fn new(store: StoreReader, settings: Settings, metrics: Metrics) -> Self {
        let weigher = |_: &TenantId, entry: &Arc<Entry>| entry.weight();
        Self {
            tenants: Cache::builder()
                .max_capacity(settings.cache_bytes)
                .time_to_idle(IDLE)
                .weigher(weigher)
                .build(),
            lately: Arc::default(),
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

    /// The blocks of a tenant. Looks for those of others if the last look is too long ago.
    ///
    /// # Errors
    /// When the store cannot be asked and no earlier look can answer.
    pub async fn blocks(&self, tenant: &TenantId) -> Result<Listed, Error> {
        self.blocks_with(tenant, &News::default()).await
    }

    /// The same, with everything that others have told of.
    ///
    /// # Errors
    /// As [`blocks`](Self::blocks).
    pub async fn blocks_with(&self, tenant: &TenantId, news: &News) -> Result<Listed, Error> {
        let mut listed = self.polled(tenant, news).await?;
        if let AccessLevel::WrongStore(why) = self.store.access().level() {
            listed.lacks = Some(format!("stored spans may be missing: {why}"));
        }
        Ok(listed)
    }

    /// Looks for blocks of others now.
    ///
    /// # Errors
    /// When the store cannot be asked; what is known then stays as it was.
    pub async fn refresh(&self, tenant: &TenantId) -> Result<Arc<Blocks>, Error> {
        let entry = self.entry(tenant);
        let _listing = entry.listing.lock().await;
        self.look(tenant, &entry).await?;
        entry.note_listing();
        Ok(entry.blocks())
    }

    /// Updates `entry` from the store. The caller must hold [`Entry::listing`].
    pub async fn look(&self, tenant: &TenantId, entry: &Arc<Entry>) -> Result<(), Error> {
        self.metrics.polls.inc();
        let looked = entry.look(&self.store, tenant).await;
        match &looked {
            Ok(()) => {
                // Its weight has changed. If it was evicted in the meantime, it may lack blocks that were added since.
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
        looked
    }

    /// What this process knows of a tenant's blocks that a look of up to [`Settings::poll`] ago may not have found.
    #[must_use]
    pub fn news(&self, tenant: &TenantId) -> News {
        let changes = self.tenants.get(tenant).map_or(0, |it| it.next_change());
        let lately = self.lately.lock();
        let stored = lately.stored.iter();
        let stored = stored.filter(|(at, of, _)| of == tenant && at.elapsed() < self.news_for());
        News {
            blocks: stored.map(|(_, _, block)| *block).collect(),
            changes,
        }
    }

    fn news_for(&self) -> Duration {
        self.settings.poll.saturating_add(LONGEST_LOOK)
    }

    /// Blocks may have come that nobody will tell of: each tenant is looked at again when it is next asked for.
    pub fn outdate(&self) {
        self.lately.lock().outdated += 1;
    }

    /// Forgets what was read of a tenant: it is read again when somebody asks.
    pub fn forget(&self, tenant: &TenantId) {
        self.tenants.invalidate(tenant);
    }

    /// Has a block among the [news](Self::news).
    pub fn tell(&self, tenant: TenantId, block: BlockId) {
        let stored = &mut self.lately.lock().stored;
        let is_old = |(at, ..): &mut (Instant, _, _)| at.elapsed() >= self.news_for();
        while stored.pop_front_if(is_old).is_some() {}
        stored.push_back((Instant::now(), tenant, block));
    }

    /// Lists a block that was stored just now.
    pub fn add(&self, meta: Meta) {
        self.tell(meta.tenant.clone(), meta.block);
        // Whoever asks for another tenant's blocks later finds it in the store.
        if let Some(entry) = self.tenants.get(&meta.tenant) {
            entry.add(Arc::new(meta));
        }
    }

    /// Returns whether the tenant's index is outdated or has objects to delete. Makes no request.
    #[must_use]
    pub fn is_untidy(&self, tenant: &TenantId) -> bool {
        let entry = self.tenants.get(tenant);
        entry.is_some_and(|entry| entry.is_untidy())
    }

    /// Returns the state of a tenant in memory, which a writer needs to commit a change.
    pub fn entry(&self, tenant: &TenantId) -> Arc<Entry> {
        let filter_bytes = usize::try_from(self.settings.cache_bytes / 2).unwrap_or(usize::MAX);
        let new = || Arc::new(Entry::new(&self.metrics, filter_bytes));
        self.tenants.get_with_by_ref(tenant, new)
    }
}

/// When a block was cut: its id is made then, and tells. Any time, if the id was made otherwise.
#[must_use]
pub fn cut(block: BlockId) -> UnixNano {
    let made = block.0.get_timestamp();
    made.map_or(UnixNano::MAX, |made| {
        UnixNano::from_secs(made.to_unix().0 + 1)
    })
}
