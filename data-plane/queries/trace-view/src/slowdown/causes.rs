//! Attributes each measured slowdown to a service, and ranks the services. A slowdown is measured in a *part*: the
//! operations of one service, or the *gaps* (such as network time) between one caller and one callee.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_trace::services::ServiceName;

use super::measure::{LatencyTestResults, OperationLatencyChange, TraceExcessTime};
use super::profile::{CallTimes, ServiceOrEdge};
use super::statistics::MeanDifferenceTest;
use super::{BaselineAndCurrent, ratio};
use crate::impact::{self, Effect, delay_severity};

/// Maximum p-value at which a statistical test counts as evidence against a service. The service is reported only if at
/// least one of its tests also has a much lower p-value.
const MAX_SUPPORTING_P_VALUE: f64 = 0.05;
/// Decides whether the caller or the callee is blamed when the time between them (the gap) grows. The caller is blamed
/// if it slowed down elsewhere more than the callee did, by at least this fraction of the gap's slowdown.
const CALLER_BLAME: f64 = 1.0 / 3.0;
/// Two gaps grew alike if one gained at most this many times the nanoseconds of the other.
const MAX_GAP_RATIO: f64 = 3.0;
const MAX_CONTRIBUTIONS: usize = 8;
/// Contributions below this fraction of a service's added time are not listed.
const MIN_CONTRIBUTION: f64 = 0.01;
const MAX_EXAMPLES: usize = 3;

/// A service that makes requests slower.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SlowdownCause<'a> {
    #[serde(borrow, flatten)]
    pub service: ServiceName<'a>,
    /// The time that the service adds to the critical path, averaged over all requests.
    pub added_nanos: f64,
    /// The fraction of requests that use the slower parts of the service.
    pub affected_fraction: f64,
    /// The added time as a fraction of the duration of the affected requests.
    pub relative_change: f64,
    /// The typical factor by which the time in the slower parts grew.
    pub slowdown_factor: f64,
    #[serde(skip)]
    impact: f64,
    /// The lowest p-value of the service's tests, without correction for the number of tests.
    pub p_value: f64,
    /// The numbers of sampled traces that use the slower parts.
    pub traces: BaselineAndCurrent<usize>,
    /// The operations that add time, the largest addition first.
    #[serde(borrow)]
    pub contributions: Vec<OperationContribution<'a>>,
    /// Current traces that show the slowdown.
    pub examples: Vec<ExampleTrace>,
    /// A typical baseline trace with the same root operation as the first example.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub baseline_example: Option<ExampleTrace>,
}

/// The latency that one operation adds, either in its own spans or in the time between a caller and the operation.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OperationContribution<'a> {
    #[serde(borrow, flatten)]
    pub service: ServiceName<'a>,
    pub name: &'a str,
    /// Present if the time is in the gap between this caller and the operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub caller: Option<&'a str>,
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub caller_namespace: &'a str,
    pub change: SlowdownKind,
    pub added_nanos: f64,
    #[serde(flatten)]
    pub usage: BaselineAndCurrent<CallStats>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum SlowdownKind {
    SlowerCalls,
    /// The calls take as long as before, but more of their time is on the critical path.
    LessConcurrency,
    MoreCalls,
    NewCalls,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CallStats {
    pub calls_per_request: f64,
    pub self_nanos_per_call: f64,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExampleTrace {
    pub trace_id: String,
    pub duration_nanos: f64,
}

/// A statistical test result that shows added latency in one service, or between one caller and one callee.
struct SlowdownFinding<'m, 'a> {
    measured: &'m LatencyTestResults<'a>,
    change: SlowdownKind,
    shift: MeanDifferenceTest,
}

impl<'a> SlowdownFinding<'_, 'a> {
    fn nanos_added_by(&self, operation: &OperationLatencyChange) -> f64 {
        let BaselineAndCurrent { baseline, current } = operation.times;
        match self.change {
            SlowdownKind::SlowerCalls | SlowdownKind::LessConcurrency => {
                current.critical_nanos - operation.expected_nanos
            }
            // If the calls also became faster, they add less than the baseline's time per call predicts.
            SlowdownKind::MoreCalls | SlowdownKind::NewCalls => {
                operation.expected_nanos.min(current.critical_nanos) - baseline.critical_nanos
            }
        }
    }

    fn added_nanos(&self) -> f64 {
        let operations = self.measured.operations.values();
        operations
            .map(|operation| self.nanos_added_by(operation))
            .sum()
    }

    fn contributions(&self) -> impl Iterator<Item = OperationContribution<'a>> {
        let ServiceOrEdge { service, caller } = self.measured.part;
        let operations = self.measured.operations.iter();
        operations.map(move |(&name, operation)| OperationContribution {
            service,
            name,
            caller: caller.map(|it| it.name),
            caller_namespace: caller.map_or("", |it| it.namespace),
            change: match operation.times.baseline.calls > 0.0 {
                true => self.change,
                false => SlowdownKind::NewCalls,
            },
            added_nanos: self.nanos_added_by(operation),
            usage: operation.times.map(|times| CallStats {
                calls_per_request: times.calls,
                self_nanos_per_call: ratio(times.self_nanos, times.calls),
            }),
        })
    }
}

