//! Checks confidence intervals from sampled traces against the true values from all traces.

#![expect(clippy::unwrap_used, reason = "a failed expectation is a failed test")]

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use prost::Message as _;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use takt_engine::{
    ConfidenceBound, EvalContext, MetricsOptions, MetricsPlan, SteppedTimeRange,
    compute_partial_metrics, evaluate,
};
use takt_model::TimeRange;
use takt_trace::{SpanColumns, reorder};
use takt_traceql::{QueryBody, parse};

const SECOND: u64 = 1_000_000_000;
const WINDOW: SteppedTimeRange = SteppedTimeRange {
    start: 1_789_999_920 * SECOND,
    end: 1_790_000_700 * SECOND,
    step: 780 * SECOND,
};
/// Queries, each with the maximum median ratio of its upper bound to its lower bound. Without this
/// limit, uselessly wide intervals would always pass.
const QUERIES: [(&str, f64); 5] = [
    ("{ } | rate()", 2.0),
    ("{ status = error } | rate()", 12.0),
    ("({ status = error } | rate()) / ({ } | rate())", 24.0),
    ("{ } | quantile_over_time(duration, .5)", 8.0),
    ("{ kind = server } | quantile_over_time(duration, .9)", 8.0),
];

fn shop(state: &str) -> SpanColumns {
    let requests = crate::corpus::requests().into_iter().map(|request| {
        let mut request = ExportTraceServiceRequest::decode(&request[..]).unwrap();
        let scopes = request
            .resource_spans
            .iter_mut()
            .flat_map(|resource| &mut resource.scope_spans);
        scopes
            .flat_map(|scope| &mut scope.spans)
            .for_each(|span| span.trace_state = state.into());
        request.encode_to_vec()
    });
    crate::common::columns(&requests.collect::<Vec<_>>())
}

/// Evaluates a query in `steps` steps and returns the samples of its only series.
fn series(
    columns: &SpanColumns,
    query: &str,
    bound: Option<ConfidenceBound>,
    steps: u64,
) -> Vec<f64> {
    let window = SteppedTimeRange {
        step: WINDOW.step / steps,
        ..WINDOW
    };
    let QueryBody::Metrics(expr) = parse(query).unwrap().body else {
        unreachable!("a metrics query")
    };
    let options = MetricsOptions {
        exemplars: 0,
        max_groups: 10,
        extrapolate: true,
        sample: None,
        bound,
        precise: None,
        by_end_time: false,
    };
    let (mut plans, scope) = (Vec::new(), EvalContext::new(TimeRange::ALL, &|| true));
    expr.for_each_query(&mut |query| plans.push(MetricsPlan::new(query, window, options).unwrap()));
    let partials: Vec<_> = plans
        .iter()
        .map(|plan| compute_partial_metrics(columns, plan, &scope).unwrap())
        .collect();
    let series = evaluate(&expr, &plans, &partials, &scope).unwrap();
    series
        .into_iter()
        .flat_map(|series| series.samples)
        .collect()
}

/// Returns the value of an instant query. Without a sample it returns NaN, which fails every bounds
/// check.
fn ask(columns: &SpanColumns, query: &str, bound: Option<ConfidenceBound>) -> f64 {
    series(columns, query, bound, 1).pop().unwrap_or(f64::NAN)
}

fn bounds(columns: &SpanColumns, query: &str) -> [f64; 2] {
    [ConfidenceBound::Lower, ConfidenceBound::Upper].map(|bound| ask(columns, query, Some(bound)))
}

#[test]
fn the_truth_is_within_the_bounds_in_95_percent_of_200_samples_of_5_percent() {
    check_samples(200);
}

#[test]
#[ignore = "takes long; run by `make test-all`"]
fn the_truth_is_within_the_bounds_in_95_percent_of_1000_samples_of_5_percent() {
    check_samples(1000);
}

