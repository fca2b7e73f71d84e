//! Finds the largest change in a series of volumes.
//!
//! A change is a period whose volume differs from its *baseline*. In a series of more than a day, the
//! baseline is the same time on an earlier day, so daily and weekly cycles are no change. In a
//! shorter series, it is the time before the period.
//!
//! The search compares windows of doubling lengths with their baselines, and takes the one with the
//! most additional bytes. It then fits the start and the end of the period to the series. It repeats
//! this away from the periods that it has found, and keeps the largest. Outages and holidays are
//! found first, and count neither for nor against a change.

mod calendar;
mod daily;
mod dips;
mod trend;

use std::ops::Range;

pub(crate) use dips::Dip;

/// Minimum ratio of the higher volume to the lower one.
const MIN_RATIO: f64 = 1.2;
/// Minimum difference of the mean volumes, in standard errors.
const MIN_SIGNIFICANCE: f64 = 5.0;
/// Minimum length of a window, in steps.
const MIN_STEPS: usize = 6;
/// Minimum size of a change that lasts, as a fraction of the bytes of a usual day.
const MIN_LASTING_SIZE: f64 = 0.05;
/// Minimum size of a change that has ended. A smaller one is a burst.
const MIN_ENDED_SIZE: f64 = 0.25;
/// Maximum size of a return to the baseline that does not end a change.
const MAX_PAUSE_SIZE: f64 = 0.02;
/// Number of times that the period and its ratio are fitted to each other.
const FITTING_ROUNDS: usize = 3;
/// Number of changes among which the largest is chosen.
const CANDIDATES: usize = 8;
/// A trend replaces a sudden change if its ratio is this many times as high.
const TREND_ADVANTAGE: f64 = 1.5;
const DAYS_PER_WEEK: usize = 7;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Up,
    Down,
}

impl Direction {
    fn sign(self) -> f64 {
        match self {
            Self::Up => 1.0,
            Self::Down => -1.0,
        }
    }
}

/// A change of the volume. Its times are positions in the series.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) direction: Direction,
    /// The period with the changed volume. It reaches the end of the series if the change lasts.
    pub(crate) period: Range<usize>,
    pub(crate) comparison: Comparison,
}

/// A window with the changed volume, and the window that is its baseline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Comparison {
    pub(crate) before: Range<usize>,
    pub(crate) after: Range<usize>,
}

/// The bytes in equal steps of time.
pub(crate) struct Series {
    /// The sums of the values and of their squares, before each position.
    sums: Vec<f64>,
    squares: Vec<f64>,
    /// The number of steps in a day.
    day: usize,
    /// The number of steps from the end of a weekend to the first value.
    week_offset: usize,
    dips: Vec<Dip<usize>>,
}

impl Series {
    /// `week_offset` applies unless the values show when the weekend is.
    pub(crate) fn new(values: &[f64], steps_per_day: usize, week_offset: usize) -> Self {
        let running_sums = |power| {
            let sums = values.iter().scan(0.0, |sum, value| {
                *sum += value.powi(power);
                Some(*sum)
            });
            std::iter::once(0.0).chain(sums).collect()
        };
        let mut series = Self {
            sums: running_sums(1),
            squares: running_sums(2),
            day: steps_per_day,
            week_offset,
            dips: Vec::new(),
        };
        series.week_offset = series.find_week_offset().unwrap_or(week_offset);
        series.dips = series.find_dips();
        series
    }

    /// Returns the largest increase or, if there is none, the largest decrease that lasts. Ignores
    /// sudden changes that began before the position `from`.
    pub(crate) fn largest_change(&self, from: usize) -> Option<Change> {
        self.largest_increase(from).or_else(|| {
            let decreases = self.find_changes(Direction::Down).into_iter();
            let lasting = decreases.filter(|change| change.period.end == self.len());
            self.largest(lasting, from)
        })
    }

