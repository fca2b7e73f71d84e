//! The writer thread of a local journal. It writes the queued items as one batch, syncs at most once, and then responds
//! to all of them (group commit).

use std::collections::VecDeque;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Instant;

use parking_lot::{Condvar, Mutex};
use takt_kit::{QueueBudget, QueueReservation};
use takt_model::TenantId;
use tokio::sync::oneshot;

use crate::disk::Disk;
use crate::local::{Fsync, Settings, SharedSegmentFiles};
use crate::metrics::saturating_i64;
use crate::record::{self, SyncMarker};
use crate::segment::{SegmentFile, WrittenEntry};
use crate::{AppendError, Checkpoint, CheckpointState, Metrics, NewRecord, Offset};

type WriteResult = Result<Offset, AppendError>;

/// The handle of the writer thread. It queues items, and joins the thread when it is closed or dropped.
#[derive(derive_more::Debug)]
#[debug("Writer {{ budget: {budget:?}, .. }}")]
pub(crate) struct Writer {
    queue: Arc<Queue>,
    budget: QueueBudget,
    metrics: Metrics,
    thread: Mutex<Option<JoinHandle<()>>>,
}

#[derive(Default)]
struct Queue {
    state: Mutex<WriteQueueState>,
    wake: Condvar,
}

#[derive(Default)]
struct WriteQueueState {
    items: VecDeque<(WriterRequest, QueueReservation)>,
    closed: bool,
}

struct WriterRequest {
    op: WriteOp,
    done: oneshot::Sender<WriteResult>,
}

pub(crate) enum WriteOp {
    Records(Vec<NewRecord>),
    Checkpoints(Vec<Checkpoint>),
    /// Starts a new segment, even if the newest one is not full.
    Roll,
}

impl WriterRequest {
    /// Returns the tenant and the approximate size on disk of each of the item's records.
    fn record_sizes(&self) -> impl Iterator<Item = (&TenantId, usize)> {
        let records = match &self.op {
            WriteOp::Records(records) => records.as_slice(),
            WriteOp::Checkpoints(_) | WriteOp::Roll => &[],
        };
        let size = |record: &NewRecord| record.body.len() + record.tenant.as_str().len() + 32;
        records.iter().map(move |it| (&it.tenant, size(it)))
    }

    fn size(&self) -> usize {
        self.record_sizes().map(|(_, bytes)| bytes).sum()
    }

    fn has_records(&self) -> bool {
        matches!(self.op, WriteOp::Records(_))
    }
}

impl Writer {
    pub(crate) fn start(
        settings: Settings,
        shared: Arc<SharedSegmentFiles>,
        checkpoints: CheckpointState,
        disk: Box<dyn Disk>,
        metrics: Metrics,
    ) -> io::Result<Self> {
        let queue = Arc::new(Queue::default());
        let budget = QueueBudget::new(settings.queue_bytes);
        let work = WriterThread {
            settings,
            shared,
            checkpoints,
            disk,
            metrics: metrics.clone(),
            queue: Arc::clone(&queue),
            buffer: Vec::new(),
            synced: 0,
            unsynced: Some(now()),
            broken: false,
            is_rejecting: false,
        };
        let thread = thread::Builder::new()
            .name("journal".to_owned())
            .spawn(move || work.run())?;
        Ok(Self {
            queue,
            budget,
            metrics,
            thread: Mutex::new(Some(thread)),
        })
    }

    /// Queues an item. The returned receiver gets the result of the write.
    pub(crate) fn submit(
        &self,
        op: WriteOp,
    ) -> Result<oneshot::Receiver<WriteResult>, AppendError> {
        let (done, answer) = oneshot::channel();
        let item = WriterRequest { op, done };
        let mut waiting = self.queue.state.lock();
        if waiting.closed {
            return Err(AppendError::Closed);
        }
        let reservation = self.budget.reserve(item.record_sizes());
        let reservation = reservation.or(Err(AppendError::Busy))?;
        self.metrics.waiting.inc_by(saturating_i64(item.size()));
        waiting.items.push_back((item, reservation));
        drop(waiting);
        self.queue.wake.notify_one();
        Ok(answer)
    }

