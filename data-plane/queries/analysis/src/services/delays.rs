//! Decides whether a service is slower than in the period before, by the limits of incidents.

use takt_query::scan::{CELLS_PER_SLOT, FIRST_TALLY, STORED_COUNT};
use takt_trace::rollup::fine_bucket_duration;

use super::stats::SparseCounts;
use crate::harm::{Baseline, NOTICEABLE_DELAY, Outcomes, SEVERE_DELAY};
use crate::likelihood::binomial_likelihood;

/// The log-likelihood ratio that the change needs. Chance reaches it in one of 10,000 services.
const MIN_EVIDENCE: f64 = 7.0;

/// The counts of one period of a report.
#[derive(Debug, Clone, Copy)]
pub(super) struct Period<'a> {
    pub(super) cells: &'a SparseCounts,
    pub(super) seconds: f64,
}

impl Period<'_> {
    fn slower_than(self, threshold_seconds: f64) -> Outcomes {
        let buckets = self.cells.iter().filter_map(|&(index, count)| {
            let offset = Some(index % CELLS_PER_SLOT).filter(|it| *it < FIRST_TALLY)?;
            let seconds = fine_bucket_duration(u16::try_from(offset).ok()?) / 1e9;
            Some(Outcomes {
                total: count,
                bad: count * f64::from(seconds > threshold_seconds),
                stored: count,
            })
        });
        let mut outcomes: Outcomes = buckets.sum();

        let stored = self
            .cells
            .iter()
            .filter(|it| it.0 % CELLS_PER_SLOT == STORED_COUNT);
        outcomes.stored = stored.map(|it| it.1).sum();
        outcomes
    }
}

/// Whether the delays of `current` are both harmful and significant.
pub(super) fn is_delayed(current: Period<'_>, previous: Period<'_>, usual_median: f64) -> bool {
    [NOTICEABLE_DELAY, SEVERE_DELAY].into_iter().any(|delay| {
        let threshold = delay.threshold(usual_median);
        let now = current.slower_than(threshold);
        let before = previous.slower_than(threshold);

        let baseline = Baseline {
            outcomes: before,
            seconds: previous.seconds,
        };
        let harm = delay.limit.assess(baseline, &[now], current.seconds);
        harm.is_serious && evidence(now, before) >= MIN_EVIDENCE
    })
}

/// Returns the log-likelihood ratio of two different fractions against one. Only stored requests
/// are evidence, whatever their weights.
fn evidence(now: Outcomes, before: Outcomes) -> f64 {
    let likelihood = |it: Outcomes| binomial_likelihood(it.bad, it.total, it.bad_fraction());
    let both: Outcomes = [now, before].into_iter().sum();
    (likelihood(now) + likelihood(before) - likelihood(both)) * both.stored / both.total
}

#[cfg(test)]
mod tests {
    use takt_trace::rollup::fine_bucket_index;

    use super::*;

    /// Compares two hours, whose requests take 20 ms except for these numbers that take a second.
    fn has_slowed(requests: f64, stored: f64, slow_before: f64, slow_now: f64) -> bool {
        let bucket = |nanos: u64| u32::from(fine_bucket_index(nanos));
        let cells = |slow| {
            [
                (bucket(20_000_000), requests - slow),
                (bucket(1_000_000_000), slow),
                (STORED_COUNT, stored),
            ]
        };
        let period = |cells| Period {
            cells,
            seconds: 3600.0,
        };
        let (now, before) = (cells(slow_now), cells(slow_before));
        is_delayed(period(&now), period(&before), 0.02)
    }

    #[test]
    fn a_slow_tail_must_grow_clearly_and_beyond_chance() {
        assert!(has_slowed(1000.0, 1000.0, 5.0, 60.0));
        // The 95th percentile jumps from 20 ms to a second.
        assert!(!has_slowed(10_000.0, 10_000.0, 450.0, 550.0));
        assert!(!has_slowed(100.0, 100.0, 1.0, 6.0));
        assert!(!has_slowed(3000.0, 30.0, 0.0, 100.0));
    }
}