/// Returns the services with any evidence of a slowdown, the most likely cause first. `requests` is the number of
/// requests that the current sample represents.
pub(super) fn rank_causes<'a>(
    parts: &[LatencyTestResults<'a>],
    requests: f64,
) -> Vec<SlowdownCause<'a>> {
    let mut by_service = BTreeMap::<_, Vec<SlowdownFinding<'_, 'a>>>::new();
    for finding in parts.iter().flat_map(slowdown_findings) {
        let service = responsible_service(&finding, parts);
        by_service.entry(service).or_default().push(finding);
    }
    let mut causes: Vec<SlowdownCause<'a>> = (by_service.into_iter())
        .map(|(service, findings)| build_cause(service, &findings, requests))
        .collect();
    impact::rank(&mut causes, |it| it.impact);
    causes
}

fn slowdown_findings<'m, 'a>(
    measured: &'m LatencyTestResults<'a>,
) -> impl Iterator<Item = SlowdownFinding<'m, 'a>> {
    let has_grown = |shift: MeanDifferenceTest| shift.p_value <= MAX_SUPPORTING_P_VALUE;
    // A part also enters the critical path when a concurrent call becomes faster. That is no slowdown.
    let per_call = if has_grown(measured.self_time) {
        Some(SlowdownKind::SlowerCalls)
    } else {
        has_grown(measured.duration).then_some(SlowdownKind::LessConcurrency)
    };
    let per_call = per_call.map(|change| (change, measured.critical_time));
    (per_call.into_iter())
        .chain([(SlowdownKind::MoreCalls, measured.calls)])
        .map(move |(change, shift)| SlowdownFinding {
            measured,
            change,
            shift,
        })
        .filter(move |finding| has_grown(finding.shift) && finding.added_nanos() > 0.0)
}

/// Returns the service to blame for a finding.
///
/// Added time between a caller and a callee can be the fault of either service. The callee is blamed by default. The
/// caller is blamed if all of its gaps grew alike, or if it also slowed down elsewhere, and clearly more than the callee did.
fn responsible_service<'a>(
    finding: &SlowdownFinding<'_, 'a>,
    parts: &[LatencyTestResults<'a>],
) -> ServiceName<'a> {
    let callee = finding.measured.part.service;
    let (Some(caller), SlowdownKind::SlowerCalls) = (finding.measured.part.caller, finding.change)
    else {
        return callee;
    };
    let slowdown_elsewhere = |service: ServiceName<'a>, other_end: ServiceName<'a>| {
        let involves =
            |part: ServiceOrEdge<'a>, end| part.service == end || part.caller == Some(end);
        let others = (parts.iter())
            .filter(|it| involves(it.part, service) && !involves(it.part, other_end))
            .filter(|it| !it.traces.baseline.is_empty() && !it.traces.current.is_empty());
        let shifts: Vec<f64> = others.map(|it| it.self_time.difference).collect();
        ratio(shifts.iter().sum(), shifts.len() as f64)
    };
    let lead = slowdown_elsewhere(caller, callee) - slowdown_elsewhere(callee, caller).max(0.0);
    match lead > CALLER_BLAME * finding.shift.difference || all_gaps_grew(finding.measured, parts) {
        true => caller,
        false => callee,
    }
}

/// Whether all gaps of the caller of `edge` gained about the same time. If the caller has only this gap, the other callers
/// of the callee must be unaffected. If there are none, another of its operations, such as a database call, must have gained that time.
fn all_gaps_grew<'a>(edge: &LatencyTestResults<'a>, parts: &[LatencyTestResults<'a>]) -> bool {
    let gain = |part: &LatencyTestResults<'_>| {
        let mut times = BaselineAndCurrent::<CallTimes>::default();
        for operation in part.operations.values() {
            times.baseline += operation.times.baseline;
            times.current += operation.times.current;
        }
        gain_per_call(times)
    };
    let alike = gain(edge) / MAX_GAP_RATIO..=gain(edge) * MAX_GAP_RATIO;
    let others = parts.iter().filter(|it| {
        let is_in_both = !it.traces.baseline.is_empty() && !it.traces.current.is_empty();
        is_in_both && it.part.caller.is_some() && it.part != edge.part
    });
    let mut of_caller = others
        .clone()
        .filter(|it| it.part.caller == edge.part.caller)
        .peekable();
    if of_caller.peek().is_some() {
        return of_caller.all(|it| alike.contains(&gain(it)));
    }
    let mut of_callee = others
        .filter(|it| it.part.service == edge.part.service)
        .peekable();
    if of_callee.peek().is_some() {
        return of_callee.all(|it| gain(it) < *alike.start());
    }
    let own = (parts.iter())
        .filter(|it| it.part.caller.is_none() && Some(it.part.service) == edge.part.caller);
    own.filter(|it| it.self_time.p_value <= MAX_SUPPORTING_P_VALUE)
        .flat_map(|it| it.operations.values())
        .any(|it| it.times.baseline.calls > 0.0 && alike.contains(&gain_per_call(it.times)))
}

