//! The journal is Takt's write-ahead log: it stores acknowledged spans until they are in blocks.
//!
//! `takt-placement` appends to journals. The live store, block builder, sampler and metrics generator read them.
//!
//! - [`Appender`] appends records. `Ok` means that they are as durable as the storage engine promises.
//! - [`Log`] is one ordered log with one owner. Readers see records in offset order, and skip offsets that are lost.
//! - Checkpoints ([`Checkpoint`]) in the log record which spans are in which block. A restart therefore finds the spans
//!   and the checkpoint state ([`CheckpointState`]) in one place and in one order.
//! - [`JournalEngine`] is a storage engine. [`LocalJournals`] uses local files, and [`bucket`] uses objects that
//!   outlive the machine. `docs/developers/journal-format.md` specifies both formats. `takt-kafka` stores records in
//!   Kafka, and their checkpoints in the bucket.
//!
//! Start reading at the traits in this file, then [`CheckpointState`], then `local`.

pub mod bucket;
mod checkpoints;
mod disk;
pub mod faults;
mod local;
mod metrics;
mod record;
mod segment;
mod v1;
mod writer;

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
pub use takt_model::journal::{LogId, Offset, Topic};
use takt_model::{TenantId, UnixNano};
use tokio::sync::watch;

pub use checkpoints::{
    BlockRecordRange, Checkpoint, CheckpointState, RecordFingerprint, StoredBlockRanges,
};
pub use local::{Fsync, LocalJournals, LocalLog, Settings};
pub use metrics::Metrics;
pub use segment::tenants::tenants_of_damaged_segment;

/// A record that was read from a journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub offset: Offset,
    pub tenant: TenantId,
    pub received: UnixNano,
    /// The source record, if this record is a copy.
    pub origin: Option<RecordOrigin>,
    pub body: Bytes,
}

impl Record {
    /// Returns the number of bytes that this record counts towards the `max_bytes` of [`Log::read`].
    #[must_use]
    pub fn size(&self) -> usize {
        record::HEADER + record::FIXED + self.tenant.as_str().len() + self.body.len()
    }

    fn has_spans_of(&self, tenant: &TenantId) -> bool {
        self.tenant == *tenant && !self.body.is_empty()
    }

    /// Returns the record for writing it again, with an empty body if it belongs to `tenant`.
    fn without_spans_of(self, tenant: &TenantId) -> NewRecord {
        NewRecord {
            body: match self.tenant == *tenant {
                true => Bytes::new(),
                false => self.body,
            },
            tenant: self.tenant,
            received: self.received,
            origin: self.origin,
        }
    }
}

/// A record that is to be appended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewRecord {
    pub tenant: TenantId,
    pub received: UnixNano,
    pub origin: Option<RecordOrigin>,
    pub body: Bytes,
}

impl NewRecord {
    /// Creates a record that is not a copy of another one.
    #[must_use]
    pub fn new(tenant: &TenantId, received: UnixNano, body: Bytes) -> Self {
        Self {
            tenant: tenant.clone(),
            received,
            origin: None,
            body,
        }
    }

    /// Returns the record as a reader sees it, once it is stored at `offset`.
    fn at_offset(self, offset: Offset) -> Record {
        Record {
            offset,
            tenant: self.tenant,
            received: self.received,
            origin: self.origin,
            body: self.body,
        }
    }
}

/// The position of a copied record in its source log. A task that copies a log in order resumes at
/// [`CheckpointState::next_offset_to_copy`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordOrigin {
    pub log: LogId,
    pub offset: Offset,
}

/// The records of one read, and the offset of the next read. That offset skips any records that are lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogBatch {
    pub records: Vec<Record>,
    pub next: Offset,
}

/// Why a journal cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("journal `{path}`: {source}")]
    Io { path: PathBuf, source: io::Error },
    #[error("journal `{0}` is in use by another process")]
    InUse(PathBuf),
    #[error(
        "journal segment `{path}` begins with record {found}, but the previous segment ends at {expected}: the directory mixes segments of two journals; move the other journal's segments out of it"
    )]
    Mixed {
        path: PathBuf,
        expected: u64,
        found: u64,
    },
    #[error(
        "journal segment `{path}` was written by another version of Takt; start that version and stop it cleanly to flush its spans to blocks"
    )]
    Foreign { path: PathBuf },
    #[error(
        "journal checkpoint `{0}` is damaged; restore it, or delete it to replay all records, which may store some spans twice"
    )]
    Checkpoint(PathBuf),
    #[error("cannot import journal `{dir}` from format version 1: {source}")]
    Import { dir: PathBuf, source: AppendError },
    #[error("cannot access the journal's bucket: {0}")]
    Store(#[from] object_store::Error),
    #[error(
        "the object store does not enforce conditional writes, so two processes could write to the same journal; use an object store that supports `If-None-Match: *`"
    )]
    Unconditional,
    #[error(
        "`{0}` was written by a newer version of Takt; only a process of that version can read it"
    )]
    Newer(String),
    #[error("this journal is already closed; all of its spans are stored in blocks")]
    Ended,
}

/// Returns a function that adds `path` to an I/O error.
fn io_error(path: &Path) -> impl Fn(io::Error) -> OpenError + Copy {
    move |source| OpenError::Io {
        path: path.to_owned(),
        source,
    }
}

