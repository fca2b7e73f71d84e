//! Carries the meter's memory of billed spans over a restart, so that a retry after it is not billed again.
//!
//! A journal on disk or in a bucket discards its records, so the meter saves their fingerprints in a file when it stops.
//! Kafka keeps its records, so a partition's next owner reads the last minutes again.

use std::fs;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use parking_lot::MutexGuard;
use takt_journal::{OpenedLog, ReadError, Record};
use takt_model::UnixNano;
use takt_trace::retries::{RETRY_WINDOW, RecentSpans};

use crate::Meter;

/// The name of the file with the fingerprints, in the journal's directory.
pub const RECENT_SPANS_FILE: &str = "recent-spans";
/// Maximum time by which reading earlier records delays a partition's new owner.
const REREAD_TIMEOUT: Duration = Duration::from_secs(5);
/// Earlier records are read in steps of this length, the newest first, because most retries come soon.
const REREAD_STEP: Duration = Duration::from_mins(1);
const REREAD_BATCH_BYTES: usize = 8 << 20;

/// Returns the scope within which spans repeat each other. A sampler's copy is billed as kept, which does not repeat
/// the span's arrival.
pub(crate) fn billing_scope(record: &Record) -> (&str, bool) {
    (record.tenant.as_str(), record.origin.is_some())
}

impl Meter {
    /// Sets the memory limit for recognizing spans that are sent again.
    pub fn set_max_recent_bytes(&self, max_bytes: usize) {
        self.0.recent.lock().set_max_bytes(max_bytes);
    }

    /// Loads the spans that an earlier run has billed from the file at `path`, and saves them there when the meter stops.
    /// Call it before the first record. Blocks while it reads.
    pub fn keep_recent_spans_in(&self, path: PathBuf) {
        let path = self.0.recent_path.get_or_init(|| path);
        let restore = |saved: Vec<u8>| {
            let restored = self.0.recent.lock().restore(&saved);
            restored.map_err(io::Error::other)
        };
        if let Err(error) = fs::read(path).and_then(restore)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, path = %path.display(), "cannot read which spans were billed before the restart; a retry of them is billed again");
        }
    }

    /// Remembers the spans that the previous owner of `log` has billed last, as far as the log still has them. Call it
    /// before the first record.
    pub async fn reread_recent_spans(&self, log: &OpenedLog) {
        match tokio::time::timeout(REREAD_TIMEOUT, self.reread(log)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot read which spans the partition's previous owner has billed; a retry of them is billed again");
            }
            Err(_) => {
                tracing::info!(
                    "read only the newest of the spans that the partition's previous owner has billed; a retry of the others is billed again"
                );
            }
        }
    }

    async fn reread(&self, opened: &OpenedLog) -> Result<(), ReadError> {
        let counted_at = UnixNano(self.0.counts.lock().counted_at);
        let (mut since, mut end) = (counted_at, opened.checkpoints.low_watermark());
        while since > counted_at.minus(RETRY_WINDOW) {
            since = since.minus(REREAD_STEP);
            let start = opened.log.rewind(end, since).await;

            let mut next = start;
            while next < end {
                let batch = opened.log.read(next, REREAD_BATCH_BYTES).await?;
                next = batch.next;
                let meter = self.clone();
                let remember = move || {
                    for record in batch.records.iter().filter(|it| it.offset < end) {
                        drop(meter.remember_spans(record));
                    }
                };
                takt_kit::blocking(remember).await;
            }
            end = start;
        }
        Ok(())
    }

    /// Remembers a record's spans, and returns for each whether it is a repeat. The caller must count the record before
    /// it releases the lock, so that no span is saved as billed before its usage is.
    pub(crate) fn remember_spans(
        &self,
        record: &Record,
    ) -> (MutexGuard<'_, RecentSpans>, Vec<bool>) {
        let fingerprinter = self.0.recent.lock().fingerprinter(billing_scope(record));
        let fingerprints = fingerprinter.of_request(&record.body);

        let mut recent = self.0.recent.lock();
        let is_repeat = recent.insert(&fingerprints, record.received);
        (recent, is_repeat)
    }

    /// Saves the counts, and then the spans that they include.
    pub(crate) async fn save_for_restart(&self) {
        let Some(path) = self.0.recent_path.get().cloned() else {
            self.save_or_warn().await;
            return;
        };

        // A span that is in the file but not in the saved counts would never be billed, so take the spans first.
        let meter = self.clone();
        let encoded = takt_kit::blocking(move || meter.0.recent.lock().encode()).await;
        if !self.save_or_warn().await {
            return;
        }

        let write =
            move || takt_kit::file::replace_atomically(&path, |file| file.write_all(&encoded));
        if let Err(error) = takt_kit::blocking(write).await {
            tracing::warn!(%error, "cannot save which spans were billed; a retry of them after the restart is billed again");
        }
    }
}
