//! Journals in files on the local disk.
//!
//! - [`LocalLog::append`] returns when the record is as durable as the `fsync` setting promises. Concurrent appends
//!   share one write and one fsync (group commit).
//! - Opening a journal truncates a torn write at its end, which a crash can leave. Damage elsewhere is skipped and
//!   logged, and the file is kept for manual recovery.
//! - When the disk is full, appends fail without leaving a partial record. They succeed again when space is free. The
//!   journal leaves some disk space unused, because it cannot delete records until blocks and checkpoints are written.
//! - A segment file is deleted when its records are no longer needed, for example because their spans are in blocks.
//!   The log starts a new file once half of the newest one's records are obsolete, so that low traffic does not keep
//!   them on the disk.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use takt_model::journal::DEFAULT_REQUEST_BYTES;
use takt_model::{TenantId, UnixNano};
use tokio::sync::watch;

use crate::disk::{self, Disk};
use crate::segment::{self, SegmentFile};
use crate::writer::{WriteOp, Writer};
use crate::{
    AppendError, Appender, Checkpoint, CheckpointState, JournalEngine, Log, LogBatch, LogId,
    Metrics, NewRecord, Offset, OpenError, OpenedLog, ReadError, Topic, io_error, v1,
};

/// The name of the lock file in a log's directory.
pub(crate) const LOCK: &str = "lock";
/// Default size limit of the records that wait to be written, on disk and in a bucket.
pub(crate) const DEFAULT_QUEUE_BYTES: usize = 64 << 20;

/// When a record counts as written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fsync {
    /// A record is acknowledged after `fdatasync`. A crash of the process or machine loses no acknowledged record.
    Always,
    /// A record is acknowledged after the write, and `fdatasync` follows within this time. A crash of the machine loses
    /// the records acknowledged since the last sync. A crash of the process loses nothing.
    Interval(Duration),
    /// A record is acknowledged after the write. The operating system decides when it reaches the disk.
    Never,
}

/// Settings of a journal on the local disk.
#[derive(Debug, Clone)]
pub struct Settings {
    pub dir: PathBuf,
    /// Size in bytes at which the log starts a new segment file.
    pub segment_bytes: u64,
    pub fsync: Fsync,
    /// Maximum bytes of records that wait for the writer. Further appends are rejected immediately.
    pub queue_bytes: usize,
    pub max_record_bytes: usize,
    /// Records are rejected if they would leave fewer free bytes than this on the disk.
    pub reserve_bytes: u64,
    /// Records are rejected if they would make a log larger than this.
    pub max_bytes: Option<u64>,
}

impl Settings {
    /// Returns the default settings for a journal in `dir`.
    #[must_use]
    pub fn in_dir(dir: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
            segment_bytes: 64 << 20,
            fsync: Fsync::Always,
            queue_bytes: DEFAULT_QUEUE_BYTES,
            max_record_bytes: DEFAULT_REQUEST_BYTES,
            reserve_bytes: 64 << 20,
            max_bytes: None,
        }
    }
}

/// The storage engine for the local disk. Each topic has its own subdirectory.
#[derive(Debug)]
pub struct LocalJournals {
    settings: Settings,
    metrics: Metrics,
}

impl LocalJournals {
    #[must_use]
    pub fn new(settings: Settings, metrics: Metrics) -> Self {
        Self { settings, metrics }
    }

    /// Returns whether a process has a journal of spans in `dir` open. Creates and changes no files.
    ///
    /// # Errors
    /// Fails if a lock file exists but cannot be checked.
    pub fn is_in_use(dir: &Path) -> io::Result<bool> {
        // Format version 1 has its lock in `dir` itself.
        for log in [Topic::SPANS.0, Topic::SPOOL.0, "."] {
            let file = match File::open(dir.join(log).join(LOCK)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                file => file?,
            };
            match file.try_lock_shared() {
                Ok(()) => {}
                Err(fs::TryLockError::WouldBlock) => return Ok(true),
                Err(fs::TryLockError::Error(error)) => return Err(error),
            }
        }
        Ok(false)
    }

    /// Returns whether `dir` has a log for `topic`, in any format version.
    ///
    /// # Errors
    /// Fails if the directory cannot be listed.
    pub fn has_log(dir: &Path, topic: Topic) -> io::Result<bool> {
        Ok(dir.join(topic.0).exists() || (topic == Topic::SPANS && v1::exists(dir)?))
    }
}

