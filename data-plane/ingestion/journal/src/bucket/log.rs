//! One log in a bucket: its write queue, its record cache, and its implementations of `Appender` and `Log`.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::join_all;
use parking_lot::Mutex;
use takt_kit::{QueueBudget, QueueReservation};
use takt_model::{TenantId, UnixNano};
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::{Instant, sleep};

use super::Settings;
use super::entry::EntryHeader;
use super::objects::{EntryReadResult, EntryStore};
use super::takeover::RecoveredLog;
use crate::faults::JournalFault;
use crate::metrics::saturating_i64;
use crate::{
    AppendError, Appender, Checkpoint, Log, LogBatch, LogId, NewRecord, Offset, ReadError, Record,
};

/// If the write of an entry takes longer than this, new client requests are rejected instead of queued.
const STALLED_AFTER: Duration = Duration::from_secs(5);
/// Maximum number of entries that one read fetches concurrently.
const READ_AHEAD: usize = 16;
pub(super) const READ_RETRY_DELAY: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct BucketLog {
    id: LogId,
    /// Number of takeovers of the log. Each takeover has written one fence entry.
    pub(super) term: u64,
    fences: Vec<u64>,
    pub(super) objects: EntryStore,
    pub(super) settings: Settings,
    budget: QueueBudget,
    state: Mutex<BucketLogState>,
    /// Locked while entries are deleted or rewritten, so that a rewrite cannot undo a deletion or another rewrite.
    changing_entries: tokio::sync::Mutex<()>,
    /// Wakes the writer when an item is queued.
    wake: Notify,
    end: watch::Sender<Offset>,
    fenced: watch::Sender<bool>,
}

#[derive(Debug, Default)]
struct BucketLogState {
    queue: VecDeque<PendingWrite>,
    /// Bytes of records in `queue`. The field `sent` counts the bytes of records that are being written to the bucket.
    queued: usize,
    sent: usize,
    /// When the write of the current entry started, and the store's last error for it.
    in_flight: Option<(Instant, Option<String>)>,
    rejects_requests: bool,
    closed_with: Option<AppendError>,
    /// The entries with records whose spans may not be in blocks yet, oldest first.
    stored: VecDeque<StoredEntry>,
    cached: usize,
    low_watermark: Offset,
    /// The half-open range of entry numbers that are obsolete but not deleted yet.
    deletable: (u64, u64),
}

/// Records or checkpoints that wait in the queue to be written to the bucket.
#[derive(Debug, Default)]
pub(super) struct PendingWrite {
    pub(super) records: Vec<NewRecord>,
    pub(super) checkpoints: Vec<Checkpoint>,
    pub(super) ends: bool,
    bytes: usize,
    reservation: Option<QueueReservation>,
    done: Option<oneshot::Sender<Result<(), AppendError>>>,
}

impl PendingWrite {
    pub(super) fn complete(&mut self, result: Result<(), AppendError>) {
        self.reservation = None;
        if let Some(done) = self.done.take() {
            let _nobody_waits = done.send(result);
        }
    }
}

/// A stored entry that contains records.
#[derive(Debug, Clone)]
pub(super) struct StoredEntry {
    pub(super) number: u64,
    pub(super) first: u64,
    pub(super) end: u64,
    pub(super) bytes: usize,
    /// The entry's records, while they are cached.
    records: Option<Arc<[Record]>>,
}

impl StoredEntry {
    pub(super) fn from_header(number: u64, head: &EntryHeader) -> Option<Self> {
        (head.records > 0).then_some(Self {
            number,
            first: head.first,
            end: head.first + head.records,
            bytes: head.bytes,
            records: None,
        })
    }

    fn may_have_spans_of(&self, tenant: &TenantId) -> bool {
        let cached = self.records.as_deref();
        cached.is_none_or(|records| records.iter().any(|it| it.has_spans_of(tenant)))
    }

    fn erase_cached_spans(&mut self, tenant: &TenantId) {
        let erase = |it: &Record| it.clone().without_spans_of(tenant).at_offset(it.offset);
        if let Some(records) = &mut self.records {
            *records = records.iter().map(erase).collect();
        }
    }

    /// Decodes the records of `found`. Returns `None` unless it is this entry, and undamaged.
    pub(super) async fn decode_records(&self, found: EntryReadResult) -> Option<Vec<Record>> {
        let EntryReadResult::Entry(entry) = found else {
            return None;
        };
        if (entry.header.first, entry.header.end()) != (self.first, self.end) {
            return None;
        }
        takt_kit::blocking(move || entry.records()).await
    }
}

