//! Chooses the earlier days with which a window is compared.
//!
//! One of them is always the same day of the week, if the series has it. The other one is the
//! nearest working day or day of a weekend, so that one holiday or outage is never the only baseline.

use std::ops::Range;

use super::{DAYS_PER_WEEK, Direction, Series};

/// The distance to the previous day of the same kind, from Monday to Sunday.
const DAYS_TO_LIKE_DAY: [usize; DAYS_PER_WEEK] = [3, 1, 1, 1, 1, 6, 1];

impl Series {
    /// Returns the ages, in days, of the windows that should have the volume of `window`.
    pub(super) fn ages_of_like_days(
        &self,
        window: &Range<usize>,
        direction: Direction,
    ) -> impl Iterator<Item = usize> {
        let middle = self.week_offset + window.start.midpoint(window.end);
        let ages = [
            DAYS_TO_LIKE_DAY[middle / self.day % DAYS_PER_WEEK],
            DAYS_PER_WEEK,
        ];

        // In the first week, an increase must exceed all earlier days.
        let is_any_day = direction == Direction::Up && window.start < DAYS_PER_WEEK * self.day;
        (1..=DAYS_PER_WEEK).filter(move |age| is_any_day || ages.contains(age))
    }
}
