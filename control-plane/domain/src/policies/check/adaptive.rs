//! Validates adaptive sampling rules.

use takt_stored::adaptive_rule::Algorithm;
use takt_stored::{AdaptiveRule, MovingAverage};

use super::fields::{DAY, MAX_KEYS, MAX_PER_SECOND, SECOND, keys, ordered, within};
use super::{Fault, Within as _, Wrong};
use crate::policies::WHOLE;

pub(super) fn adaptive(rule: &AdaptiveRule) -> Result<(), Wrong> {
    keys("keys", &rule.keys)?;
    within("max_keys", u64::from(rule.max_keys), 1, MAX_KEYS)?;
    let algorithm = rule.algorithm.as_ref();
    check(algorithm.ok_or_else(|| Fault::Empty.at("algorithm"))?).within("algorithm")
}

fn check(algorithm: &Algorithm) -> Result<(), Wrong> {
    let rate = |path, one_in| within(path, one_in, 1, MAX_PER_SECOND);
    let time = |path, nanos| within(path, nanos, SECOND / 10, DAY);
    match algorithm {
        Algorithm::Deterministic(to) => rate("one_in", to.one_in),
        Algorithm::Dynamic(to) => {
            rate("one_in", to.one_in)?;
            time("interval_ns", to.interval_ns)
        }
        Algorithm::EmaDynamic(to) => {
            rate("one_in", to.one_in)?;
            average(to.average)
        }
        Algorithm::EmaThroughput(to) => {
            rate("per_second", to.spans_per_second)?;
            rate("initial_one_in", to.initial_one_in)?;
            average(to.average)
        }
        Algorithm::WindowedThroughput(to) => {
            rate("per_second", to.spans_per_second)?;
            time("update_ns", to.update_ns)?;
            time("lookback_ns", to.lookback_ns)?;
            ordered("lookback_ns", to.update_ns, to.lookback_ns)
        }
        Algorithm::TotalThroughput(to) => {
            rate("per_second", to.spans_per_second)?;
            time("interval_ns", to.interval_ns)
        }
        Algorithm::Percentage(_) => Ok(()),
        Algorithm::Throughput(to) => rate("per_second", to.spans_per_second),
    }
}

fn average(average: Option<MovingAverage>) -> Result<(), Wrong> {
    let average = average.ok_or_else(|| Fault::Empty.at("average"))?;
    within("average.interval_ns", average.interval_ns, SECOND / 10, DAY)?;
    let weight = u64::from(average.weight);
    within("average.weight", weight, 1, u64::from(WHOLE))?;
    let burst = u64::from(average.burst_thousandths);
    within("average.burst_thousandths", burst, 1_000, 1_000_000)?;
    let delay = u64::from(average.burst_delay);
    within("average.burst_delay", delay, 0, 1_000)
}
