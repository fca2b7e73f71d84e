//! The live store: keeps recent spans in memory as columns, so that queries find them before they are in blocks.
//!
//! `takt-lane` runs live stores, and its block builder writes their sealed segments to blocks. The distributor reads
//! their state to enforce limits.
//!
//! - One consumer follows a journal, decodes each record once, and appends it to the tenant's *open* segment. Readers
//!   get immutable chunks of that segment, so the consumer does not wait for running queries (see the module `open`).
//! - A segment is *sealed* (closed to new spans) on request, or when it reaches a size limit, even if earlier ones are
//!   still unwritten. A sealed segment has a block ID, and stays readable until that block is visible and
//!   [`LiveStore::release_sealed_segment`] frees the segment.
//! - If another process writes the blocks of the same journal, [`LiveStore::release_spans_in_blocks`] frees the spans
//!   in those blocks.
//! - Before memory or the journal fills up, the tenants that cause it are sealed early (see the module `pressure`).
//! - When memory runs out, the consumer waits and newer records stay in the journal. No limit drops an
//!   acknowledged span.
//!
//! Start reading at [`LiveStore`], then `consumer`.

mod consumer;
mod metrics;
mod open;
mod oversized;
mod pressure;
mod tenant;
mod untimed;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use takt_follower::ViewHandle;
use takt_journal::{CheckpointState, Log, Offset, StoredBlockRanges};
use takt_kit::Clock;
use takt_meter::Meter;
use takt_model::journal::DEFAULT_REQUEST_BYTES;
use takt_model::{BlockId, TenantId, TraceId, UnixNano};
use takt_trace::scan::ScannedSpan;
use tokio::sync::watch;

pub use consumer::ConsumeError;
pub use metrics::Metrics;
pub use oversized::OversizedTrace;
pub use takt_trace::Segment;
pub use tenant::{SealedSegment, SegmentSize};

use pressure::JournalRetention;
use tenant::{SealPolicy, TenantSegments};

/// Size and time limits of a live store.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Memory limit for spans, in bytes. Above it, newer records stay in the journal.
    pub max_bytes: usize,
    /// Bytes of the journal that open segments may keep from being discarded. `None` if the journal
    /// has no size limit.
    pub max_journal_bytes: Option<u64>,
    /// Bytes of the journal to read and decode in one batch. The default is enough to amortize the
    /// cost of a batch, but few enough that spans become searchable within milliseconds.
    pub batch_bytes: usize,
    /// Maximum size of a journal record, in bytes.
    pub max_record_bytes: usize,
    /// Number of spans at which a segment is sealed (closed to new spans, and queued to be written as a block).
    pub max_segment_spans: usize,
    /// A segment is sealed when it takes this many bytes of memory.
    pub max_segment_bytes: usize,
    /// Time without new spans after which a trace counts as idle. When a segment is sealed, traces that are not idle
    /// normally move to the next segment, so that they are not split between blocks.
    pub trace_idle: Duration,
    /// Time after a trace's first span from which the trace is sealed with its segment even if it is not idle.
    pub max_trace_age: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            max_bytes: 1 << 30,
            max_journal_bytes: None,
            batch_bytes: 8 << 20,
            max_record_bytes: DEFAULT_REQUEST_BYTES,
            max_segment_spans: 100_000,
            max_segment_bytes: 256 << 20,
            trace_idle: Duration::from_secs(5),
            max_trace_age: Duration::from_secs(59),
        }
    }
}

/// The dependencies of a live store.
#[derive(Debug)]
pub struct LiveStoreDeps {
    pub log: Arc<dyn Log>,
    pub view: ViewHandle,
    pub clock: Arc<dyn Clock>,
    pub metrics: Metrics,
    /// Records the usage of the consumed records, if set.
    pub meter: Option<Meter>,
}

