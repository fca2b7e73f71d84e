//! Compares two samples of traces, and attributes the added latency to services.
//!
//! 1. [`profile`] reduces each trace to the time that it spent in each operation, and in each gap between a caller and
//!    a callee.
//! 2. [`request_types`] groups the traces. Traces are compared only within a group, so a changed mix of requests is no
//!    slowdown.
//! 3. [`measure`] tests each *part* of the system: the operations of one service, or the gaps between two services.
//! 4. [`causes`] assigns the parts that changed to services, and ranks the services.
//!
//! `docs/developers/analyses.md` describes the method.

mod causes;
mod measure;
mod outliers;
mod profile;
mod request_types;
mod statistics;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_trace::services::ServiceName;

pub use causes::{CallStats, ExampleTrace, OperationContribution, SlowdownCause, SlowdownKind};
pub use profile::TraceLatencyProfile;
use request_types::RequestTypeTraces;

/// Minimum number of comparable traces in each sample, including outliers. A trace is comparable if its request type
/// occurs in both samples. With fewer, the result is [`LatencyVerdict::InsufficientData`].
const MIN_TRACES: usize = 10;
/// The accepted probability of a false alarm: reporting a change although both samples come from the same traffic.
const FALSE_ALARM_RATE: f64 = 0.01;
/// A change is ignored if it is smaller than this fraction of the duration of the requests that it affects.
const MIN_RELATIVE_CHANGE: f64 = 0.05;
/// The factor by which one request type must slow down to count as a slowdown, however the other types change.
const MIN_TYPE_SLOWDOWN: f64 = 2.0;
/// Maximum number of request types in a result.
const MAX_REQUEST_TYPES: usize = 10;

/// One value for the baseline sample of traces, and one for the current sample.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct BaselineAndCurrent<T> {
    pub baseline: T,
    pub current: T,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ComparisonSide {
    Baseline,
    Current,
}

impl<T> BaselineAndCurrent<T> {
    fn sides(&self) -> [(ComparisonSide, &T); 2] {
        [
            (ComparisonSide::Baseline, &self.baseline),
            (ComparisonSide::Current, &self.current),
        ]
    }

    fn side(&self, side: ComparisonSide) -> &T {
        match side {
            ComparisonSide::Baseline => &self.baseline,
            ComparisonSide::Current => &self.current,
        }
    }

    fn side_mut(&mut self, side: ComparisonSide) -> &mut T {
        match side {
            ComparisonSide::Baseline => &mut self.baseline,
            ComparisonSide::Current => &mut self.current,
        }
    }