fn gain_per_call(times: BaselineAndCurrent<CallTimes>) -> f64 {
    let per_call = times.map(|it| ratio(it.self_nanos, it.calls));
    per_call.current - per_call.baseline
}

fn build_cause<'a>(
    service: ServiceName<'a>,
    findings: &[SlowdownFinding<'_, 'a>],
    requests: f64,
) -> SlowdownCause<'a> {
    let added_nanos: f64 = findings.iter().map(SlowdownFinding::added_nanos).sum();
    let log_factors = (findings.iter()).map(|it| it.added_nanos() * it.shift.difference);
    let p_values = findings.iter().map(|finding| finding.shift.p_value);

    let mut contributions: Vec<_> = findings
        .iter()
        .flat_map(SlowdownFinding::contributions)
        .collect();
    contributions.retain(|it| it.added_nanos >= MIN_CONTRIBUTION * added_nanos);
    contributions.sort_by(|a, b| b.added_nanos.total_cmp(&a.added_nanos));
    contributions.truncate(MAX_CONTRIBUTIONS);

    let mut parts: Vec<&LatencyTestResults<'a>> = findings.iter().map(|it| it.measured).collect();
    parts.dedup_by_key(|measured| measured.part);
    let baseline = rank_by_excess_time(parts.iter().flat_map(|it| &it.traces.baseline));
    let current = rank_by_excess_time(parts.iter().flat_map(|it| &it.traces.current));
    let affected: f64 = current.iter().map(|it| it.trace.weight).sum();
    let affected_nanos = current.iter().map(|it| it.trace.weight * it.trace.duration);
    let examples = representative_traces(&current);
    let same_root = |it: &&TraceExcessTime<'_>| {
        let first = examples.first();
        first.is_some_and(|first| first.trace.root == it.trace.root)
    };
    let comparable: Vec<_> = baseline.iter().filter(same_root).collect();

    let slowdown_factor = (log_factors.sum::<f64>() / added_nanos).exp();
    let effects = current.iter().map(|it| Effect {
        weight: it.trace.weight,
        severity: delay_severity(it.nanos, it.trace.duration.max(1.0)),
    });
    SlowdownCause {
        service,
        added_nanos,
        affected_fraction: affected / requests,
        relative_change: ratio(added_nanos * requests, affected_nanos.sum()),
        slowdown_factor,
        impact: impact::impact(effects, slowdown_factor),
        p_value: p_values.fold(1.0, f64::min),
        traces: BaselineAndCurrent {
            baseline: baseline.len(),
            current: current.len(),
        },
        contributions,
        examples: examples.iter().map(to_example).collect(),
        baseline_example: comparable
            .get(comparable.len() / 2)
            .copied()
            .map(to_example),
    }
}

/// Adds up each trace's excess time (the time above the baseline's mean) over all of its entries in `all`. Returns one
/// entry per trace, the largest excess first.
fn rank_by_excess_time<'m, 'a: 'm>(
    all: impl Iterator<Item = &'m TraceExcessTime<'a>>,
) -> Vec<TraceExcessTime<'a>> {
    let mut traces = BTreeMap::new();
    for &TraceExcessTime { trace, nanos } in all {
        let sum = traces.entry(trace.id);
        sum.or_insert(TraceExcessTime { trace, nanos: 0.0 }).nanos += nanos;
    }
    let mut traces: Vec<_> = traces.into_values().collect();
    traces.sort_by(|a, b| b.nanos.total_cmp(&a.nanos));
    traces
}

/// Picks example traces from `traces`, which must be sorted by descending excess time. Picks those near the position at
/// which the running sum reaches half of the total excess, because the very slowest traces may be outliers.
fn representative_traces<'m, 'a>(traces: &'m [TraceExcessTime<'a>]) -> &'m [TraceExcessTime<'a>] {
    let slower = &traces[..traces.partition_point(|it| it.nanos > 0.0)];
    let excess = |it: &TraceExcessTime<'_>| it.trace.weight * it.nanos;
    let mut rest = slower.iter().map(excess).sum::<f64>() / 2.0;
    let before_middle = slower.iter().take_while(|it| {
        rest -= excess(it);
        rest > 0.0
    });
    let first = (before_middle.count() + 1).saturating_sub(MAX_EXAMPLES);
    &slower[first..slower.len().min(first + MAX_EXAMPLES)]
}

fn to_example(excess: &TraceExcessTime<'_>) -> ExampleTrace {
    ExampleTrace {
        trace_id: excess.trace.id.to_string(),
        duration_nanos: excess.trace.duration,
    }
}
