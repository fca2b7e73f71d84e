//! Tracks the reads of this process from their start until their entries are stored.

mod pending;
mod slowest;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use takt_follower::{TenantState, ViewHandle};
use takt_kit::{Clock, ReadCaller};
use takt_model::TenantId;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

pub use pending::PendingBatch;
use pending::PendingEntries;
pub use slowest::SlowQuery;
use slowest::SlowestQueries;

use crate::{
    EntryFilter, Erasure, QueryLogEntry, ReadApi, ReadOutcome, ReadRequest, apply_attribute_rules,
};

/// The running reads of this process, and the entries that are not stored yet. Clones share them.
#[derive(Clone, derive_more::Debug)]
#[debug("QueryRecorder")]
pub struct QueryRecorder(Arc<RecorderInner>);

struct RecorderInner {
    view: ViewHandle,
    clock: Arc<dyn Clock>,
    state: Mutex<RecorderState>,
    has_full_batch: Notify,
}

/// One lock covers all parts, so that a read is always in one of them.
#[derive(Default)]
struct RecorderState {
    running: BTreeMap<Uuid, Arc<ReadState>>,
    is_log_enabled: bool,
    pending: PendingEntries,
    slowest: SlowestQueries,
}

#[derive(Debug)]
struct ReadState {
    /// The entry as it was when the read began.
    entry: QueryLogEntry,
    /// The redactions that have run since then.
    erasures: Mutex<Vec<Arc<Erasure>>>,
    began: Instant,
    bytes: ByteCounter,
    cancelled: CancellationToken,
    ended: CancellationToken,
}

/// Counts the bytes that one read has inspected. Clones share the count.
#[derive(Debug, Clone, Default)]
pub struct ByteCounter(Arc<AtomicU64>);

impl ByteCounter {
    pub fn add(&self, bytes: u64) {
        self.0.fetch_add(bytes, Ordering::Relaxed);
    }
}

impl ReadState {
    fn current_entry(&self) -> QueryLogEntry {
        let mut entry = QueryLogEntry {
            duration_nanos: u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX),
            bytes_read: self.bytes.0.load(Ordering::Relaxed),
            ..self.entry.clone()
        };
        self.apply_erasures(&mut entry);
        entry
    }

    fn apply_erasures(&self, entry: &mut QueryLogEntry) {
        for erasure in self.erasures.lock().iter() {
            erasure.apply(entry);
        }
    }
}

impl QueryRecorder {
    /// Creates a recorder that keeps no entries until [`enable_log`](Self::enable_log) is called.
    #[must_use]
    pub fn new(view: ViewHandle, clock: Arc<dyn Clock>) -> Self {
        Self(Arc::new(RecorderInner {
            view,
            clock,
            state: Mutex::default(),
            has_full_batch: Notify::new(),
        }))
    }

    /// Keeps an entry for each read that ends from now on.
    pub fn enable_log(&self) {
        self.0.state.lock().is_log_enabled = true;
    }

    pub fn register_metrics(&self, registry: &mut Registry) {
        self.0.state.lock().pending.register_metrics(registry);
    }

    /// Records the start of a read.
    #[must_use]
    pub fn begin(
        &self,
        caller: &ReadCaller,
        api: ReadApi,
        tenants: &[TenantId],
        request: ReadRequest,
    ) -> RunningRead {
        let mut entry = QueryLogEntry {
            id: takt_kit::ids::random_uuid(),
            started_at: self.0.clock.now(),
            duration_nanos: 0,
            tenants: tenants.to_vec(),
            tenant_count: u32::try_from(tenants.len()).unwrap_or(u32::MAX),
            caller: caller.name.clone(),
            address: caller.address,
            api,
            request,
            is_masked: false,
            bytes_read: 0,
            outcome: ReadOutcome::Running,
            message: String::new(),
            count: 1,
            generations: BTreeMap::new(),
        };
        self.mask_and_truncate(&mut entry);

        let read = Arc::new(ReadState {
            entry,
            erasures: Mutex::default(),
            began: Instant::now(),
            bytes: ByteCounter::default(),
            cancelled: CancellationToken::new(),
            ended: CancellationToken::new(),
        });
        let running = Arc::clone(&read);
        self.0.state.lock().running.insert(read.entry.id, running);
        RunningRead {
            recorder: self.clone(),
            read,
        }
    }

