//! Limits the spans or bytes per second by bottom-k sampling (Ting, "Adaptive Threshold Sampling", SIGMOD 2022).

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};
use takt_policy::sampling::Threshold;

use super::{CandidateTrace, VolumeUnit};

/// Bottom-k sampling is used only if the available budget is at least this many times the size of the largest trace.
///
/// With a smaller budget, bottom-k would never keep an oversized trace, and its sampling weights would vary without
/// limit. All probabilities are then scaled by the same factor instead, which meets the budget only on average.
const MIN_TRACES_FOR_BOTTOM_K: f64 = 4.0;
/// The budget that is always available, as a fraction of one second's budget. The traces of one second can be decided
/// in several batches, and the first batch must not leave the others without any budget.
const MIN_ALLOWANCE_FRACTION: f64 = 1.0 / 16.0;

#[derive(Debug)]
pub(crate) struct RateBudget {
    unit: VolumeUnit,
    per_second: f64,
    /// The maximum volume to keep in one second, using budget that earlier seconds left unspent.
    burst: f64,
}

/// The unspent budget, and the second in which it was last updated.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct BudgetBalance {
    left: f64,
    second: u64,
}

impl RateBudget {
    pub(crate) fn new(unit: VolumeUnit, per_second: f64, burst: Option<u64>) -> Self {
        let burst = burst.map_or(2.0 * per_second, |burst| per_second.max(burst as f64));
        Self {
            unit,
            per_second,
            burst,
        }
    }

    pub(super) fn divide_among_samplers(&self, samplers: u32) -> Self {
        Self {
            unit: self.unit,
            per_second: self.per_second / f64::from(samplers),
            burst: self.burst / f64::from(samplers),
        }
    }

    pub(super) fn apply(
        &self,
        saved: &mut BudgetBalance,
        now: u64,
        candidates: &mut [CandidateTrace<'_>],
    ) {
        let earned = self.per_second * now.abs_diff(saved.second) as f64;
        let allowed =
            (saved.left + earned).clamp(self.per_second * MIN_ALLOWANCE_FRACTION, self.burst);
        let fits = |one: &CandidateTrace<'_>| {
            self.unit.measure(one.trace) * MIN_TRACES_FOR_BOTTOM_K <= allowed
        };
        let spent = if candidates.iter().all(fits) {
            self.sample_bottom_k(allowed, candidates)
        } else {
            let wanted: f64 = candidates
                .iter()
                .map(|one| one.expected_volume(self.unit))
                .sum();
            candidates
                .iter_mut()
                .for_each(|one| one.scale_probability(allowed / wanted));
            wanted.min(allowed)
        };
        *saved = BudgetBalance {
            left: allowed - spent,
            second: now,
        };
    }

    /// Keeps traces in descending order of their randomness value until the volume `allowed` is used up. Returns the
    /// volume kept.
    ///
    /// The threshold is set just above the randomness of the first trace that does not fit. The threshold therefore
    /// does not depend on the randomness of any kept trace, which keeps the sampling weights unbiased.
    fn sample_bottom_k(&self, allowed: f64, candidates: &mut [CandidateTrace<'_>]) -> f64 {
        let kept = candidates
            .iter()
            .filter(|one| one.threshold.keeps_trace(one.trace.randomness.value));
        let mut kept: Vec<_> = kept.map(|one| one.trace).collect();
        kept.sort_by_key(|trace| Reverse(trace.randomness.value));
        let mut spent = 0.0;
        for trace in kept {
            if spent + self.unit.measure(trace) > allowed {
                let above = Threshold::new(trace.randomness.value + 1).unwrap_or(Threshold::NEVER);
                for candidate in candidates {
                    candidate.threshold = candidate.threshold.max(above);
                }
                break;
            }
            spent += self.unit.measure(trace);
        }
        spent
    }
}
