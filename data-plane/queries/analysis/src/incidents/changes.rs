//! Finds the periods in which one time series is worse than it was just before.
//!
//! Each candidate period is tested against the steps that precede it. The best one is extended to its most likely start
//! and end. Its steps are then left out, so that they do not hide a later change.

use std::ops::{Add, Range, Sub};

use crate::likelihood::{binomial_likelihood, x_ln_y};

/// The lengths in steps of the periods that are tested.
const TESTED_LENGTHS: [usize; 10] = [1, 2, 3, 4, 6, 8, 11, 15, 21, 30];
const MAX_CHANGES: usize = 8;
/// Maximum number of candidates in a series, including those that turn out to be too brief.
const MAX_CANDIDATES: usize = 40;
const MIN_BASELINE_OBSERVATIONS: f64 = 10.0;
/// Lower limit on the variance of the logarithm of a duration. Equal values in a small sample do not prove it to be less.
const MIN_VARIANCE: f64 = 0.02;
/// The fraction of the baseline's variance from step to step that is assumed to be a drift, which does not average out.
const DRIFT_FRACTION: f64 = 1.0 / 3.0;
/// The log-likelihood ratio with which later steps must speak for a recovery.
const RECOVERY_EVIDENCE: f64 = 4.0;
/// The number of clearly healthy steps that one change can contain.
const MAX_PAUSE_STEPS: usize = 10;
/// Steps are scored as if at most this fraction failed, so that a few successes end no outage.
const MAX_SCORED_FRACTION: f64 = 0.8;

/// The sums of the observations in one or more steps.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Sums {
    pub(super) count: f64,
    /// The sum of the tested values, and of their squares.
    pub(super) values: f64,
    pub(super) squares: f64,
    /// The sum of the measure that users see, such as the duration in seconds.
    pub(super) measure: f64,
}

impl Sums {
    pub(super) fn mean(self) -> f64 {
        self.values / self.count
    }

    /// Returns a mean above zero, because a period without events does not show that they are
    /// impossible.
    fn positive_mean(self) -> f64 {
        self.values.max(0.5) / self.count
    }

    pub(super) fn mean_measure(self) -> f64 {
        self.measure / self.count
    }

    /// Returns 0 for counts of events, which have no squares.
    pub(super) fn variance_of_mean(self) -> f64 {
        self.squared_deviations().max(0.0) / self.count.powi(2)
    }

    fn squared_deviations(self) -> f64 {
        self.squares - self.values * self.mean()
    }

    fn combine(self, other: Self, sign: f64) -> Self {
        Self {
            count: self.count + sign * other.count,
            values: self.values + sign * other.values,
            squares: self.squares + sign * other.squares,
            measure: self.measure + sign * other.measure,
        }
    }
}

impl Add for Sums {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.combine(other, 1.0)
    }
}

