//! Records the jumps of the clock in a store that is a directory, so that retention does not count them (ADR 43).
//!
//! A directory has no clock of its own, so a clock that jumped ahead looks the same as a long stop of Takt.
//!
//! Dry runs of retention do not subtract the gaps, so they can list blocks that retention keeps.

use std::time::Duration;

use object_store::{Attributes, ObjectStoreExt as _};
use serde::{Deserialize, Serialize};
use takt_model::UnixNano;
use takt_store_reader::object_error;

use super::Catalogue;
use crate::Error;

const OBJECT: &str = "@clock-gaps.json";
/// The clock has jumped if it is more than this ahead of the recorded time. The grace period of retention covers a smaller jump.
const MIN_GAP: Duration = Duration::from_hours(24);
/// How often the time is recorded.
const RECORD_EVERY: Duration = Duration::from_hours(1);

/// The periods that the clock has skipped, or in which Takt did not run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ClockGaps {
    /// The time that was recorded last.
    seen: UnixNano,
    /// Periods that do not overlap, and that end no later than `seen`.
    gaps: Vec<Gap>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Gap {
    start: UnixNano,
    end: UnixNano,
}

impl ClockGaps {
    /// Returns `now` minus the length of the gaps after `since`. Use it as the current time for data that dates from `since`.
    #[must_use]
    pub fn subtract(&self, since: UnixNano, now: UnixNano) -> UnixNano {
        let length = |gap: &Gap| gap.end.min(now).since(gap.start.max(since));
        now.minus(self.gaps.iter().map(length).sum())
    }

    fn advance_to(&mut self, now: UnixNano) {
        // A clock that was set back is going to pass through the rest of a gap.
        self.gaps.retain_mut(|gap| {
            gap.end = gap.end.min(now);
            gap.start < gap.end
        });
        if now.since(self.seen) > MIN_GAP {
            let (start, end) = (self.seen, now);
            tracing::warn!(
                hours = end.since(start).as_secs() / 3600,
                "the clock has jumped ahead, or retention did not run for a long time; retention does not count this time"
            );
            self.gaps.push(Gap { start, end });
        }
        self.seen = now;
    }
}

impl Catalogue {
    /// Records the time `now` if the store is a directory, and returns the gaps in the recorded times. A bucket has no gaps.
    /// The first record starts at `log_time`, the time of the control log, unless that is zero.
    ///
    /// # Errors
    /// When the record cannot be read or written.
    pub async fn record_time(&self, now: UnixNano, log_time: UnixNano) -> Result<ClockGaps, Error> {
        let mut record = ClockGaps::default();
        if self.store.local_directory().is_none() {
            return Ok(record);
        }
        let path = self.store.prefix().clone().join(OBJECT);
        let read = async { self.store.objects.get(&path).await?.bytes().await };
        match read.await {
            Ok(bytes) => match serde_json::from_slice::<ClockGaps>(&bytes) {
                Ok(stored) if now.abs_diff(stored.seen) < RECORD_EVERY => return Ok(stored),
                Ok(stored) => record = stored,
                Err(error) => {
                    tracing::error!(%path, %error, "the record of clock jumps is damaged; the retention period of every block starts again");
                }
            },
            Err(object_store::Error::NotFound { .. }) if log_time == UnixNano::MIN => {
                record.seen = now;
            }
            Err(object_store::Error::NotFound { .. }) => record.seen = log_time,
            Err(source) => return Err(object_error(&path, source)),
        }
        record.advance_to(now);
        // Concurrent writers lose no gap: a record that lacks one also has a time from before that gap.
        let text = serde_json::to_vec(&record).expect("numbers serialise");
        self.store
            .put(path, text.into(), Attributes::default())
            .await?;
        Ok(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn day(number: u64) -> UnixNano {
        UnixNano::from_secs(number * 86_400)
    }

    #[test]
    fn only_the_skipped_time_after_the_data_is_subtracted() {
        let mut gaps = ClockGaps {
            seen: day(10),
            gaps: Vec::new(),
        };
        for now in [11, 400, 401, 402] {
            gaps.advance_to(day(now));
        }
        assert_eq!(gaps.subtract(day(5), day(402)), day(13));
        assert_eq!(gaps.subtract(day(401), day(402)), day(402));

        // The clock is corrected, and later jumps again.
        for now in [13, 14, 200] {
            gaps.advance_to(day(now));
        }
        assert_eq!(gaps.subtract(day(5), day(200)), day(12));
        assert_eq!(gaps.subtract(day(13), day(200)), day(14));
    }
}
