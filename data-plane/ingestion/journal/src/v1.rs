//! Imports a journal of format version 1 into the log of spans (ADR 82).
//!
//! Version 1 has segments directly in the journal's directory. The file `commits` has the offset where a replay
//! begins, and `blocks.checkpoint` lists the blocks that cover later records.
//!
//! Each imported record names its original as its [`RecordOrigin`], so an interrupted import resumes where it stopped.
//! The old files are deleted only after all copies are synced.

mod files;

use std::fs;
use std::io;
use std::path::Path;

use takt_kit::blocking;
use takt_model::TenantId;
use uuid::Uuid;

use self::files::{CHECKPOINT, COMMITS, SegmentFileContents, V1SegmentFile};
use crate::local::{self, LOCK};
use crate::segment::DAMAGED;
use crate::{
    Appender as _, BlockRecordRange, Checkpoint, CheckpointState, Fsync, LocalLog, Log as _, LogId,
    Metrics, NewRecord, Offset, OpenError, RecordOrigin, Settings, io_error,
};

/// The parts of an old journal that the import needs before it copies a record.
struct V1Journal {
    segments: Vec<ScannedSegmentFile>,
    /// The offset at which a replay starts.
    committed: Offset,
    /// Offsets of the readable records from `committed` on, ascending.
    offsets: Vec<Offset>,
    ranges: Vec<(TenantId, BlockRecordRange)>,
    /// A log ID for the old journal, because version 1 stores none. The ID is derived from the last record. The import
    /// deletes that record's file last, so an interrupted import derives the same ID again.
    id: LogId,
    _lock: fs::File,
}

struct ScannedSegmentFile {
    file: V1SegmentFile,
    is_damaged: bool,
}

/// Returns whether `dir` has segments of version 1.
pub(crate) fn exists(dir: &Path) -> io::Result<bool> {
    match local::list_segment_files(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        files => Ok(!files?.is_empty()),
    }
}

/// Moves the old journal in `dir`, if there is one, into the log that `into` describes.
pub(crate) async fn import(
    dir: &Path,
    into: &Settings,
    metrics: &Metrics,
) -> Result<(), OpenError> {
    let (scanned, counters) = (dir.to_owned(), metrics.clone());
    let Some(old) = blocking(move || V1Journal::scan(&scanned, &counters)).await? else {
        return Ok(());
    };
    if !old.offsets.is_empty() {
        // These records are already acknowledged, so the limits for new ones do not apply.
        let settings = Settings {
            fsync: Fsync::Always,
            reserve_bytes: 0,
            max_bytes: None,
            ..into.clone()
        };
        let (journal, cuts) =
            blocking(move || LocalLog::open(settings, Metrics::default())).await?;
        let copied = old.copy_into(dir, &journal, &cuts).await;
        journal.close().await;
        copied?;
        tracing::info!(dir = %dir.display(), records = old.offsets.len(), "imported a journal of format version 1");
    }
    let dir = dir.to_owned();
    blocking(move || old.remove(&dir).map_err(io_error(&dir))).await
}

impl V1Journal {
    fn scan(dir: &Path, metrics: &Metrics) -> Result<Option<Self>, OpenError> {
        if !exists(dir).map_err(io_error(dir))? {
            return Ok(None);
        }
        let mut old = Self {
            _lock: local::lock_dir(dir)?,
            segments: Vec::new(),
            committed: files::read_committed_offset(dir)?,
            offsets: Vec::new(),
            ranges: files::read_block_ranges(dir)?,
            id: LogId(Uuid::nil()),
        };
        for file in files::list_segments(dir)? {
            let SegmentFileContents {
                records,
                is_damaged,
                is_torn,
            } = file.read()?;
            if is_torn {
                metrics.torn.inc();
                tracing::warn!(path = %file.path.display(), "skipping an incomplete write at the end of the journal; this is normal after a crash, and no acknowledged spans are lost unless the disk itself lost data");
            }
            if is_damaged {
                metrics.count_loss();
                tracing::error!(path = %file.path.display(), "a journal segment is damaged and is being quarantined; spans in its unreadable records that are not yet stored in a block are lost");
            }
            if let Some(last) = records.last() {
                old.id = LogId(Uuid::from_u64_pair(last.received.0, last.offset.0));
            }
            let (offsets, from) = (records.iter().map(|record| record.offset), old.committed);
            old.offsets.extend(offsets.filter(|offset| *offset >= from));
            old.segments.push(ScannedSegmentFile { file, is_damaged });
        }
        Ok(Some(old))
    }

    /// Copies the old records that are still missing to the new log `journal`. `known` is the checkpoint state that the
    /// new log had when it was opened, which shows how far an interrupted import has copied.
    async fn copy_into(
        &self,
        dir: &Path,
        journal: &LocalLog,
        known: &CheckpointState,
    ) -> Result<(), OpenError> {
        let failed = |source| OpenError::Import {
            dir: dir.to_owned(),
            source,
        };
        let resume_at = known.next_offset_to_copy(self.id);
        if resume_at == Offset(0) && !self.ranges.is_empty() {
            // A block includes the traces that earlier blocks carried over, so two unfinished sequences of blocks
            // cannot be joined.
            if known.low_watermark() == journal.end_offset() {
                let notes = self.checkpoints_for_new_log(journal.end_offset());
                journal.write_checkpoints(notes).await.map_err(failed)?;
            } else {
                tracing::warn!(dir = %dir.display(), "both the old-format journal and the new-format journal have spans that are not in blocks yet; Takt keeps all of these spans, but may store some twice");
            }
        }
        let from = resume_at.max(self.committed);
        for segment in &self.segments {
            let file = segment.file.clone();
            let records = blocking(move || file.read()).await?.records;
            let missing = records.into_iter().filter(|record| record.offset >= from);
            let copies = missing.map(|record| NewRecord {
                tenant: record.tenant,
                received: record.received,
                origin: Some(RecordOrigin {
                    log: self.id,
                    offset: record.offset,
                }),
                body: record.body,
            });
            let copies: Vec<NewRecord> = copies.collect();
            if !copies.is_empty() {
                journal.append_all(copies).await.map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Returns checkpoints for the old block ranges, translated to the new log. `base` is the new offset of the first
    /// imported record.
    fn checkpoints_for_new_log(&self, base: Offset) -> Vec<Checkpoint> {
        let moved = |old: Offset| {
            let before = self.offsets.partition_point(|offset| *offset < old);
            Offset(base.0 + before as u64)
        };
        let notes = self.ranges.iter().map(|(tenant, cut)| {
            let cut = BlockRecordRange {
                from: moved(cut.from),
                to: moved(cut.to),
                ..cut.clone()
            };
            Checkpoint::Begun(tenant.clone(), cut)
        });
        notes.collect()
    }

    /// Deletes the segments oldest first, and then the files that describe them.
    fn remove(self, dir: &Path) -> io::Result<()> {
        for ScannedSegmentFile { file, is_damaged } in &self.segments {
            if *is_damaged {
                fs::rename(&file.path, file.path.with_extension(DAMAGED))?;
            } else {
                fs::remove_file(&file.path)?;
            }
            fs::File::open(dir)?.sync_all()?;
        }
        for name in [CHECKPOINT, "blocks.new", COMMITS, "commits.new", LOCK] {
            match fs::remove_file(dir.join(name)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
