//! Converts the counts of a timeline to the series that are tested for changes.

use super::changes::Sums;
use crate::measurements::weighted_quantile;
use crate::timeline::{StepCounts, Steps};

/// Returns the series of a function of the durations in seconds.
pub(super) fn duration_sums(steps: &[StepCounts], value: impl Fn(f64) -> f64) -> Vec<Sums> {
    Vec::from_iter(steps.iter().map(|step| {
        let mut sums = Sums::default();
        for &(seconds, count) in &step.durations {
            let value = value(seconds);
            sums.values += value * count;
            sums.squares += value.powi(2) * count;
            sums.measure += seconds * count;
        }

        let scale = stored_fraction(step);
        Sums {
            count: scale * step.total,
            values: scale * sums.values,
            squares: scale * sums.squares,
            measure: scale * sums.measure,
        }
    }))
}

/// Returns the series of `events` per request. Counts are scaled to the stored requests, which decide how certain a rate is.
pub(super) fn rates(requests: &[StepCounts], events: impl Fn(usize) -> f64) -> Vec<Sums> {
    let rate = |(at, step): (usize, &StepCounts)| {
        let values = stored_fraction(step) * events(at);
        Sums {
            count: stored_fraction(step) * step.total,
            values,
            squares: 0.0,
            measure: values,
        }
    };
    requests.iter().enumerate().map(rate).collect()
}

/// Like [`rates`], but scales the counts to the stored failures. Sampling often keeps all of those, and few other requests.
pub(super) fn failure_rates(requests: &[StepCounts], failures: &[StepCounts]) -> Vec<Sums> {
    let total = |value: fn(&StepCounts) -> f64| failures.iter().map(value).sum::<f64>();
    let scale = (total(|it| it.stored) / total(|it| it.total)).min(1.0);
    let rate = |(requests, failures): (&StepCounts, &StepCounts)| Sums {
        count: scale * requests.total,
        values: scale * failures.total,
        squares: 0.0,
        measure: scale * failures.total,
    };
    requests.iter().zip(failures).map(rate).collect()
}

/// Returns the series of requests per second. Steps before the first request have no observations.
/// Later steps without requests keep the last sample rate.
pub(super) fn request_rates(requests: &[StepCounts], steps: Steps) -> Vec<Sums> {
    let mut scale = 0.0;
    Vec::from_iter(requests.iter().map(|step| {
        if step.total > 0.0 {
            scale = stored_fraction(step);
        }
        let values = scale * step.total;
        Sums {
            count: scale * steps.seconds() as f64,
            values,
            squares: 0.0,
            measure: values,
        }
    }))
}

fn stored_fraction(step: &StepCounts) -> f64 {
    if step.total > 0.0 {
        (step.stored / step.total).min(1.0)
    } else {
        0.0
    }
}

pub(super) fn median_seconds(steps: &[StepCounts]) -> f64 {
    let durations = steps.iter().flat_map(|it| &it.durations).copied();
    weighted_quantile(durations.collect(), 0.5).unwrap_or_default()
}
