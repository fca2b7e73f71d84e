//! The block builder: writes sealed segments as blocks, and only then lets the journal forget.
//!
//! ```text
//! sealed (live) -> noted: begun -> store: data, index, meta.json -> block list -> release (live)
//!               -> noted: stored -> noted: mark
//! ```
//! A crash between any two steps leaves either a begun cut without `meta.json` (dropped, its spans are
//! replayed) or one with it (kept, its spans are skipped): nothing is lost or stored twice. If the store does not
//! say which, all are replayed, and the block goes when it answers again. Where the last owner of the log may still be at
//! work, a block that is not there is made void first, and nothing is replayed before that is known.
//!
//! Tenants are written at the same time, within a bound on memory, and the segments of each one after the
//! other. A step that fails is tried again until it succeeds or the process stops, and holds up no other
//! tenant. A segment that cannot be a block is set aside as a file.

pub mod metrics;

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::Future;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt as _};
use futures::stream::{self, FuturesUnordered, StreamExt as _, TryStreamExt as _};
use takt_block::{JournalRange, Spec, write};
use takt_follower::ViewHandle;
use takt_journal::flaws::Flaw;
use takt_journal::{AppendError, Cuts, Log, Note, Offset};
use takt_kit::{Backoff, Tasks};
use takt_live::{Live, Sealed};
use takt_meter::Meter;
use takt_model::{BlockId, TenantId};
use takt_store::Catalogue;
use tokio::sync::Semaphore;

use self::metrics::Metrics;
use crate::set_aside::SetAside;

/// When and how segments become blocks.
#[derive(Debug, Clone)]
pub struct Settings {
    /// A segment is sealed when its oldest span has waited this long.
    pub max_block_age: Duration,
    /// How often that is looked at.
    pub check_period: Duration,
    /// What blocks that are being written may take in memory besides their segments.
    pub write_bytes: usize,
    /// The directory for spans that cannot be in a block.
    pub set_aside: PathBuf,
}

/// How often the journal is told what it may forget. What tenants sent is written down before.
const FORGET_EVERY: Duration = Duration::from_secs(2);
/// How long recent spans wait for the store to say which of them it has.
const SETTLED_WITHIN: Duration = Duration::from_secs(3);
/// So many blocks are asked for at once.
const ASKED_AT_ONCE: usize = 32;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
/// Writing a segment takes so many times its memory: ordered, as arrays, and encoded.
const TIMES_SEGMENT: usize = 3;
/// No more blocks than this are written at once.
const MOST_AT_ONCE: usize = 16;
const PERMIT_BYTES: usize = 64 << 10;

