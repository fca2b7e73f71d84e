//! Reads a journal that another process owns, without fencing it or writing to the bucket (ADR 55).
//!
//! A snapshot has the entries that existed when it was taken. The owner may still be running, so
//! each later read must first [check](JournalSnapshot::check_complete) that no new spans have been
//! acknowledged. Records that are appended to a snapshot stay in this process's memory.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::ObjectStoreExt as _;
use takt_model::{TenantId, UnixNano};
use tokio::sync::{Mutex, watch};
use tokio::time::sleep;

use super::entry::{EntryHeader, EntryKind};
use super::log::{READ_RETRY_DELAY, StoredEntry};
use super::objects::{EntryReadResult, EntryStore};
use super::takeover::MAX_CONCURRENT_READS;
use super::{BucketJournals, JournalName, SPOOL_MARKERS};
use crate::faults::JournalFault;
use crate::{
    AppendError, Appender, Checkpoint, CheckpointState, JournalEngine, Log, LogBatch, LogId,
    NewRecord, Offset, OpenError, OpenedLog, ReadError, Record, Topic,
};

/// Maximum number of entries that one read fetches concurrently. It is high, because a query waits
/// for the replay. The read's limit on bytes still applies.
const READ_AHEAD: usize = 64;
/// Number of new entries that a check reads concurrently. It reads them whole.
const CHECK_READ_AHEAD: usize = 4;

/// Why a snapshot may lack acknowledged spans.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("the journal's owner may have accepted spans since the snapshot was taken")]
    Outdated,
    #[error("the journal's owner acknowledges spans from its disk before it uploads them")]
    Spooled,
    #[error("entry {0} of the journal is deleted or damaged")]
    Unreadable(u64),
    #[error(transparent)]
    Open(#[from] OpenError),
}

impl From<object_store::Error> for SnapshotError {
    fn from(error: object_store::Error) -> Self {
        Self::Open(error.into())
    }
}

/// The state of a journal at one time.
#[derive(Debug)]
pub struct JournalSnapshot {
    bucket: BucketJournals,
    name: JournalName,
    logs: BTreeMap<Topic, Arc<SnapshotLog>>,
}

impl BucketJournals {
    /// Takes a snapshot that has every span which the journal's owner acknowledged before this call,
    /// except the spans that are in blocks.
    ///
    /// # Errors
    /// Fails if a request to the store fails, an entry is unreadable, or the owner has a spool.
    pub async fn snapshot(&self, name: &JournalName) -> Result<JournalSnapshot, SnapshotError> {
        let newest = async |topic| newest_entry(&self.entry_store(name, topic), 0).await;
        // A running sampler saves its decisions, then copies the spans, and then truncates the
        // arrivals. Reading in the reverse order finds each span, and the decision for each copy.
        let (arrivals, ()) =
            futures::try_join!(newest(Topic::ARRIVALS), self.check_no_spool(name))?;
        let (spans, dropped) = futures::try_join!(newest(Topic::SPANS), newest(Topic::DROPPED))?;
        let decisions = match &arrivals {
            // The arrivals of a Kafka partition are not in the bucket.
            _ if name.partition_role().is_some() => newest(Topic::DECISIONS).await?,
            Some((_, head)) if head.mark < head.end() => newest(Topic::DECISIONS).await?,
            Some(_) | None => None,
        };

        let logs = futures::try_join!(
            SnapshotLog::open(self, name, Topic::ARRIVALS, arrivals),
            SnapshotLog::open(self, name, Topic::SPANS, spans),
            SnapshotLog::open(self, name, Topic::DROPPED, dropped),
            SnapshotLog::open(self, name, Topic::DECISIONS, decisions),
        )?;
        let logs = <[SnapshotLog; 4]>::from(logs).map(|log| (log.topic, Arc::new(log)));
        Ok(JournalSnapshot {
            bucket: self.clone(),
            name: name.clone(),
            logs: logs.into(),
        })
    }