    /// Records a read that was rejected before its tenants were accepted. Only existing tenants get
    /// the entry, because a caller can name any tenant.
    pub fn record_rejection(
        &self,
        caller: &ReadCaller,
        api: ReadApi,
        named_tenants: &[TenantId],
        request: ReadRequest,
        message: &str,
    ) {
        let view = self.0.view.load();
        let exists = |tenant: &&TenantId| match view.tenants.get(*tenant) {
            Some(known) => known.state != TenantState::Deleted,
            None => tenant.as_str() == TenantId::SINGLE,
        };
        let mut tenants = Vec::from_iter(named_tenants.iter().filter(exists).cloned());
        tenants.sort();
        tenants.dedup();

        if !tenants.is_empty() {
            let read = self.begin(caller, api, &tenants, request);
            read.finish(ReadOutcome::Rejected, message);
        }
    }

    fn mask_and_truncate(&self, entry: &mut QueryLogEntry) {
        apply_attribute_rules(entry, &self.0.view.load());
        entry.truncate_texts();
    }

    /// Ends a read. Returns `false` if it had already ended.
    fn finish(&self, read: &ReadState, outcome: ReadOutcome, message: &str) -> bool {
        if read.ended.is_cancelled() {
            return false;
        }
        let mut entry = read.current_entry();
        entry.outcome = outcome;
        if !message.is_empty() {
            message.clone_into(&mut entry.message);
            self.mask_and_truncate(&mut entry);
        }

        let mut state = self.0.state.lock();
        if state.running.remove(&entry.id).is_none() {
            return false;
        }
        // A redaction may have run since the entry was copied.
        read.apply_erasures(&mut entry);
        state.slowest.record(&entry);
        if state.is_log_enabled {
            state.pending.add(entry);
        }
        if state.pending.has_full_batch() {
            self.0.has_full_batch.notify_one();
        }
        read.ended.cancel();
        true
    }

    fn running_reads(&self, tenant: &TenantId) -> Vec<Arc<ReadState>> {
        let state = self.0.state.lock();
        let reads = state.running.values();
        let reads = reads.filter(|read| read.entry.tenants.contains(tenant));
        reads.cloned().collect()
    }

    /// Returns a tenant's running reads, with their age and bytes so far.
    #[must_use]
    pub fn running(&self, tenant: &TenantId) -> Vec<QueryLogEntry> {
        let reads = self.running_reads(tenant);
        reads.iter().map(|read| read.current_entry()).collect()
    }

    /// Returns the running reads of all tenants, with their age and bytes so far.
    #[must_use]
    pub fn all_running(&self) -> Vec<QueryLogEntry> {
        let reads = Vec::from_iter(self.0.state.lock().running.values().cloned());
        reads.iter().map(|read| read.current_entry()).collect()
    }

    /// Cancels a running read of `tenant` for `auditor`, and returns its entry.
    #[must_use]
    pub fn cancel(&self, tenant: &TenantId, id: Uuid, auditor: &str) -> Option<QueryLogEntry> {
        let read = self.0.state.lock().running.get(&id).cloned();
        let read = read.filter(|read| read.entry.tenants.contains(tenant))?;

        let message = format!("cancelled by {auditor}");
        if !self.finish(&read, ReadOutcome::Cancelled, &message) {
            return None;
        }
        read.cancelled.cancel();
        Some(QueryLogEntry {
            outcome: ReadOutcome::Cancelled,
            message,
            ..read.current_entry()
        })
    }

    /// Waits until the reads of `tenant` that are running now have ended.
    pub async fn wait_for_running_reads(&self, tenant: &TenantId) {
        for read in self.running_reads(tenant) {
            read.ended.cancelled().await;
        }
    }

    /// Returns the slowest queries of the last five minutes, the slowest first.
    #[must_use]
    pub fn slowest(&self) -> Vec<SlowQuery> {
        let view = self.0.view.load();
        let mut entries = self.0.state.lock().slowest.list();
        for entry in &mut entries {
            apply_attribute_rules(entry, &view);
        }
        entries.iter().map(SlowQuery::from).collect()
    }

