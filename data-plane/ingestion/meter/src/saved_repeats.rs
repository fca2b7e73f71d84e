//! Records which of the latest arrivals were repeats, so that a sampler ignores them again after a restart.
//!
//! The fingerprints cannot tell, because after a restart they may include the replayed spans themselves.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use takt_journal::Record;
use takt_model::UnixNano;

/// Limits the size of the saved counts. A request that is repeated as a whole needs one run.
const MAX_RUNS: usize = 256;
/// A sampler has normally copied a record after this time, and does not replay it.
const KEPT_FOR: Duration = Duration::from_mins(10);

/// The runs of repeats, the oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct SavedRepeats(Vec<RepeatRun>);

/// Consecutive spans of a record that are repeats.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct RepeatRun {
    offset: u64,
    /// The record's arrival time. A journal that has lost its end uses the offsets again.
    received: u64,
    spans: Range<usize>,
}

impl SavedRepeats {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn add(&mut self, record: &Record, is_repeat: &[bool]) {
        self.0
            .retain(|run| record.received.abs_diff(UnixNano(run.received)) < KEPT_FOR);

        let mut start = 0;
        for run in is_repeat.chunk_by(|one, next| one == next) {
            if run[0] {
                self.0.push(RepeatRun {
                    offset: record.offset.0,
                    received: record.received.0,
                    spans: start..start + run.len(),
                });
            }
            start += run.len();
        }
        self.0.drain(..self.0.len().saturating_sub(MAX_RUNS));
    }

    /// Returns for each span of a replayed record, up to its last known repeat, whether it is a repeat.
    pub(crate) fn of_record(&self, record: &Record) -> Vec<bool> {
        let mut is_repeat = Vec::new();
        for run in &self.0 {
            if run.offset == record.offset.0 && run.received == record.received.0 {
                is_repeat.resize(run.spans.start, false);
                is_repeat.resize(run.spans.end, true);
            }
        }
        is_repeat
    }
}