#[async_trait]
impl JournalEngine for LocalJournals {
    async fn open(&self, topic: Topic) -> Result<OpenedLog, OpenError> {
        let settings = Settings {
            dir: self.settings.dir.join(topic.0),
            ..self.settings.clone()
        };
        if topic == Topic::SPANS {
            v1::import(&self.settings.dir, &settings, &self.metrics).await?;
        }
        let metrics = self.metrics.clone();
        let (journal, checkpoints) =
            takt_kit::blocking(move || LocalLog::open(settings, metrics)).await?;
        let journal = Arc::new(journal);
        Ok(OpenedLog {
            log: Arc::<LocalLog>::clone(&journal),
            appender: journal,
            checkpoints,
        })
    }
}

/// A handle to one log in its own directory. Clones are cheap and share the log, which closes when the last one is
/// dropped.
#[derive(Debug, Clone)]
pub struct LocalLog {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    shared: Arc<SharedSegmentFiles>,
    pub(crate) writer: Writer,
    max_record_bytes: usize,
    /// Maximum size of a client's request. A log with a size limit deletes only whole segments, so a record of more
    /// than a third of that limit might never fit.
    max_append_bytes: usize,
    log: LogId,
    metrics: Metrics,
    /// The bytes that this log last added to the gauge of bytes on disk, which several logs share.
    disk_bytes: AtomicI64,
    /// Locked while segment files are deleted or rewritten, so that a rewrite cannot bring a deleted file back.
    changing_files: Mutex<()>,
    _lock: File,
}

/// State that the readers and the writer share.
#[derive(Debug)]
pub(crate) struct SharedSegmentFiles {
    pub(crate) segments: RwLock<Vec<Arc<SegmentFile>>>,
    /// The offset after the last acknowledged record.
    pub(crate) end: watch::Sender<Offset>,
}

impl LocalLog {
    /// Opens or creates the log in `settings.dir`, and returns it with its checkpoint state. Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if the directory cannot be used, another process has locked it, or it mixes the segments of two logs. Also
    /// fails if a segment has another format version.
    pub fn open(
        settings: Settings,
        metrics: Metrics,
    ) -> Result<(Self, CheckpointState), OpenError> {
        Self::open_with_disk(settings, metrics, Box::new(disk::OsDisk))
    }

    fn open_with_disk(
        settings: Settings,
        metrics: Metrics,
        disk: Box<dyn Disk>,
    ) -> Result<(Self, CheckpointState), OpenError> {
        let io = io_error(&settings.dir);
        takt_kit::file::create_private_dir(&settings.dir).map_err(io)?;
        let lock = lock_dir(&settings.dir)?;
        delete_unfinished_rewrites(&settings.dir).map_err(io)?;
        let (mut segments, notes) = open_segment_files(&settings.dir, &metrics)?;
        let mut cuts = CheckpointState::default();
        notes.iter().for_each(|note| cuts.apply(note));
        if segments.is_empty() {
            let log = LogId(takt_kit::ids::random_uuid());
            let first = SegmentFile::create(&settings.dir, log, cuts.low_watermark(), &cuts);
            segments.push(Arc::new(first.map_err(io)?));
        }
        let oldest = segments.first().expect("one was made if need be");
        if cuts.low_watermark() < oldest.first {
            metrics.count_loss();
            tracing::error!(dir = %settings.dir.display(), from = cuts.low_watermark().0, to = oldest.first.0, "the oldest journal records are missing; any of their spans not yet stored in a block are lost");
            cuts.apply(&Checkpoint::Mark(oldest.first));
        }
        let newest = segments.last().expect("one was made if need be");
        let (log, end) = (newest.log, newest.end_offset());
        let shared = Arc::new(SharedSegmentFiles {
            segments: RwLock::new(segments),
            end: watch::Sender::new(end),
        });
        let max_record_bytes = settings.max_record_bytes;
        let capacity = settings.max_bytes.and_then(|max| usize::try_from(max).ok());
        let writer = Writer::start(
            settings.clone(),
            Arc::clone(&shared),
            cuts.clone(),
            disk,
            metrics.clone(),
        );
        let inner = Inner {
            shared,
            writer: writer.map_err(io)?,
            max_record_bytes,
            max_append_bytes: max_record_bytes.min(capacity.unwrap_or(usize::MAX) / 3),
            log,
            metrics,
            disk_bytes: AtomicI64::new(0),
            changing_files: Mutex::default(),
            _lock: lock,
        };
        let journal = Self {
            inner: Arc::new(inner),
        };
        journal.delete_files_before(cuts.low_watermark());
        Ok((journal, cuts))
    }

    async fn write(&self, what: WriteOp) -> Result<Offset, AppendError> {
        let done = self.inner.writer.submit(what)?;
        done.await.unwrap_or(Err(AppendError::Closed))
    }