/// A handle to a live store. Clones are cheap and share the store.
#[derive(Debug, Clone)]
pub struct LiveStore {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    settings: Settings,
    deps: LiveStoreDeps,
    /// The spans of the journal that are already in blocks, by tenant. Set by [`LiveStore::start_from_checkpoints`].
    stored_ranges: OnceLock<BTreeMap<TenantId, StoredBlockRanges>>,
    /// The tenants that have spans in memory. A tenant without spans is removed.
    tenants: RwLock<BTreeMap<TenantId, Arc<TenantSegments>>>,
    total: Mutex<SegmentSize>,
    /// Offset of the next record to consume, or `None` before [`LiveStore::start_from_checkpoints`].
    consumed: watch::Sender<Option<Offset>>,
    max_bytes: AtomicUsize,
    saturated: AtomicBool,
    retention: Mutex<JournalRetention>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        let (metrics, nothing) = (&self.deps.metrics, SegmentSize::default());
        metrics.record_size_change(self.total.get_mut(), &nothing);
    }
}

impl LiveStore {
    #[must_use]
    pub fn new(settings: Settings, deps: LiveStoreDeps) -> Self {
        Self {
            inner: Arc::new(Inner {
                settings,
                deps,
                stored_ranges: OnceLock::new(),
                tenants: RwLock::default(),
                total: Mutex::default(),
                consumed: watch::Sender::new(None),
                max_bytes: AtomicUsize::new(settings.max_bytes),
                saturated: AtomicBool::new(false),
                retention: Mutex::default(),
            }),
        }
    }

    /// Lets the consumer start reading the journal at the low watermark of `checkpoint_state`: the offset before which
    /// all spans are in blocks. The consumer also skips later spans that are in blocks. Later calls have no effect.
    pub fn start_from_checkpoints(&self, checkpoint_state: &CheckpointState) {
        if self
            .inner
            .stored_ranges
            .set(checkpoint_state.stored_ranges())
            .is_ok()
        {
            self.inner
                .consumed
                .send_replace(Some(checkpoint_state.low_watermark()));
        }
    }

    /// Returns a tenant's segments, with the open segment first. Call this before listing the blocks, so that spans
    /// that move to a block in between are seen twice instead of missed.
    ///
    /// Blocks the thread while a record is being appended.
    #[must_use]
    pub fn segments(&self, tenant: &TenantId) -> Vec<Segment> {
        self.tenant_segments(tenant)
            .map_or_else(Vec::new, |live| live.segments())
    }

    /// Returns the journal that this store consumes.
    #[must_use]
    pub fn log(&self) -> &Arc<dyn Log> {
        &self.inner.deps.log
    }

    /// Returns the usage meter, if the store has one.
    #[must_use]
    pub fn meter(&self) -> Option<&Meter> {
        self.inner.deps.meter.as_ref()
    }

    /// Returns the tenants that have spans in memory.
    #[must_use]
    pub fn tenants(&self) -> Vec<TenantId> {
        self.inner.tenants.read().keys().cloned().collect()
    }

    /// Returns the offset after the last consumed journal record.
    #[must_use]
    pub fn consumed_offset(&self) -> Offset {
        self.inner.consumed.borrow().unwrap_or_default()
    }

    /// Waits until all records before `offset` are readable. Returns false if that takes longer than `max_wait`.
    pub async fn wait_for_offset(&self, offset: Offset, max_wait: Duration) -> bool {
        let mut consumed = self.inner.consumed.subscribe();
        let wait = consumed.wait_for(|now| now.is_some_and(|now| now >= offset));
        matches!(tokio::time::timeout(max_wait, wait).await, Ok(Ok(_)))
    }

    /// Waits until all spans acknowledged before this call are readable. Returns false if that takes longer than
    /// `max_wait`. If the live store is above its memory limit, it has paused reading the journal, so this method does
    /// not wait for unread records.
    pub async fn catch_up(&self, max_wait: Duration) -> bool {
        let began = tokio::time::Instant::now();
        let Ok(end) = tokio::time::timeout(max_wait, self.inner.deps.log.end_offset()).await else {
            return false;
        };
        let max_wait = if self.is_over_memory_limit() {
            Duration::ZERO
        } else {
            max_wait.saturating_sub(began.elapsed())
        };
        self.wait_for_offset(end, max_wait).await
    }

