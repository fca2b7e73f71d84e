//! The live store: recent spans in columns, found as soon as they are acknowledged.
//!
//! - One consumer follows a log, decodes each record once and appends it to the open segment of its tenant.
//!   Readers get it as pieces that never change, and never hold up the writer (`open`).
//! - A segment is *sealed* when it is large, whatever becomes of those before it, or when it is told to: it
//!   then stays readable and waits to be written to the block it is named after. Only [`Live::release`] lets
//!   it go, after the block can be found.
//! - Where another process writes the blocks of the same log, [`Live::release_covered`] follows its cuts instead.
//! - Nothing acknowledged is dropped here. When memory runs out the consumer waits, and what is newer stays
//!   in the journal.
//!
//! Start reading at [`Live`], then `consumer`.

mod consumer;
mod metrics;
mod open;
mod tenant;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use takt_follower::ViewHandle;
use takt_journal::{Covered, Cuts, Log, Offset};
use takt_kit::Clock;
use takt_meter::Meter;
use takt_model::{BlockId, TenantId, TraceId, UnixNano};
use tokio::sync::watch;

pub use consumer::ConsumeError;
pub use metrics::Metrics;
pub use takt_trace::Segment;
pub use tenant::{Sealed, SegmentSize};

use tenant::{CutPolicy, TenantLive};

/// What the live store is told at start.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// The share of the memory budget, in bytes, that spans may take before newer ones stay in the journal.
    pub max_bytes: usize,
    /// How much of the log is decoded in one go, in bytes.
    pub batch_bytes: usize,
    /// The longest record there can be.
    pub max_record_bytes: usize,
    /// A segment is sealed when it holds this many spans.
    pub max_segment_spans: usize,
    /// A segment is sealed when it takes this many bytes of memory.
    pub max_segment_bytes: usize,
    /// Traces that got a span this recently wait for the next segment.
    pub trace_idle: Duration,
    /// A trace is not kept back longer than this after its first span.
    pub max_trace_age: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            max_bytes: 1 << 30,
            batch_bytes: 8 << 20,
            max_record_bytes: 64 << 20,
            max_segment_spans: 100_000,
            max_segment_bytes: 256 << 20,
            trace_idle: Duration::from_secs(5),
            max_trace_age: Duration::from_secs(59),
        }
    }
}

/// What the live store works with.
#[derive(Debug)]
pub struct Parts {
    pub log: Arc<dyn Log>,
    pub view: ViewHandle,
    pub clock: Arc<dyn Clock>,
    pub metrics: Metrics,
    /// Counts what is read, if somebody wants to know.
    pub meter: Option<Meter>,
}

/// A cheap handle; clones are the same store.
#[derive(Debug, Clone)]
pub struct Live {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    settings: Settings,
    parts: Parts,
    /// What spans of the log already are in blocks, by tenant. Unknown until [`Live::begin`].
    covered: OnceLock<BTreeMap<TenantId, Covered>>,
    /// Those that have live spans; a tenant that has none is forgotten.
    tenants: RwLock<BTreeMap<TenantId, Arc<TenantLive>>>,
    total: Mutex<SegmentSize>,
    /// `None` until it is known where to begin.
    consumed: watch::Sender<Option<Offset>>,
    max_bytes: AtomicUsize,
    saturated: AtomicBool,
}

impl Drop for Inner {
    fn drop(&mut self) {
        let (metrics, nothing) = (&self.parts.metrics, SegmentSize::default());
        metrics.observe(self.total.get_mut(), &nothing);
    }
}

impl Live {
    #[must_use]
    pub fn new(settings: Settings, parts: Parts) -> Self {
        Self {
            inner: Arc::new(Inner {
                settings,
                parts,
                covered: OnceLock::new(),
                tenants: RwLock::default(),
                total: Mutex::default(),
                consumed: watch::Sender::new(None),
                max_bytes: AtomicUsize::new(settings.max_bytes),
                saturated: AtomicBool::new(false),
            }),
        }
    }

    /// Lets the consumer begin, now that it is settled which spans are in blocks. Counts once.
    pub fn begin(&self, cuts: &Cuts) {
        if self.inner.covered.set(cuts.covered()).is_ok() {
            self.inner.consumed.send_replace(Some(cuts.mark()));
        }
    }