    async fn check_no_spool(&self, name: &JournalName) -> Result<(), SnapshotError> {
        let marker = self.root.clone().join(SPOOL_MARKERS).join(&*name.node);
        match self.store.head(&marker).await {
            Ok(_) => Err(SnapshotError::Spooled),
            Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

impl JournalSnapshot {
    /// Checks that the snapshot has every span that the owner acknowledged before this call.
    ///
    /// # Errors
    /// Fails if the bucket does not prove that.
    pub async fn check_complete(&self) -> Result<(), SnapshotError> {
        if JournalFault::TrustSnapshot.is_enabled() {
            return Ok(());
        }
        futures::try_join!(
            self.bucket.check_no_spool(&self.name),
            self.logs[&Topic::ARRIVALS].check_no_new_requests(),
            self.logs[&Topic::SPANS].check_no_new_requests(),
        )?;
        Ok(())
    }
}

#[async_trait]
impl JournalEngine for JournalSnapshot {
    /// Returns the snapshot of a topic. Unlike other engines, this one leaves the owner running.
    async fn open(&self, topic: Topic) -> Result<OpenedLog, OpenError> {
        let log = self.logs.get(&topic).ok_or(OpenError::Ended)?;
        Ok(OpenedLog {
            log: Arc::<SnapshotLog>::clone(log),
            appender: Arc::<SnapshotLog>::clone(log),
            checkpoints: log.checkpoints.clone(),
        })
    }
}

/// Returns the number and the header of a log's last entry, or `None` if it is before `from`.
async fn newest_entry(
    objects: &EntryStore,
    from: u64,
) -> Result<Option<(u64, EntryHeader)>, SnapshotError> {
    let Some(mut number) = objects.list_entry_numbers_from(from).await?.pop() else {
        return Ok(None);
    };
    loop {
        let head = match objects.read_header(number).await? {
            EntryReadResult::Entry(entry) if entry.header.kind != EntryKind::Fence => {
                return Ok(Some((number, entry.header)));
            }
            EntryReadResult::Entry(fence) => Some(fence.header),
            EntryReadResult::Absent | EntryReadResult::Damaged => None,
        };
        // The entry may have been deleted since the listing, and a paused process may have written
        // a fence in its place. The log then has later entries.
        match (
            objects.list_entry_numbers_from(number + 1).await?.pop(),
            head,
        ) {
            (Some(later), _) => number = later,
            (None, Some(head)) => return Ok(Some((number, head))),
            (None, None) => return Err(SnapshotError::Unreadable(number)),
        }
    }
}

/// The snapshot of one log, followed by the records that this process has appended in memory.
#[derive(Debug)]
struct SnapshotLog {
    id: LogId,
    topic: Topic,
    objects: EntryStore,
    settings: super::Settings,
    checkpoints: CheckpointState,
    stored: Vec<StoredEntry>,
    /// The offset after the last record in the bucket, at which the appended records start.
    stored_end: Offset,
    appended: watch::Sender<UnreadRecords>,
    end: watch::Sender<Offset>,
    checked: Mutex<CheckedPosition>,
}

/// The appended records that the log's only reader has not read yet.
#[derive(Debug, Default)]
struct UnreadRecords {
    records: VecDeque<Record>,
    bytes: usize,
}

/// The position in the bucket's log before which the snapshot lacks no client request.
#[derive(Debug)]
struct CheckedPosition {
    entry: u64,
    offset: u64,
}

impl SnapshotLog {
    async fn open(
        bucket: &BucketJournals,
        name: &JournalName,
        topic: Topic,
        newest: Option<(u64, EntryHeader)>,
    ) -> Result<Self, SnapshotError> {
        let next = newest.as_ref().map_or(0, |(last, _)| last + 1);
        let head = newest.map(|(_, head)| head).unwrap_or_default();
        let end = Offset(head.end());
        let mut log = Self {
            id: name.log_id(topic),
            topic,
            objects: bucket.entry_store(name, topic),
            settings: bucket.settings,
            checkpoints: CheckpointState::default(),
            stored: Vec::new(),
            stored_end: end,
            appended: watch::Sender::default(),
            end: watch::Sender::new(end),
            checked: Mutex::new(CheckedPosition {
                entry: next,
                offset: end.0,
            }),
        };
        if head.kind == EntryKind::End {
            log.checkpoints.apply(&Checkpoint::Mark(end));
        } else {
            log.read_headers(&head, next).await?;
        }
        Ok(log)
    }

    /// Reads the headers and checkpoints of the entries before `next`. `head` is the last header.
    async fn read_headers(&mut self, head: &EntryHeader, next: u64) -> Result<(), SnapshotError> {
        let objects = &self.objects;
        let read = |number| async move {
            let found = objects.read_for_recovery(number, head.base).await?;
            Ok::<_, OpenError>((number, found))
        };
        let entries = stream::iter(head.needed..next).map(read);
        let mut entries = entries.buffered(MAX_CONCURRENT_READS);
        while let Some((number, found)) = entries.try_next().await? {
            let EntryReadResult::Entry(entry) = found else {
                return Err(SnapshotError::Unreadable(number));
            };
            // An unknown fence fills the place of a deleted entry.
            if entry.header.kind == EntryKind::Fence && !head.fences.contains(&number) {
                return Err(SnapshotError::Unreadable(number));
            }
            self.stored
                .extend(StoredEntry::from_header(number, &entry.header));
            if number >= head.base {
                let checkpoints = entry.checkpoints();
                for checkpoint in checkpoints.ok_or(SnapshotError::Unreadable(number))? {
                    self.checkpoints.apply(&checkpoint);
                }
            }
        }
        self.checkpoints.apply(&Checkpoint::Mark(Offset(head.mark)));
        Ok(())
    }

    /// Checks that the bucket's log has received no client request since the snapshot. Checkpoints,
    /// fences and a sampler's copies add no spans to the journal, so they are harmless.
    async fn check_no_new_requests(&self) -> Result<(), SnapshotError> {
        let from = self.checked.lock().await.entry;
        let Some((last, head)) = newest_entry(&self.objects, from).await? else {
            return Ok(());
        };

        let mut checked = self.checked.lock().await;
        let entries = stream::iter(checked.entry..=last);
        let entries = entries.map(|number| self.objects.read_entry(number));
        let mut entries = entries.buffered(CHECK_READ_AHEAD);
        while checked.offset < head.end() {
            let entry = match entries.try_next().await? {
                Some(EntryReadResult::Entry(it)) if it.header.first == checked.offset => it,
                Some(_) | None => return Err(SnapshotError::Outdated),
            };
            let end = entry.header.end();
            let is_copy = |record: &Record| record.origin.is_some();
            let has_only_copies = move || entry.records().is_some_and(|it| it.iter().all(is_copy));
            if !takt_kit::blocking(has_only_copies).await {
                return Err(SnapshotError::Outdated);
            }
            checked.entry += 1;
            checked.offset = end;
        }
        checked.entry = checked.entry.max(last + 1);
        Ok(())
    }

    /// Fetches the records of an entry. Retries until the bucket responds.
    async fn fetch_records(&self, stored: &StoredEntry) -> Result<Vec<Record>, ReadError> {
        loop {
            match self.objects.read_entry(stored.number).await {
                Ok(found) => {
                    let records = stored.decode_records(found).await;
                    let records = records.filter(|it| !self.has_newly_erased_record(it));
                    return records.ok_or(ReadError::Gone(Offset(stored.first)));
                }
                Err(error) => tracing::debug!(%error, "cannot read a journal entry; retrying"),
            }
            sleep(READ_RETRY_DELAY).await;
        }
    }

    /// Returns whether the owner has erased one of `records`, whose spans are in a block that the snapshot lacks.
    fn has_newly_erased_record(&self, records: &[Record]) -> bool {
        let mark = self.checkpoints.low_watermark();
        let mut erased = records.iter().filter(|it| it.body.is_empty());
        erased.any(|it| it.offset >= mark.max(self.checkpoints.stored_end_offset(&it.tenant)))
    }

    /// Removes and returns the oldest appended records.
    fn take_appended(&self, from: Offset, max_bytes: usize) -> LogBatch {
        let mut records = Vec::new();
        self.appended.send_modify(|unread| {
            let keep_bytes = unread.bytes.saturating_sub(max_bytes.max(1));
            while unread.bytes > keep_bytes
                && let Some(record) = unread.records.pop_front()
            {
                unread.bytes -= record.size();
                records.push(record);
            }
        });
        let next = records.last().map_or(from, |it| Offset(it.offset.0 + 1));
        LogBatch { records, next }
    }
}

#[async_trait]
impl Log for SnapshotLog {
    fn id(&self) -> LogId {
        self.id
    }

    fn watch_end(&self) -> watch::Receiver<Offset> {
        self.end.subscribe()
    }

    async fn read(&self, from: Offset, max_bytes: usize) -> Result<LogBatch, ReadError> {
        if from >= self.stored_end {
            return Ok(self.take_appended(from, max_bytes));
        }
        let first = self.stored.partition_point(|it| it.end <= from.0);
        let mut left = max_bytes.max(1);
        let entries = self.stored[first..].iter().take(READ_AHEAD);
        let entries: Vec<&StoredEntry> = entries
            .take_while(|it| {
                let fits = left > 0;
                left = left.saturating_sub(it.bytes);
                fits
            })
            .collect();

        let next = entries.last().map_or(self.stored_end, |it| Offset(it.end));
        let fetched = try_join_all(entries.into_iter().map(|it| self.fetch_records(it))).await?;
        let records = fetched.into_iter().flatten();
        Ok(LogBatch {
            records: records.filter(|it| it.offset >= from).collect(),
            next,
        })
    }

    /// Discards the checkpoints, because no process ever resumes from a snapshot.
    async fn write_checkpoints(&self, _: Vec<Checkpoint>) -> Result<(), AppendError> {
        Ok(())
    }

    /// Deletes nothing, because the entries belong to the journal's owner.
    async fn truncate(&self, _: Offset) -> Result<(), AppendError> {
        Ok(())
    }

    async fn roll(&self) -> Result<Offset, AppendError> {
        Ok(*self.end.borrow())
    }

    async fn close(&self) {}
}

#[async_trait]
impl Appender for SnapshotLog {
    /// Rejects the request, because a snapshot is not durable.
    async fn append(&self, _: &TenantId, _: UnixNano, _: Bytes) -> Result<(), AppendError> {
        Err(AppendError::Closed)
    }

    /// Keeps a sampler's output in memory until it is read. Waits while much of it is unread.
    async fn append_all(&self, records: Vec<NewRecord>) -> Result<(), AppendError> {
        // Only a restarted sampler would read new decisions.
        if self.topic == Topic::DECISIONS {
            return Ok(());
        }
        let mut unread = self.appended.subscribe();
        let has_capacity = |unread: &UnreadRecords| unread.bytes <= self.settings.entry_bytes;
        let _never_closed = unread.wait_for(has_capacity).await.is_ok();

        self.appended.send_modify(|unread| {
            let mut end = *self.end.borrow();
            for record in records {
                let record = record.at_offset(end);
                unread.bytes += record.size();
                unread.records.push_back(record);
                end.0 += 1;
            }
            self.end.send_replace(end);
        });
        Ok(())
    }

    fn max_record_bytes(&self) -> usize {
        self.settings.max_record_bytes
    }
}