    /// Overrides [`Settings::max_bytes`], for a process that divides its memory among a changing number of stores.
    pub fn set_max_bytes(&self, max_bytes: usize) {
        self.inner.max_bytes.store(max_bytes, Ordering::Relaxed);
        self.update_memory_limit_flag(&self.inner.total.lock());
    }

    /// Returns the memory that the segments of all tenants use.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.inner.total.lock().memory_bytes
    }

    /// Returns whether the store is above its memory limit. While it is, newer spans stay in the journal.
    #[must_use]
    pub fn is_over_memory_limit(&self) -> bool {
        self.inner.saturated.load(Ordering::Relaxed)
    }

    /// Returns whether a trace in memory has exceeded the tenant's `max_bytes_per_trace`.
    #[must_use]
    pub fn is_trace_oversized(&self, tenant: &TenantId, trace: TraceId) -> bool {
        self.tenant_segments(tenant)
            .is_some_and(|live| live.oversized_trace(trace).is_some())
    }

    /// Returns whether a span must be rejected because its trace has exceeded `max_bytes_per_trace`. Such a trace still
    /// accepts a limited number of root spans and failed spans.
    #[must_use]
    pub fn exceeds_trace_limit(&self, tenant: &TenantId, span: &ScannedSpan<'_>) -> bool {
        let trace = span
            .trace_id
            .and_then(|id| self.tenant_segments(tenant)?.oversized_trace(id));
        trace.is_some_and(|trace| trace.rejects(span))
    }

    /// Returns at most `max` of the tenant's traces that have exceeded `max_bytes_per_trace`.
    #[must_use]
    pub fn oversized_traces(
        &self,
        tenant: &TenantId,
        max: usize,
    ) -> Vec<(TraceId, OversizedTrace)> {
        self.tenant_segments(tenant)
            .map_or_else(Vec::new, |live| live.oversized_traces(max))
    }

    /// Returns whether the tenant has any oversized trace. This is cheaper than checking each trace.
    #[must_use]
    pub fn has_oversized_traces(&self, tenant: &TenantId) -> bool {
        self.tenant_segments(tenant)
            .is_some_and(|live| live.has_oversized_traces())
    }

    /// Returns the bytes of memory allocated for a tenant's new attribute keys since the last call. Each new key gets
    /// its own columns, so the size of a request does not predict this memory.
    #[must_use]
    pub fn take_new_key_memory(&self, tenant: &TenantId) -> u64 {
        self.tenant_segments(tenant)
            .map_or(0, |live| live.take_new_key_memory())
    }

    /// Returns the number of traces in a tenant's open segment.
    #[must_use]
    pub fn open_trace_count(&self, tenant: &TenantId) -> usize {
        self.tenant_segments(tenant)
            .map_or(0, |live| live.open_trace_count())
    }

    /// Returns the size of a tenant's open segment, or `None` if it is empty.
    #[must_use]
    pub fn open_segment_size(&self, tenant: &TenantId) -> Option<SegmentSize> {
        self.tenant_segments(tenant)
            .and_then(|live| live.open_segment_size())
    }

    /// Seals a tenant's open segment (closes it to new spans) if it is at least `max_age` old and no earlier segment
    /// waits to be written. Traces that are still receiving spans normally stay in the open segment.
    pub fn seal_if_old(&self, tenant: &TenantId, max_age: Duration) {
        let now = self.inner.deps.clock.now();
        let is_old = |live: &Arc<TenantSegments>| {
            let size = live.open_segment_size();
            size.is_some_and(|size| now.abs_diff(size.waits_since) >= max_age)
                && !live.has_sealed_segments()
        };
        if let Some(live) = self.tenant_segments(tenant).filter(is_old) {
            self.seal(tenant, &live, self.seal_policy(now), self.consumed_offset());
        }
    }

    /// Seals a tenant's whole open segment for writing as a block, including traces that are still receiving spans.
    pub fn seal_all(&self, tenant: &TenantId) {
        let policy = SealPolicy {
            trace_idle: Duration::ZERO,
            ..self.seal_policy(self.inner.deps.clock.now())
        };
        if let Some(live) = self.tenant_segments(tenant) {
            self.seal(tenant, &live, policy, self.consumed_offset());
        }
    }

    /// Seals the open segments that have a span from a record before `offset`. Skips a tenant while the consumer is
    /// replaying records that the tenant's stored blocks partly cover.
    pub fn seal_before(&self, offset: Offset) {
        for tenant in self.tenants() {
            self.seal_tenant_before(&tenant, offset);
        }
    }

    /// Like [`seal_before`](Self::seal_before), but only for one tenant.
    pub fn seal_tenant_before(&self, tenant: &TenantId, offset: Offset) {
        let live = self.tenant_segments(tenant);
        let first = live.and_then(|live| live.open_segment_start_offset());
        if first.is_some_and(|first| first < offset) {
            self.seal_all(tenant);
        }
    }

    fn seal_policy(&self, now: UnixNano) -> SealPolicy {
        SealPolicy {
            now,
            trace_idle: self.inner.settings.trace_idle,
            max_age: self.inner.settings.max_trace_age,
            min_spans: 0,
        }
    }

    /// Seals a tenant's open segment. `read_to` is the offset after the last record in the segment.
    ///
    /// Does nothing while the consumer is replaying records that stored blocks partly cover. Sealing a partly replayed
    /// trace would leave its remaining spans behind.
    fn seal(&self, tenant: &TenantId, live: &TenantSegments, policy: SealPolicy, read_to: Offset) {
        if live.stored_ranges().may_contain(read_to) {
            return;
        }
        let block = takt_kit::ids::new_block_id(&*self.inner.deps.clock);
        if live.seal(block, policy) {
            self.inner.deps.metrics.for_tenant(tenant).blocks_cut.inc();
        }
    }

    /// Returns a tenant's oldest sealed segment, which is the next one to write.
    #[must_use]
    pub fn oldest_sealed_segment(&self, tenant: &TenantId) -> Option<SealedSegment> {
        self.tenant_segments(tenant)?.oldest_sealed_segment()
    }

    /// Frees a sealed segment. Call this once its block is visible to queries.
    pub fn release_sealed_segment(&self, tenant: &TenantId, block: BlockId) {
        if let Some(live) = self.tenant_segments(tenant) {
            live.release_sealed_segment(block);
            self.update_tenant_size(tenant, &live);
        }
    }

    /// Frees the spans that `checkpoint_state` shows as written to blocks by another process. Queries must already be
    /// able to find those blocks. Blocks the thread while it copies the remaining spans.
    pub fn release_spans_in_blocks(&self, checkpoint_state: &CheckpointState) {
        let (mut covered, now) = (
            checkpoint_state.stored_ranges(),
            self.inner.deps.clock.now(),
        );
        let tenants = self.inner.tenants.read().clone();
        for (tenant, live) in tenants {
            let covered = covered.remove(&tenant).unwrap_or_default();
            live.release_spans_in_blocks(checkpoint_state.low_watermark(), &covered, now);
            self.update_tenant_size(&tenant, &live);
        }
    }

    /// Returns the lowest journal offset that a span in memory came from. All earlier records are in blocks.
    #[must_use]
    pub fn low_watermark(&self) -> Offset {
        // Read this first: records that are consumed during the loop below cannot have a lower offset.
        let consumed = self.consumed_offset();
        let tenants = self.inner.tenants.read();
        tenants
            .values()
            .filter_map(|live| live.first_offset())
            .min()
            .map_or(consumed, |first| first.min(consumed))
    }

    /// Returns the offset before which all of a tenant's spans are in blocks.
    #[must_use]
    pub fn tenant_low_watermark(&self, tenant: &TenantId) -> Offset {
        // Read this first, as in `low_watermark`.
        let consumed = self.consumed_offset();
        let first = self
            .tenant_segments(tenant)
            .and_then(|it| it.first_offset());
        first.map_or(consumed, |first| first.min(consumed))
    }

    /// Returns whether the store has, or may still read, spans of a tenant that `checkpoint_state` shows as written to
    /// blocks by another process. Blocks the thread while a record is being appended.
    #[must_use]
    pub fn has_stored_spans(&self, tenant: &TenantId, checkpoint_state: &CheckpointState) -> bool {
        let mark = checkpoint_state.low_watermark();
        let covered = checkpoint_state.stored_ranges().remove(tenant);
        let covered = covered.unwrap_or_default();

        let skipped = self.inner.stored_ranges.get().and_then(|it| it.get(tenant));
        let skipped_to = skipped.map(StoredBlockRanges::end_offset);
        let next_read = self.consumed_offset().max(skipped_to.unwrap_or_default());
        next_read < covered.end_offset().max(mark)
            || self
                .tenant_segments(tenant)
                .is_some_and(|live| live.has_stored_spans(mark, &covered))
    }

    /// Returns a tenant's spans, except those that may be in the blocks of `checkpoint_state`. It can also omit the
    /// newer spans of such a trace. Blocks the thread while it copies the spans.
    #[must_use]
    pub fn unstored_segments(
        &self,
        tenant: &TenantId,
        checkpoint_state: &CheckpointState,
    ) -> Vec<Segment> {
        let covered = checkpoint_state.stored_ranges().remove(tenant);
        let covered = covered.unwrap_or_default();
        self.tenant_segments(tenant).map_or_else(Vec::new, |live| {
            live.unstored_segments(checkpoint_state.low_watermark(), &covered)
        })
    }

    fn tenant_segments(&self, tenant: &TenantId) -> Option<Arc<TenantSegments>> {
        self.inner.tenants.read().get(tenant).cloned()
    }

    /// Returns the state of a tenant for appending the records from `offset` on, and creates it if needed. The state is
    /// not removed before `TenantSegments::finish_append` is called.
    fn tenant_for_append(&self, tenant: &TenantId, offset: Offset) -> Arc<TenantSegments> {
        if let Some(live) = self.inner.tenants.read().get(tenant) {
            live.begin_append();
            return Arc::clone(live);
        }
        let covered = self.inner.stored_ranges.get();
        let covered = covered.and_then(|covered| covered.get(tenant)).cloned();
        let live = TenantSegments::new(covered.unwrap_or_default(), offset);
        live.begin_append();
        let live = Arc::new(live);
        let mut tenants = self.inner.tenants.write();
        tenants.insert(tenant.clone(), Arc::clone(&live));
        live
    }

    /// Updates the gauges and [`LiveStore::is_over_memory_limit`] with a tenant's current size. Removes the tenant if
    /// it has no spans.
    fn update_tenant_size(&self, tenant: &TenantId, live: &TenantSegments) {
        if live.is_idle() {
            let mut tenants = self.inner.tenants.write();
            if tenants.get(tenant).is_some_and(|live| live.is_idle()) {
                tenants.remove(tenant);
            }
        }
        let mut total = self.inner.total.lock();
        let (before, now) = live.take_size_change();
        total.spans = total.spans + now.spans - before.spans;
        total.traces = total.traces + now.traces - before.traces;
        total.memory_bytes = total.memory_bytes + now.memory_bytes - before.memory_bytes;
        self.inner.deps.metrics.record_size_change(&before, &now);
        self.update_memory_limit_flag(&total);
    }

    fn update_memory_limit_flag(&self, total: &SegmentSize) {
        let limit_bytes = self.inner.max_bytes.load(Ordering::Relaxed);
        let (memory_bytes, full) = (total.memory_bytes, total.memory_bytes > limit_bytes);
        if self.inner.saturated.swap(full, Ordering::Relaxed) != full {
            tracing::warn!(
                full,
                memory_bytes,
                limit_bytes,
                "live store memory usage crossed its limit: `full=true` means that usage is now above the limit, and `full=false` means that it is below the limit again"
            );
        }
    }
}