    pub(crate) fn close(&self) {
        self.queue.state.lock().closed = true;
        self.queue.wake.notify_one();
        if let Some(thread) = self.thread.lock().take() {
            // The thread exits once it has written the queued items.
            let _joined = thread.join();
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.close();
    }
}

/// The state of the writer thread.
struct WriterThread {
    settings: Settings,
    shared: Arc<SharedSegmentFiles>,
    /// The checkpoint state after the last write.
    checkpoints: CheckpointState,
    disk: Box<dyn Disk>,
    metrics: Metrics,
    queue: Arc<Queue>,
    buffer: Vec<u8>,
    /// Bytes of the newest segment that are known to be synced.
    synced: u64,
    /// The time since which the newest segment may have acknowledged records that are not synced to disk, including
    /// records from before a restart. The writer syncs them before it creates the next segment, so that a crash can
    /// leave an incomplete write only in the newest segment.
    unsynced: Option<Instant>,
    /// Whether a write or sync of the newest segment has failed. It may then have extra bytes after its end.
    broken: bool,
    /// Whether writes are being rejected. The writer logs the start and the end of this state once each.
    is_rejecting: bool,
}

/// Size at which a batch is complete. In a larger batch, the first appends would wait too long for the last ones.
const GROUP_BYTES: usize = 8 << 20;
/// A body of at least this size is written directly, without a copy into the buffer.
const LARGE_BYTES: usize = 128 << 10;

enum NextAction {
    Group(Vec<WriterRequest>),
    Roll(oneshot::Sender<WriteResult>),
    Sync,
    Close,
}

impl WriterThread {
    fn newest_segment_file(&self) -> Arc<SegmentFile> {
        let segments = self.shared.segments.read();
        Arc::clone(segments.last().expect("a journal always has a segment"))
    }

    /// Runs the writer, and restarts it after a panic. Only the batch in progress fails. If the thread exited, all
    /// later appends would wait forever.
    fn run(mut self) {
        while catch_unwind(AssertUnwindSafe(|| self.process_queue())).is_err() {
            self.metrics.failures.inc();
            tracing::error!("the journal writer panicked; continuing in a new segment");
            self.roll_back_failed_write(&self.newest_segment_file());
        }
    }

    fn process_queue(&mut self) {
        loop {
            match self.next_action() {
                NextAction::Group(items) => self.commit_batch(items),
                NextAction::Roll(done) => {
                    let begun = self.roll_segment_file().map(|segment| segment.first);
                    let _gone = done.send(begun.map_err(|error| to_append_error(&error)));
                }
                NextAction::Sync => self.sync_pending(),
                NextAction::Close => {
                    self.sync_pending();
                    self.write_final_sync_marker();
                    return;
                }
            }
        }
    }

    fn next_action(&self) -> NextAction {
        let due = self.sync_deadline();
        // Sync before the next batch, so that continuous load cannot delay the sync forever.
        if due.is_some_and(|due| due <= now()) {
            return NextAction::Sync;
        }
        let mut waiting = self.queue.state.lock();
        while waiting.items.is_empty() {
            if waiting.closed {
                return NextAction::Close;
            }
            match due {
                Some(due) if self.queue.wake.wait_until(&mut waiting, due).timed_out() => {
                    return NextAction::Sync;
                }
                Some(_) => {}
                None => self.queue.wake.wait(&mut waiting),
            }
        }
        let mut items = Vec::new();
        let mut bytes = 0;
        while let Some((item, reservation)) = waiting.items.pop_front() {
            if matches!(item.op, WriteOp::Roll) {
                if items.is_empty() {
                    return NextAction::Roll(item.done);
                }
                waiting.items.push_front((item, reservation));
                break;
            }
            bytes += item.size();
            items.push(item);
            if bytes >= GROUP_BYTES {
                break;
            }
        }
        self.metrics.waiting.dec_by(saturating_i64(bytes));
        NextAction::Group(items)
    }

    /// Returns the deadline for syncing the records that were acknowledged without a sync.
    fn sync_deadline(&self) -> Option<Instant> {
        match self.settings.fsync {
            Fsync::Interval(within) => self.unsynced.map(|since| since + within),
            Fsync::Always | Fsync::Never => None,
        }
    }