/// Why a write to a journal failed.
///
/// Readers normally do not see the data of a failed write. The data may still be stored if the journal is in Kafka, or
/// if a journal in a bucket was [closed](Self::Closed) during the write.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    #[error(
        "record of {bytes} bytes is larger than the journal's limit of {limit} bytes; send smaller batches"
    )]
    TooLarge { bytes: usize, limit: usize },
    #[error(
        "Kafka rejected a span of {bytes} bytes as too large; send smaller spans, or raise the topic's `max.message.bytes`"
    )]
    ExceedsTopicLimit { bytes: usize },
    #[error(
        "cannot split the request by trace: every trace needs a copy of the resource attributes, and these copies would make the request too large; send smaller batches"
    )]
    Repetitive,
    #[error("the journal's write queue is full; retry later")]
    Busy,
    #[error("tail sampling is too far behind with this tenant's spans; retry later")]
    SamplerBehind,
    #[error("no space is left for the journal")]
    Full,
    #[error("the journal cannot be written: {0}")]
    Failed(String),
    #[error("the journal is closed")]
    Closed,
    #[error("another process has taken over the journal")]
    Fenced,
}

/// Why records cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("journal segment `{path}`: {source}")]
    Io { path: PathBuf, source: io::Error },
    #[error("journal segment `{path}` is damaged at byte {byte}: {kind}")]
    Damaged {
        path: PathBuf,
        byte: u64,
        kind: &'static str,
    },
    #[error("journal record {0:?} has already been deleted")]
    Gone(Offset),
    #[error("the journal is closed for reading")]
    Closed,
    #[error("the journal reader thread stopped unexpectedly")]
    Thread(#[from] tokio::task::JoinError),
}

/// The append side of a journal.
#[async_trait]
pub trait Appender: fmt::Debug + Send + Sync {
    /// Appends an encoded `ExportTraceServiceRequest`. `Ok` means that it is as durable as the storage engine promises.
    async fn append(
        &self,
        tenant: &TenantId,
        received: UnixNano,
        body: Bytes,
    ) -> Result<(), AppendError>;

    /// Appends the records in order. A journal on disk or in a bucket accepts either all records or none, although a
    /// crash may leave only the first ones stored. Kafka may store some records of a failed call.
    ///
    /// On disk and in a bucket, bodies may exceed [`max_record_bytes`](Self::max_record_bytes), because that limit is
    /// for client requests.
    async fn append_all(&self, records: Vec<NewRecord>) -> Result<(), AppendError>;

    /// Returns the maximum size of a body that `append` accepts.
    fn max_record_bytes(&self) -> usize;

    /// Returns the size above which a caller should divide an `append_all`. A small journal may
    /// never have space for a larger one, and Kafka may not receive it in time.
    fn preferred_batch_bytes(&self) -> usize {
        8 << 20
    }
}

/// One ordered log with one owner. The owner reads its records and writes checkpoints to it.
#[async_trait]
pub trait Log: fmt::Debug + Send + Sync {
    fn id(&self) -> LogId;

    /// Returns whether a previous owner may still be running, unaware that the log has been taken over.
    fn may_have_stale_owner(&self) -> bool {
        false
    }

    /// Subscribes to the end of the log: the offset after the last readable record.
    fn watch_end(&self) -> watch::Receiver<Offset>;

    /// Returns the offset after the last record that was acknowledged before this call. If other processes append to
    /// the log, as with Kafka, this method requests the offset from the storage and has no timeout.
    async fn end_offset(&self) -> Offset {
        *self.watch_end().borrow()
    }

    /// Returns how far the reader is behind: the age of the last record that was read, if newer records exist or may
    /// exist. The lag is always zero for a log to which only this process appends.
    fn lag(&self) -> Duration {
        Duration::ZERO
    }

    /// Reads records starting at `from`, until their size reaches `max_bytes`. Returns at least one record if one is
    /// available now.
    async fn read(&self, from: Offset, max_bytes: usize) -> Result<LogBatch, ReadError>;

    /// Prepares to read the records before the offset `from` that were written at the time `since` or later, and returns
    /// the offset of the first one. Returns `from` if the log has no such records. Only Kafka keeps them.
    async fn rewind(&self, from: Offset, _since: UnixNano) -> Offset {
        from
    }

    /// Writes checkpoints, such as which spans are in which block. They are durable when this returns.
    async fn write_checkpoints(&self, notes: Vec<Checkpoint>) -> Result<(), AppendError>;

    /// Records durably that the records before the offset `before` are no longer needed, and deletes as many of them as
    /// the storage allows.
    async fn truncate(&self, before: Offset) -> Result<(), AppendError>;

    /// Prepares the log so that [`truncate`](Self::truncate) can delete the records written so far, and returns the
    /// offset after them. A log on the local disk starts a new segment file for this.
    async fn roll(&self) -> Result<Offset, AppendError>;

    /// Empties the bodies of a tenant's records before the offset `before`, which [`roll`](Self::roll) has returned.
    /// All offsets and the other tenants' records stay. The records' spans must be in blocks that checkpoints record
    /// as stored.
    ///
    /// The default does nothing. It is for logs whose records this process cannot change, such as a Kafka partition.
    async fn erase(&self, _tenant: &TenantId, _before: Offset) -> Result<(), AppendError> {
        Ok(())
    }

    /// Closes the log at shutdown. A log on the local disk completes its pending writes and rejects all later ones.
    async fn close(&self);
}

/// A log that this process has opened, with the checkpoint state that its previous owner left.
#[derive(Debug, Clone)]
pub struct OpenedLog {
    pub log: Arc<dyn Log>,
    /// Appends to `log`.
    pub appender: Arc<dyn Appender>,
    pub checkpoints: CheckpointState,
}

/// A storage engine for journals.
#[async_trait]
pub trait JournalEngine: fmt::Debug + Send + Sync {
    /// Opens the log of `topic`, and takes it over from its previous owner.
    async fn open(&self, topic: Topic) -> Result<OpenedLog, OpenError>;
}
