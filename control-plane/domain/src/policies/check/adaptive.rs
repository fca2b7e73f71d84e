//! Validates adaptive sampling rules.

use takt_control_stored::adaptive_rule::Algorithm;
use takt_control_stored::{AdaptiveRule, MovingAverage};

use super::fields::{
    DAY, MAX_KEYS, MAX_PER_SECOND, SECOND, check_bounds_ordered, check_keys, check_range,
};
use super::{FieldError, PolicyValidationError, PrefixErrorPath as _};
use crate::policies::WHOLE;

pub(super) fn check_adaptive(rule: &AdaptiveRule) -> Result<(), PolicyValidationError> {
    check_keys("keys", &rule.keys)?;
    check_range("max_keys", u64::from(rule.max_keys), 1, MAX_KEYS)?;
    let algorithm = rule.algorithm.as_ref();
    check_algorithm(algorithm.ok_or_else(|| FieldError::Empty.at_path("algorithm"))?)
        .prefix_path("algorithm")
}

fn check_algorithm(algorithm: &Algorithm) -> Result<(), PolicyValidationError> {
    let rate = |path, one_in| check_range(path, one_in, 1, MAX_PER_SECOND);
    let time = |path, nanos| check_range(path, nanos, SECOND / 10, DAY);
    match algorithm {
        Algorithm::Deterministic(to) => rate("one_in", to.one_in),
        Algorithm::Dynamic(to) => {
            rate("one_in", to.one_in)?;
            time("interval_ns", to.interval_ns)
        }
        Algorithm::EmaDynamic(to) => {
            rate("one_in", to.one_in)?;
            check_moving_average(to.average)
        }
        Algorithm::EmaThroughput(to) => {
            rate("per_second", to.spans_per_second)?;
            rate("initial_one_in", to.initial_one_in)?;
            check_moving_average(to.average)
        }
        Algorithm::WindowedThroughput(to) => {
            rate("per_second", to.spans_per_second)?;
            time("update_ns", to.update_ns)?;
            time("lookback_ns", to.lookback_ns)?;
            check_bounds_ordered("lookback_ns", to.update_ns, to.lookback_ns)
        }
        Algorithm::TotalThroughput(to) => {
            rate("per_second", to.spans_per_second)?;
            time("interval_ns", to.interval_ns)
        }
        Algorithm::Percentage(_) => Ok(()),
        Algorithm::Throughput(to) => rate("per_second", to.spans_per_second),
    }
}

fn check_moving_average(average: Option<MovingAverage>) -> Result<(), PolicyValidationError> {
    let average = average.ok_or_else(|| FieldError::Empty.at_path("average"))?;
    check_range("average.interval_ns", average.interval_ns, SECOND / 10, DAY)?;
    let weight = u64::from(average.weight);
    check_range("average.weight", weight, 1, u64::from(WHOLE))?;
    let burst = u64::from(average.burst_thousandths);
    check_range("average.burst_thousandths", burst, 1_000, 1_000_000)?;
    let delay = u64::from(average.burst_delay);
    check_range("average.burst_delay", delay, 0, 1_000)
}