    /// What is live of a tenant, the open segment first. Take this snapshot before that of the block
    /// list: whatever moves from one to the other in between is then seen twice, never missed.
    ///
    /// Waits for a record that is being appended: call it where a thread may wait.
    #[must_use]
    pub fn segments(&self, tenant: &TenantId) -> Vec<Segment> {
        self.tenant(tenant)
            .map_or_else(Vec::new, |live| live.segments())
    }

    /// What it follows.
    #[must_use]
    pub fn log(&self) -> &Arc<dyn Log> {
        &self.inner.parts.log
    }

    /// Who counts what is used, if anybody does.
    #[must_use]
    pub fn meter(&self) -> Option<&Meter> {
        self.inner.parts.meter.as_ref()
    }

    /// The tenants that have live spans.
    #[must_use]
    pub fn tenants(&self) -> Vec<TenantId> {
        self.inner.tenants.read().keys().cloned().collect()
    }

    /// One past the last journal record that can be found here.
    #[must_use]
    pub fn consumed(&self) -> Offset {
        self.inner.consumed.borrow().unwrap_or_default()
    }

    /// Waits until the record before `offset` can be found, `at_most` that long. False when time ran out.
    pub async fn wait_for(&self, offset: Offset, at_most: Duration) -> bool {
        let mut consumed = self.inner.consumed.subscribe();
        let wait = consumed.wait_for(|now| now.is_some_and(|now| now >= offset));
        matches!(tokio::time::timeout(at_most, wait).await, Ok(Ok(_)))
    }

    /// Waits until everything acknowledged before this call can be found; not at all while there is no
    /// memory for more.
    pub async fn catch_up(&self, at_most: Duration) -> bool {
        let began = tokio::time::Instant::now();
        let Ok(end) = tokio::time::timeout(at_most, self.inner.parts.log.end()).await else {
            return false;
        };
        let at_most = if self.saturated() {
            Duration::ZERO
        } else {
            at_most.saturating_sub(began.elapsed())
        };
        self.wait_for(end, at_most).await
    }

    /// Takes the place of [`Settings::max_bytes`], where the stores that share a process's memory come and go.
    pub fn limit(&self, max_bytes: usize) {
        self.inner.max_bytes.store(max_bytes, Ordering::Relaxed);
        self.saturate(&self.inner.total.lock());
    }

    /// Whether there is no memory for more spans; newer ones stay in the journal while it lasts.
    #[must_use]
    pub fn saturated(&self) -> bool {
        self.inner.saturated.load(Ordering::Relaxed)
    }

    /// Whether a trace has passed the tenant's `max_bytes_per_trace` while live.
    #[must_use]
    pub fn is_oversized(&self, tenant: &TenantId, trace: TraceId) -> bool {
        self.tenant(tenant)
            .is_some_and(|live| live.is_oversized(trace))
    }

    /// Whether any live trace of the tenant is oversized: a cheap question to ask before asking for each.
    #[must_use]
    pub fn has_oversized(&self, tenant: &TenantId) -> bool {
        self.tenant(tenant).is_some_and(|live| live.has_oversized())
    }

    /// Bytes that new attribute keys of a tenant have taken since this was asked last. No length of a request
    /// tells them beforehand: a key has columns of its own.
    #[must_use]
    pub fn take_owed(&self, tenant: &TenantId) -> u64 {
        self.tenant(tenant).map_or(0, |live| live.take_owed())
    }

    /// How many traces of a tenant are still taking spans.
    #[must_use]
    pub fn traces(&self, tenant: &TenantId) -> usize {
        self.tenant(tenant).map_or(0, |live| live.traces())
    }

    /// What the open segment of a tenant looks like.
    #[must_use]
    pub fn size(&self, tenant: &TenantId) -> Option<SegmentSize> {
        self.tenant(tenant).and_then(|live| live.size())
    }

    /// Seals the open segment of a tenant if it has waited for `max_age` and none before it waits to be
    /// written. Traces that still grow stay behind.
    pub fn seal_old(&self, tenant: &TenantId, max_age: Duration) {
        let now = self.inner.parts.clock.now();
        let is_old = |live: &Arc<TenantLive>| {
            let size = live.size();
            size.is_some_and(|size| now.apart(size.waits_since) >= max_age) && !live.has_sealed()
        };
        if let Some(live) = self.tenant(tenant).filter(is_old) {
            self.seal(tenant, &live, self.policy(now), self.consumed());
        }
    }

    /// Seals everything that a tenant has.
    pub fn seal_all(&self, tenant: &TenantId) {
        let policy = CutPolicy {
            trace_idle: Duration::ZERO,
            ..self.policy(self.inner.parts.clock.now())
        };
        if let Some(live) = self.tenant(tenant) {
            self.seal(tenant, &live, policy, self.consumed());
        }
    }

