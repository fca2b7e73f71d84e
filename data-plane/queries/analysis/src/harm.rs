//! Decides whether a change has failed or delayed enough requests to page someone (ADR 115).
//!
//! Harm is measured as *outage time*: the length of a complete outage that would affect as many
//! requests. The same limit therefore suits a busy endpoint and a rare job.

use std::iter::Sum;
use std::ops::Range;

use serde::{Deserialize, Serialize};

/// Fewer requests than this are never an incident.
const MIN_HARMED_REQUESTS: f64 = 3.0;
/// Fewer stored requests can be delayed by chance, and sample weights would multiply them.
const MIN_STORED_DELAYS: f64 = 4.0;

/// Requests, calls or messages, and the part of them that failed or was delayed.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Outcomes {
    pub(crate) total: f64,
    pub(crate) bad: f64,
    /// `total` without sample weights.
    pub(crate) stored: f64,
}

impl Outcomes {
    pub(crate) fn bad_fraction(self) -> f64 {
        if self.total > 0.0 {
            self.bad / self.total
        } else {
            0.0
        }
    }

    /// Returns the number of bad outcomes beyond the fraction `usual`.
    pub(crate) fn excess(self, usual: f64) -> f64 {
        self.bad - usual * self.total
    }
}

impl Sum for Outcomes {
    fn sum<I: Iterator<Item = Self>>(outcomes: I) -> Self {
        outcomes.fold(Self::default(), |sum, it| Self {
            total: sum.total + it.total,
            bad: sum.bad + it.bad,
            stored: sum.stored + it.stored,
        })
    }
}

/// The conditions under which bad outcomes are an incident.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HarmLimit {
    /// The factor by which the fraction of bad outcomes must grow.
    min_growth: f64,
    /// The amount that this fraction must gain.
    min_added_fraction: f64,
    min_outage_seconds: f64,
    min_stored: f64,
}

pub(crate) const FAILURES: HarmLimit = HarmLimit {
    min_growth: 2.0,
    min_added_fraction: 0.01,
    min_outage_seconds: 20.0,
    min_stored: 0.0,
};

/// Some rejections are normal, such as those of expired sessions.
pub(crate) const REJECTIONS: HarmLimit = HarmLimit {
    min_added_fraction: 0.1,
    min_outage_seconds: 30.0,
    ..FAILURES
};

/// A duration above which a request counts as delayed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Delay {
    /// The factor by which a delayed request exceeds the usual duration.
    factor: f64,
    /// The time that it also adds to that duration.
    added_seconds: f64,
    pub(crate) limit: HarmLimit,
}

/// A delay that matters only if many requests have it.
pub(crate) const NOTICEABLE_DELAY: Delay = Delay {
    factor: 2.5,
    added_seconds: 0.1,
    limit: HarmLimit {
        min_growth: 2.0,
        min_added_fraction: 0.25,
        min_outage_seconds: 45.0,
        min_stored: MIN_STORED_DELAYS,
    },
};

/// A delay that matters even if few requests have it.
pub(crate) const SEVERE_DELAY: Delay = Delay {
    factor: 4.0,
    added_seconds: 0.25,
    limit: HarmLimit {
        min_growth: 4.0,
        min_added_fraction: 0.015,
        min_outage_seconds: 25.0,
        min_stored: MIN_STORED_DELAYS,
    },
};

/// Nobody waits for a message, so only a long wait in a queue is a delay.
pub(crate) const QUEUE_DELAY: Delay = Delay {
    added_seconds: 10.0,
    ..SEVERE_DELAY
};

impl Delay {
    pub(crate) fn threshold(self, usual_seconds: f64) -> f64 {
        (self.factor * usual_seconds).max(usual_seconds + self.added_seconds)
    }
}

/// The level up to which a time series counts as healthy. It follows from a baseline.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Tolerance {
    /// At most this fraction fails.
    Failures { fraction: f64 },
    /// At most `fraction` takes longer than `seconds`.
    Delays { fraction: f64, seconds: f64 },
    /// At least this many requests arrive each second.
    Traffic { rate: f64 },
}

/// The harm of one change.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Harm {
    /// The number of requests that failed or were delayed, beyond the usual ones.
    pub(crate) requests: f64,
    /// Whether the change is an incident, and not a minor change.
    pub(crate) is_serious: bool,
    /// The level that a serious change exceeds.
    pub(crate) tolerance: Option<Tolerance>,
}