    fn commit_batch(&mut self, mut items: Vec<WriterRequest>) {
        let left = self.check_free_space(&items);
        if let Err(error) = left {
            // Still write the checkpoints. Without them nothing could be deleted, and the disk would stay full.
            let (records, notes) = items.into_iter().partition(WriterRequest::has_records);
            items = notes;
            self.reject_all(records, &error);
            if items.is_empty() {
                return;
            }
        }
        match self.write(&items) {
            Ok(mut next) => {
                if items.iter().any(WriterRequest::has_records)
                    && std::mem::take(&mut self.is_rejecting)
                {
                    tracing::info!("the journal is writable again");
                }
                self.metrics.groups.inc();
                for item in items {
                    let offset = next;
                    if let WriteOp::Records(records) = &item.op {
                        self.metrics.records.inc_by(records.len() as u64);
                        next = Offset(next.0 + records.len() as u64);
                    }
                    // The caller may have stopped waiting. The entry stays in the log.
                    let _gone = item.done.send(Ok(offset));
                }
            }
            Err(error) => self.reject_all(items, &error),
        }
    }

    fn reject_all(&mut self, items: Vec<WriterRequest>, error: &io::Error) {
        self.metrics.failures.inc();
        let refusal = to_append_error(error);
        if !std::mem::replace(&mut self.is_rejecting, true) {
            tracing::error!(%error, "the journal cannot be written; rejecting writes until it recovers");
        }
        for item in items {
            let _gone = item.done.send(Err(refusal.clone()));
        }
    }

    /// Writes a batch, syncs it if required, and makes it readable. Returns the offset of its first record.
    fn write(&mut self, items: &[WriterRequest]) -> io::Result<Offset> {
        let segment = self.writable_segment_file()?;
        let written = match self.append_to_segment_file(&segment, items) {
            Ok(written) => written,
            Err(error) => {
                self.roll_back_failed_write(&segment);
                return Err(error);
            }
        };
        let bytes = written.iter().map(|entry| entry.bytes).sum::<usize>();
        self.metrics.bytes.inc_by(bytes as u64);
        let first = segment.end_offset();
        segment.publish_entries(&written);
        if self.unsynced.is_none() {
            self.synced = segment.size_bytes();
        }
        for item in items {
            match &item.op {
                WriteOp::Records(records) => {
                    let origins = records.iter().filter_map(|record| record.origin);
                    origins.for_each(|origin| self.checkpoints.apply(&Checkpoint::Copied(origin)));
                }
                WriteOp::Checkpoints(notes) => {
                    notes.iter().for_each(|note| self.checkpoints.apply(note))
                }
                WriteOp::Roll => {}
            }
        }
        self.shared.end.send_replace(segment.end_offset());
        Ok(first)
    }

    /// Appends a sync marker and the items to a segment. Uses one write call, except for large bodies, which are not
    /// copied.
    fn append_to_segment_file(
        &mut self,
        segment: &SegmentFile,
        items: &[WriterRequest],
    ) -> io::Result<Vec<WrittenEntry>> {
        let mut at = segment.size_bytes();
        let mut written = Vec::with_capacity(items.len() + 1);
        self.buffer.clear();
        written.push(encode_sync_marker_entry(
            &mut self.buffer,
            segment,
            self.synced,
        ));
        let mut has_checkpoints = false;
        for item in items {
            let records = match &item.op {
                WriteOp::Records(records) => records,
                WriteOp::Checkpoints(notes) => {
                    has_checkpoints = true;
                    written.push(WrittenEntry {
                        bytes: record::encode_checkpoints(&mut self.buffer, notes),
                        is_record: false,
                    });
                    continue;
                }
                WriteOp::Roll => continue,
            };
            for record in records {
                written.push(WrittenEntry {
                    bytes: record::encode_record_header(&mut self.buffer, record),
                    is_record: true,
                });
                if record.body.len() < LARGE_BYTES {
                    self.buffer.extend_from_slice(&record.body);
                    continue;
                }
                for bytes in [&self.buffer[..], &record.body] {
                    self.disk.write(&segment.file, bytes, at)?;
                    at += bytes.len() as u64;
                }
                self.buffer.clear();
            }
        }
        if !self.buffer.is_empty() {
            self.disk.write(&segment.file, &self.buffer, at)?;
        }
        // A checkpoint must be on disk before the caller acts on it.
        if self.settings.fsync == Fsync::Always || has_checkpoints {
            self.disk.sync(&segment.file)?;
            self.unsynced = None;
        } else {
            self.unsynced.get_or_insert_with(now);
        }
        Ok(written)
    }

