//! Which blocks a tenant has: read when somebody asks for the tenant, and kept up to date from then on.
//!
//! Beside its blocks a tenant has an *index*, an object with the metas of all blocks there were when it was written,
//! and *changes*: each says which blocks replaced which, and is created once. So a reader needs one object, one listing of
//! what is newer, and the metas of that. A block fresh from a journal counts as soon as its `meta.json` is there; one that
//! replaces others counts when a change says so, and they are gone at the same moment.
//!
//! Start reading at [`Catalogue::blocks`], then [`Catalogue::replace`].

mod change;
mod expired;
mod partitions;
mod poll;
mod stored;
mod tenant;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use moka::ops::compute::Op;
use moka::sync::Cache;
use parking_lot::Mutex;
use takt_block::Meta;
use takt_block::partition::PartitionId;
use takt_kit::{AccessLevel, Clock, Tasks};
use takt_model::{BlockId, TenantId, UnixNano};
use tokio::time::Instant;

pub use self::change::{CommitError, Disposal};
pub use self::partitions::{Indexing, Partitions};
pub(crate) use self::stored::{Change, Index, NoIndex};
pub use self::tenant::{Blocks, Unreadable};

use self::tenant::Entry;
use crate::listing::Names;
use crate::tempo::COMPACTED;
use crate::{Error, META, Metrics, Store, StoredMeta};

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

/// A cheap handle; clones are the same catalogue.
#[derive(Debug, Clone)]
pub struct Catalogue {
    store: Store,
    settings: Settings,
    clock: Arc<dyn Clock>,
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
    /// How often it was [outdated](Catalogue::outdate).
    outdated: u64,
}

/// What another process may not know yet of a tenant's blocks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct News {
    pub blocks: Vec<BlockId>,
    /// How many changes there are, at least.
    pub changes: u64,
}

impl Catalogue {
    #[must_use]
    pub fn new(store: Store, settings: Settings, clock: Arc<dyn Clock>, metrics: Metrics) -> Self {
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
            clock,
            metrics,
        }
    }

    #[must_use]
    pub fn store(&self) -> &Store {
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
        entry.polls.lock().note_listing();
        Ok(entry.blocks())
    }

    async fn look(&self, tenant: &TenantId, entry: &Arc<Entry>) -> Result<(), Error> {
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

    /// Whether [`tidy`](Self::tidy) has something to do, as far as is known without asking.
    #[must_use]
    pub fn is_untidy(&self, tenant: &TenantId) -> bool {
        let entry = self.tenants.get(tenant);
        entry.is_some_and(|entry| entry.is_untidy())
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

    async fn write_index(&self, tenant: &TenantId) -> Result<(Index, Names), Error> {
        self.store.ensure_owner()?;
        let entry = self.entry(tenant);
        let _listing = entry.listing.lock().await;
        let now = self.clock.now();
        let found = entry.look_everywhere(&self.store, tenant).await?;
        entry.polls.lock().note_listing();
        let index = entry.index(now);
        self.store.put_index(tenant, &index).await?;
        entry.wrote_index();
        self.store
            .put_tenant_index(tenant, &index, &found, now)
            .await?;
        Ok((index, found))
    }

    fn entry(&self, tenant: &TenantId) -> Arc<Entry> {
        let filter_bytes = usize::try_from(self.settings.cache_bytes / 2).unwrap_or(usize::MAX);
        let new = || Arc::new(Entry::new(&self.metrics, filter_bytes));
        self.tenants.get_with_by_ref(tenant, new)
    }
}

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

/// When a block was cut: its id is made then, and tells. Any time, if the id was made otherwise.
#[must_use]
pub fn cut(block: BlockId) -> UnixNano {
    let made = block.0.get_timestamp();
    made.map_or(UnixNano::MAX, |made| {
        UnixNano::from_secs(made.to_unix().0 + 1)
    })
}
