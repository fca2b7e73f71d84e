//! Measures how the latency of each service, and of the calls between two services, differs between the samples.
//!
//! The tests compare logarithms of times, so that a few very slow traces neither hide a change nor look like one.

use std::collections::BTreeMap;

use super::profile::{CallTimes, ServiceOrEdge, TraceLatencyProfile};
use super::request_types::RequestTypeTraces;
use super::statistics::{
    MeanDifferenceTest, WeightedMoments, frequency_test, permutation_test, t_test,
};
use super::{BaselineAndCurrent, ComparisonSide, total_weight};

/// Fraction of the median request duration that is added to each time before its logarithm is taken. Without it, a tiny
/// span that doubles would count as much as a long span that doubles.
const RESOLUTION: f64 = 0.01;
/// A time is in the *tail* if it exceeds the median of both samples by this factor.
const TAIL_FACTOR: f64 = 4.0;

/// The test results for one [`ServiceOrEdge`], each of which compares the current sample with the baseline.
#[derive(Debug)]
pub(super) struct LatencyTestResults<'a> {
    pub(super) part: ServiceOrEdge<'a>,
    /// The test of the time per call on the critical path.
    pub(super) critical_time: MeanDifferenceTest,
    /// The test of the self time per call, on and off the critical path.
    pub(super) self_time: MeanDifferenceTest,
    /// The test of the number of calls per request. Each call is weighted by its operation's average time on the
    /// critical path.
    pub(super) calls: MeanDifferenceTest,
    /// The test of the whole duration of the requests that use this service or edge.
    pub(super) duration: MeanDifferenceTest,
    pub(super) operations: BTreeMap<&'a str, OperationLatencyChange>,
    /// The traces that use this service or edge, each with its excess time there.
    pub(super) traces: BaselineAndCurrent<Vec<TraceExcessTime<'a>>>,
}

/// The average calls and times of one operation per request, in both samples. The baseline is weighted as if it had the
/// current sample's mix of request types.
#[derive(Debug, Default)]
pub(super) struct OperationLatencyChange {
    pub(super) times: BaselineAndCurrent<CallTimes>,
    /// The time on the critical path that the current calls would take at the baseline's time per call.
    pub(super) expected_nanos: f64,
}

/// A trace and its excess time in one [`ServiceOrEdge`]. The excess is the trace's time on the critical path there,
/// minus the baseline's mean for the same request type.
#[derive(Debug, Clone, Copy)]
pub(super) struct TraceExcessTime<'a> {
    pub(super) trace: &'a TraceLatencyProfile,
    pub(super) nanos: f64,
}

/// The input of the statistical tests for one [`ServiceOrEdge`]. Each `Vec` of moments has the mean and variance of one
/// measure for each request type.
#[derive(Default)]
struct LatencyTestInputs<'a> {
    critical_time: LogTimes,
    self_time: LogTimes,
    calls: Vec<BaselineAndCurrent<WeightedMoments>>,
    duration: Vec<BaselineAndCurrent<WeightedMoments>>,
    operations: BTreeMap<&'a str, OperationLatencyChange>,
    traces: BaselineAndCurrent<Vec<TraceExcessTime<'a>>>,
}

/// The logarithms of a time, and whether each time is in the tail, for each request type.
#[derive(Default)]
struct LogTimes {
    values: Vec<BaselineAndCurrent<WeightedMoments>>,
    in_tail: Vec<BaselineAndCurrent<WeightedMoments>>,
}

/// One trace's logarithm of a time.
struct LogTime {
    side: ComparisonSide,
    value: f64,
    weight: f64,
}

