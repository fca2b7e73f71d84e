//! Aggregates give what their spans give, examples included, or are not asked.

#![expect(clippy::unwrap_used, reason = "a failed expectation is a failed test")]

use takt_engine::metrics::{MetricsOptions, MetricsPlan, accumulate_aggregates};
use takt_engine::{Interval, Scope, accumulate};
use takt_model::{TimeRange, UnixNano};
use takt_trace::aggregates::{Aggregates, MINUTE, SERVICE};
use takt_trace::{SpanColumns, Sparse};
use takt_traceql::{Body, parse};

/// Some minutes into the corpus.
const WITHIN: u64 = 29_833_336 * MINUTE;
const HOUR: u64 = 60 * MINUTE;

/// The corpus with what it lacks: spans on the edges of minutes and of buckets, an id twice, and resources without a service.
fn spans() -> SpanColumns {
    let mut columns = crate::common::columns(&crate::corpus::requests());
    for row in (0..columns.len()).step_by(7) {
        columns.start[row] = columns.start[row] / MINUTE * MINUTE + row as u64 % 2;
        columns.duration[row] = (1 << (row % 63)) + row as u64 % 3 - 1;
        columns.span_id[row] = columns.span_id[row.saturating_sub(1)];
    }
    let named = &mut columns.resources.attrs.column_mut(SERVICE).string;
    let mut fewer = Sparse::default();
    named
        .iter()
        .skip(2)
        .for_each(|(row, code)| fewer.push(row, code));
    *named = fewer;
    columns
}

fn plan(text: &str, (start, end, step): (u64, u64, u64), max_groups: usize) -> MetricsPlan {
    let query = parse(text).unwrap();
    let Body::Metrics(expr) = &query.body else {
        unreachable!("a metrics query");
    };
    let options = MetricsOptions {
        exemplars: 100,
        max_groups,
        extrapolate: false,
        sample: None,
        bound: None,
    };
    let (interval, options) = (
        Interval { start, end, step },
        options.with_hints(&query.hints),
    );
    let mut plans = Vec::new();
    expr.for_each_query(&mut |query| {
        plans.push(MetricsPlan::new(query, interval, options).unwrap())
    });
    plans.pop().unwrap()
}

fn starts(columns: &SpanColumns) -> TimeRange {
    TimeRange {
        start: UnixNano(*columns.start.iter().min().unwrap()),
        end: UnixNano(*columns.start.iter().max().unwrap()),
    }
}

#[test]
fn aggregates_contribute_what_their_spans_do() {
    let (spans, scope) = (spans(), Scope::new(TimeRange::ALL, &|| true));
    let aggregates = Aggregates::of(&spans, usize::MAX).unwrap();
    assert!(Aggregates::of(&spans, aggregates.cells.len() - 1).is_none());
    for query in [
        "{ } | rate()",
        "{ } | count_over_time() by (resource.service.name, name, kind, status)",
        "{ status = error } | { kind != client } | rate() by (name)",
        r#"{ resource.service.name =~ "a.*|orders" || name > "P" } | rate() by (kind)"#,
        r#"{ !(resource.service.name = "orders") } | rate() by (resource.service.name)"#,
        "{ nestedSetParent < 0 && true } | rate() by (resource.service.name)",
        "{ !(nestedSetParent = -1) } | histogram_over_time(duration) by (status)",
        "{ kind = server } | quantile_over_time(duration, .5, .99) by (resource.service.name)",
    ] {
        for (interval, max_groups) in [
            ((WITHIN - HOUR, WITHIN + HOUR, MINUTE), 10_000),
            ((WITHIN, WITHIN + 3 * HOUR + 1, 3 * MINUTE), 3),
            ((WITHIN - 2 * HOUR - MINUTE, WITHIN, 2 * MINUTE), 10_000),
            ((WITHIN - HOUR - 1, WITHIN, HOUR + 1), 10_000),
        ] {
            let plan = plan(query, interval, max_groups);
            assert!(plan.fits_aggregates(starts(&spans)), "{query} {interval:?}");
            let scanned = accumulate(&spans, &plan, &scope).unwrap();
            let counted = accumulate_aggregates(&aggregates, &spans.traces.id, &plan, &scope);
            assert!(!scanned.groups.is_empty(), "{query} {interval:?}");
            // Examples of counts have no number, which equals none.
            let [counted, scanned] = [counted.unwrap(), scanned].map(|it| format!("{it:?}"));
            assert!(counted == scanned, "{query} {interval:?}");
        }
    }
}

#[test]
fn what_they_cannot_tell_is_not_asked_of_them() {
    let (starts, whole) = (starts(&spans()), (WITHIN - HOUR, WITHIN + HOUR, MINUTE));
    for query in [
        "{ duration > 1s } | rate()",
        r#"{ .service.name = "a" } | rate()"#,
        r#"{ parent.resource.service.name = "a" } | rate()"#,
        "{ nestedSetParent = 1 } | rate()",
        "{ } | rate() by (nestedSetParent)",
        "{ } | rate() by (resource.host.name)",
        "{ kind = server } && { status = error } | rate()",
        "{ } | count() > 3 | rate()",
        "{ } | max_over_time(duration)",
        "{ } | histogram_over_time(span.size)",
        "{ } | compare({ status = error })",
        "{ } | rate() with (sample=true)",
        "{ } | rate() with (extrapolate=true)",
    ] {
        assert!(!plan(query, whole, 10).fits_aggregates(starts), "{query}");
    }
    for interval in [
        (WITHIN - HOUR + 1, WITHIN + HOUR, MINUTE),
        (WITHIN - HOUR, WITHIN + 1, MINUTE),
        (WITHIN - HOUR, WITHIN + HOUR, MINUTE * 3 / 2),
        // More than two examples in a step; an instant with spans at its very start.
        (WITHIN, WITHIN + 10 * MINUTE, MINUTE),
        (WITHIN, WITHIN + HOUR, HOUR),
    ] {
        assert!(
            !plan("{ } | rate()", interval, 10).fits_aggregates(starts),
            "{interval:?}"
        );
    }
}