    fn largest_increase(&self, from: usize) -> Option<Change> {
        let sudden = self.find_changes(Direction::Up);
        let Some(mut trend) = self.find_trend() else {
            return self.largest(sudden, from);
        };

        let ratio = |change: &Change| self.ratio(&change.comparison, Direction::Up);
        let explains_trend = |change: &Change| {
            change.period.end == self.len() && TREND_ADVANTAGE * ratio(change) > ratio(&trend)
        };
        if sudden.iter().any(explains_trend) {
            return self.largest(sudden, from);
        }

        // A trend's start is known only to a day, unless a sudden change is its first step.
        let starts = sudden.iter().map(|change| change.period.start);
        let first_step = starts.filter(|start| start.abs_diff(trend.period.start) <= self.day);
        trend.period.start = first_step.min().unwrap_or(trend.period.start).max(from);
        let ended = sudden.into_iter().filter(|it| it.period.end < self.len());
        self.largest(ended.chain([trend]), from)
    }

    fn largest(&self, changes: impl IntoIterator<Item = Change>, from: usize) -> Option<Change> {
        let changes = changes.into_iter().filter(|it| it.period.start >= from);
        changes.max_by(|a, b| self.size_of(a).total_cmp(&self.size_of(b)))
    }

    /// Estimates the bytes that a change has added or removed in its whole period.
    fn size_of(&self, change: &Change) -> f64 {
        let Comparison { before, after } = &change.comparison;
        let steps = change.period.len().max(after.len());
        (self.mean(after) - self.mean(before)).abs() * steps as f64
    }

    fn len(&self) -> usize {
        self.sums.len() - 1
    }

    fn has_earlier_day(&self) -> bool {
        self.len() >= self.day + self.day / 24
    }

    fn mean(&self, window: &Range<usize>) -> f64 {
        (self.sums[window.end] - self.sums[window.start]) / window.len() as f64
    }

    fn value(&self, position: usize) -> f64 {
        self.sums[position + 1] - self.sums[position]
    }

    fn variance_of_mean(&self, window: &Range<usize>) -> f64 {
        let steps = window.len() as f64;
        let mean_square = (self.squares[window.end] - self.squares[window.start]) / steps;
        (mean_square - self.mean(window).powi(2)).max(0.0) / steps
    }

    /// Returns the ratio of the volume that should be higher to the one that should be lower.
    fn ratio(&self, comparison: &Comparison, direction: Direction) -> f64 {
        let ratio = self.mean(&comparison.after) / self.mean(&comparison.before);
        ratio.powf(direction.sign())
    }

    /// Returns the bytes of a day, or of the whole series if it is shorter, at the rate of `window`.
    fn usual_bytes(&self, window: &Range<usize>) -> f64 {
        self.mean(window) * self.len().min(self.day) as f64
    }

    /// Returns the changes that last, and the large ones that have ended.
    fn find_changes(&self, direction: Direction) -> Vec<Change> {
        let is_burst = |change: &Change| {
            let min_size = MIN_ENDED_SIZE * self.usual_bytes_before(&change.comparison);
            change.period.end < self.len() && self.size_of(change) < min_size
        };

        let changes = self.fit_candidates(direction).into_iter();
        changes
            .map(|change| self.join_daily_repetitions(&change).unwrap_or(change))
            .filter(|change| !is_burst(change))
            .collect()
    }

    fn fit_candidates(&self, direction: Direction) -> Vec<Change> {
        let mut changes = Vec::new();
        let mut searched = Vec::new();
        for _ in 0..CANDIDATES {
            let Some(comparison) = self.best_comparison(direction, &searched) else {
                break;
            };
            let start = comparison.after.start;
            searched.push(start.saturating_sub(self.day)..start + self.day);
            changes.extend(self.fit_change(comparison, direction));
        }
        changes
    }