impl LogTimes {
    fn add_request_type(&mut self, times: &[LogTime]) {
        let mut sorted = Vec::from_iter(times.iter().map(|it| it.value));
        sorted.sort_by(f64::total_cmp);
        let threshold = sorted.get(sorted.len() / 2).unwrap_or(&0.0) + TAIL_FACTOR.ln();
        let [mut values, mut in_tail] = [BaselineAndCurrent::<WeightedMoments>::default(); 2];
        for &LogTime {
            side,
            value,
            weight,
        } in times
        {
            values.side_mut(side).add(value, weight);
            in_tail
                .side_mut(side)
                .add(f64::from(value > threshold), weight);
        }
        self.values.push(values);
        self.in_tail.push(in_tail);
    }

    /// Tests whether the times grew. A few requests that became much slower barely move the mean, so the tail is tested too.
    fn test(&self) -> MeanDifferenceTest {
        let mean = t_test(&self.values);
        // The factor corrects for the second test.
        let tail = 2.0 * frequency_test(&self.in_tail).p_value;
        let p_value = if mean.difference > 0.0 {
            mean.p_value.min(tail)
        } else {
            mean.p_value
        };
        MeanDifferenceTest { p_value, ..mean }
    }
}

/// The times of each operation of one [`ServiceOrEdge`], summed over the weighted traces of one request type.
type TimesByOperation<'a> = BTreeMap<&'a str, BaselineAndCurrent<CallTimes>>;

/// Tests each [`ServiceOrEdge`] for a change in latency. Each request type in `types` must occur in both samples.
/// `requests` is the number of requests that the whole current sample represents.
pub(super) fn measure_services_and_edges<'a>(
    types: &[&RequestTypeTraces<'a>],
    requests: f64,
) -> Vec<LatencyTestResults<'a>> {
    let mut parts = BTreeMap::<ServiceOrEdge<'a>, LatencyTestInputs<'a>>::new();
    for request_type in types {
        let resolution = duration_noise_floor(request_type);
        for (part, totals) in sum_operation_times(request_type) {
            let observations = parts.entry(part).or_default();
            observations.add_operation_totals(request_type, &totals, requests);
            observations.add_traces(request_type, part, &totals, resolution);
        }
    }
    let test =
        |(part, observations): (ServiceOrEdge<'a>, LatencyTestInputs<'a>)| LatencyTestResults {
            part,
            critical_time: observations.critical_time.test(),
            self_time: observations.self_time.test(),
            calls: permutation_test(&observations.calls),
            duration: t_test(&observations.duration),
            operations: observations.operations,
            traces: observations.traces,
        };
    parts.into_iter().map(test).collect()
}

