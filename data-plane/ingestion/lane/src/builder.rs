//! The block builder writes sealed segments (batches of spans in memory that are closed to new spans) as blocks, and
//! only then truncates the journal.
//!
//! ```text
//! seal the segment -> checkpoint `Begun` -> store data, index and meta.json -> add to the catalogue
//!                  -> free the segment -> checkpoint `Stored` -> checkpoint `Mark`
//! ```
//! After a crash between two steps, a begun block either has no `meta.json` and its spans are replayed, or has one and
//! its spans are skipped. If the store is unavailable at startup, the builder replays the spans of these interrupted
//! blocks and deletes the blocks later. If the journal's previous owner may still be running, the builder instead first
//! *voids* each missing block: it writes a tombstone, so that the previous owner can no longer complete the block. The
//! replay starts only after that has succeeded.
//!
//! The builder writes tenants concurrently within a memory limit, and each tenant's segments in order. It retries a
//! failed step until the process stops, without blocking other tenants. If a segment cannot be encoded as a block, the
//! builder quarantines its spans in the store.

pub mod metrics;
mod write_budget;

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt as _};
use futures::stream::{self, FuturesUnordered, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use takt_block::{BlockMeta, BlockSpec, JournalRange, write};
use takt_follower::ViewHandle;
use takt_journal::faults::JournalFault;
use takt_journal::{AppendError, Checkpoint, CheckpointState, Log, Offset};
use takt_kit::{Backoff, Tasks};
use takt_live::{LiveStore, SealedSegment};
use takt_meter::Meter;
use takt_model::{BlockId, TenantId};
use takt_store::quarantine::QuarantineKey;
use takt_store::{Catalogue, StoredMeta};

use self::metrics::Metrics;
use self::write_budget::WriteBudget;
use crate::quarantine;

/// When and how segments become blocks.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Time after which a segment is sealed (closed to new spans), counted from the arrival of its oldest span.
    pub max_block_age: Duration,
    /// How often the builder checks the age of segments.
    pub check_period: Duration,
    /// Maximum memory for the blocks that are being written, in addition to their segments.
    pub write_bytes: usize,
}

/// How often the builder saves the tenants' usage and then truncates the journal.
const TRUNCATE_EVERY: Duration = Duration::from_secs(2);
/// How long the builder waits at startup for the object store to report which interrupted block writes were completed.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of interrupted blocks that are checked at the same time.
const MAX_CONCURRENT_CHECKS: usize = 32;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
/// The estimated memory for writing a block, as a multiple of the segment's memory. It covers the sorted copy of the
/// spans, the column arrays and the encoded block.
const WRITE_MEMORY_FACTOR: usize = 3;