    fn fit_change(&self, mut comparison: Comparison, direction: Direction) -> Option<Change> {
        let mut period = comparison.after.clone();
        for _ in 0..FITTING_ROUNDS {
            period = self.fit_period(period.start, &comparison, direction)?;
            let start = period.start.max(self.first_comparable_position());
            let end = period
                .end
                .min(start + self.day)
                .min(self.next_dip(start + MIN_STEPS));
            comparison = self.compare_like_days(start..end, direction)?;
        }
        self.additional_bytes(&comparison, direction)?;

        // A time of day without earlier traffic has no ratio, but its whole day has.
        if self.has_earlier_day() && self.mean(&comparison.before) == 0.0 {
            let end = comparison.after.end;
            comparison = self.compare((end - self.day).max(self.day)..end, direction)?;
        }

        let has_baseline = self.mean(&comparison.before) > 0.0;
        has_baseline.then_some(Change {
            direction,
            period,
            comparison,
        })
    }

    fn first_comparable_position(&self) -> usize {
        match self.has_earlier_day() {
            true => self.day,
            false => MIN_STEPS,
        }
    }

    fn usual_bytes_before(&self, comparison: &Comparison) -> f64 {
        let end = comparison.after.start;
        self.usual_bytes(&(end.saturating_sub(self.day)..end))
    }

    /// Returns the window with the most additional bytes that does not start in a `searched` range.
    fn best_comparison(
        &self,
        direction: Direction,
        searched: &[Range<usize>],
    ) -> Option<Comparison> {
        let doubling = std::iter::successors(Some(MIN_STEPS), |length| Some(2 * length));
        let lengths = doubling.take_while(|length| *length < self.day.min(self.len()));

        let mut best = None;
        let mut most_bytes = 0.0;
        for length in lengths.chain([self.day]) {
            for start in self.first_comparable_position()..self.len() {
                let after = start..self.len().min(start + length);
                if !searched.iter().any(|range| range.contains(&start))
                    && let Some(comparison) = self.compare(after, direction)
                    && let Some(bytes) = self.additional_bytes(&comparison, direction)
                    && bytes > most_bytes
                {
                    most_bytes = bytes;
                    best = Some(comparison);
                }
            }
        }
        best
    }

    /// Finds the baseline of a window: the one among the like days that makes the change smallest.
    fn compare(&self, after: Range<usize>, direction: Direction) -> Option<Comparison> {
        if after.len() < MIN_STEPS {
            return None;
        }
        if !self.has_earlier_day() {
            let before = 0..after.start;
            return Some(Comparison { before, after });
        }

        let ages = self.ages_of_like_days(&after, direction);
        let baselines = ages.filter_map(|days| self.days_before(&after, days));
        let level = |window: &Range<usize>| direction.sign() * self.mean(window);
        let before = baselines.max_by(|a, b| level(a).total_cmp(&level(b)))?;
        Some(Comparison { before, after })
    }

    fn days_before(&self, window: &Range<usize>, days: usize) -> Option<Range<usize>> {
        let start = window.start.checked_sub(days * self.day)?;
        Some(start..start + window.len())
    }

    /// Returns the bytes by which a window differs from its baseline, unless the difference is small,
    /// may be noise, or is part of a weekly cycle.
    fn additional_bytes(&self, comparison: &Comparison, direction: Direction) -> Option<f64> {
        let Comparison { before, after } = comparison;
        let difference = direction.sign() * (self.mean(after) - self.mean(before));
        let bytes = difference * after.len() as f64;
        let variance = self.variance_of_mean(after) + self.variance_of_mean(before);

        // A change that began in a quiet night will be large by day.
        let mut usual_bytes = self.usual_bytes_before(comparison);
        if after.end == self.len() {
            usual_bytes = usual_bytes.min(self.usual_bytes(before));
        }

        let is_change = difference > MIN_SIGNIFICANCE * variance.sqrt()
            && self.ratio(comparison, direction) >= MIN_RATIO
            && bytes >= MIN_LASTING_SIZE * usual_bytes
            && !self.repeats_weekly(comparison, direction);
        is_change.then_some(bytes)
    }