    fn map<'a, U>(&'a self, convert: impl Fn(&'a T) -> U) -> BaselineAndCurrent<U> {
        BaselineAndCurrent {
            baseline: convert(&self.baseline),
            current: convert(&self.current),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum LatencyVerdict {
    Slower,
    Faster,
    Unchanged,
    /// Requests are not slower, but more of them have failures. Failed requests often end early, so their times mislead.
    MoreErrors,
    InsufficientData,
}

/// The result of comparing the latency of two samples of traces. Times are weighted means per request, unless their
/// names say otherwise.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LatencySampleComparison<'a> {
    pub verdict: LatencyVerdict,
    #[serde(flatten)]
    pub samples: BaselineAndCurrent<TraceSampleSummary>,
    /// The change in mean duration from the baseline to the current sample, comparing only requests of the same type.
    pub added_nanos: f64,
    /// The rest of the change in mean duration, which comes from a different mix of request types.
    pub mix_nanos: f64,
    /// The services that caused the slowdown, the most likely first. Empty unless the verdict is
    /// [`LatencyVerdict::Slower`].
    #[serde(borrow)]
    pub causes: Vec<SlowdownCause<'a>>,
    /// The request types that take the most time in either sample.
    #[serde(borrow)]
    pub request_types: Vec<RequestTypeSummary<'a>>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TraceSampleSummary {
    pub sampled_traces: usize,
    /// The number of sampled traces that were left out as outliers. They count towards `sampled_traces`, but not
    /// towards the fields below.
    pub outlier_traces: usize,
    /// The number of sampled traces that were compared. A trace is compared if its request type occurs in both samples
    /// and it was not left out as an outlier.
    pub compared_traces: usize,
    /// The number of requests that the sample represents.
    pub estimated_traces: f64,
    /// The fraction of the requests that have a failed span.
    pub failed_fraction: f64,
    pub mean_nanos: f64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestTypeSummary<'a> {
    #[serde(borrow, flatten)]
    pub service: ServiceName<'a>,
    /// The name of the root span. Absent for the request type that collects a service's rare root names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<&'a str>,
    /// The first operation that the request calls in another service, if the root's name does not identify the type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_call: Option<&'a str>,
    #[serde(flatten)]
    pub traffic: BaselineAndCurrent<RequestTypeTraffic>,
}

/// The fraction of a sample's requests that have one request type, and their mean duration.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestTypeTraffic {
    pub fraction: f64,
    pub mean_nanos: f64,
}

/// Tests whether the `current` traces are slower than the `baseline` traces, and if so, which services are responsible.
/// Every trace must have a positive weight.
#[must_use]
pub fn compare<'a>(
    baseline: &'a [TraceLatencyProfile],
    current: &'a [TraceLatencyProfile],
) -> LatencySampleComparison<'a> {
    let traces = BaselineAndCurrent { baseline, current };
    let (mut types, sampled) = (
        request_types::group_by_request_type(traces),
        traces.map(|it| it.len()),
    );
    let mut of_all = compare_request_types(&types, sampled, MIN_TRACES);
    if of_all.verdict == LatencyVerdict::InsufficientData
        || (of_all.verdict == LatencyVerdict::Slower && of_all.added_nanos >= 0.0)
    {
        return of_all;
    }
    let comparable = Vec::from_iter(types.iter().filter(|it| it.is_in_both_samples()));
    let of_slower_types = causes_in_slower_types(&comparable, &of_all.samples.current);
    let failures = measure::test_failure_change(&comparable);
    // One timeout can raise the baseline's mean enough to hide that all other requests became slower.
    for rule in outliers::OutlierRule::IN_ORDER {
        if of_all.verdict == LatencyVerdict::Unchanged && rule.remove_outliers(&mut types) {
            // The samples were large enough with their outliers, and the tests allow for the smaller size.
            let of_typical = compare_request_types(&types, sampled, 1);
            if of_typical.verdict == LatencyVerdict::Slower {
                return of_typical;
            }
        }
    }
    let has_more_errors =
        failures.p_value <= FALSE_ALARM_RATE && failures.difference >= MIN_RELATIVE_CHANGE;
    if has_more_errors && of_slower_types.is_empty() {
        // Handling the errors can add a little time, although requests fail early.
        (of_all.verdict, of_all.causes) = (LatencyVerdict::MoreErrors, Vec::new());
    } else if !of_slower_types.is_empty() && of_all.verdict != LatencyVerdict::Slower {
        (of_all.verdict, of_all.causes) = (LatencyVerdict::Slower, of_slower_types);
    }
    of_all
}

/// Returns the causes for the request types that became much slower, which other types can hide or cancel out.
fn causes_in_slower_types<'a>(
    types: &[&RequestTypeTraces<'a>],
    current: &TraceSampleSummary,
) -> Vec<SlowdownCause<'a>> {
    let slower = Vec::from_iter(types.iter().copied().filter(|it| {
        let change = measure::test_request_duration_change(&[it]);
        it.traces.baseline.len().min(it.traces.current.len()) >= MIN_TRACES / 2
            && change.difference >= MIN_TYPE_SLOWDOWN.ln()
            && change.p_value <= FALSE_ALARM_RATE / types.len() as f64
    }));
    determine_verdict(&slower, current, added_per_request(&slower, current)).1
}

/// Returns the change of the mean duration within `types`, averaged over all current requests.
fn added_per_request(types: &[&RequestTypeTraces<'_>], current: &TraceSampleSummary) -> f64 {
    let added_by_type = types.iter().map(|it| {
        let mean = it.traces.map(|traces| mean_duration(traces));
        total_weight(&it.traces.current) * (mean.current - mean.baseline)
    });
    ratio(added_by_type.sum(), current.estimated_traces)
}

fn compare_request_types<'a>(
    all_types: &[RequestTypeTraces<'a>],
    sampled: BaselineAndCurrent<usize>,
    min_traces: usize,
) -> LatencySampleComparison<'a> {
    let types: Vec<&RequestTypeTraces<'_>> = all_types
        .iter()
        .filter(|it| it.is_in_both_samples())
        .collect();
    let samples = BaselineAndCurrent {
        baseline: summarize(all_types, ComparisonSide::Baseline, sampled.baseline),
        current: summarize(all_types, ComparisonSide::Current, sampled.current),
    };
    let added_nanos = added_per_request(&types, &samples.current);
    let compared = samples.map(|it| it.compared_traces);
    let (verdict, causes) = if compared.baseline.min(compared.current) < min_traces {
        (LatencyVerdict::InsufficientData, Vec::new())
    } else {
        determine_verdict(&types, &samples.current, added_nanos)
    };
    let change = samples.current.mean_nanos - samples.baseline.mean_nanos;
    let has_both = sampled.baseline > 0 && sampled.current > 0;
    LatencySampleComparison {
        verdict,
        added_nanos,
        mix_nanos: if has_both { change - added_nanos } else { 0.0 },
        causes,
        request_types: summarize_request_types(all_types, &samples),
        samples,
    }
}

