//! Checks exemplars against the spans that were sent. A rollup has only one exemplar for each cell, so a query that asks for
//! several in each step can show other ones than a scan.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use takt_model::TraceId;
use takt_query::Executor;
use takt_trace::span_groups::exemplar_trace_rank;

use super::corpus::Corpus;
use crate::fixture::{Span, ask_as, pages_of};
use crate::results::range_query;

/// Covers the whole corpus with so few steps that each step gets its own exemplars.
const RANGE: &str = "start=6000&end=6840&step=60&exemplars=100";
const STEP_NANOS: u64 = 60_000_000_000;

const ROOTS: &str = "{ nestedSetParent < 0 }";
const ERRORS: &str = "{ status = error }";
/// The filter and the function of each query.
const QUERIES: [(&str, &str); 4] = [
    ("{ }", "rate()"),
    (ROOTS, "count_over_time()"),
    ("{ }", "quantile_over_time(duration, .5, .99)"),
    (ERRORS, "histogram_over_time(duration)"),
];

/// Asserts that each exemplar of tenant `a` is a matching span of its series, and that the best trace of each step is among them.
pub(super) async fn assert_exemplars(executor: &Executor, corpus: &Corpus) {
    let pages = pages_of(executor);
    for (filter, function) in QUERIES {
        let query = format!("{filter} | {function} by (resource.service.name)");
        let response = Box::pin(ask_as(&pages, "a", &range_query(&query, RANGE))).await;
        assert_eq!(response.status, 200, "{query}: {}", response.text());
        let spans = Vec::from_iter(corpus.spans.iter().filter(|it| is_match(filter, it)));
        let (body, mut shown) = (response.json(), BTreeSet::<TraceId>::new());
        for series in body["series"].as_array().unwrap() {
            for exemplar in series["exemplars"].as_array().into_iter().flatten() {
                let span = spans.iter().find(|it| is_exemplar_of(exemplar, series, it));
                let labels = &series["labels"];
                assert!(span.is_some(), "{query}: {exemplar} is no span of {labels}");
                shown.extend(span.map(|it| trace_id(it)));
            }
        }
        let mut by_step = BTreeMap::<u64, Vec<TraceId>>::new();
        for span in spans {
            // A step includes its end.
            let step = span.otlp().start_time_unix_nano.div_ceil(STEP_NANOS);
            by_step.entry(step).or_default().push(trace_id(span));
        }
        for (step, traces) in by_step {
            let best = traces.into_iter().min_by_key(|it| exemplar_trace_rank(*it));
            let best = best.unwrap();
            assert!(shown.contains(&best), "{query}: step {step} lacks {best}");
        }
    }
}

fn is_match(filter: &str, span: &Span) -> bool {
    match filter {
        ROOTS => span.otlp().parent_span_id.is_empty(),
        // Only the failed spans of the corpus have a status.
        ERRORS => span.otlp().status.is_some(),
        _ => true,
    }
}

/// Whether `exemplar` describes `span`, and the span belongs to `series`.
fn is_exemplar_of(exemplar: &Value, series: &Value, span: &Span) -> bool {
    let start = span.otlp().start_time_unix_nano;
    let seconds = (span.otlp().end_time_unix_nano - start) as f64 / 1e9;
    let text = |labelled: &Value, key: &str| {
        label(labelled, key).and_then(|it| it["stringValue"].as_str().map(str::to_owned))
    };
    // The exemplar of a quantile has the span's duration as its value.
    let has_duration = || (exemplar["value"].as_f64().unwrap() - seconds).abs() < 1e-6;
    let is_in_bucket = |bucket: &Value| {
        let upper = bucket["doubleValue"].as_f64().unwrap();
        (upper / 2.0..=upper).contains(&seconds)
    };
    let millis = (start / 1_000_000).to_string();
    exemplar["timestampMs"].as_str() == Some(millis.as_str())
        && text(exemplar, "trace:id") == Some(trace_id(span).to_string())
        && text(series, "resource.service.name").as_deref() == Some(span.service())
        && (label(series, "p").is_none() || has_duration())
        && label(series, "__bucket").is_none_or(is_in_bucket)
}

/// Returns the value of a label of a series or an exemplar.
fn label<'a>(labelled: &'a Value, key: &str) -> Option<&'a Value> {
    let labels = labelled["labels"].as_array()?;
    let found = labels.iter().find(|it| it["key"] == key)?;
    Some(&found["value"])
}

fn trace_id(span: &Span) -> TraceId {
    TraceId(span.otlp().trace_id.as_slice().try_into().unwrap())
}
