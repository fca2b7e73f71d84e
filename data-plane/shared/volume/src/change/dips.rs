//! Finds outages and holidays, which say nothing about a tenant's usual volume.

use std::ops::Range;

use super::{Change, Direction, Series};

/// A decrease from which the volume has recovered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Dip<Time> {
    pub(crate) period: Range<Time>,
    /// The distance to the earlier period that had the usual volume.
    pub(crate) baseline_age: Time,
}

impl Series {
    pub(crate) fn dips(&self) -> &[Dip<usize>] {
        &self.dips
    }

    pub(super) fn is_in_dip(&self, position: usize) -> bool {
        self.dips.iter().any(|dip| dip.period.contains(&position))
    }

    /// Returns the value at `position` or, in a dip, that of its baseline.
    pub(super) fn usual_value(&self, position: usize) -> f64 {
        let dip = self.dips.iter().find(|dip| dip.period.contains(&position));
        let baseline = dip.and_then(|dip| position.checked_sub(dip.baseline_age));
        self.value(baseline.unwrap_or(position))
    }

    /// Returns the start of the first dip from `position` on, or else the end of the series.
    pub(super) fn next_dip(&self, position: usize) -> usize {
        let starts = self.dips.iter().map(|dip| dip.period.start);
        let next = starts.filter(|start| *start >= position).min();
        next.unwrap_or(self.len())
    }

    pub(super) fn find_dips(&self) -> Vec<Dip<usize>> {
        // Without an earlier day, a night would look like an outage.
        if !self.has_earlier_day() {
            return Vec::new();
        }

        let has_ended = |change: &Change| change.period.end < self.len();
        let to_dip = |change: Change| Dip {
            period: change.period,
            baseline_age: change.comparison.after.start - change.comparison.before.start,
        };

        let decreases = self.fit_candidates(Direction::Down).into_iter();
        decreases.filter(has_ended).map(to_dip).collect()
    }
}