    /// Returns whether the same difference occurs in one of the next two weeks. This recognizes a
    /// weekly cycle in the first week of the series, which has no earlier week.
    fn repeats_weekly(&self, comparison: &Comparison, direction: Direction) -> bool {
        let week = DAYS_PER_WEEK * self.day;
        let repeats_after = |steps: usize| {
            let shift = |window: &Range<usize>| window.start + steps..window.end + steps;
            let later = Comparison {
                before: shift(&comparison.before),
                after: shift(&comparison.after),
            };
            later.after.end <= self.len()
                && self.ratio(&later, direction) >= self.ratio(comparison, direction).sqrt()
        };
        comparison.after.start < week && (repeats_after(week) || repeats_after(2 * week))
    }

    /// Returns the period near `start` in which the volume is closer to the changed level than to
    /// the baseline.
    fn fit_period(
        &self,
        start: usize,
        comparison: &Comparison,
        direction: Direction,
    ) -> Option<Range<usize>> {
        let mean_before = self.mean(&comparison.before);
        let mean_after = self.mean(&comparison.after);
        let evidence = |position: usize| {
            if self.is_in_dip(position) {
                return 0.0;
            }
            let baseline = self.baseline_at(position, start, comparison);
            let baseline = baseline.unwrap_or(mean_before);
            let midpoint = match mean_before > 0.0 {
                true => baseline * f64::midpoint(1.0, mean_after / mean_before),
                false => baseline + mean_after / 2.0,
            };
            direction.sign() * (self.value(position) - midpoint)
        };

        // Kadane's algorithm finds the run with the largest sum.
        let mut best = None;
        let mut best_sum = 0.0;
        let mut run_start = 0;
        let mut run_sum = 0.0;
        for position in start.saturating_sub(self.day)..self.len() {
            if run_sum <= 0.0 {
                if position > comparison.after.end {
                    break;
                }
                run_start = position;
                run_sum = 0.0;
            }
            run_sum += evidence(position);
            if run_sum > best_sum {
                best_sum = run_sum;
                best = Some(run_start..position + 1);
            }
        }

        let period = best?;
        let usual_bytes = self.usual_bytes_before(comparison);
        let end = match self.has_ended(&period, direction, usual_bytes, evidence) {
            true => period.end,
            false => self.len(),
        };
        Some(period.start..end)
    }

    /// Returns whether the time after `period` shows that the volume is back at its baseline.
    /// `evidence` is positive for a position that is closer to the changed volume.
    fn has_ended(
        &self,
        period: &Range<usize>,
        direction: Direction,
        usual_bytes: f64,
        evidence: impl Fn(usize) -> f64,
    ) -> bool {
        let since: Vec<f64> = (period.end..self.len()).map(evidence).collect();
        if since.len() < MIN_STEPS {
            return false;
        }

        // A short pause does not end an increase, but a clear recovery ends a decrease at once.
        let against = -since.iter().sum::<f64>();
        let sign_sum: f64 = since.iter().map(|value| value.signum()).sum();
        let is_clear = -sign_sum > MIN_SIGNIFICANCE * (since.len() as f64).sqrt();
        let has_recovered = direction == Direction::Down && is_clear;
        if against < MAX_PAUSE_SIZE * usual_bytes && !has_recovered {
            return false;
        }

        // The baseline may have been unusually busy for a few days.
        let days = since.rchunks(self.day).map(|day| day.iter().sum::<f64>());
        let changed_days = days.take_while(|evidence| *evidence > 0.0).count();
        2 * changed_days <= since.len().div_ceil(self.day)
    }

    /// Returns the last value before `start` at the same time of the week as `position`. In the
    /// first week, returns one at the same time of the day.
    fn baseline_at(&self, position: usize, start: usize, comparison: &Comparison) -> Option<f64> {
        if !self.has_earlier_day() {
            return None;
        }
        let earlier = |cycle: usize| {
            let cycles = position.saturating_sub(start) / cycle + 1;
            position.checked_sub(cycles * cycle)
        };

        let on_baseline_day = earlier(comparison.after.start - comparison.before.start);
        let position = earlier(DAYS_PER_WEEK * self.day)
            .or_else(|| on_baseline_day.filter(|_| position < start + self.day))
            .or_else(|| earlier(self.day))?;
        Some(self.usual_value(position))
    }
}