/// Why one attempt to store a block failed.
#[derive(Debug, thiserror::Error)]
enum WriteError {
    #[error("cannot record the block's status in the journal: {0}")]
    Note(#[from] AppendError),
    #[error("cannot encode the block: {0}")]
    Encode(#[from] takt_block::Error),
    #[error("cannot write the block to the object store: {0}")]
    Put(#[from] takt_store::Error),
    #[error("cannot write the block's spans to a quarantine file: {0}")]
    SetAside(#[from] std::io::Error),
    #[error("the block encoding thread stopped unexpectedly: {0}")]
    Thread(#[from] tokio::task::JoinError),
}

impl WriteError {
    /// Another attempt would end the same way.
    fn is_of_the_spans(&self) -> bool {
        match self {
            Self::Encode(_) => true,
            Self::Thread(error) => error.is_panic(),
            Self::Note(_) | Self::Put(_) | Self::SetAside(_) => false,
        }
    }
}

/// One for each log; owns what is noted there.
#[derive(Debug)]
pub struct BlockBuilder {
    settings: Settings,
    parts: Parts,
    set_aside: SetAside,
    permits: Arc<Semaphore>,
    store_away: Arc<AtomicBool>,
}

/// What the builder works with.
#[derive(Debug)]
pub struct Parts {
    pub live: Live,
    pub log: Arc<dyn Log>,
    pub catalogue: Catalogue,
    /// Tells the format of each tenant's blocks; without it they are native.
    pub formats: Option<ViewHandle>,
    pub metrics: Metrics,
    pub meter: Option<Meter>,
}

impl BlockBuilder {
    #[must_use]
    pub fn new(settings: Settings, parts: Parts) -> Self {
        let permits = (settings.write_bytes / PERMIT_BYTES).clamp(MOST_AT_ONCE, 1 << 20);
        Self {
            set_aside: SetAside::in_dir(settings.set_aside.clone()),
            settings,
            parts,
            permits: Arc::new(Semaphore::new(permits)),
            store_away: Arc::default(),
        }
    }

    /// Whether the store refused the last time it was asked.
    #[must_use]
    pub fn store_away(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.store_away)
    }

    /// Settles what the last owner of the log left, then seals and writes until stopped; then writes what is
    /// left, as long as the process is given time.
    ///
    /// # Errors
    /// Never; the type is what [`Tasks::spawn`] takes.
    pub async fn run(self, mut cuts: Cuts, tasks: Tasks) -> Result<(), Infallible> {
        let set_aside = self.set_aside.clone();
        if let Err(error) = takt_kit::blocking(move || set_aside.sweep()).await {
            tracing::warn!(%error, "cannot clean up partly written files of quarantined spans");
        }
        let mut backoff = BACKOFF;
        let mut attempts = self.parts.catalogue.store().write_attempts();
        while self.parts.log.is_shared()
            && let Err(error) = self.settle(&mut cuts).await
        {
            attempts.failed(&error);
            let pause = backoff.delay();
            tracing::warn!(%error, retry_in = ?pause, "cannot check which blocks from this journal are already in the object store; retrying, and the journal is not read until the check succeeds");
            if !wait(pause, &tasks).await {
                return Ok(());
            }
        }
        let settled = tokio::time::timeout(SETTLED_WITHIN, self.settle(&mut cuts));
        let unsettled = match settled.await {
            Ok(Ok(())) => Vec::new(),
            // Nobody waits for the store to find what was acknowledged: it is read again, and those blocks go.
            _ => cuts.pending(),
        };
        for (tenant, block) in &unsettled {
            cuts.apply(&Note::Dropped(tenant.clone(), *block));
        }
        self.parts.live.begin(&cuts);
        while let Err(error) = self.take_back(&unsettled).await {
            attempts.failed(&error);
            self.store_away.store(true, Ordering::Relaxed);
            let pause = backoff.delay();
            tracing::warn!(%error, retry_in = ?pause, "cannot check which blocks were stored before the last restart; retrying, and no new blocks are written until the check succeeds");
            if !wait(pause, &tasks).await {
                return Ok(());
            }
        }
        drop(attempts);
        self.build(&tasks).await;
        // Nothing of this is needed for safety, the journal has it all; it makes the next start quick.
        self.parts.live.catch_up(Duration::from_secs(5)).await;
        let live = self.parts.live.clone();
        let seal = move || {
            let tenants = live.tenants().into_iter();
            tenants.inspect(|tenant| live.seal_all(tenant)).collect()
        };
        let tenants: Vec<TenantId> = takt_kit::blocking(seal).await;
        let writing = tenants
            .into_iter()
            .map(|tenant| self.write_all(tenant, &tasks));
        writing.collect::<FuturesUnordered<_>>().count().await;
        self.forget(&mut Offset(0)).await;
        Ok(())
    }

    /// Finds out what became of the blocks whose end nobody noted.
    async fn settle(&self, cuts: &mut Cuts) -> Result<(), WriteError> {
        let store = self.parts.catalogue.store();
        let ask = |(tenant, block)| async move {
            let is_shared = self.parts.log.is_shared();
            let is_stored = match is_shared && !Flaw::NoVoids.is_on() {
                true => !store.void_block(&tenant, block).await?,
                false => store.has_block(&tenant, block).await?,
            };
            tracing::info!(%tenant, %block, is_stored, "a process stopped while writing this block; `is_stored` shows whether the block reached the object store");
            if is_stored {
                let catalogue = &self.parts.catalogue;
                catalogue.announce_if_late(&tenant, block).await?;
                return Ok(Note::Stored(tenant, block));
            }
            if !is_shared {
                store.delete_block(&tenant, block).await?;
            }
            Ok::<_, takt_store::Error>(Note::Dropped(tenant, block))
        };
        let asked = stream::iter(cuts.pending()).map(ask);
        let notes: Vec<Note> = asked.buffer_unordered(ASKED_AT_ONCE).try_collect().await?;
        notes.iter().for_each(|note| cuts.apply(note));
        if !notes.is_empty()
            && let Err(error) = self.parts.log.note(notes).await
        {
            tracing::warn!(%error, "cannot record in the journal which interrupted block writes were completed; Takt checks these blocks again at the next start");
        }
        Ok(())
    }

    /// Takes away blocks whose spans were read again, should they be stored. Until then, for the seconds from the store's return to
    /// this, a block that was finished and not noted as such is counted beside its spans.
    async fn take_back(&self, blocks: &[(TenantId, BlockId)]) -> Result<(), WriteError> {
        let catalogue = &self.parts.catalogue;
        let mut notes = Vec::new();
        for (tenant, block) in blocks {
            // First: the next start asks for it, and skips its spans if it is there.
            catalogue.store().delete_block(tenant, *block).await?;
            // Somebody may have listed it.
            catalogue.withdraw(tenant, *block).await?;
            notes.push(Note::Dropped(tenant.clone(), *block));
        }
        self.store_away.store(false, Ordering::Relaxed);
        if !notes.is_empty() {
            self.parts.log.note(notes).await?;
        }
        Ok(())
    }

    /// Seals and writes until stopped.
    async fn build(&self, tasks: &Tasks) {
        let mut stopped = std::pin::pin!(tasks.stopped());
        let mut writing = FuturesUnordered::<BoxFuture<'_, TenantId>>::new();
        let mut busy = BTreeSet::new();
        let mut check = tokio::time::interval(self.settings.check_period);
        check.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        // Beside the rest: a log in a bucket takes its time, and so does a meter that is kept in one.
        let mut forgetting = std::pin::pin!(async {
            let mut forgotten = Offset(0);
            loop {
                self.forget(&mut forgotten).await;
                tokio::time::sleep(FORGET_EVERY).await;
            }
        });
        while !tasks.is_stopped() {
            tokio::select! {
                () = &mut stopped => {}
                Some(tenant) = writing.next() => {
                    busy.remove(&tenant);
                }
                _ = check.tick() => {
                    for tenant in self.due().await {
                        if busy.insert(tenant.clone()) {
                            writing.push(self.write_all(tenant, tasks).boxed());
                        }
                    }
                }
                () = &mut forgetting => {}
            }
        }
        // Those that are under way make one more attempt.
        writing.count().await;
    }

    /// The tenants that have something to write.
    async fn due(&self) -> Vec<TenantId> {
        let (live, mut max_age) = (self.parts.live.clone(), self.settings.max_block_age);
        // A full live store reads no more of the journal, so acknowledged spans are not found until a block frees memory.
        if live.saturated() {
            max_age = Duration::ZERO;
        }
        takt_kit::blocking(move || {
            let mut tenants = live.tenants();
            tenants.retain(|tenant| {
                live.seal_old(tenant, max_age);
                live.sealed(tenant).is_some()
            });
            tenants
        })
        .await
    }

    /// Writes the sealed segments of a tenant, one after the other: the stored ones are always the first.
    async fn write_all(&self, tenant: TenantId, tasks: &Tasks) -> TenantId {
        while let Some(sealed) = self.parts.live.sealed(&tenant) {
            let mut backoff = BACKOFF;
            let mut is_begun = false;
            let mut attempts = self.parts.catalogue.store().write_attempts();
            while let Err(error) = self.write(&tenant, &sealed, &mut is_begun, tasks).await {
                self.parts.metrics.failures.inc();
                attempts.failed(&error);
                let pause = backoff.delay();
                tracing::warn!(%tenant, block = %sealed.cut.block, %error, retry_in = ?pause, "block not stored; Takt will retry, and until then the block's spans stay in memory in the live store");
                if !wait(pause, tasks).await {
                    return tenant;
                }
            }
        }
        tenant
    }

    /// One attempt, from wherever the last one came to.
    async fn write(
        &self,
        tenant: &TenantId,
        sealed: &Sealed,
        is_begun: &mut bool,
        tasks: &Tasks,
    ) -> Result<(), WriteError> {
        let Parts { log, live, .. } = &self.parts;
        let block = sealed.cut.block;
        if *is_begun {
            // Encoding takes long; a store that is away is found out for less.
            self.asked(self.parts.catalogue.store().has_block(tenant, block))
                .await?;
        } else {
            let begun = Note::Begun(tenant.clone(), sealed.cut.clone());
            log.note(vec![begun]).await?;
            *is_begun = true;
        }
        match self.store(tenant, sealed).await {
            Err(error) if error.is_of_the_spans() => {
                let (aside, of) = (self.set_aside.clone(), tenant.clone());
                let segment = sealed.segment.clone();
                let written = move || aside.write(&of, block, segment.columns());
                let path = takt_kit::spawn_blocking(written).await??;
                self.parts.metrics.set_aside.inc();
                tracing::error!(%tenant, %block, path = %path.display(), %error, "cannot write a block; its spans are quarantined in this file, restore them with `takt send`");
            }
            // It was made void, by who has the log now; the log hears of that when it is written to.
            Err(error @ WriteError::Put(takt_store::Error::Taken(_))) if log.is_shared() => {
                log.note(Vec::new()).await?;
                return Err(error);
            }
            stored => stored?,
        }
        // The block is listed and its cut is known as begun: a start that reads no more than that
        // asks the store and finds it. So its spans may leave memory, noted or not.
        live.release(tenant, block);
        let mut backoff = BACKOFF;
        while let Err(error) = log.note(vec![Note::Stored(tenant.clone(), block)]).await {
            tracing::warn!(%tenant, %block, %error, "cannot record in the journal that a block is stored; retrying");
            if !wait(backoff.delay(), tasks).await {
                break;
            }
        }
        Ok(())
    }

    #[tracing::instrument(level = "debug", name = "store_block", skip_all, fields(%tenant, block = %sealed.cut.block))]
    async fn store(&self, tenant: &TenantId, sealed: &Sealed) -> Result<(), WriteError> {
        let columns = sealed.segment.columns();
        let spans = columns.len();
        let room = (TIMES_SEGMENT * columns.memory() / PERMIT_BYTES).max(1);
        let _room = self.room(room).await;
        let formats = self.parts.formats.as_ref();
        let spec = Spec {
            format: formats
                .map(|view| view.load().block_format(tenant))
                .unwrap_or_default(),
            journal: Some(JournalRange {
                log: Some(self.parts.log.id().0),
                from: sealed.cut.from.0,
                to: sealed.cut.to.0,
            }),
            arrived: Some(sealed.arrived),
            ..Spec::new(sealed.cut.block, tenant.clone())
        };
        let segment = sealed.segment.clone();
        let encoded = takt_kit::spawn_blocking(move || write(segment.columns(), &spec));
        let encoded = encoded.await??;
        self.asked(self.parts.catalogue.store().put_block(&encoded))
            .await?;
        let announced = self
            .parts
            .catalogue
            .announce_if_late(tenant, sealed.cut.block);
        self.asked(announced).await?;
        let bytes = encoded.data.len() + encoded.index.len();
        let (block, carried) = (sealed.cut.block, sealed.cut.carried.len());
        tracing::info!(%tenant, %block, spans, bytes, carried, "block stored");
        self.parts.metrics.stored(spans, bytes);
        self.parts.catalogue.add(encoded.meta);
        Ok(())
    }

    /// Waits until there is memory for `permits`, at least a small share of all and at most all.
    async fn room(&self, permits: usize) -> Option<tokio::sync::SemaphorePermit<'_>> {
        let all = (self.settings.write_bytes / PERMIT_BYTES).clamp(MOST_AT_ONCE, 1 << 20);
        let permits = permits.clamp(all / MOST_AT_ONCE, all);
        let permits = u32::try_from(permits).unwrap_or(u32::MAX);
        self.permits.acquire_many(permits).await.ok()
    }

    /// What the store answers, remembering whether it does.
    async fn asked<T>(
        &self,
        asked: impl Future<Output = Result<T, takt_store::Error>>,
    ) -> Result<T, WriteError> {
        let answer = asked.await;
        self.store_away.store(answer.is_err(), Ordering::Relaxed);
        Ok(answer?)
    }

    /// Lets the journal forget what is in blocks. When that fails the next turn tries again: until then it
    /// holds more than it must.
    async fn forget(&self, forgotten: &mut Offset) {
        let low = self.parts.live.low_watermark();
        if low <= *forgotten {
            return;
        }
        // The journal forgets all the same: a full disk has to become emptier.
        if let Some(meter) = &self.parts.meter {
            meter.write_down().await;
        }
        match self.parts.log.forget(low).await {
            Ok(()) => *forgotten = low,
            Err(error) => {
                tracing::warn!(%error, "cannot truncate the journal; it keeps records that are already stored in blocks");
            }
        }
    }
}

/// Waits before the next attempt. Returns false if the process is stopping, which allows no further attempt.
async fn wait(pause: Duration, tasks: &Tasks) -> bool {
    if tasks.is_stopped() {
        return false;
    }
    let _elapsed = tokio::time::timeout(pause, tasks.stopped()).await;
    true
}