    /// Returns the offset after the last acknowledged record.
    #[must_use]
    pub fn end_offset(&self) -> Offset {
        *self.inner.shared.end.borrow()
    }

    /// Reads records like [`Log::read`], but blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if a segment cannot be read, or the record at `from` has been deleted.
    pub fn read_blocking(&self, from: Offset, max_bytes: usize) -> Result<LogBatch, ReadError> {
        let end = self.end_offset();
        let mut records = Vec::new();
        let (mut next, mut left) = (from, max_bytes);
        while next < end && (left > 0 || records.is_empty()) {
            let (segment, after) = self.find_segment_file(next).ok_or(ReadError::Gone(next))?;
            if next >= segment.end_offset()
                && let Some(after) = after
            {
                // The records between the two segments are lost.
                next = after;
                continue;
            }
            let read = segment.read(next, end, left, &mut records)?;
            next = read.next;
            left = left.saturating_sub(read.bytes);
        }
        Ok(LogBatch { records, next })
    }

    /// Returns the last segment that starts at or before `offset`, and the first offset of the segment after it.
    fn find_segment_file(&self, offset: Offset) -> Option<(Arc<SegmentFile>, Option<Offset>)> {
        let segments = self.inner.shared.segments.read();
        let after = segments.partition_point(|segment| segment.first <= offset);
        let segment = Arc::clone(segments.get(after.checked_sub(1)?)?);
        Some((segment, segments.get(after).map(|after| after.first)))
    }

    /// Returns whether at least half of the records in the newest segment are before `mark`.
    fn is_newest_file_mostly_before(&self, mark: Offset) -> bool {
        let segments = self.inner.shared.segments.read();
        segments.last().is_some_and(|newest| {
            let obsolete = mark.0.saturating_sub(newest.first.0);
            obsolete > 0 && obsolete >= newest.end_offset().0.saturating_sub(mark.0)
        })
    }

    /// Rewrites the segments that end at or before `before`, without the tenant's spans. Blocks on disk I/O.
    fn erase_blocking(&self, tenant: &TenantId, before: Offset) -> io::Result<()> {
        let segments = &self.inner.shared.segments;
        let mut next = Offset(0);
        loop {
            let _changing = self.inner.changing_files.lock();
            let is_due = |it: &&Arc<SegmentFile>| (next..before).contains(&it.first);
            let Some(old) = segments.read().iter().find(is_due).cloned() else {
                return Ok(());
            };
            if old.end_offset() > before {
                return Err(io::Error::other("the segment still receives records"));
            }
            next = Offset(old.first.0 + 1);

            let erased = old.erase(tenant);
            if erased.is_err()
                && let Some(dir) = old.path.parent()
            {
                delete_unfinished_rewrites(dir)?;
            }
            let Some(new) = erased? else {
                continue;
            };
            let mut segments = segments.write();
            if let Some(slot) = segments.iter_mut().find(|it| it.first == old.first) {
                *slot = Arc::new(new);
            }
            self.update_size_gauge(&segments);
        }
    }

    fn delete_files_before(&self, mark: Offset) {
        let _changing = self.inner.changing_files.lock();
        let mut segments = self.inner.shared.segments.write();
        // Always keep the newest segment, because it determines the next offset.
        while segments.len() > 1 && segments[0].end_offset() <= mark {
            let gone = segments.remove(0);
            // A reader that has the file open can continue. The space is freed when it finishes.
            if let Err(error) = gone.delete() {
                tracing::warn!(path = %gone.path.display(), %error, "cannot delete a journal segment that is no longer needed");
            }
        }
        self.update_size_gauge(&segments);
    }

    fn update_size_gauge(&self, segments: &[Arc<SegmentFile>]) {
        let disk_bytes: u64 = segments.iter().map(|segment| segment.size_bytes()).sum();
        let disk_bytes = i64::try_from(disk_bytes).unwrap_or(i64::MAX);
        let before = self.inner.disk_bytes.swap(disk_bytes, Ordering::Relaxed);
        self.inner.metrics.held.inc_by(disk_bytes - before);
    }
}

#[async_trait]
impl Appender for LocalLog {
    async fn append(
        &self,
        tenant: &TenantId,
        received: UnixNano,
        body: Bytes,
    ) -> Result<(), AppendError> {
        let (bytes, limit) = (body.len(), self.inner.max_append_bytes);
        if bytes > limit {
            return Err(AppendError::TooLarge { bytes, limit });
        }
        let record = NewRecord::new(tenant, received, body);
        self.append_all(vec![record]).await
    }

