//! Compares the rate of a time series during a period with its rate before.

use std::ops::Range;

use crate::timeline::{Series, StepCounts, Timeline};

/// The time before a period whose mean is the usual rate, unless that is less than twelve steps.
const BASELINE_MINUTES: u32 = 60;
const MIN_BASELINE_STEPS: u32 = 12;

/// Amounts per minute.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rates {
    pub(super) before: f64,
    /// The rate of the busiest earlier step.
    pub(super) peak_before: f64,
    pub(super) during: f64,
}

impl Rates {
    pub(super) fn growth(self) -> f64 {
        self.during / self.before
    }

    pub(super) fn added(self) -> f64 {
        self.during - self.before
    }
}

/// Returns the rates of `value` around `period`. Steps before the tenant's first request do not
/// count, nor do the latest steps if their spans are still arriving.
pub(super) fn rates_around(
    timeline: &Timeline<'_>,
    series: &Series<'_>,
    period: &Range<usize>,
    value: impl Fn(&StepCounts) -> f64,
) -> Rates {
    rates_of_steps(timeline, &series.by_step(timeline.steps), period, value)
}

/// Like [`rates_around`], for counts that are already divided into steps.
pub(super) fn rates_of_steps(
    timeline: &Timeline<'_>,
    counts: &[StepCounts],
    period: &Range<usize>,
    value: impl Fn(&StepCounts) -> f64,
) -> Rates {
    let steps = timeline.steps;
    let per_minute = |step: &StepCounts| value(step) / f64::from(steps.minutes);
    let mean = |counts: &[StepCounts]| {
        counts.iter().map(per_minute).sum::<f64>() / counts.len().max(1) as f64
    };

    let length = (BASELINE_MINUTES / steps.minutes).max(MIN_BASELINE_STEPS) as usize;
    let first = period.start.saturating_sub(length);
    let first = first.max(timeline.first_step()).min(period.start);
    let end = period.end.min(steps.settled.max(period.start + 1));
    // The step before the period can already be affected.
    let earlier = &counts[..period.start.saturating_sub(1)];
    Rates {
        before: mean(&counts[first..period.start]),
        peak_before: earlier.iter().map(per_minute).fold(0.0, f64::max),
        during: mean(&counts[period.start..end]),
    }
}
