//! Checks the machine's clock before anything is deleted because of its age (ADR 43).
//!
//! A block that was written while the clock was ahead is kept for longer than its retention period.

use std::sync::Arc;
use std::time::Duration;

use takt_block::BlockMeta;
use takt_kit::Problem;
use takt_model::{BlockId, Limits, UnixNano};
use takt_store::TenantBlocks;
use takt_store::catalogue::ClockGaps;

use crate::CompactorContext;
use crate::plan::{due_for_retention, expired_unreadable_blocks, expiry_time, retention_start};
use crate::retention::format_duration;

/// Maximum difference between this machine's clock and the object store's. Retention pauses if it is exceeded.
pub(crate) const MAX_SKEW: Duration = Duration::from_mins(15);
/// Retention pauses if the clock is this far ahead of the control log, which records the time at least twice a day.
const MAX_AHEAD_OF_LOG: Duration = Duration::from_hours(24);

/// The blocks of a tenant that are past their retention.
#[derive(Debug)]
pub(crate) struct DueBlocks {
    pub(crate) metas: Vec<Arc<BlockMeta>>,
    pub(crate) unreadable: Vec<BlockId>,
}

impl CompactorContext {
    /// Returns the current time if it agrees with the object store and the control log. Otherwise reports a problem and returns `None`.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub(crate) async fn now_unless_clock_skewed(
        &self,
    ) -> Result<Option<UnixNano>, takt_store::Error> {
        let store_time = self.catalogue.store().read_store_time().await?;
        let now = self.clock.now();
        let problem = detect_clock_skew(now, store_time, self.view.load().decided_at);
        let confirmed = problem.is_none().then_some(now);
        self.problems.set("clock", problem);
        // Also while nothing is due, because a day without a recorded time would count as a gap.
        self.clock_gaps(now).await?;
        Ok(confirmed)
    }

    /// Records the time `now`, and returns the periods that retention must not count.
    pub(crate) async fn clock_gaps(&self, now: UnixNano) -> Result<ClockGaps, takt_store::Error> {
        let log_time = self.view.load().decided_at;
        Box::pin(self.catalogue.record_time(now, log_time)).await
    }

    /// Returns the blocks that are past their retention at `now`, without counting the time in `gaps`.
    pub(crate) fn due_blocks(
        &self,
        blocks: &TenantBlocks,
        limits: &Limits,
        gaps: &ClockGaps,
        now: UnixNano,
    ) -> DueBlocks {
        let mut metas = due_for_retention(blocks, self.catalogue.store(), limits, now);
        metas.retain(|meta| expiry_time(meta, limits) <= gaps.subtract(retention_start(meta), now));
        let unreadable = blocks.unreadable.iter().flat_map(|known| {
            let now = gaps.subtract(known.created_at, now);
            expired_unreadable_blocks(std::slice::from_ref(known), limits, now)
        });
        DueBlocks {
            metas,
            unreadable: unreadable.collect(),
        }
    }
}

fn detect_clock_skew(now: UnixNano, store_time: UnixNano, log_time: UnixNano) -> Option<Problem> {
    if now.abs_diff(store_time) > MAX_SKEW {
        let side = if now > store_time {
            "ahead of"
        } else {
            "behind"
        };
        return Some(Problem::critical(
            "Retention is paused because this machine's clock differs from the store's",
            format!(
                "The clock is {} {side} the object store's. Correct the wrong clock, on this machine or on the storage server, for example with `timedatectl set-ntp true`. Retention then resumes by itself.",
                format_duration(round_duration(now.abs_diff(store_time)))
            ),
        ));
    }
    let has_jumped = log_time > UnixNano::MIN && now.since(log_time) > MAX_AHEAD_OF_LOG;
    has_jumped.then(|| {
        Problem::warning(
            "Retention is paused because this machine's clock is far ahead of the control log",
            format!(
                "The last time recorded in the control log is {} ago. If the clock is wrong, correct it. If Takt was stopped for that long, \
                 no action is needed: retention resumes after 24 hours of running.",
                format_duration(round_duration(now.since(log_time)))
            ),
        )
    })
}

/// Rounds a duration to whole days if it is at least two days, to hours if it is at least two hours, and otherwise to minutes.
fn round_duration(duration: Duration) -> Duration {
    let seconds = duration.as_secs();
    let units = [86_400, 3600];
    let unit = units
        .into_iter()
        .find(|unit| seconds >= 2 * unit)
        .unwrap_or(60);
    Duration::from_secs((seconds + unit / 2) / unit * unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_needs_both_the_store_and_the_log() {
        let time = UnixNano::from_secs(1_800_000_000);
        let year = Duration::from_hours(365 * 24);
        let detail = |now, store_time, log_time| {
            detect_clock_skew(now, store_time, log_time).map(|it| it.detail)
        };
        let half_a_day_ago = time.minus(Duration::from_hours(12));
        assert_eq!(detail(time, time.plus(MAX_SKEW), half_a_day_ago), None);
        assert_eq!(detail(time, time, UnixNano::MIN), None);
        let ahead = detail(time.plus(year), time, UnixNano::MIN).unwrap();
        assert!(ahead.contains("365 days ahead of"), "{ahead}");
        let behind = detail(time.minus(year), time, time).unwrap();
        assert!(behind.contains("365 days behind"), "{behind}");
        // A directory has the machine's clock.
        let jumped = detail(time.plus(year), time.plus(year), time).unwrap();
        assert!(jumped.contains("365 days ago"), "{jumped}");
    }
}
