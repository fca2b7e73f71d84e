//! Finds the largest change in a series of volumes.
//!
//! A change is a period whose volume differs from its *baseline*. In a series of more than a day, the
//! baseline is the same time on an earlier day, so daily and weekly cycles are no change. In a
//! shorter series, it is the time before the period.
//!
//! The search compares windows of doubling lengths with their baselines, and takes the one with the
//! most additional bytes. It then fits the start and the end of the period to the series.

use std::ops::Range;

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
/// Number of times that the period and its ratio are fitted to each other.
const FITTING_ROUNDS: usize = 3;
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
}

impl Series {
    pub(crate) fn new(values: &[f64], steps_per_day: usize) -> Self {
        let running_sums = |power| {
            let sums = values.iter().scan(0.0, |sum, value| {
                *sum += value.powi(power);
                Some(*sum)
            });
            std::iter::once(0.0).chain(sums).collect()
        };
        Self {
            sums: running_sums(1),
            squares: running_sums(2),
            day: steps_per_day,
        }
    }

    /// Returns the largest increase or, if there is none, the largest decrease that lasts.
    pub(crate) fn largest_change(&self) -> Option<Change> {
        self.find_change(Direction::Up).or_else(|| {
            let decrease = self.find_change(Direction::Down)?;
            (decrease.period.end == self.len()).then_some(decrease)
        })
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

    fn find_change(&self, direction: Direction) -> Option<Change> {
        let mut comparison = self.best_comparison(direction)?;
        let mut period = comparison.after.clone();
        for _ in 0..FITTING_ROUNDS {
            period = self.fit_period(period.start, &comparison, direction)?;
            let start = period.start.max(self.first_comparable_position());
            let after = start..period.end.min(start + self.day);
            comparison = self.compare(after, direction)?;
        }
        self.additional_bytes(&comparison, direction)?;

        let usual_bytes = self.usual_bytes_before(&comparison);
        let difference = self.mean(&comparison.after) - self.mean(&comparison.before);
        let size = difference.abs() * period.len() as f64;
        let has_ended = period.end < self.len();
        (!has_ended || size >= MIN_ENDED_SIZE * usual_bytes).then_some(Change {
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

    fn best_comparison(&self, direction: Direction) -> Option<Comparison> {
        let doubling = std::iter::successors(Some(MIN_STEPS), |length| Some(2 * length));
        let lengths = doubling.take_while(|length| *length < self.day.min(self.len()));

        let mut best = None;
        let mut most_bytes = 0.0;
        for length in lengths.chain([self.day]) {
            for start in self.first_comparable_position()..self.len() {
                let after = start..self.len().min(start + length);
                if let Some(comparison) = self.compare(after, direction)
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

    /// Finds the baseline of a window. Of the days of the past week, it is the one that makes the
    /// change smallest.
    fn compare(&self, after: Range<usize>, direction: Direction) -> Option<Comparison> {
        if after.len() < MIN_STEPS {
            return None;
        }
        if !self.has_earlier_day() {
            let before = 0..after.start;
            return Some(Comparison { before, after });
        }

        let earlier_days = (1..=DAYS_PER_WEEK).filter_map(|days| {
            let start = after.start.checked_sub(days * self.day)?;
            Some(start..start + after.len())
        });
        let level = |window: &Range<usize>| direction.sign() * self.mean(window);
        let before = earlier_days.max_by(|a, b| level(a).total_cmp(&level(b)))?;
        Some(Comparison { before, after })
    }

    /// Returns the bytes by which a window differs from its baseline, unless the difference is small,
    /// may be noise, or is part of a weekly cycle.
    fn additional_bytes(&self, comparison: &Comparison, direction: Direction) -> Option<f64> {
        let Comparison { before, after } = comparison;
        let difference = direction.sign() * (self.mean(after) - self.mean(before));
        let bytes = difference * after.len() as f64;
        let variance = self.variance_of_mean(after) + self.variance_of_mean(before);

        let is_change = difference > MIN_SIGNIFICANCE * variance.sqrt()
            && self.ratio(comparison, direction) >= MIN_RATIO
            && bytes >= MIN_LASTING_SIZE * self.usual_bytes_before(comparison)
            && !self.repeats_next_week(comparison, direction);
        is_change.then_some(bytes)
    }

    /// Returns whether the same difference occurs a week later. This recognizes a weekly cycle in the
    /// first week of the series, which has no earlier week.
    fn repeats_next_week(&self, comparison: &Comparison, direction: Direction) -> bool {
        let week = DAYS_PER_WEEK * self.day;
        let shift = |window: &Range<usize>| window.start + week..window.end + week;
        let later = Comparison {
            before: shift(&comparison.before),
            after: shift(&comparison.after),
        };
        comparison.after.start < week
            && later.after.end <= self.len()
            && self.ratio(&later, direction) >= self.ratio(comparison, direction).sqrt()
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
            let baseline = self.baseline_at(position, start).unwrap_or(mean_before);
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

        // A short dip at the end of the series is not the end of the change.
        let mut period = best?;
        let evidence_since: f64 = (period.end..self.len()).map(evidence).sum();
        let usual_bytes = self.usual_bytes_before(comparison);
        if self.len() - period.end < MIN_STEPS || -evidence_since < MIN_LASTING_SIZE * usual_bytes {
            period.end = self.len();
        }
        Some(period)
    }

    /// Returns the last value before `start` at the same time of the week as `position` or, if there
    /// is none, at the same time of day.
    fn baseline_at(&self, position: usize, start: usize) -> Option<f64> {
        if !self.has_earlier_day() {
            return None;
        }
        let earlier = |cycle: usize| {
            let cycles = position.saturating_sub(start) / cycle + 1;
            position.checked_sub(cycles * cycle)
        };
        let position = earlier(DAYS_PER_WEEK * self.day).or_else(|| earlier(self.day))?;
        Some(self.value(position))
    }
}