/// Tests whether the duration of whole requests differs between the baseline and the current sample.
pub(super) fn test_request_duration_change(types: &[&RequestTypeTraces<'_>]) -> MeanDifferenceTest {
    let strata = types.iter().map(|request_type| {
        let resolution = duration_noise_floor(request_type);
        request_type.traces.map(|traces| {
            let mut moments = WeightedMoments::default();
            for trace in traces {
                moments.add((trace.duration + resolution).ln(), trace.weight);
            }
            moments
        })
    });
    t_test(&strata.collect::<Vec<_>>())
}

/// Tests whether more of the current requests have a failure.
pub(super) fn test_failure_change(types: &[&RequestTypeTraces<'_>]) -> MeanDifferenceTest {
    let strata = types.iter().map(|request_type| {
        request_type.traces.map(|traces| {
            let mut moments = WeightedMoments::default();
            for trace in traces {
                moments.add(f64::from(trace.has_failure), trace.weight);
            }
            moments
        })
    });
    frequency_test(&strata.collect::<Vec<_>>())
}

fn duration_noise_floor(request_type: &RequestTypeTraces<'_>) -> f64 {
    let BaselineAndCurrent { baseline, current } = &request_type.traces;
    let traces = baseline.iter().chain(current);
    let mut durations: Vec<f64> = traces.map(|trace| trace.duration).collect();
    durations.sort_by(f64::total_cmp);
    (RESOLUTION * durations[durations.len() / 2]).max(1.0)
}

fn sum_operation_times<'a>(
    request_type: &RequestTypeTraces<'a>,
) -> BTreeMap<ServiceOrEdge<'a>, TimesByOperation<'a>> {
    let mut parts = BTreeMap::<_, TimesByOperation<'a>>::new();
    for (side, traces) in request_type.traces.sides() {
        for &trace in traces {
            for component in &trace.components {
                let totals = parts.entry(component.service_or_edge()).or_default();
                let times = totals.entry(&component.operation.name).or_default();
                *times.side_mut(side) += component.times.scaled(trace.weight);
            }
        }
    }
    parts
}

impl<'a> LatencyTestInputs<'a> {
    fn add_operation_totals(
        &mut self,
        request_type: &RequestTypeTraces<'a>,
        totals: &TimesByOperation<'a>,
        requests: f64,
    ) {
        let weights = request_type.traces.map(|traces| total_weight(traces));
        for (&name, times) in totals {
            let baseline = (times.baseline).scaled(weights.current / weights.baseline / requests);
            let current = times.current.scaled(1.0 / requests);
            // A new operation has no earlier time per call, so all its time counts as that of additional calls.
            let expected = match baseline.calls > 0.0 {
                true => baseline.scaled_to_call_count(current.calls),
                false => current,
            };
            let operation = self.operations.entry(name).or_default();
            operation.times.baseline += baseline;
            operation.times.current += current;
            operation.expected_nanos += expected.critical_nanos;
        }
    }

    fn add_traces(
        &mut self,
        request_type: &RequestTypeTraces<'a>,
        part: ServiceOrEdge<'a>,
        totals: &TimesByOperation<'a>,
        resolution: f64,
    ) {
        let log = |nanos: f64| (nanos / resolution).ln_1p();
        let baseline_nanos = totals.values().map(|times| times.baseline.critical_nanos);
        let baseline_mean =
            baseline_nanos.sum::<f64>() / total_weight(&request_type.traces.baseline);
        let [mut calls, mut duration] = [BaselineAndCurrent::<WeightedMoments>::default(); 2];
        let (mut critical_time, mut self_time) = (Vec::new(), Vec::new());
        for (side, traces) in request_type.traces.sides() {
            for &trace in traces {
                let (actual, usual) = actual_and_expected_times(trace, part, totals);
                let add = |moments: &mut BaselineAndCurrent<WeightedMoments>, value| {
                    moments.side_mut(side).add(value, trace.weight);
                };
                add(&mut calls, log(usual.critical_nanos));
                if actual.calls == 0.0 {
                    continue;
                }
                let slowdown = |actual, usual| LogTime {
                    side,
                    value: log(actual) - log(usual),
                    weight: trace.weight,
                };
                critical_time.push(slowdown(actual.critical_nanos, usual.critical_nanos));
                self_time.push(slowdown(actual.self_nanos, usual.self_nanos));
                add(&mut duration, log(trace.duration));
                let nanos = actual.critical_nanos - baseline_mean;
                let excess = TraceExcessTime { trace, nanos };
                self.traces.side_mut(side).push(excess);
            }
        }
        self.critical_time.add_request_type(&critical_time);
        self.self_time.add_request_type(&self_time);
        self.calls.push(calls);
        self.duration.push(duration);
    }
}

/// Returns the actual and the expected times of `trace` in `part`. The expected times assume that each of the trace's
/// calls takes its operation's average time over both samples.
fn actual_and_expected_times(
    trace: &TraceLatencyProfile,
    part: ServiceOrEdge<'_>,
    totals: &TimesByOperation<'_>,
) -> (CallTimes, CallTimes) {
    let (mut actual, mut usual) = (CallTimes::default(), CallTimes::default());
    let first = trace
        .components
        .partition_point(|it| it.service_or_edge() < part);
    let components = trace.components[first..].iter();
    for component in components.take_while(|it| it.service_or_edge() == part) {
        let times = &totals[component.operation.name.as_str()];
        let mut both = times.baseline;
        both += times.current;
        actual += component.times;
        usual += both.scaled_to_call_count(component.times.calls);
    }
    (actual, usual)
}