    /// Masks the data of a redaction in a tenant's running reads and waiting entries, and removes
    /// its [slowest](Self::slowest) queries. This can take long, so call it on a blocking thread.
    pub fn erase(&self, tenant: &TenantId, erasure: &Arc<Erasure>) {
        let waiting = {
            let mut state = self.0.state.lock();
            for read in state.running.values() {
                if read.entry.tenants.contains(tenant) {
                    read.erasures.lock().push(Arc::clone(erasure));
                }
            }
            state.slowest.forget(tenant);
            state.pending.close_summaries();
            state.pending.numbers_of(tenant)
        };

        // Lock for one entry at a time, because every read needs the lock.
        for number in waiting {
            self.0.state.lock().pending.erase(number, erasure);
        }
    }

    /// Drops the waiting entries that only `tenant` would get, and its slowest queries.
    pub fn purge(&self, tenant: &TenantId) {
        let mut state = self.0.state.lock();
        state.slowest.forget(tenant);
        state.pending.close_summaries();
        state.pending.remove_tenant(tenant);
    }

    /// Removes a tenant's queries from the [slowest](Self::slowest) ones.
    pub fn forget_slowest(&self, tenant: &TenantId) {
        self.0.state.lock().slowest.forget(tenant);
    }

    /// Returns the newest matching entries that are not stored yet. It returns one more than the
    /// filter's limit, so that the caller knows whether another page follows.
    #[must_use]
    pub fn unflushed(&self, filter: &EntryFilter) -> Vec<QueryLogEntry> {
        let mut entries = self.0.state.lock().pending.matching(filter);
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.key()));
        entries.truncate(filter.limit.saturating_add(1));
        entries.into_iter().map(Arc::unwrap_or_clone).collect()
    }

    /// Returns all entries that are not stored yet, including the current summaries.
    #[must_use]
    pub fn all_unflushed(&self) -> Vec<Arc<QueryLogEntry>> {
        self.0.state.lock().pending.all().cloned().collect()
    }

    /// Adds entries from disk that still wait for the object store.
    pub fn restore(&self, entries: Vec<QueryLogEntry>) {
        let mut state = self.0.state.lock();
        for entry in entries {
            state.pending.push(Arc::new(entry));
        }
    }

    /// Ends the current summaries of rule evaluations, so that the next batches contain them.
    pub fn close_summaries(&self) {
        self.0.state.lock().pending.close_summaries();
    }

    /// Returns all waiting entries, the oldest first. They wait until
    /// [`mark_stored`](Self::mark_stored) is called.
    #[must_use]
    pub fn pending_batches(&self) -> Vec<PendingBatch> {
        self.0.state.lock().pending.batches()
    }

    pub fn mark_stored(&self, batch: &PendingBatch) {
        self.0.state.lock().pending.remove(batch);
    }

    /// Completes when enough entries wait to fill an object.
    pub async fn wait_for_full_batch(&self) {
        let is_full = || self.0.state.lock().pending.has_full_batch();
        while !is_full() {
            self.0.has_full_batch.notified().await;
        }
    }

    /// Returns the number of entries that were dropped because too many were waiting.
    #[must_use]
    pub fn lost_entries(&self) -> u64 {
        self.0.state.lock().pending.lost_entries()
    }
}

/// A read in progress. If it is dropped before it is finished, its caller has disconnected.
#[derive(Debug)]
pub struct RunningRead {
    recorder: QueryRecorder,
    read: Arc<ReadState>,
}

impl RunningRead {
    #[must_use]
    pub fn id(&self) -> Uuid {
        self.read.entry.id
    }

    #[must_use]
    pub fn byte_counter(&self) -> &ByteCounter {
        &self.read.bytes
    }

    /// Completes when an auditor cancels the read.
    pub async fn cancelled(&self) {
        self.read.cancelled.cancelled().await;
    }

    /// Records the end of the read. Only the first call has an effect.
    pub fn finish(&self, outcome: ReadOutcome, message: &str) {
        self.recorder.finish(&self.read, outcome, message);
    }
}

impl Drop for RunningRead {
    fn drop(&mut self) {
        match self.read.entry.api {
            _ if std::thread::panicking() => self.finish(ReadOutcome::Failed, "internal error"),
            // The ruler enforces its own timeout by dropping the evaluation.
            ReadApi::Rule => self.finish(ReadOutcome::TimedOut, ""),
            _ => self.finish(ReadOutcome::Disconnected, ""),
        }
    }
}