impl BucketLog {
    pub(super) fn new(
        id: LogId,
        objects: EntryStore,
        settings: Settings,
        left: &RecoveredLog,
        fenced: watch::Sender<bool>,
    ) -> Self {
        let head = &left.tail.head;
        let state = BucketLogState {
            stored: left.stored.iter().cloned().collect(),
            low_watermark: left.tail.state.low_watermark(),
            deletable: (left.oldest, left.oldest),
            ..BucketLogState::default()
        };
        Self {
            id,
            term: head.fences.len() as u64,
            fences: head.fences.clone(),
            objects,
            budget: QueueBudget::new(settings.queue_bytes),
            settings,
            state: Mutex::new(state),
            changing_entries: tokio::sync::Mutex::default(),
            wake: Notify::new(),
            end: watch::Sender::new(Offset(head.first + head.records)),
            fenced,
        }
    }

    /// Queues a write and waits until it is stored. Fails if its records would exceed the queue limit. If `is_request`
    /// is true, the write comes from a client, and also fails if the bucket is stalled or the log is shutting down.
    async fn write(&self, mut waiting: PendingWrite, is_request: bool) -> Result<(), AppendError> {
        let (done, result) = oneshot::channel();
        waiting.bytes = waiting.records.iter().map(|record| record.body.len()).sum();
        waiting.done = Some(done);
        {
            let mut state = self.state.lock();
            state.closed_with.clone().map_or(Ok(()), Err)?;
            if is_request {
                state.check_accepts_appends()?;
            }
            let sizes = waiting.records.iter().map(|it| (&it.tenant, it.body.len()));
            waiting.reservation = Some(self.budget.reserve(sizes).or(Err(AppendError::Busy))?);
            state.queued += waiting.bytes;
            self.objects
                .metrics
                .waiting
                .inc_by(saturating_i64(waiting.bytes));
            state.queue.push_back(waiting);
        }
        self.wake.notify_one();
        result.await.unwrap_or(Err(AppendError::Closed))
    }

    /// Waits until the write queue has at least `bytes` bytes of records. If `bytes` is 1, a queued write without
    /// records, such as a checkpoint, also ends the wait.
    pub(super) async fn wait_for_queued_bytes(&self, bytes: usize) {
        let is_enough =
            |state: &BucketLogState| !state.queue.is_empty() && state.queued.max(1) >= bytes;
        while !is_enough(&self.state.lock()) {
            self.wake.notified().await;
        }
    }

    /// Removes and returns the queued writes for the next entry. Discards records whose caller has stopped waiting,
    /// because they were not acknowledged and the client will send them again.
    pub(super) fn take_write_batch(&self) -> Vec<PendingWrite> {
        let (mut state, mut batch) = (self.state.lock(), Vec::new());
        while state.sent < self.settings.entry_bytes
            && let Some(waiting) = state.queue.pop_front()
        {
            state.queued -= waiting.bytes;
            if waiting.bytes > 0 && waiting.done.as_ref().is_none_or(oneshot::Sender::is_closed) {
                self.objects
                    .metrics
                    .waiting
                    .dec_by(saturating_i64(waiting.bytes));
                continue;
            }
            state.sent += waiting.bytes;
            batch.push(waiting);
        }
        state.in_flight = (!batch.is_empty()).then(|| (Instant::now(), None));
        batch
    }

    /// Records a failed attempt to store an entry. The writer retries.
    pub(super) fn record_write_failure(&self, error: String) {
        self.objects.metrics.failures.inc();
        if let Some((_, last_error)) = &mut self.state.lock().in_flight {
            if last_error.is_none() {
                tracing::warn!(log = %self.objects.dir, error, "cannot write a journal entry to the bucket; retrying until it succeeds");
            }
            *last_error = Some(error);
        }
    }

    /// Makes `records` readable after their entry `number` has been stored, and updates the metrics. `packed` is the
    /// entry's compressed size in bytes.
    pub(super) fn publish_stored_entry(
        &self,
        number: u64,
        head: &EntryHeader,
        records: Vec<NewRecord>,
        packed: usize,
    ) {
        let (mut state, metrics) = (self.state.lock(), &self.objects.metrics);
        metrics.groups.inc();
        metrics.records.inc_by(head.records);
        metrics.bytes.inc_by(head.bytes as u64);
        metrics.put_bytes.inc_by(packed as u64);
        metrics
            .waiting
            .dec_by(saturating_i64(std::mem::take(&mut state.sent)));
        let cached = state.cached;
        if let Some(stored) = StoredEntry::from_header(number, head) {
            let records = (head.first..).zip(records);
            let records = records.map(|(offset, record)| record.at_offset(Offset(offset)));
            state.cached += stored.bytes;
            let records = Some(records.collect());
            state.stored.push_back(StoredEntry { records, ..stored });
        }
        (state.in_flight, state.low_watermark) = (None, Offset(head.mark));
        state.deletable.1 = head.needed;
        state.trim_cache(self.settings.cache_bytes);
        metrics
            .cached
            .inc_by(saturating_i64(state.cached) - saturating_i64(cached));
        self.end.send_replace(Offset(head.first + head.records));
    }

