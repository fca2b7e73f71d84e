//! Logs of spans: what is acknowledged is in one of them until it is in blocks.
//!
//! - [`Intake`] takes spans in; `Ok` means that they are as durable as the engine promises.
//! - [`Log`] is one ordered log with one owner. Readers see only what was acknowledged, by dense offsets.
//! - What went into which block is written down in the log itself ([`Note`]), so that a restart finds
//!   spans and [`Cuts`] in one place and in one order.
//! - [`Logs`] is an engine. [`Local`] has files of this machine, [`bucket`] objects that outlive it. Both are described byte by byte
//!   in `docs/developers/journal-format.md`. `takt-kafka` has records in Kafka, and their notes in the bucket.
//!
//! Start reading here, then at [`Cuts`], then `local`.

pub mod bucket;
mod cuts;
mod disk;
pub mod flaws;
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

pub use cuts::{Covered, Cut, Cuts, Note, Seen};
pub use local::{Fsync, Journal, Local, Settings};
pub use metrics::Metrics;

/// One record as it was appended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    pub offset: Offset,
    pub tenant: TenantId,
    pub received: UnixNano,
    /// What it was copied from, if it was.
    pub origin: Option<Origin>,
    pub body: Bytes,
}

impl Record {
    /// What it takes of the bytes that [`Log::read`] counts.
    #[must_use]
    pub fn size(&self) -> usize {
        record::HEADER + record::FIXED + self.tenant.as_str().len() + self.body.len()
    }
}

/// A record that is to be appended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Append {
    pub tenant: TenantId,
    pub received: UnixNano,
    pub origin: Option<Origin>,
    pub body: Bytes,
}

impl Append {
    /// One that is no copy.
    #[must_use]
    pub fn of(tenant: &TenantId, received: UnixNano, body: Bytes) -> Self {
        Self {
            tenant: tenant.clone(),
            received,
            origin: None,
            body,
        }
    }
}

/// A record of another log. Whoever copies a log in its order finds in [`Cuts::copied`] where to go on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Origin {
    pub log: LogId,
    pub offset: Offset,
}

/// What was read, and where the next read begins: behind the last record, or behind some that are lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    pub records: Vec<Record>,
    pub next: Offset,
}

/// Why a log cannot be taken.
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

/// Why something was not written. Nothing of it will be read, unless a bucket was [closed](Self::Closed) on while it was asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    #[error(
        "record of {bytes} bytes is larger than the journal's limit of {limit} bytes; send smaller batches"
    )]
    TooLarge { bytes: usize, limit: usize },
    #[error(
        "cannot split the request by trace: every trace needs a copy of the resource attributes, and these copies would make the request too large; send smaller batches"
    )]
    Repetitive,
    #[error("the journal's write queue is full; retry later")]
    Busy,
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

/// Where spans come in.
#[async_trait]
pub trait Intake: fmt::Debug + Send + Sync {
    /// Appends an encoded `ExportTraceServiceRequest`. `Ok`: it is as durable as the engine promises.
    async fn append(
        &self,
        tenant: &TenantId,
        received: UnixNano,
        body: Bytes,
    ) -> Result<(), AppendError>;

    /// Appends several in their order, all or none of them; a crash may leave the first ones alone. Their bodies may be
    /// longer than [`max_record_bytes`](Self::max_record_bytes): they are nobody's request.
    async fn append_all(&self, records: Vec<Append>) -> Result<(), AppendError>;

    /// The longest body that is taken.
    fn max_record_bytes(&self) -> usize;
}

/// One ordered log with one owner: what a lane follows.
#[async_trait]
pub trait Log: fmt::Debug + Send + Sync {
    fn id(&self) -> LogId;

    /// Whether an earlier owner may still be at work, unaware that the log is another's now.
    fn is_shared(&self) -> bool {
        false
    }

    /// One past the last record that may be read; follows it.
    fn watch(&self) -> watch::Receiver<Offset>;

    /// The same for a question that came just now. Where others append, they are asked, for as long as that takes.
    async fn end(&self) -> Offset {
        *self.watch().borrow()
    }

    /// Where others append: how long ago the last record came that was read, if more have come since or may have.
    fn lag(&self) -> Duration {
        Duration::ZERO
    }

    /// Reads from a record on, until `max_bytes` are passed; at least one record, if there is one and it can be had now.
    async fn read(&self, from: Offset, max_bytes: usize) -> Result<Batch, ReadError>;

    /// Writes down what is in which block, or about to be. It is durable when this returns.
    async fn note(&self, notes: Vec<Note>) -> Result<(), AppendError>;

    /// Notes that nothing before `offset` will be read again, and deletes what it can of that.
    async fn forget(&self, before: Offset) -> Result<(), AppendError>;

    /// Separates what was appended so far from what comes, so that it can be deleted as a whole. Where the
    /// new part begins.
    async fn part(&self) -> Result<Offset, AppendError>;

    /// Writes what waits and refuses everything after.
    async fn close(&self);
}

/// A log that this process has now, as its last owner left it.
#[derive(Debug, Clone)]
pub struct Taken {
    pub log: Arc<dyn Log>,
    /// What comes in here goes to the end of that log.
    pub intake: Arc<dyn Intake>,
    pub cuts: Cuts,
}

/// An engine.
#[async_trait]
pub trait Logs: fmt::Debug + Send + Sync {
    /// Takes a log over from whoever had it.
    async fn take(&self, topic: Topic) -> Result<Taken, OpenError>;
}
