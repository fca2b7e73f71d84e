//! Recognizes a short increase that returns every day, such as a new nightly job.

use std::ops::Range;

use super::{Change, DAYS_PER_WEEK, Direction, MIN_RATIO, MIN_STEPS, Series};

/// Number of days on which a job may pause, as on a weekend.
const MAX_SKIPPED_DAYS: usize = 2;

impl Series {
    /// Extends an increase that has ended to its repetitions at the same time on other days, and
    /// compares whole days for it. Returns `None` if there are none.
    pub(super) fn join_daily_repetitions(&self, change: &Change) -> Option<Change> {
        let has_ended = change.period.end < self.len();
        if change.direction != Direction::Up || !has_ended || !self.has_earlier_day() {
            return None;
        }
        let first = self.first_occurrence(change)?;

        let is_repeated = |end| self.is_increased(&(end - first.len()..end), &first, change);
        let ends = (first.end..=self.len()).step_by(self.day);
        let repeated: Vec<bool> = ends.map(is_repeated).collect();
        let mut last_day = 0;
        for day in (0..repeated.len()).filter(|day| repeated[*day]) {
            if day - last_day <= MAX_SKIPPED_DAYS + 1 {
                last_day = day;
            }
        }
        if last_day == 0 {
            return None;
        }

        let was_skipped_last_week = |day: usize| {
            day <= last_day + MAX_SKIPPED_DAYS
                && day >= DAYS_PER_WEEK
                && !repeated[day - DAYS_PER_WEEK]
        };
        let end = match (last_day + 1..repeated.len()).all(was_skipped_last_week) {
            true => self.len(),
            false => first.end + last_day * self.day,
        };

        let comparison = self.compare(first.start..first.start + self.day, Direction::Up)?;
        (self.ratio(&comparison, Direction::Up) >= MIN_RATIO).then_some(Change {
            direction: Direction::Up,
            period: first.start..end,
            comparison,
        })
    }

    /// Returns the first window with the increase, if the rest of its day has the usual volume.
    fn first_occurrence(&self, change: &Change) -> Option<Range<usize>> {
        // The period may already reach to the end of a later repetition.
        let length = change.period.len() % self.day;
        let found = change.period.start..change.period.start + length;
        if length.min(self.day - length) < MIN_STEPS || found.start < self.day {
            return None;
        }

        let earlier = (1..DAYS_PER_WEEK).map_while(|days| self.days_before(&found, days));
        let earlier = earlier.take_while(|window| {
            window.start >= self.day && self.is_increased(window, &found, change)
        });
        let first = earlier.last().unwrap_or(found);

        let pause = first.end..first.start + self.day;
        let has_pause = pause.end <= self.len() && !self.is_increased(&pause, &first, change);
        has_pause.then_some(first)
    }

    /// Returns whether `window` has an increase like that of `model`, either by its size or by its
    /// ratio to the usual volume.
    fn is_increased(&self, window: &Range<usize>, model: &Range<usize>, change: &Change) -> bool {
        let usual_mean = |window: &Range<usize>| {
            let baseline = |position| self.baseline_at(position, model.start, &change.comparison);
            window.clone().filter_map(baseline).sum::<f64>() / window.len() as f64
        };
        let added = self.mean(model) - usual_mean(model);
        let ratio = self.mean(model) / usual_mean(model);

        let usual = usual_mean(window);
        self.mean(window) > (usual + added / 2.0).min(usual * ratio.sqrt())
    }
}