fn check_samples(count: usize) {
    let (whole, weighed) = (shop("ot=th:0"), shop("ot=th:f3333333333333"));
    let mut random = StdRng::seed_from_u64(1);
    let samples = (0..count).map(|_| {
        let kept: Vec<u32> = (0..)
            .take(weighed.traces.len())
            .filter(|_| random.random_bool(0.05))
            .collect();
        let kept = reorder::select_traces(&weighed, &kept);
        QUERIES.map(|(query, _)| bounds(&kept, query))
    });
    let samples: Vec<_> = samples.collect();
    for (at, (query, widest)) in QUERIES.into_iter().enumerate() {
        let truth = ask(&whole, query, None);
        assert_eq!(
            bounds(&whole, query).map(f64::to_bits),
            [truth.to_bits(); 2],
            "what is whole is exact"
        );
        let all = samples.iter().map(|sample| sample[at]);
        let held = all
            .clone()
            .filter(|[lower, upper]| (*lower..=*upper).contains(&truth))
            .count();
        let mut widths: Vec<f64> = all.map(|[lower, upper]| upper / lower).collect();
        widths.sort_by(f64::total_cmp);
        let median_width = widths[count / 2];
        assert!(
            100 * held >= 95 * count && median_width <= widest,
            "{query}: {held} of {count}, upper is {median_width:.1} times lower"
        );
    }
}

#[test]
fn the_truth_is_within_the_bounds_in_95_percent_of_100_windows() {
    check_windows(100);
}

#[test]
#[ignore = "takes long; run by `make test-all`"]
fn the_truth_is_within_the_bounds_in_95_percent_of_1000_windows() {
    check_windows(1000);
}

/// Checks coverage over `count` windows. Each has different traces, and so its own true value. It
/// has at least a fifth of the successful traces and at least half of the failed ones.
fn check_windows(count: usize) {
    let (whole, weighed) = (shop("ot=th:0"), shop("ot=th:f3333333333333"));
    let mut random = StdRng::seed_from_u64(2);
    let mut counts = [(0, 0); QUERIES.len()];
    for _ in 0..count {
        let load = [0.2, 0.5].map(|least| random.random_range(least..1.0));
        let mut traces: Vec<u32> = (0..).take(weighed.traces.len()).collect();
        traces.retain(|trace| random.random_bool(load[usize::from(has_error(&weighed, *trace))]));
        let came = reorder::select_traces(&whole, &traces);
        traces.retain(|_| random.random_bool(0.05));
        let kept = reorder::select_traces(&weighed, &traces);
        for ((query, _), (held, stated)) in QUERIES.into_iter().zip(&mut counts) {
            let truth = ask(&came, query, None);
            let [lower, upper] = bounds(&kept, query);
            // With too few traces, a quantile has no bounds and the engine reports none.
            *stated += usize::from(!upper.is_nan() || !query.contains("quantile"));
            *held += usize::from((lower..=upper).contains(&truth));
        }
    }
    for ((query, _), (held, stated)) in QUERIES.into_iter().zip(counts) {
        assert!(
            100 * held >= 95 * stated && stated > count / 2,
            "{query}: {held} of {stated} windows with bounds"
        );
    }
}

fn has_error(columns: &SpanColumns, trace: u32) -> bool {
    let mut rows = columns.trace_rows(trace);
    rows.any(|row| columns.status[row as usize] == 2)
}

/// Most steps have no randomly sampled trace. Many have a failed trace, which is always kept and so
/// gives no information about the other traces.
#[test]
fn bounds_hold_in_1000_short_steps_where_errors_are_kept_and_5_percent_of_the_rest() {
    const STEPS: u64 = 1300;
    let (whole, weighed) = (shop("ot=th:0"), shop("ot=th:f3333333333333"));
    let (errors, mut rest): (Vec<_>, Vec<_>) = (0..)
        .take(whole.traces.len())
        .partition(|trace| has_error(&whole, *trace));
    let mut random = StdRng::seed_from_u64(1);
    rest.retain(|_| random.random_bool(0.05));
    let kept = reorder::join(&[
        reorder::select_traces(&whole, &errors),
        reorder::select_traces(&weighed, &rest),
    ]);
    let [lower, upper] = [ConfidenceBound::Lower, ConfidenceBound::Upper]
        .map(|bound| series(&kept, "{ } | rate()", Some(bound), STEPS));
    let truth = series(&whole, "{ } | rate()", None, STEPS);
    let busy = truth.iter().enumerate().filter(|(_, truth)| **truth > 0.0);
    let (all, held) = (
        busy.clone().count(),
        busy.filter(|(at, truth)| (lower[*at]..=upper[*at]).contains(truth))
            .count(),
    );
    println!("short steps: {held} of {all}");
    assert!(all > 900 && held * 100 >= all * 95);
}