    /// Seals every open segment with a span that came before `offset`.
    pub fn seal_before(&self, offset: Offset) {
        for tenant in self.tenants() {
            let live = self.tenant(&tenant);
            let first = live.and_then(|live| live.first_open());
            if first.is_some_and(|first| first < offset) {
                self.seal_all(&tenant);
            }
        }
    }

    fn policy(&self, now: UnixNano) -> CutPolicy {
        CutPolicy {
            now,
            trace_idle: self.inner.settings.trace_idle,
            max_age: self.inner.settings.max_trace_age,
            least: 0,
        }
    }

    /// Seals the open segment, of which the records before `read_to` were appended. Not while a restart still
    /// reads what earlier cuts left: a trace that went before all of its spans are back would leave the rest
    /// of them behind.
    fn seal(&self, tenant: &TenantId, live: &TenantLive, policy: CutPolicy, read_to: Offset) {
        if live.covered().reaches(read_to) {
            return;
        }
        let block = takt_kit::ids::block(&*self.inner.parts.clock);
        if live.cut(block, policy) {
            self.inner.parts.metrics.of(tenant).blocks_cut.inc();
        }
    }

    /// The oldest sealed segment of a tenant, which is to be written next.
    #[must_use]
    pub fn sealed(&self, tenant: &TenantId) -> Option<Sealed> {
        self.tenant(tenant)?.sealed()
    }

    /// Lets a sealed segment go, now that its block can be found.
    pub fn release(&self, tenant: &TenantId, block: BlockId) {
        if let Some(live) = self.tenant(tenant) {
            live.release(block);
            self.weigh(tenant, &live);
        }
    }

    /// Lets go of what the cuts of another have, now that their blocks can be found. Copies the rest: call it where a thread may wait.
    pub fn release_covered(&self, cuts: &Cuts) {
        let (mut covered, now) = (cuts.covered(), self.inner.parts.clock.now());
        let tenants = self.inner.tenants.read().clone();
        for (tenant, live) in tenants {
            let covered = covered.remove(&tenant).unwrap_or_default();
            live.release_covered(cuts.mark(), &covered, now);
            self.weigh(&tenant, &live);
        }
    }

    /// The lowest journal record that any live span came from: everything before it is in blocks.
    #[must_use]
    pub fn low_watermark(&self) -> Offset {
        // Read first: records consumed while we look belong to segments whose first record is not before this.
        let consumed = self.consumed();
        let tenants = self.inner.tenants.read();
        tenants
            .values()
            .filter_map(|live| live.first_offset())
            .min()
            .map_or(consumed, |first| first.min(consumed))
    }

    fn tenant(&self, tenant: &TenantId) -> Option<Arc<TenantLive>> {
        self.inner.tenants.read().get(tenant).cloned()
    }

    /// Where the records of a tenant from `offset` on go. Until they are weighed it is not forgotten.
    fn begin_of(&self, tenant: &TenantId, offset: Offset) -> Arc<TenantLive> {
        if let Some(live) = self.inner.tenants.read().get(tenant) {
            live.begin();
            return Arc::clone(live);
        }
        let covered = self.inner.covered.get();
        let covered = covered.and_then(|covered| covered.get(tenant)).cloned();
        let live = TenantLive::new(covered.unwrap_or_default(), offset);
        live.begin();
        let live = Arc::new(live);
        let mut tenants = self.inner.tenants.write();
        tenants.insert(tenant.clone(), Arc::clone(&live));
        live
    }

    /// Brings the gauges and the answer of [`Live::saturated`] up to date, and forgets the tenant if it
    /// has nothing any more.
    fn weigh(&self, tenant: &TenantId, live: &TenantLive) {
        if live.is_idle() {
            let mut tenants = self.inner.tenants.write();
            if tenants.get(tenant).is_some_and(|live| live.is_idle()) {
                tenants.remove(tenant);
            }
        }
        let mut total = self.inner.total.lock();
        let (before, now) = live.report();
        total.spans = total.spans + now.spans - before.spans;
        total.traces = total.traces + now.traces - before.traces;
        total.memory_bytes = total.memory_bytes + now.memory_bytes - before.memory_bytes;
        self.inner.parts.metrics.observe(&before, &now);
        self.saturate(&total);
    }

    fn saturate(&self, total: &SegmentSize) {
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
