//! A compact set of minutes.

use std::ops::Range;

use serde::{Deserialize, Serialize};

const MINUTE: u64 = 60;
/// Maximum number of separate periods in a set.
const MAX_PERIODS: usize = 64;

/// A set of minutes, as ascending periods in seconds since the Unix epoch. To limit its size, a set
/// with too many periods also includes the shortest gaps between them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MinuteSet(Vec<Range<u64>>);

impl MinuteSet {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the set contains any of the `seconds`.
    #[must_use]
    pub fn overlaps(&self, seconds: &Range<u64>) -> bool {
        let mut periods = self.0.iter();
        periods.any(|period| period.start < seconds.end && seconds.start < period.end)
    }

    /// Adds a minute, given as the number of minutes since the Unix epoch.
    pub(crate) fn insert(&mut self, minute: u64) {
        self.insert_period(minute * MINUTE..(minute + 1) * MINUTE);
    }

    pub(crate) fn merge(&mut self, other: Self) {
        for period in other.0 {
            self.insert_period(period);
        }
    }

    fn insert_period(&mut self, mut added: Range<u64>) {
        let periods = &mut self.0;
        let first = periods.partition_point(|period| period.end < added.start);
        while periods
            .get(first)
            .is_some_and(|next| next.start <= added.end)
        {
            let next = periods.remove(first);
            added = added.start.min(next.start)..added.end.max(next.end);
        }
        periods.insert(first, added);

        let gap_before = |index: &usize| periods[*index].start - periods[*index - 1].end;
        if periods.len() > MAX_PERIODS
            && let Some(index) = (1..periods.len()).min_by_key(gap_before)
        {
            let later = periods.remove(index);
            periods[index - 1].end = later.end;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set_of(minutes: impl IntoIterator<Item = u64>) -> MinuteSet {
        let mut set = MinuteSet::default();
        for minute in minutes {
            set.insert(minute);
        }
        set
    }

    #[test]
    fn adjacent_minutes_form_one_period() {
        let set = set_of([9, 3, 1, 2, 2]);
        assert_eq!(set.0, [60..240, 540..600]);
        assert!(set.overlaps(&(239..240)));
        assert!(!set.overlaps(&(240..540)));
    }

    #[test]
    fn a_full_set_closes_its_shortest_gaps() {
        let minutes = (0..200).map(|number| number * 2).chain([1000]);
        let set = set_of(minutes.clone());
        assert_eq!(set.0.len(), MAX_PERIODS);
        for minute in minutes {
            assert!(set.overlaps(&(minute * MINUTE..minute * MINUTE + 1)));
        }
        assert!(!set.overlaps(&(400 * MINUTE..1000 * MINUTE)));
    }
}