impl Sub for Sums {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.combine(other, -1.0)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Distribution {
    /// The values are logarithms of durations.
    Normal,
    /// The values are counts of events.
    Poisson,
    /// The values count the observations that have some property, such as the failed requests.
    Binomial,
}

/// The conditions that a change must meet.
pub(super) struct ChangeTest<F> {
    pub(super) distribution: Distribution,
    /// The lowest [`Change::evidence`].
    pub(super) min_evidence: f64,
    /// The lowest number of steps that a change lasts, and that it takes to end one.
    pub(super) min_steps: usize,
    /// The lowest and the highest number of steps in a baseline.
    pub(super) baseline_steps: (usize, usize),
    /// Whether the difference between a baseline and a later period matters.
    pub(super) is_worse: F,
}

#[derive(Debug, Clone)]
pub(super) struct Change {
    /// Ends with the timeline if the change is ongoing.
    pub(super) steps: Range<usize>,
    pub(super) is_ongoing: bool,
    /// The step after the last one that shows the change. A series with few observations can stay
    /// ongoing long after that.
    pub(super) observed_end: usize,
    /// The log-likelihood ratio of the change against no change.
    pub(super) evidence: f64,
    /// The steps that `before` adds up.
    pub(super) baseline: Vec<usize>,
    pub(super) before: Sums,
    pub(super) during: Sums,
    /// For each step, the log-likelihood ratio of the changed level against the earlier one.
    pub(super) scores: Vec<f64>,
}

/// A period that passes the test. Its positions count only the steps that are still considered.
struct Candidate {
    positions: Range<usize>,
    evidence: f64,
    before: Sums,
    during: Sums,
}

impl<F: Fn(Sums, Sums) -> bool> ChangeTest<F> {
    /// Returns the changes in `series`. `total_steps` is the length of the timeline, of which `series` may lack the last steps.
    pub(super) fn find_changes(&self, series: &[Sums], total_steps: usize) -> Vec<Change> {
        let mut steps = Vec::from_iter((0..series.len()).filter(|it| series[*it].count > 0.0));
        let mut changes = Vec::new();
        for _ in 0..MAX_CANDIDATES {
            let observed = Vec::from_iter(steps.iter().map(|it| series[*it]));
            let Some(candidate) = self.best_candidate(&observed) else {
                break;
            };
            let scores = Vec::from_iter(observed.iter().map(|it| self.score(*it, &candidate)));
            let by_score = |a: &usize, b: &usize| scores[*a].total_cmp(&scores[*b]);
            let peak = candidate
                .positions
                .clone()
                .max_by(by_score)
                .unwrap_or_default();
            let start = peak - best_length(scores[..peak].iter().rev());
            let mut end = peak + 1 + best_length(&scores[peak + 1..]);
            let is_brief = end - start < self.min_steps;
            let has_recovered = scores.len() - end >= self.min_steps
                && (scores[end..].iter().sum::<f64>() < -RECOVERY_EVIDENCE
                    || starts_with_long_pause(&scores[end..]));
            let observed_end = steps[end - 1] + 1;
            let is_long_ago = total_steps - steps[end - 1] > self.baseline_steps.1;
            let is_ongoing = !has_recovered && !is_long_ago;
            if is_ongoing {
                end = steps.len();
            }
            if !is_brief {
                let mut by_step = vec![0.0; total_steps];
                for (step, score) in steps.iter().zip(&scores) {
                    by_step[*step] = *score;
                }
                let baseline = start.saturating_sub(self.baseline_steps.1)..start;
                changes.push(Change {
                    steps: steps[start]..if is_ongoing {
                        total_steps
                    } else {
                        observed_end
                    },
                    is_ongoing,
                    observed_end,
                    evidence: candidate.evidence,
                    baseline: steps[baseline.clone()].to_vec(),
                    before: if start > 0 {
                        sum(&observed[baseline])
                    } else {
                        candidate.before
                    },
                    during: sum(&observed[start..end]),
                    scores: by_step,
                });
            }
            if changes.len() == MAX_CHANGES {
                break;
            }
            steps.drain(start..end);
        }
        changes
    }

    fn best_candidate(&self, observed: &[Sums]) -> Option<Candidate> {
        let mut totals = vec![Sums::default()];
        for (at, step) in observed.iter().enumerate() {
            totals.push(totals[at] + *step);
        }
        let (mut best, (min_baseline, max_baseline)) = (None::<Candidate>, self.baseline_steps);
        for start in min_baseline..observed.len() {
            let baseline = start.saturating_sub(max_baseline)..start;
            let before = totals[start] - totals[baseline.start];
            if before.count.max(before.values) < MIN_BASELINE_OBSERVATIONS {
                continue;
            }

            let mut drift = None;
            for length in TESTED_LENGTHS {
                let end = observed.len().min(start + length);
                let during = totals[end] - totals[start];
                if end - start < self.min_steps
                    || length > max_baseline
                    || !(self.is_worse)(before, during)
                {
                    continue;
                }
                let drift = *drift.get_or_insert_with(|| self.drift(&observed[baseline.clone()]));
                let difference = during.mean() - before.mean();
                let evidence = 1.0
                    / (1.0 / self.sampling_evidence(before, during)
                        + 2.0 * drift / difference.powi(2));
                if evidence > best.as_ref().map_or(self.min_evidence, |it| it.evidence) {
                    best = Some(Candidate {
                        positions: start..end,
                        evidence,
                        before,
                        during,
                    });
                }
            }
        }
        best
    }

