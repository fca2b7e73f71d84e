//! Tests how much queries read for split traces and duplicate spans.

use std::ops::RangeInclusive;

use serde_json::Value;
use takt_query::Settings;

use super::Step::{self, Index, Send, Store};
use super::{escaped, placed_with};
use crate::fixture::{Span, span};

fn roots(traces: RangeInclusive<u64>) -> Vec<Span> {
    let root = |n: u64| span(&format!("{n:x}"), 1).of("a").at(6_001 + n % 180, 9);
    traces.map(root).collect()
}

/// Returns a child with a long text for each trace. One in 100 has failed.
fn children(traces: RangeInclusive<u64>) -> Vec<Span> {
    let child = |n: u64| {
        let child = span(&format!("{n:x}"), 2).under(1).of("b");
        let child = child.at(6_001 + n % 180, 5);
        let child = child.with("text", format!("{n:0500}").as_str());
        if n.is_multiple_of(100) {
            child.failed("no")
        } else {
            child
        }
    };
    traces.map(child).collect()
}

fn metrics(query: &str) -> String {
    let query = escaped(&format!("{query} with (exemplars=false)"));
    format!("/api/metrics/query_range?start=3000&end=9000&step=60&q={query}")
}

async fn query_with(
    settings: Settings,
    requests: &[Vec<Span>],
    steps: &[Step],
    path: &str,
) -> Value {
    let fixture = placed_with(settings, requests, steps).await;
    let response = fixture.get(path).await;
    assert!(response.partial.is_none(), "{steps:?}");
    let response = response.json();
    fixture.close().await;
    response
}

async fn query(requests: &[Vec<Span>], steps: &[Step], path: &str) -> Value {
    Box::pin(query_with(Settings::default(), requests, steps, path)).await
}

/// Returns the number of jobs that scan two blocks of `traces` each, which have no trace in common.
async fn scan_jobs(traces: u64, path: &str) -> u64 {
    let requests = [roots(1..=traces), children(traces + 1..=2 * traces)];
    let response = query(&requests, &[Send(0), Store, Send(1), Store], path).await;
    response["metrics"]["totalJobs"].as_u64().unwrap()
}

fn bytes_read(response: &Value) -> u64 {
    let bytes = response["metrics"]["inspectedBytes"].as_str();
    bytes.unwrap().parse().unwrap()
}

#[tokio::test]
async fn counting_spans_assembles_no_stored_traces() {
    let requests = [roots(1..=500), children(1..=500), roots(7..=7)];
    let path = metrics("{ } | count_over_time()");
    let split = query(&requests, &[Send(0), Store, Send(1), Store], &path).await;
    let scans = scan_jobs(500, &path).await;
    assert_eq!(split["metrics"]["totalJobs"], scans, "{split}");

    let steps = [Send(0), Store, Send(1), Send(2), Store];
    let retried = query(&requests, &steps, &path).await;
    assert_eq!(retried["metrics"]["totalJobs"], scans, "{retried}");
    assert_eq!(retried["series"], split["series"]);
}

#[tokio::test]
async fn a_scan_counts_only_the_first_copy_of_a_span() {
    let copy = |text: &str| vec![roots(7..=7).remove(0).with("text", text)];
    let requests = [copy("first"), copy("second"), copy("third")];
    let path = metrics("{ } | count_over_time() by (span.text)");
    let expected = query(&requests, &[Send(0), Store], &path).await;
    assert_eq!(expected["series"].as_array().map(Vec::len), Some(1));

    // The third copy is in a stripe that the stored marks of the first two do not cover.
    let two = [Send(0), Store, Send(1), Store];
    for (rest, blocks) in [
        (&[][..], 2),
        (&[Index][..], 2),
        (&[Index, Send(2), Store][..], 3),
        (&[Index, Send(2), Store, Index][..], 3),
    ] {
        let steps = [&two[..], rest].concat();
        let found = query(&requests, &steps, &path).await;
        assert_eq!(found["series"], expected["series"], "{steps:?}");
        assert_eq!(found["metrics"]["totalJobs"], blocks, "{steps:?}");
    }
}

#[tokio::test]
async fn a_rollup_stays_in_use_if_a_span_is_sent_again() {
    let renamed = roots(7..=7).remove(0).named("renamed");
    let requests = [roots(1..=3000), roots(7..=7), vec![renamed]];
    let path = metrics("{ } | histogram_over_time(duration) by (name)");
    let scanned = query(&requests, &[Send(0), Store], &path).await;

    // Only the first uses a correction. That of the second would leave an empty series.
    for steps in [
        [Send(0), Store, Send(1), Store, Index],
        [Send(0), Store, Send(2), Store, Index],
        [Send(0), Store, Index, Send(1), Store],
        [Send(0), Store, Index, Send(2), Store],
    ] {
        let found = query(&requests, &steps, &path).await;
        assert_eq!(found["series"], scanned["series"], "{steps:?}");
        assert!(
            bytes_read(&found) < bytes_read(&scanned) / 2,
            "{steps:?}: {found}"
        );
    }
}

#[tokio::test]
async fn split_traces_without_a_required_span_are_not_assembled() {
    let requests = [roots(1..=600), children(1..=600)];
    let text = escaped("{ } > { status = error } | select(span.text)");
    let path = format!("/api/search?start=3000&end=9000&q={text}");

    let whole = query(&requests, &[Send(0), Send(1)], &path).await;
    let split = query(&requests, &[Send(0), Store, Send(1), Store], &path).await;
    assert_eq!(split["traces"].as_array().map(Vec::len), Some(6));
    assert_eq!(split["traces"], whole["traces"]);
    assert!(bytes_read(&split) < 600 * 500, "{}", split["metrics"]);
}

#[tokio::test]
async fn split_traces_are_assembled_in_large_batches_within_the_memory_limit() {
    let requests = [roots(1..=2000), children(1..=2000)];
    let path = metrics(r#"{ } > { span.text =~ ".*" } | count_over_time()"#);
    let steps = [Send(0), Store, Send(1), Store];
    let expected = query(&requests, &steps, &path).await;
    let scans = scan_jobs(2000, &path).await;
    // Each stripe of the block that is scanned first adds one job for all its traces.
    let jobs = scans + scans / 2;
    assert_eq!(expected["metrics"]["totalJobs"], jobs, "{expected}");

    // The texts and their joined copy exceed this limit.
    let settings = Settings {
        query_memory_bytes: 2 << 20,
        ..Settings::default()
    };
    let found = Box::pin(query_with(settings, &requests, &steps, &path)).await;
    assert_eq!(found["series"], expected["series"]);
}