impl Harm {
    pub(crate) fn max(self, other: Self) -> Self {
        Self {
            requests: self.requests.max(other.requests),
            ..if self.is_serious { self } else { other }
        }
    }
}

/// The healthy period that a change is compared with.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Baseline {
    pub(crate) outcomes: Outcomes,
    pub(crate) seconds: f64,
}

impl HarmLimit {
    /// Returns the highest fraction of bad outcomes that does no harm.
    pub(crate) fn tolerated_fraction(self, baseline: Baseline) -> f64 {
        let usual = baseline.outcomes.bad_fraction();
        grown_fraction(usual, self.min_growth).max(usual + self.min_added_fraction)
    }

    /// Assesses the steps of a change. It is serious if its worst consecutive steps are.
    pub(crate) fn assess(self, baseline: Baseline, steps: &[Outcomes], step_seconds: f64) -> Harm {
        let usual = baseline.outcomes.bad_fraction();
        let worst_steps = &steps[worst_run(steps, self.tolerated_fraction(baseline))];
        let worst: Outcomes = worst_steps.iter().copied().sum();
        let all: Outcomes = steps.iter().copied().sum();

        // Sampling can leave a step with only its failures, so assume at least the usual traffic.
        let usual_rate = baseline.outcomes.total / baseline.seconds.max(step_seconds);
        let rate = usual_rate.max(worst.total / (worst_steps.len() as f64 * step_seconds));
        let harmed = worst.excess(usual);
        Harm {
            requests: all.excess(usual).max(0.0),
            is_serious: harmed >= MIN_HARMED_REQUESTS
                && harmed * worst.stored / worst.total >= self.min_stored
                && harmed / rate >= self.min_outage_seconds,
            tolerance: None,
        }
    }
}

/// Returns the fraction of bad outcomes that is worse than `usual` by `factor`. A high fraction
/// cannot grow that much, so it is enough that the good outcomes fall by that factor.
pub(crate) fn grown_fraction(usual: f64, factor: f64) -> f64 {
    (factor * usual).min(1.0 - (1.0 - usual) / factor)
}

/// Returns the consecutive steps with the most bad outcomes beyond the fraction `tolerated`.
fn worst_run(steps: &[Outcomes], tolerated: f64) -> Range<usize> {
    let mut worst = 0..0;
    let mut worst_excess = 0.0;
    let mut start = 0;
    let mut excess = 0.0;
    for (at, step) in steps.iter().enumerate() {
        if excess <= 0.0 {
            start = at;
            excess = 0.0;
        }
        excess += step.excess(tolerated);
        if excess > worst_excess {
            worst = start..at + 1;
            worst_excess = excess;
        }
    }
    worst
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Assesses minutes with these fractions of failures, after an hour in which 0.1 % failed.
    fn failures(per_minute: f64, fractions: &[f64]) -> Harm {
        let outcomes = |total: f64, fraction: f64| Outcomes {
            total,
            bad: total * fraction,
            stored: total,
        };
        let baseline = Baseline {
            outcomes: outcomes(60.0 * per_minute, 0.001),
            seconds: 3600.0,
        };
        let steps = Vec::from_iter(fractions.iter().map(|it| outcomes(per_minute, *it)));
        FAILURES.assess(baseline, &steps, 60.0)
    }

    #[test]
    fn a_brief_fault_is_minor_at_any_rate_and_a_lasting_one_is_serious() {
        for per_minute in [30.0, 30_000.0] {
            assert!(!failures(per_minute, &[0.05, 0.05]).is_serious);
            assert!(failures(per_minute, &[0.05; 8]).is_serious);
            assert!(failures(per_minute, &[0.25, 0.25]).is_serious);
            assert!(!failures(per_minute, &[0.008; 100]).is_serious);
        }
    }

    #[test]
    fn a_long_mild_period_does_not_hide_a_severe_one() {
        let fractions = [vec![0.004; 200], vec![0.5]].concat();
        let harm = failures(1000.0, &fractions);
        assert!(harm.is_serious);
        assert_eq!(harm.requests.round(), 1099.0);
    }

    #[test]
    fn a_rare_job_must_fail_several_times() {
        assert!(!failures(1.0, &[1.0, 1.0]).is_serious);
        assert!(failures(1.0, &[1.0; 4]).is_serious);
    }
}