    async fn append_all(&self, records: Vec<NewRecord>) -> Result<(), AppendError> {
        self.write(WriteOp::Records(records)).await.map(|_| ())
    }

    fn max_record_bytes(&self) -> usize {
        self.inner.max_record_bytes
    }
}

#[async_trait]
impl Log for LocalLog {
    fn id(&self) -> LogId {
        self.inner.log
    }

    fn watch_end(&self) -> watch::Receiver<Offset> {
        self.inner.shared.end.subscribe()
    }

    async fn read(&self, from: Offset, max_bytes: usize) -> Result<LogBatch, ReadError> {
        let this = self.clone();
        let read = move || {
            // Update the gauge here, because reads closely follow writes even while nothing can be truncated.
            this.update_size_gauge(&this.inner.shared.segments.read());
            this.read_blocking(from, max_bytes)
        };
        tokio::task::spawn_blocking(read).await?
    }

    async fn write_checkpoints(&self, notes: Vec<Checkpoint>) -> Result<(), AppendError> {
        self.write(WriteOp::Checkpoints(notes)).await.map(|_| ())
    }

    async fn truncate(&self, before: Offset) -> Result<(), AppendError> {
        self.write_checkpoints(vec![Checkpoint::Mark(before)])
            .await?;
        let rolled = match self.is_newest_file_mostly_before(before) {
            true => self.roll().await.map(drop),
            false => Ok(()),
        };

        // Delete even after a failure, which a full disk can cause.
        let this = self.clone();
        takt_kit::blocking(move || this.delete_files_before(before)).await;
        rolled
    }

    async fn erase(&self, tenant: &TenantId, before: Offset) -> Result<(), AppendError> {
        let (this, tenant) = (self.clone(), tenant.clone());
        let erased = takt_kit::blocking(move || this.erase_blocking(&tenant, before)).await;
        erased.map_err(|error| AppendError::Failed(error.to_string()))
    }

    async fn roll(&self) -> Result<Offset, AppendError> {
        self.write(WriteOp::Roll).await
    }

    async fn close(&self) {
        let this = self.clone();
        takt_kit::blocking(move || this.inner.writer.close()).await;
    }
}

pub(crate) fn lock_dir(dir: &Path) -> Result<File, OpenError> {
    let path = dir.join(LOCK);
    let file = File::create(&path).map_err(io_error(&path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(fs::TryLockError::WouldBlock) => Err(OpenError::InUse(dir.to_owned())),
        Err(fs::TryLockError::Error(source)) => Err(OpenError::Io { path, source }),
    }
}

/// Deletes the temporary files that an interrupted [`SegmentFile::erase`] has left in a directory.
fn delete_unfinished_rewrites(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|found| found == "new") {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

/// Lists the segment files in a directory, oldest first.
pub(crate) fn list_segment_files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path
            .extension()
            .is_some_and(|found| found == segment::EXTENSION)
        {
            paths.push(path);
        }
    }
    paths.sort();
    Ok(paths)
}

/// Opens the segments in `dir`, and returns them with all their checkpoints in order. Logs a gap between segments as a
/// loss.
fn open_segment_files(
    dir: &Path,
    metrics: &Metrics,
) -> Result<(Vec<Arc<SegmentFile>>, Vec<Checkpoint>), OpenError> {
    let paths = list_segment_files(dir).map_err(io_error(dir))?;
    let mut segments: Vec<Arc<SegmentFile>> = Vec::new();
    let mut notes = Vec::new();
    for (at, path) in paths.iter().enumerate() {
        let next = paths.get(at + 1).map(|next| {
            // A file name that is not a number is dealt with when that segment is opened.
            SegmentFile::parse_first_offset(next).unwrap_or(Offset(u64::MAX))
        });
        let Some((segment, noted)) = SegmentFile::open(path, next, metrics)? else {
            // The file was removed, so start again: another segment may now be the newest.
            return open_segment_files(dir, metrics);
        };
        let expected = segments
            .last()
            .map_or(segment.first, |last| last.end_offset());
        if segment.first < expected {
            return Err(OpenError::Mixed {
                path: path.clone(),
                expected: expected.0,
                found: segment.first.0,
            });
        }
        if segment.first > expected {
            metrics.count_loss();
            tracing::error!(path = %path.display(), from = expected.0, to = segment.first.0, "records before this journal segment are missing; any of their spans not yet stored in a block are lost unless you restore the missing segment");
        }
        segments.push(Arc::new(segment));
        notes.extend(noted);
    }
    Ok((segments, notes))
}

#[cfg(test)]
mod tests;