/// Why one attempt to store a block failed.
#[derive(Debug, thiserror::Error)]
enum WriteError {
    #[error("cannot record the block's status in the journal: {0}")]
    Checkpoint(#[from] AppendError),
    #[error("cannot encode the block: {0}")]
    Encode(#[from] takt_block::Error),
    #[error("cannot write the block to the object store: {0}")]
    Put(#[from] takt_store::Error),
    #[error("cannot encode the block's spans for the quarantine: {0}")]
    Quarantine(#[from] std::io::Error),
    #[error("the block encoding thread stopped unexpectedly: {0}")]
    Thread(#[from] tokio::task::JoinError),
}

impl WriteError {
    /// Returns whether the spans caused the error, so that a retry would fail too.
    fn is_permanent(&self) -> bool {
        match self {
            Self::Encode(_) => true,
            Self::Thread(error) => error.is_panic(),
            Self::Checkpoint(_) | Self::Put(_) | Self::Quarantine(_) => false,
        }
    }
}

/// Writes the blocks of one journal, and the checkpoints that record them.
#[derive(Debug)]
pub struct BlockBuilder {
    settings: Settings,
    deps: BuilderDeps,
    write_budget: WriteBudget,
    is_store_unavailable: Arc<AtomicBool>,
    unrecorded: UnrecordedBlocks,
    /// The tenants whose last attempt to store a block has failed.
    stuck_tenants: Mutex<BTreeSet<TenantId>>,
}

/// The tenants with a block whose spans have left memory, but whose `Stored` checkpoint is not written yet. Clones
/// share the set.
#[derive(Debug, Clone, Default)]
pub(crate) struct UnrecordedBlocks(Arc<Mutex<BTreeSet<TenantId>>>);

impl UnrecordedBlocks {
    pub(crate) fn contains(&self, tenant: &TenantId) -> bool {
        self.0.lock().contains(tenant)
    }
}

/// The dependencies of a block builder.
#[derive(Debug)]
pub struct BuilderDeps {
    pub live: LiveStore,
    pub log: Arc<dyn Log>,
    pub catalogue: Catalogue,
    /// Selects each tenant's block format. If `None`, blocks have the native format.
    pub formats: Option<ViewHandle>,
    pub metrics: Metrics,
    pub meter: Option<Meter>,
}

impl BlockBuilder {
    #[must_use]
    pub fn new(settings: Settings, deps: BuilderDeps) -> Self {
        Self {
            write_budget: WriteBudget::new(settings.write_bytes),
            settings,
            deps,
            is_store_unavailable: Arc::default(),
            unrecorded: UnrecordedBlocks::default(),
            stuck_tenants: Mutex::default(),
        }
    }

    /// Returns a flag that is true if the last request to the object store failed.
    #[must_use]
    pub fn store_unavailable_flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.is_store_unavailable)
    }

    pub(crate) fn unrecorded_blocks(&self) -> UnrecordedBlocks {
        self.unrecorded.clone()
    }

    /// Resolves the blocks that the journal's previous owner left unfinished, and then writes blocks until `tasks`
    /// stop. Finally it tries once to write the remaining spans.
    ///
    /// # Errors
    /// Never fails. [`Tasks::spawn`] requires a `Result`.
    pub async fn run(
        self,
        mut checkpoint_state: CheckpointState,
        tasks: Tasks,
    ) -> Result<(), Infallible> {
        let mut backoff = BACKOFF;
        let mut attempts = self.deps.catalogue.store().track_write_attempts();
        while self.deps.log.may_have_stale_owner()
            && let Err(error) = self.resolve_interrupted_blocks(&mut checkpoint_state).await
        {
            attempts.record_failure(&error);
            let pause = backoff.next_delay();
            tracing::warn!(%error, retry_in = ?pause, "cannot check which blocks from this journal are already in the object store; retrying, and the journal is not read until the check succeeds");
            if !wait_before_retry(pause, &tasks).await {
                return Ok(());
            }
        }
        let resolved = tokio::time::timeout(
            RESOLVE_TIMEOUT,
            self.resolve_interrupted_blocks(&mut checkpoint_state),
        );
        let unresolved = match resolved.await {
            Ok(Ok(())) => Vec::new(),
            // Queries must not wait for the store. Replay the spans of these blocks, and delete the blocks later.
            _ => checkpoint_state.pending_blocks(),
        };
        for (tenant, block) in &unresolved {
            checkpoint_state.apply(&Checkpoint::Dropped(tenant.clone(), *block));
        }
        self.deps.live.start_from_checkpoints(&checkpoint_state);
        while let Err(error) = self.delete_interrupted_blocks(&unresolved).await {
            attempts.record_failure(&error);
            self.is_store_unavailable.store(true, Ordering::Relaxed);
            let pause = backoff.next_delay();
            tracing::warn!(%error, retry_in = ?pause, "cannot check which blocks were stored before the last restart; retrying, and no new blocks are written until the check succeeds");
            if !wait_before_retry(pause, &tasks).await {
                return Ok(());
            }
        }
        drop(attempts);
        self.build_until_stopped(&tasks).await;
        // The journal has all these spans, so the remaining steps only shorten the next replay.
        self.deps.live.catch_up(Duration::from_secs(5)).await;
        let live = self.deps.live.clone();
        let seal = move || {
            let tenants = live.tenants().into_iter();
            tenants.inspect(|tenant| live.seal_all(tenant)).collect()
        };
        let tenants: Vec<TenantId> = takt_kit::blocking(seal).await;
        let writing = tenants
            .into_iter()
            .map(|tenant| self.write_sealed_segments(tenant, &tasks));
        writing.collect::<FuturesUnordered<_>>().count().await;
        self.truncate_journal(&mut Offset(0)).await;
        Ok(())
    }

    /// Finds the blocks that were begun but never recorded as stored, and checks whether each reached the object store.
    /// Records each result as a `Stored` or `Dropped` checkpoint.
    async fn resolve_interrupted_blocks(
        &self,
        checkpoint_state: &mut CheckpointState,
    ) -> Result<(), WriteError> {
        let store = self.deps.catalogue.store();
        let check = |(tenant, block)| async move {
            let is_shared = self.deps.log.may_have_stale_owner();
            let is_stored = match is_shared && !JournalFault::NoVoids.is_enabled() {
                true => !store.tombstone_unfinished_block(&tenant, block).await?,
                false => store.has_block(&tenant, block).await?,
            };
            tracing::info!(%tenant, %block, is_stored, "a process stopped while writing this block; `is_stored` shows whether the block reached the object store");
            if is_stored {
                let catalogue = &self.deps.catalogue;
                catalogue.ensure_block_discoverable(&tenant, block).await?;
                return Ok(Checkpoint::Stored(tenant, block));
            }
            if !is_shared {
                store.delete_block(&tenant, block).await?;
            }
            Ok::<_, takt_store::Error>(Checkpoint::Dropped(tenant, block))
        };
        let checks = stream::iter(checkpoint_state.pending_blocks()).map(check);
        let checks = checks.buffer_unordered(MAX_CONCURRENT_CHECKS);
        let checkpoints: Vec<Checkpoint> = checks.try_collect().await?;
        checkpoints
            .iter()
            .for_each(|checkpoint| checkpoint_state.apply(checkpoint));
        if !checkpoints.is_empty()
            && let Err(error) = self.deps.log.write_checkpoints(checkpoints).await
        {
            tracing::warn!(%error, "cannot record in the journal which interrupted block writes were completed; Takt checks these blocks again at the next start");
        }
        Ok(())
    }

    /// Deletes blocks whose write was interrupted, after their spans have been replayed from the journal.
    ///
    /// This happens if the object store was unavailable at startup. Such a block may be complete. Queries then count
    /// its spans twice, from the time the store is available again until this call.
    async fn delete_interrupted_blocks(
        &self,
        blocks: &[(TenantId, BlockId)],
    ) -> Result<(), WriteError> {
        let catalogue = &self.deps.catalogue;
        let mut checkpoints = Vec::new();
        for (tenant, block) in blocks {
            // Delete it first, because the next start skips the spans of a block that exists.
            catalogue.store().delete_block(tenant, *block).await?;
            // The block may already be in the catalogue.
            catalogue.remove_just_written_block(tenant, *block).await?;
            checkpoints.push(Checkpoint::Dropped(tenant.clone(), *block));
        }
        self.is_store_unavailable.store(false, Ordering::Relaxed);
        if !checkpoints.is_empty() {
            self.deps.log.write_checkpoints(checkpoints).await?;
        }
        Ok(())
    }

    /// Seals and writes segments until `tasks` stop.
    async fn build_until_stopped(&self, tasks: &Tasks) {
        let mut stopped = std::pin::pin!(tasks.stopped());
        let mut writing = FuturesUnordered::<BoxFuture<'_, TenantId>>::new();
        let mut busy = BTreeSet::new();
        let mut check = tokio::time::interval(self.settings.check_period);
        check.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        // This runs concurrently, because writing checkpoints and usage to a bucket is slow.
        let mut truncating = std::pin::pin!(async {
            let mut truncated_to = Offset(0);
            loop {
                self.truncate_journal(&mut truncated_to).await;
                tokio::time::sleep(TRUNCATE_EVERY).await;
            }
        });
        while !tasks.is_stopped() {
            tokio::select! {
                () = &mut stopped => {}
                Some(tenant) = writing.next() => {
                    busy.remove(&tenant);
                }
                _ = check.tick() => {
                    for tenant in self.seal_due_segments().await {
                        if busy.insert(tenant.clone()) {
                            writing.push(self.write_sealed_segments(tenant, tasks).boxed());
                        }
                    }
                }
                () = &mut truncating => {}
            }
        }
        // Each write in progress makes one more attempt.
        writing.count().await;
    }

    /// Seals (closes to new spans) the segments that have reached `max_block_age`, and those that
    /// would fill the memory or the journal. Returns the tenants that have sealed segments to write.
    async fn seal_due_segments(&self) -> Vec<TenantId> {
        let (live, max_age) = (self.deps.live.clone(), self.settings.max_block_age);
        let stuck = self.stuck_tenants.lock().clone();
        takt_kit::blocking(move || {
            live.seal_largest(&stuck);
            live.seal_to_free_journal();
            let mut tenants = live.tenants();
            tenants.retain(|tenant| {
                live.seal_if_old(tenant, max_age);
                live.oldest_sealed_segment(tenant).is_some()
            });
            tenants
        })
        .await
    }

    /// Writes a tenant's sealed segments as blocks, oldest first, and retries failures until `tasks` stop. Returns
    /// `tenant`, so that the caller knows which tenant is done.
    async fn write_sealed_segments(&self, tenant: TenantId, tasks: &Tasks) -> TenantId {
        while let Some(sealed) = self.deps.live.oldest_sealed_segment(&tenant) {
            let mut backoff = BACKOFF;
            let mut is_begun = false;
            let mut attempts = self.deps.catalogue.store().track_write_attempts();
            while let Err(error) = self.write(&tenant, &sealed, &mut is_begun, tasks).await {
                self.deps.metrics.failures.inc();
                self.stuck_tenants.lock().insert(tenant.clone());
                attempts.record_failure(&error);
                let pause = backoff.next_delay();
                tracing::warn!(%tenant, block = %sealed.range.block, %error, retry_in = ?pause, "block not stored; Takt will retry, and until then the block's spans stay in memory in the live store");
                if !wait_before_retry(pause, tasks).await {
                    return tenant;
                }
            }
            self.stuck_tenants.lock().remove(&tenant);
        }
        tenant
    }

    /// Makes one attempt to store a segment as a block. `is_begun` records, across attempts, whether the block's
    /// `Begun` checkpoint is already in the journal.
    async fn write(
        &self,
        tenant: &TenantId,
        sealed: &SealedSegment,
        is_begun: &mut bool,
        tasks: &Tasks,
    ) -> Result<(), WriteError> {
        let BuilderDeps { log, live, .. } = &self.deps;
        let block = sealed.range.block;
        let mut earlier = None;
        if *is_begun {
            earlier = self.find_earlier_attempt(tenant, block).await?;
        } else {
            let begun = Checkpoint::Begun(tenant.clone(), sealed.range.clone());
            log.write_checkpoints(vec![begun]).await?;
            *is_begun = true;
        }

        let stored = match earlier {
            Some(meta) => Box::pin(self.publish_block(meta, sealed)).await,
            None => self.encode_and_upload(tenant, sealed).await,
        };
        match stored {
            Err(error) if error.is_permanent() => {
                Box::pin(self.quarantine(tenant, sealed, error)).await?
            }
            // The journal's new owner has voided the block. Writing a checkpoint makes this process notice the fence.
            Err(error @ WriteError::Put(takt_store::Error::BlockExists(_)))
                if log.may_have_stale_owner() =>
            {
                log.write_checkpoints(Vec::new()).await?;
                return Err(error);
            }
            stored => stored?,
        }
        // The block is in the catalogue, and a restart finds it through the first checkpoint. Its spans can therefore
        // leave memory before the second checkpoint is written.
        self.unrecorded.0.lock().insert(tenant.clone());
        live.release_sealed_segment(tenant, block);
        let mut backoff = BACKOFF;
        while let Err(error) = log
            .write_checkpoints(vec![Checkpoint::Stored(tenant.clone(), block)])
            .await
        {
            tracing::warn!(%tenant, %block, %error, "cannot record in the journal that a block is stored; retrying");
            if !wait_before_retry(backoff.next_delay(), tasks).await {
                return Ok(());
            }
        }
        self.unrecorded.0.lock().remove(tenant);
        Ok(())
    }

    /// Returns the metadata of `block` if an attempt that seemed to fail has stored it. Encoding is expensive, so this
    /// cheap request also checks that the store is available.
    async fn find_earlier_attempt(
        &self,
        tenant: &TenantId,
        block: BlockId,
    ) -> Result<Option<BlockMeta>, WriteError> {
        let read = self.deps.catalogue.store().read_meta(tenant, block);
        if let StoredMeta::Block(meta) = self.track_store_availability(read).await? {
            return Ok(Some(Arc::unwrap_or_clone(meta)));
        }

        // After a takeover, the block can be missing because a redaction has deleted it.
        if self.deps.log.may_have_stale_owner() {
            self.deps.log.write_checkpoints(Vec::new()).await?;
        }
        Ok(None)
    }

    /// Stores the spans of a segment that cannot be encoded as a block, because of `error`.
    async fn quarantine(
        &self,
        tenant: &TenantId,
        sealed: &SealedSegment,
        error: WriteError,
    ) -> Result<(), WriteError> {
        let (store, log) = (self.deps.catalogue.store(), &self.deps.log);
        let segment = sealed.segment.clone();
        let encode = move || quarantine::encode(segment.columns());
        let spans = takt_kit::spawn_blocking(encode).await??;
        let key = QuarantineKey::new(sealed.range.block, sealed.arrived.end);
        store.put_quarantined(tenant, key, spans).await?;

        // The journal's next owner replays the spans, and may already have redacted them.
        if log.may_have_stale_owner()
            && log.write_checkpoints(Vec::new()).await == Err(AppendError::Fenced)
        {
            store.delete_quarantined(tenant, key).await?;
            return Err(AppendError::Fenced.into());
        }

        self.deps.metrics.count_quarantined_block();
        let (block, object) = (key.block, store.quarantine_path(tenant, key));
        tracing::error!(%tenant, %block, %object, %error, "cannot write a block; its spans are quarantined in this object, restore them with `takt send`");
        Ok(())
    }

    #[tracing::instrument(level = "debug", name = "store_block", skip_all, fields(%tenant, block = %sealed.range.block))]
    async fn encode_and_upload(
        &self,
        tenant: &TenantId,
        sealed: &SealedSegment,
    ) -> Result<(), WriteError> {
        let columns = sealed.segment.columns();
        let memory = WRITE_MEMORY_FACTOR * columns.memory();
        let mut reserved = self.write_budget.reserve(memory).await;
        let formats = self.deps.formats.as_ref();
        let spec = BlockSpec {
            format: formats
                .map(|view| view.load().block_format(tenant))
                .unwrap_or_default(),
            journal: Some(JournalRange {
                log: Some(self.deps.log.id().0),
                from: sealed.range.from.0,
                to: sealed.range.to.0,
            }),
            arrived: Some(sealed.arrived),
            ..BlockSpec::new(sealed.range.block, tenant.clone())
        };
        let segment = sealed.segment.clone();
        let encoded = takt_kit::spawn_blocking(move || write(segment.columns(), &spec));
        let encoded = encoded.await??;
        reserved.shrink_to(encoded.data.len() + encoded.index.len());

        self.track_store_availability(self.deps.catalogue.store().put_block(&encoded))
            .await?;
        self.publish_block(encoded.meta, sealed).await
    }

    /// Makes the stored block of a segment visible to queries.
    async fn publish_block(
        &self,
        meta: BlockMeta,
        sealed: &SealedSegment,
    ) -> Result<(), WriteError> {
        let (catalogue, tenant, block) = (&self.deps.catalogue, &meta.tenant, meta.block);
        let announced = catalogue.ensure_block_discoverable(tenant, block);
        self.track_store_availability(announced).await?;

        let (spans, carried) = (sealed.segment.columns().len(), sealed.range.carried.len());
        let bytes = meta.size + meta.takt.index_size;
        tracing::info!(%tenant, %block, spans, bytes, carried, "block stored");
        self.deps.metrics.count_stored_block(spans, bytes);
        catalogue.add_block(meta);
        Ok(())
    }

    /// Runs a request to the object store, and sets `is_store_unavailable` to whether the request failed.
    async fn track_store_availability<T>(
        &self,
        request: impl Future<Output = Result<T, takt_store::Error>>,
    ) -> Result<T, WriteError> {
        let response = request.await;
        self.is_store_unavailable
            .store(response.is_err(), Ordering::Relaxed);
        Ok(response?)
    }

    /// Truncates the journal up to the first record that is not in blocks. After a failure, the next call retries.
    async fn truncate_journal(&self, truncated_to: &mut Offset) {
        let low = self.deps.live.low_watermark();
        if low <= *truncated_to {
            return;
        }
        // Truncate even if the usage cannot be saved, because that frees a full disk.
        if let Some(meter) = &self.deps.meter {
            meter.save_or_warn().await;
        }
        match self.deps.log.truncate(low).await {
            Ok(()) => *truncated_to = low,
            Err(error) => {
                tracing::warn!(%error, "cannot truncate the journal; it keeps records that are already stored in blocks");
            }
        }
    }
}

/// Waits for `pause`, or until `tasks` stop. Returns false if they had already stopped, so the caller must not retry.
async fn wait_before_retry(pause: Duration, tasks: &Tasks) -> bool {
    if tasks.is_stopped() {
        return false;
    }
    let _elapsed = tokio::time::timeout(pause, tasks.stopped()).await;
    true
}
