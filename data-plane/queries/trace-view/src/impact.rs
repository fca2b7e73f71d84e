//! Ranks causes by their harm to requests, for the latency comparison and for incidents (ADR 115).
//!
//! A cause has a *severity* in each request that it affects. Its *impact* is the part of the summed
//! severities that is new, so a busy service that drifts ranks below a rare one that has broken.

/// The severity of a failure. No delay is more severe.
pub const FAILURE_SEVERITY: f64 = 1.0;

/// Returns the fraction of a request's duration that a delay has added. Both times have the same
/// unit. The result is negative for a request that has become faster.
#[must_use]
pub fn delay_severity(added: f64, request_duration: f64) -> f64 {
    (added / request_duration).clamp(-FAILURE_SEVERITY, FAILURE_SEVERITY)
}

/// The harm that a cause does to one sampled trace.
#[derive(Debug, Clone, Copy)]
pub struct Effect {
    /// The number of requests that the trace represents.
    pub weight: f64,
    pub severity: f64,
}

/// Returns the impact of a cause, in failed requests. `growth` is the factor by which its time, or
/// the rate of its unusual measurements, exceeds the baseline.
#[must_use]
pub fn impact(effects: impl IntoIterator<Item = Effect>, growth: f64) -> f64 {
    let harm: f64 = effects.into_iter().map(|it| it.weight * it.severity).sum();
    harm.max(0.0) * (1.0 - growth.recip()).max(0.0)
}

/// Orders causes by descending impact. Equal ones keep their order.
pub fn rank<T>(causes: &mut [T], impact: impl Fn(&T) -> f64) {
    causes.sort_by(|a, b| impact(b).total_cmp(&impact(a)));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delayed(requests: f64, added: f64, growth: f64) -> f64 {
        let effect = Effect {
            weight: requests,
            severity: delay_severity(added, 100.0),
        };
        impact([effect], growth)
    }

    #[test]
    fn a_broken_service_ranks_above_one_that_drifts_and_adds_more_time() {
        let mut causes = [
            ("drifts", delayed(1000.0, 10.0, 1.2)),
            ("faster", delayed(1000.0, -10.0, 0.5)),
            ("broken", delayed(50.0, 80.0, 20.0)),
        ];
        rank(&mut causes, |it| it.1);
        assert_eq!(causes.map(|it| it.0), ["broken", "drifts", "faster"]);
    }

    #[test]
    fn no_delay_is_worse_than_a_failure() {
        assert!(delayed(1.0, 5000.0, 1000.0) <= FAILURE_SEVERITY);
    }
}