    /// Fails all queued and future writes with `why`, and empties the cache.
    pub(super) fn close_with_error(&self, why: AppendError) {
        let (mut state, metrics) = (self.state.lock(), &self.objects.metrics);
        metrics
            .waiting
            .dec_by(saturating_i64(state.queued + state.sent));
        metrics.cached.dec_by(saturating_i64(state.cached));
        state.trim_cache(0);
        (state.queued, state.sent) = (0, 0);
        for mut waiting in state.queue.drain(..) {
            waiting.complete(Err(why.clone()));
        }
        if why == AppendError::Fenced {
            self.fenced.send_replace(true);
        }
        state.closed_with = Some(why);
    }

    /// Returns the number of the first entry that has a record at or after `offset`.
    pub(super) fn entry_number_for_offset(&self, offset: Offset) -> Option<u64> {
        let state = self.state.lock();
        let at = state
            .stored
            .partition_point(|stored| stored.end <= offset.0);
        state.stored.get(at).map(|stored| stored.number)
    }

    pub(super) async fn stop_appends(&self) {
        let is_busy = {
            let mut state = self.state.lock();
            state.rejects_requests = true;
            state.queued + state.sent > 0
        };
        if is_busy {
            // This empty write completes after the queued records. If it fails, the call that ends the log reports why.
            let _written = self.write_checkpoints(Vec::new()).await;
        }
    }

    /// Returns whether every record is in a block.
    pub(super) fn is_fully_flushed(&self) -> bool {
        let state = self.state.lock();
        state.low_watermark >= *self.end.borrow() && state.queued + state.sent == 0
    }

    pub(super) async fn write_end_entry(&self) -> Result<(), AppendError> {
        let end = PendingWrite {
            ends: true,
            ..PendingWrite::default()
        };
        self.write(end, false).await
    }

    /// Returns the records of an entry from the cache or the bucket. Returns no records if the entry is lost.
    async fn fetch_records(&self, stored: &StoredEntry) -> Result<Arc<[Record]>, ReadError> {
        if let Some(records) = &stored.records {
            return Ok(Arc::clone(records));
        }
        let gone = || ReadError::Gone(Offset(stored.first));
        let found = loop {
            match self.objects.read_entry(stored.number).await {
                Ok(found) => break found,
                Err(_) if self.state.lock().closed_with.is_some() => return Err(gone()),
                Err(error) => {
                    tracing::debug!(%error, "cannot read a journal entry from the bucket; retrying until it succeeds")
                }
            }
            sleep(READ_RETRY_DELAY).await;
        };
        if let Some(records) = stored.decode_records(found).await {
            return Ok(records.into());
        }
        // A new owner may have deleted the entry. An empty write fails in that case, so no loss is reported.
        self.write_checkpoints(Vec::new())
            .await
            .map_err(|_| gone())?;
        self.objects.quarantine_entry(stored.number).await;
        Ok(Arc::default())
    }
}

