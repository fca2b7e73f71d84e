//! Chooses the earlier days with which a window is compared.
//!
//! One of them is always the same day of the week, if the series has it. The other one is the
//! nearest day of the same kind, a working day or a day of the weekend, so that one holiday or
//! outage is never the only baseline. A tenant's weekend is the quietest two days of its week.

use std::ops::Range;

use super::{Comparison, DAYS_PER_WEEK, Direction, MIN_RATIO, Series};

const HOURS_PER_DAY: usize = 24;
const WORKING_DAYS: usize = 5;
/// An hour with less than this fraction of its volume in another week had an outage.
const OUTAGE_FRACTION: f64 = 0.02;
/// The distance to the previous day of the same kind, from the first working day on.
const DAYS_TO_LIKE_DAY: [usize; DAYS_PER_WEEK] = [3, 1, 1, 1, 1, 6, 1];

impl Series {
    /// Returns the number of steps from the end of a weekend to the first value, or `None` if the
    /// series shows no weekend.
    pub(super) fn find_week_offset(&self) -> Option<usize> {
        let week = DAYS_PER_WEEK * self.day;
        if self.len() < week {
            return None;
        }

        // The lower median is affected neither by a holiday nor by recent growth.
        let hour = self.day / HOURS_PER_DAY;
        let typical = |first: usize| {
            let starts = (first..=self.len() - hour).step_by(week);
            let mut means = Vec::from_iter(starts.map(|start| self.mean(&(start..start + hour))));
            means.sort_by(f64::total_cmp);
            let highest = means[means.len() - 1];
            means.retain(|mean| *mean >= OUTAGE_FRACTION * highest);
            means[(means.len() - 1) / 2]
        };
        let hours: Vec<f64> = (0..week).step_by(hour).map(typical).collect();

        let weekend_hours = (DAYS_PER_WEEK - WORKING_DAYS) * HOURS_PER_DAY;
        let mean_from = |first: usize, count: usize| {
            let values = hours.iter().cycle().skip(first).take(count);
            values.sum::<f64>() / count as f64
        };
        let weekend_mean = |first: &usize| mean_from(*first, weekend_hours);
        let start = (0..hours.len()).min_by(|a, b| weekend_mean(a).total_cmp(&weekend_mean(b)))?;

        let end = (start + weekend_hours) % hours.len();
        let working_mean = mean_from(end, hours.len() - weekend_hours);
        (working_mean > MIN_RATIO * weekend_mean(&start)).then_some(week - end * hour)
    }

    /// Returns the ages, in days, of the windows that should have the volume of `window`.
    pub(super) fn ages_of_like_days(
        &self,
        window: &Range<usize>,
        direction: Direction,
    ) -> impl Iterator<Item = usize> {
        let weekday = self.time_of_week(window.start.midpoint(window.end)) / self.day;
        let ages = [DAYS_TO_LIKE_DAY[weekday], DAYS_PER_WEEK];

        // In the first week, an increase must exceed all earlier days.
        let is_any_day = direction == Direction::Up && window.start < DAYS_PER_WEEK * self.day;
        (1..=DAYS_PER_WEEK).filter(move |age| is_any_day || ages.contains(age))
    }

    /// Compares a window with its baseline. If it crosses the start or the end of a weekend, no
    /// earlier day is like both of its parts, so this compares the part that has changed more.
    pub(super) fn compare_like_days(
        &self,
        window: Range<usize>,
        direction: Direction,
    ) -> Option<Comparison> {
        let time = self.time_of_week(window.start);
        let next_kind = match time < WORKING_DAYS * self.day {
            true => WORKING_DAYS * self.day,
            false => DAYS_PER_WEEK * self.day,
        };
        let boundary = window.start + next_kind - time;
        if window.start < DAYS_PER_WEEK * self.day || boundary >= window.end {
            return self.compare(window, direction);
        }

        let parts = [window.start..boundary, boundary..window.end].into_iter();
        let comparisons = parts.filter_map(|part| self.compare(part, direction));
        let bytes =
            |comparison: &Comparison| self.additional_bytes(comparison, direction).unwrap_or(0.0);
        comparisons.max_by(|a, b| bytes(a).total_cmp(&bytes(b)))
    }

    /// Returns the number of steps since the end of the last weekend.
    fn time_of_week(&self, position: usize) -> usize {
        (self.week_offset + position) % (DAYS_PER_WEEK * self.day)
    }
}