    /// Writes a sync marker at shutdown, which shows that the preceding write was complete. Without it, later damage to
    /// that write would look like an incomplete write from a crash, and would not be reported as data loss.
    fn write_final_sync_marker(&mut self) {
        let newest = self.newest_segment_file();
        self.buffer.clear();
        let written = encode_sync_marker_entry(&mut self.buffer, &newest, newest.size_bytes());
        match self
            .disk
            .write(&newest.file, &self.buffer, newest.size_bytes())
        {
            Ok(()) => newest.publish_entries(&[written]),
            Err(_) => self.roll_back_failed_write(&newest),
        }
    }

    /// Truncates a segment file to its size before a failed write, and prevents further appends to that file.
    ///
    /// The file cannot be trusted any more: after a failed fsync, the kernel may drop the dirty pages and still report
    /// the next fsync as successful.
    fn roll_back_failed_write(&mut self, segment: &SegmentFile) {
        self.broken = true;
        if let Err(error) = segment.file.set_len(segment.size_bytes()) {
            tracing::error!(%error, path = %segment.path.display(), "cannot remove a failed write from the journal segment");
        }
    }

    /// Fails if the items would exceed `max_bytes`, or use the disk space that is reserved for blocks and checkpoints.
    /// Without that space, the journal could never be truncated and the disk would stay full.
    fn check_free_space(&mut self, items: &[WriterRequest]) -> io::Result<()> {
        let needed = items.iter().map(WriterRequest::size).sum::<usize>() as u64;
        if needed == 0 {
            return Ok(());
        }
        let segments = self.shared.segments.read();
        let newest = segments.last().expect("a journal always has a segment");
        let used: u64 = segments.iter().map(|segment| segment.size_bytes()).sum();
        let is_full = self
            .settings
            .max_bytes
            .is_some_and(|max| used + needed > max);
        let free = self.disk.free_bytes(&newest.file)?;
        if is_full || free < self.settings.reserve_bytes.saturating_add(needed) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    /// Returns the segment to write to. Starts a new one if the newest is full or broken.
    fn writable_segment_file(&mut self) -> io::Result<Arc<SegmentFile>> {
        let newest = self.newest_segment_file();
        if newest.size_bytes() < self.settings.segment_bytes && !self.broken {
            return Ok(newest);
        }
        self.roll_segment_file()
    }

    /// Starts a new segment file, and returns it.
    ///
    /// A file is named after its first offset, so a new file cannot follow a file without records. Such an empty file
    /// is reused instead, or replaced if a write to it has failed.
    fn roll_segment_file(&mut self) -> io::Result<Arc<SegmentFile>> {
        let newest = self.newest_segment_file();
        let is_empty = newest.end_offset() == newest.first;
        if is_empty && !self.broken {
            return Ok(newest);
        }
        if self.unsynced.is_some() && !is_empty {
            self.disk.sync(&newest.file)?;
            self.unsynced = None;
        }
        let (dir, log) = (&self.settings.dir, newest.log);
        let next = Arc::new(SegmentFile::create(
            dir,
            log,
            newest.end_offset(),
            &self.checkpoints,
        )?);
        let mut segments = self.shared.segments.write();
        if is_empty {
            segments.pop();
        }
        segments.push(Arc::clone(&next));
        (self.synced, self.unsynced) = (next.size_bytes(), None);
        self.broken = false;
        Ok(next)
    }

    /// Syncs the unsynced records. Runs when [`Fsync::Interval`] is due, and in every mode before the journal closes.
    fn sync_pending(&mut self) {
        if self.unsynced.take().is_none() {
            return;
        }
        let newest = self.newest_segment_file();
        if let Err(error) = self.disk.sync(&newest.file) {
            self.metrics.failures.inc();
            self.broken = true;
            tracing::error!(%error, "background sync of the journal failed; a machine crash may lose spans acknowledged since the last successful sync");
        }
    }
}

fn encode_sync_marker_entry(out: &mut Vec<u8>, segment: &SegmentFile, synced: u64) -> WrittenEntry {
    let sync_marker = SyncMarker {
        log: segment.log,
        at: segment.size_bytes(),
        synced,
        next: segment.end_offset(),
    };
    WrittenEntry {
        bytes: record::encode_sync_marker(out, sync_marker),
        is_record: false,
    }
}

fn to_append_error(error: &io::Error) -> AppendError {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => AppendError::Full,
        _ => AppendError::Failed(error.to_string()),
    }
}

fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}
