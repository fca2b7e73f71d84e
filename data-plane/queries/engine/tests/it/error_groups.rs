//! Tests that every way to read `span:errorGroup` counts against the memory budget.

use takt_engine::metrics::{MetricsOptions, MetricsPlan};
use takt_engine::{
    EvalAborted, EvalContext, SteppedTimeRange, compute_partial_metrics, filter_spans,
};
use takt_model::TimeRange;
use takt_test_spans::prelude::*;
use takt_traceql::{MetricsExpr, QueryBody, parse, parse_filter};

const MINUTE: u64 = 60_000_000_000;
const RANGE: SteppedTimeRange = SteppedTimeRange {
    start: MINUTE,
    end: 3 * MINUTE,
    step: MINUTE,
};
const OPTIONS: MetricsOptions = MetricsOptions {
    exemplars: 0,
    max_groups: 10,
    extrapolate: false,
    sample: None,
    bound: None,
    precise: None,
    by_end_time: false,
};

#[test]
fn error_groups_count_against_the_memory_budget() {
    let failed = |number: u64| {
        span([1; 16], number.to_be_bytes())
            .between(2 * MINUTE, 2 * MINUTE + 1)
            .failed("full")
    };
    let spans = crate::common::columns(&[encode([resource((1..=4000).map(failed))])]);
    let is_within_budget = |bytes: usize| bytes <= 1 << 20;
    let scope = EvalContext {
        try_reserve: &is_within_budget,
        ..EvalContext::new(TimeRange::ALL, &|| true)
    };

    for (field, expected) in [
        ("statusMessage", None),
        ("span:errorGroup", Some(EvalAborted::OverBudget)),
    ] {
        let filter = format!(r#"{{ {field} = "full" }}"#);
        let found = filter_spans(&spans, &parse_filter(&filter).unwrap(), &scope);
        assert_eq!(found.err(), expected, "{filter}");

        for text in [
            format!("{{ }} | rate() by ({field})"),
            format!("{{ }} | compare({filter})"),
        ] {
            let QueryBody::Metrics(MetricsExpr::Query(query)) = parse(&text).unwrap().body else {
                unreachable!("`{text}` is one metrics query");
            };
            let plan = MetricsPlan::new(&query, RANGE, OPTIONS).unwrap();
            let counted = compute_partial_metrics(&spans, &plan, &scope);
            assert_eq!(counted.err(), expected, "{text}");
        }
    }
}
