//! Decides which services have a problem, and which callee causes it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_query::scan::ServiceMapNodeId;
use takt_trace::rollup::tally;

use super::stats::{PeriodTotals, RequestStats};

/// Minimum fraction of failed requests for a service to count as failing. At least [`MIN_ERRORS`] requests must fail.
const MIN_FAILING_RATIO: f64 = 0.02;
const MIN_ERRORS: f64 = 3.0;
/// Error ratio at which a service counts as failing even if the ratio has not grown since the previous period.
const ALWAYS_FAILING_RATIO: f64 = 0.2;
/// Factor by which an error ratio below [`ALWAYS_FAILING_RATIO`] must exceed that of the previous period for the
/// service to count as failing. The increase must also be at least [`MIN_DEVIATIONS`] standard deviations.
const MIN_ERROR_GROWTH: f64 = 1.5;
const MIN_DEVIATIONS: f64 = 2.0;
/// Minimum fraction of a service's failed requests that must contain a failed call to a callee, for that callee to be
/// blamed.
pub(super) const EXPLAINED_RATIO: f64 = 0.5;
/// A callee is blamed only if failed calls to it are at least this many times as common in the service's failed
/// requests as in the service's successful requests.
const MIN_CONTRAST: f64 = 2.0;
/// Minimum number of requests in a period for a meaningful comparison between the current and the previous period.
const MIN_REQUESTS: f64 = 50.0;

/// A kind of problem that the report can show for a service. Problems are listed in the order of the variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ServiceProblem {
    Failing,
    /// Calls to the service fail for the caller, but the service reports no failure for those calls.
    Unreachable,
    Slower,
    Silent,
}

/// The number of failed requests or calls, and their total number.
#[derive(Debug, Clone, Copy, Default)]
struct FailureCounts {
    failed: f64,
    total: f64,
}

impl FailureCounts {
    fn ratio(self) -> f64 {
        if self.total > 0.0 {
            self.failed / self.total
        } else {
            0.0
        }
    }

    /// Returns whether these failures should be reported as a problem. Beyond a minimum count and ratio, the ratio must
    /// be very high or clearly higher than in the previous period `before`, unless `before` has too few requests.
    fn is_alarming(self, before: Self) -> bool {
        let total = self.total + before.total;
        let pooled = (self.failed + before.failed) / total;
        let deviation = (pooled * (1.0 - pooled) * total / (self.total * before.total)).sqrt();
        let has_grown = self.ratio() >= MIN_ERROR_GROWTH * before.ratio()
            && self.ratio() - before.ratio() >= MIN_DEVIATIONS * deviation;
        self.failed >= MIN_ERRORS
            && self.ratio() >= MIN_FAILING_RATIO
            && (self.ratio() >= ALWAYS_FAILING_RATIO || before.total < MIN_REQUESTS || has_grown)
    }
}

/// The problems that were detected in one service, and the callee that may have caused them.
pub(super) struct ServiceHealth<'a> {
    pub(super) problems: Vec<ServiceProblem>,
    pub(super) failing_callee: Option<ServiceMapNodeId<'a>>,
    /// The fraction of requests or incoming calls that fail. `None` unless the service is failing or unreachable.
    pub(super) failure_ratio: Option<f64>,
}

impl<'a> ServiceHealth<'a> {
    /// Detects a service's problems from the statistics of its own `requests`, of the `incoming` calls from each
    /// caller, and of its `outgoing` calls to each callee.
    pub(super) fn new(
        requests: &RequestStats,
        incoming: &[&RequestStats],
        outgoing: &[(ServiceMapNodeId<'a>, &RequestStats)],
    ) -> Self {
        let [errors, _] = failed_requests(requests);
        let [unanswered, unanswered_before] = [0, 1].map(|period| {
            let calls = || incoming.iter().map(move |it| it.totals()[period]);
            FailureCounts {
                failed: calls().map(|it| it.tallies[tally::UNANSWERED]).sum(),
                total: calls().map(|it| it.requests).sum(),
            }
        });
        let is_failing = is_failing(requests);
        let is_unreachable = unanswered.is_alarming(unanswered_before);

        let comparable = |it: Option<PeriodTotals>| it.filter(|it| it.requests >= MIN_REQUESTS);
        let (current, previous) = (requests.current, comparable(requests.previous));
        let checks = [
            (ServiceProblem::Failing, is_failing),
            (ServiceProblem::Unreachable, is_unreachable),
            (
                ServiceProblem::Slower,
                comparable(current).and(previous).is_some() && requests.is_delayed,
            ),
            (
                ServiceProblem::Silent,
                current.is_none() && previous.is_some(),
            ),
        ];
        let problems = checks.into_iter().filter(|(_, applies)| *applies);
        let ratios = [
            is_failing.then_some(errors),
            is_unreachable.then_some(unanswered),
        ];
        Self {
            problems: problems.map(|(problem, _)| problem).collect(),
            failing_callee: failing_callee(requests, outgoing).filter(|_| is_failing),
            failure_ratio: ratios
                .into_iter()
                .flatten()
                .map(FailureCounts::ratio)
                .reduce(f64::max),
        }
    }
}

/// Returns the failed requests of the current and of the previous period.
fn failed_requests(requests: &RequestStats) -> [FailureCounts; 2] {
    requests.totals().map(|it| FailureCounts {
        failed: it.errors,
        total: it.requests,
    })
}

pub(super) fn is_failing(requests: &RequestStats) -> bool {
    let [errors, errors_before] = failed_requests(requests);
    errors.is_alarming(errors_before)
}

/// Returns the callee that best explains a service's errors. Calls to that callee fail in at least half of the
/// service's failed requests, and much less often in its successful requests.
fn failing_callee<'a>(
    requests: &RequestStats,
    outgoing: &[(ServiceMapNodeId<'a>, &RequestStats)],
) -> Option<ServiceMapNodeId<'a>> {
    let [now, before] = requests.totals();
    let candidates = outgoing.iter().filter_map(|(callee, calls)| {
        let [tallies, tallies_before] = calls.totals().map(|it| it.tallies);
        let explained = FailureCounts {
            failed: tallies[tally::FAILED_REQUESTS],
            total: now.errors,
        };
        let tolerated = FailureCounts {
            failed: tallies[tally::TOLERATING_REQUESTS]
                + tallies_before[tally::TOLERATING_REQUESTS],
            total: now.requests - now.errors + before.requests - before.errors,
        };
        let (explained, tolerated) = (explained.ratio(), tolerated.ratio());
        (explained >= EXPLAINED_RATIO.max(MIN_CONTRAST * tolerated))
            .then_some((*callee, explained - tolerated))
    });
    candidates
        .max_by(|a, b| a.1.total_cmp(&b.1))
        .map(|(callee, _)| callee)
}