    /// Returns the log-likelihood ratio of two levels against one, if all observations were independent.
    fn sampling_evidence(&self, before: Sums, during: Sums) -> f64 {
        match self.distribution {
            Distribution::Normal => {
                let variance =
                    pooled_variance(before, during) * (1.0 / before.count + 1.0 / during.count);
                let squared_score = (during.mean() - before.mean()).powi(2) / variance;
                // The variance is only an estimate, so a small sample proves less than its score suggests.
                let count = before.count + during.count;
                count / 2.0 * (squared_score / count).ln_1p()
            }
            Distribution::Poisson => {
                let term = |it: Sums| x_ln_y(it.values, it.mean());
                term(before) + term(during) - term(before + during)
            }
            Distribution::Binomial => {
                let term = |it: Sums| binomial_likelihood(it.values, it.count, it.mean());
                term(before) + term(during) - term(before + during)
            }
        }
    }

    /// Returns the variance that the true level shows in the baseline, beyond what chance explains.
    fn drift(&self, baseline: &[Sums]) -> f64 {
        let all = sum(baseline);
        let deviations = baseline
            .iter()
            .map(|it| it.count * (it.mean() - all.mean()).powi(2));
        let (between, steps) = (deviations.sum::<f64>(), baseline.len() as f64);
        let variance = match self.distribution {
            Distribution::Normal => {
                (all.squared_deviations() - between) / (all.count - steps).max(1.0)
            }
            Distribution::Poisson | Distribution::Binomial => all.mean(),
        };
        let by_chance = variance * (steps + (2.0 * steps).sqrt());
        DRIFT_FRACTION * (between - by_chance).max(0.0) / all.count
    }

    fn score(&self, step: Sums, candidate: &Candidate) -> f64 {
        let (before, during) = (candidate.before, candidate.during);
        match self.distribution {
            Distribution::Normal => {
                let excess = step.values - step.count * before.mean().midpoint(during.mean());
                excess * (during.mean() - before.mean()) / pooled_variance(before, during)
            }
            Distribution::Poisson => {
                let [earlier, later] = [before, during].map(Sums::positive_mean);
                step.values * (later / earlier).ln() - step.count * (later - earlier)
            }
            Distribution::Binomial => {
                let likelihood = |level: Sums| {
                    let rate = level.positive_mean().min(MAX_SCORED_FRACTION);
                    binomial_likelihood(step.values, step.count, rate)
                };
                likelihood(during) - likelihood(before)
            }
        }
    }
}

fn pooled_variance(before: Sums, during: Sums) -> f64 {
    let deviations = before.squared_deviations() + during.squared_deviations();
    (deviations / (before.count + during.count)).max(MIN_VARIANCE)
}

pub(super) fn sum(steps: &[Sums]) -> Sums {
    steps.iter().copied().fold(Sums::default(), Sums::add)
}

/// Whether the sum of the first `scores` shows a [long pause](is_long_pause), whatever follows.
fn starts_with_long_pause(scores: &[f64]) -> bool {
    let mut total = 0.0;
    scores.iter().zip(1..).any(|(score, steps)| {
        total += score;
        is_long_pause(steps, total)
    })
}

/// Whether some steps with this sum of scores separate two changes.
fn is_long_pause(steps: usize, score: f64) -> bool {
    steps > MAX_PAUSE_STEPS && score < -3.0 * RECOVERY_EVIDENCE
}

/// Returns how many of the first `scores` have the highest sum, without crossing a [long pause](is_long_pause).
pub(super) fn best_length<'a>(scores: impl IntoIterator<Item = &'a f64>) -> usize {
    let (mut total, mut best, mut length) = (0.0, 0.0, 0);
    for (at, score) in scores.into_iter().enumerate() {
        total += score;
        if total > best {
            (best, length) = (total, at + 1);
        } else if is_long_pause(at + 1 - length, total - best) {
            break;
        }
    }
    length
}
