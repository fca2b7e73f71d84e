//! `journal`: location, size limits and durability of the write-ahead log.

use std::path::{Path, PathBuf};
use std::time::Duration;

use takt_journal::{Fsync, Settings};
use takt_model::ByteSize;

use crate::config::fields::SectionReader;
use crate::config::value::words;

/// Size limit of the journal for dropped traces, unless `journal.max_bytes` is set. Traces that do not fit cannot be
/// restored.
const DROPPED_JOURNAL_BYTES: u64 = 4 << 30;

/// The mode of [`Fsync`] without the interval, which is a separate field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FsyncMode {
    Always,
    Interval,
    Never,
}

impl From<Fsync> for FsyncMode {
    fn from(fsync: Fsync) -> Self {
        match fsync {
            Fsync::Always => Self::Always,
            Fsync::Interval(_) => Self::Interval,
            Fsync::Never => Self::Never,
        }
    }
}

words!(FsyncMode, "`always`, `interval` or `never`": FsyncMode::Always => "always", FsyncMode::Interval => "interval", FsyncMode::Never => "never");

/// Reads the `journal` section. The maximum request size of `receivers` becomes the maximum record size.
pub(super) fn read_section(
    fields: &mut SectionReader<'_>,
    data: &Path,
    receivers: &takt_receive::Settings,
) -> Settings {
    fields.section("journal", "The write-ahead journal. Takt writes spans here before it acknowledges them.", |fields| {
        let dir: PathBuf = fields.value_or("dir", data.join("journal"), "`journal` in `data_dir`", "Directory for the journal's segment files.");
        let defaults = Settings::in_dir(&dir);
        let segment_bytes: ByteSize = fields.value(
            "segment_bytes",
            ByteSize(defaults.segment_bytes),
            "Size at which the journal starts a new segment. A segment is deleted once all its spans are in blocks.",
        );
        let mode: FsyncMode = fields.value(
            "fsync",
            FsyncMode::from(defaults.fsync),
            "When the journal is synced to disk. `always`: no acknowledged span is ever lost. `interval`: a power failure loses at most `fsync_interval` of spans. `never`: a power failure loses what the operating system had not yet written. Killing the process loses nothing in any mode.",
        );
        let interval: Duration = fields.value("fsync_interval", "1s", "How often to sync with `fsync: interval`; unused otherwise.");
        let queue_bytes = fields.size(
            "queue_bytes",
            defaults.queue_bytes,
            "Maximum size of the data waiting to be written to disk. Above it, writes are rejected with a retry hint. Tenants within their fair share get a quarter more.",
        );
        let reserve_bytes: ByteSize = fields.value(
            "reserve_bytes",
            ByteSize(defaults.reserve_bytes),
            "Disk space to keep free for writing blocks and checkpoints. Writes that would use it are rejected with a retry hint.",
        );
        let max_bytes: Option<ByteSize> = fields.optional_value(
            "max_bytes",
            "the whole disk minus `reserve_bytes`",
            "Maximum size of the journal, which grows while Takt cannot write blocks. Above this size, writes are rejected with a retry hint. One request may have at most a third of this size.",
        );
        if segment_bytes < ByteSize::mib(1) {
            fields.reject_field("segment_bytes", format!("`{segment_bytes}` would create too many files; use at least 1MiB"));
        }
        if mode == FsyncMode::Interval && interval.is_zero() {
            fields.reject_field("fsync_interval", "must be greater than zero; to sync after every write, set `fsync: always`");
        }
        Settings {
            dir,
            // The journal frees space only in whole segments and never deletes the newest, so several must fit.
            segment_bytes: max_bytes.map_or(segment_bytes.0, |max| segment_bytes.0.min(max.0 / 4)),
            fsync: match mode {
                FsyncMode::Always => Fsync::Always,
                FsyncMode::Interval => Fsync::Interval(interval),
                FsyncMode::Never => Fsync::Never,
            },
            queue_bytes,
            max_record_bytes: receivers.max_decompressed_bytes,
            reserve_bytes: reserve_bytes.0,
            max_bytes: max_bytes.map(|bytes| bytes.0),
        }
    })
}

/// Returns the settings of the journal for traces that sampling has dropped. Compared with the main journal, it has a
/// lower size limit and leaves twice as much disk space free, so that it fills up first.
pub(crate) fn dropped_journal_settings(journal: &Settings) -> Settings {
    let max = journal
        .max_bytes
        .map_or(DROPPED_JOURNAL_BYTES, |max| max / 4);
    Settings {
        reserve_bytes: journal.reserve_bytes.saturating_mul(2),
        segment_bytes: journal.segment_bytes.min(max / 4),
        max_bytes: Some(max),
        ..journal.clone()
    }
}
