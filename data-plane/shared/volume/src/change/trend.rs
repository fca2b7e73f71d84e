//! Finds growth that is spread over many days or several steps, by comparing whole days.

use std::ops::Range;

use super::{Change, Comparison, DAYS_PER_WEEK, Direction, MIN_RATIO, Series};

/// Minimum ratio of the last days to the first ones.
const MIN_TREND_RATIO: f64 = 1.5;
/// Number of days that must have grown, so that a single busy day is no trend.
const LAST_DAYS: usize = 2;

impl Series {
    /// Compares the last days with the first ones of the series.
    pub(super) fn find_trend(&self) -> Option<Change> {
        let days = self.len() / self.day;
        if days < 2 * LAST_DAYS {
            return None;
        }
        let comparison = |age| Comparison {
            before: self.earliest_like_day(age, days),
            after: self.day_of_age(age),
        };
        let ratio = |age| self.ratio(&comparison(age), Direction::Up);
        let is_growing =
            ratio(0).is_finite() && ratio(0) >= MIN_TREND_RATIO && ratio(1) >= MIN_RATIO;

        // A holiday or an outage among the first days is no growth.
        let busiest = |ages: Range<usize>| {
            let levels = ages.map(|age| self.mean(&self.day_of_age(age)));
            levels.fold(0.0, f64::max)
        };
        let window = DAYS_PER_WEEK.min(days / 2);
        if !is_growing || busiest(0..window) < MIN_RATIO * busiest(days - window..days) {
            return None;
        }

        // The days of the first week have no earlier day like them, so they are compared with the
        // busiest day before them.
        let has_grown = |age: &usize| match age + DAYS_PER_WEEK < days {
            true => ratio(*age) >= MIN_RATIO,
            false => self.mean(&self.day_of_age(*age)) > 1.05 * busiest(age + 1..days),
        };
        let grown_days = (LAST_DAYS..days - 1).take_while(has_grown).count() + LAST_DAYS;
        Some(Change {
            direction: Direction::Up,
            period: self.day_of_age(grown_days - 1).start..self.len(),
            comparison: comparison(0),
        })
    }

    /// Returns the 24 hours that end `age` days before the end of the series.
    fn day_of_age(&self, age: usize) -> Range<usize> {
        let end = self.len() - age * self.day;
        end - self.day..end
    }

    /// Returns the same weekday in the first week or, if there is none, the busiest of the first days.
    fn earliest_like_day(&self, age: usize, days: usize) -> Range<usize> {
        let weeks = (days - 1 - age) / DAYS_PER_WEEK;
        if weeks > 0 {
            return self.day_of_age(age + weeks * DAYS_PER_WEEK);
        }
        let first = self.day_of_age(days - 1);
        let second = self.day_of_age(days - 2);
        match self.mean(&first) > self.mean(&second) {
            true => first,
            false => second,
        }
    }
}