fn determine_verdict<'a>(
    types: &[&RequestTypeTraces<'a>],
    current: &TraceSampleSummary,
    added_nanos: f64,
) -> (LatencyVerdict, Vec<SlowdownCause<'a>>) {
    let parts = measure::measure_services_and_edges(types, current.estimated_traces);
    // Bonferroni's correction, for two tests of each part and two of the whole duration.
    let max_p_value = FALSE_ALARM_RATE / (2 * parts.len() + 2) as f64;
    let duration = measure::test_request_duration_change(types);
    let is_large = added_nanos.abs() >= MIN_RELATIVE_CHANGE * (current.mean_nanos - added_nanos);
    let is_slower = is_large && added_nanos > 0.0 && duration.p_value <= max_p_value;
    let is_faster = is_large && added_nanos < 0.0 && 1.0 - duration.p_value <= max_p_value;

    let mut causes = causes::rank_causes(&parts, current.estimated_traces);
    // If requests are slower as a whole, a service also matters if it has a noticeable share in that.
    causes.retain(|cause| {
        let has_share = is_slower && cause.added_nanos >= MIN_RELATIVE_CHANGE * added_nanos;
        cause.p_value <= max_p_value && (cause.relative_change >= MIN_RELATIVE_CHANGE || has_share)
    });
    let verdict = if is_slower || !causes.is_empty() {
        LatencyVerdict::Slower
    } else if is_faster {
        LatencyVerdict::Faster
    } else {
        LatencyVerdict::Unchanged
    };
    (verdict, causes)
}

fn summarize(
    types: &[RequestTypeTraces<'_>],
    side: ComparisonSide,
    sampled_traces: usize,
) -> TraceSampleSummary {
    let traces = Vec::from_iter(types.iter().flat_map(|it| it.traces.side(side)).copied());
    let compared = types.iter().filter(|it| it.is_in_both_samples());
    let failed = traces.iter().filter(|it| it.has_failure);
    TraceSampleSummary {
        failed_fraction: ratio(failed.map(|it| it.weight).sum(), total_weight(&traces)),
        sampled_traces,
        outlier_traces: sampled_traces - traces.len(),
        compared_traces: compared.map(|it| it.traces.side(side).len()).sum(),
        estimated_traces: total_weight(&traces),
        mean_nanos: mean_duration(&traces),
    }
}

fn summarize_request_types<'a>(
    types: &[RequestTypeTraces<'a>],
    samples: &BaselineAndCurrent<TraceSampleSummary>,
) -> Vec<RequestTypeSummary<'a>> {
    let traffic =
        |traces: &[&TraceLatencyProfile], sample: &TraceSampleSummary| RequestTypeTraffic {
            fraction: ratio(total_weight(traces), sample.estimated_traces),
            mean_nanos: mean_duration(traces),
        };
    let mut summaries: Vec<_> = (types.iter())
        .map(|it| RequestTypeSummary {
            service: it.key.service,
            name: it.key.name,
            first_call: it.key.first_call.map(|call| call.name.as_str()),
            traffic: BaselineAndCurrent {
                baseline: traffic(&it.traces.baseline, &samples.baseline),
                current: traffic(&it.traces.current, &samples.current),
            },
        })
        .collect();
    let time = |summary: &RequestTypeSummary<'_>| {
        let time = summary.traffic.map(|it| it.fraction * it.mean_nanos);
        time.baseline.max(time.current)
    };
    summaries.sort_by(|a, b| time(b).total_cmp(&time(a)));
    summaries.truncate(MAX_REQUEST_TYPES);
    summaries
}

fn total_weight(traces: &[&TraceLatencyProfile]) -> f64 {
    traces.iter().fold(0.0, |sum, trace| sum + trace.weight)
}

fn mean_duration(traces: &[&TraceLatencyProfile]) -> f64 {
    let durations = traces.iter().map(|trace| trace.weight * trace.duration);
    ratio(durations.sum(), total_weight(traces))
}

/// Returns `sum / count`, or zero if `count` is not positive.
fn ratio(sum: f64, count: f64) -> f64 {
    if count > 0.0 && sum != 0.0 {
        sum / count
    } else {
        0.0
    }
}