impl BucketLogState {
    /// Checks whether a client request can be accepted.
    fn check_accepts_appends(&self) -> Result<(), AppendError> {
        match &self.in_flight {
            _ if self.rejects_requests => Err(AppendError::Closed),
            Some((since, last_error)) if since.elapsed() >= STALLED_AFTER => {
                // The store's error names buckets and hosts, which clients must not see.
                let how = if last_error.is_some() {
                    "is rejecting writes"
                } else {
                    "is not responding"
                };
                Err(AppendError::Failed(format!("the bucket {how}")))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Forgets the entries whose spans are all in blocks, and evicts the oldest records until at most `max_bytes` are
    /// cached.
    fn trim_cache(&mut self, max_bytes: usize) {
        let mark = self.low_watermark.0;
        while let Some(gone) = self.stored.pop_front_if(|stored| stored.end <= mark) {
            self.cached -= gone.records.map_or(0, |_| gone.bytes);
        }
        let first = self
            .stored
            .partition_point(|stored| stored.records.is_none());
        for stored in self.stored.range_mut(first..) {
            if self.cached <= max_bytes {
                break;
            }
            self.cached -= stored.bytes;
            stored.records = None;
        }
    }
}

#[async_trait]
impl Appender for BucketLog {
    async fn append(
        &self,
        tenant: &TenantId,
        received: UnixNano,
        body: Bytes,
    ) -> Result<(), AppendError> {
        let (bytes, limit) = (body.len(), self.settings.max_record_bytes);
        if bytes > limit {
            return Err(AppendError::TooLarge { bytes, limit });
        }
        let waiting = PendingWrite {
            records: vec![NewRecord::new(tenant, received, body)],
            ..PendingWrite::default()
        };
        self.write(waiting, true).await
    }

    async fn append_all(&self, records: Vec<NewRecord>) -> Result<(), AppendError> {
        let waiting = PendingWrite {
            records,
            ..PendingWrite::default()
        };
        self.write(waiting, false).await
    }

    fn max_record_bytes(&self) -> usize {
        self.settings.max_record_bytes
    }

    /// The log writes only a few entries per second, so dividing an append would slow it down.
    fn preferred_batch_bytes(&self) -> usize {
        usize::MAX
    }
}

#[async_trait]
impl Log for BucketLog {
    fn id(&self) -> LogId {
        self.id
    }

    fn may_have_stale_owner(&self) -> bool {
        true
    }

    fn watch_end(&self) -> watch::Receiver<Offset> {
        self.end.subscribe()
    }

    async fn read(&self, from: Offset, max_bytes: usize) -> Result<LogBatch, ReadError> {
        let (entries, end) = {
            let state = self.state.lock();
            let first = state.stored.partition_point(|stored| stored.end <= from.0);
            let mut left = max_bytes.max(1);
            let fits = |stored: &&StoredEntry| {
                let fits = left > 0;
                // Do not count a first entry that starts before `from`, because most of it may have been read already.
                left = left.saturating_sub(if stored.first < from.0 {
                    0
                } else {
                    stored.bytes
                });
                fits
            };
            let entries = state
                .stored
                .range(first..)
                .take(READ_AHEAD)
                .take_while(fits);
            (entries.cloned().collect::<Vec<_>>(), *self.end.borrow())
        };
        let mut next = entries
            .last()
            .map_or_else(|| end.max(from), |last| Offset(last.end));
        let (mut records, mut bytes) = (Vec::new(), 0);
        for fetched in join_all(entries.iter().map(|stored| self.fetch_records(stored))).await {
            for record in fetched?.iter().filter(|record| record.offset >= from) {
                // Return fetched entries in full, or the next read would fetch them again.
                if bytes >= max_bytes.max(1) && entries.iter().all(|it| it.records.is_some()) {
                    next = next.min(record.offset);
                    break;
                }
                bytes += record.size();
                records.push(record.clone());
            }
        }
        Ok(LogBatch { records, next })
    }

    async fn write_checkpoints(&self, checkpoints: Vec<Checkpoint>) -> Result<(), AppendError> {
        let waiting = PendingWrite {
            checkpoints,
            ..PendingWrite::default()
        };
        self.write(waiting, false).await
    }

    async fn truncate(&self, before: Offset) -> Result<(), AppendError> {
        if before > self.state.lock().low_watermark {
            self.write_checkpoints(vec![Checkpoint::Mark(before)])
                .await?;
        }
        let _changing = self.changing_entries.lock().await;
        let (from, mut to) = self.state.lock().deletable;
        if self.end.borrow().0 == 0 {
            to = to.saturating_sub(self.settings.checkpoints_kept);
        }
        let stays =
            |number: &u64| self.fences.contains(number) && !JournalFault::ForgetFences.is_enabled();
        let deleted = self
            .objects
            .delete((from..to).filter(|number| !stays(number)))
            .await;
        deleted.map_err(|error| AppendError::Failed(error.to_string()))?;
        let mut state = self.state.lock();
        state.deletable.0 = state.deletable.0.max(to);
        Ok(())
    }

    async fn erase(&self, tenant: &TenantId, before: Offset) -> Result<(), AppendError> {
        let _changing = self.changing_entries.lock().await;
        // This fails if another process has taken the log over.
        self.write_checkpoints(Vec::new()).await?;

        let is_due = |it: &StoredEntry| it.end <= before.0 && it.may_have_spans_of(tenant);
        let numbers: Vec<u64> = {
            let state = self.state.lock();
            let due = state.stored.iter().filter(|it| is_due(it));
            due.map(|it| it.number).collect()
        };
        let erased = self.objects.erase(tenant, &numbers).await;
        erased.map_err(|error| AppendError::Failed(error.to_string()))?;

        let mut state = self.state.lock();
        for stored in state.stored.iter_mut().filter(|it| is_due(it)) {
            stored.erase_cached_spans(tenant);
        }
        Ok(())
    }

    /// Returns the end offset of the log. Unlike a log in files, this log needs no new segment before a truncation,
    /// because each entry is a separate object.
    async fn roll(&self) -> Result<Offset, AppendError> {
        let shut = self.state.lock().closed_with.clone();
        shut.map_or_else(|| Ok(*self.end.borrow()), Err)
    }

    /// Rejects further client requests. Does not wait for queued writes, because they are not acknowledged and the
    /// bucket may be unavailable.
    async fn close(&self) {
        self.state.lock().rejects_requests = true;
    }
}
