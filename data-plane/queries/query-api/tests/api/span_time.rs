//! With `span_time=end`, a metrics query counts each span in the step in which it ends.

use axum::Router;
use takt_model::TenantId;
use takt_query::{QuerierService, Settings};
use takt_trace::span_groups::mix_bits;
use tonic::service::Routes;

use crate::fixture::{Fixture, Span, ask_of, pages_of, span, stripes_of};
use crate::results::{instant_query, range_query};
use crate::services::roll_up;

/// The start of a minute, in seconds.
const NOW: u64 = 240 * 3600;
const COUNT: &str = "{ } | count_over_time()";

/// Returns three jobs that end in the minute after `NOW`, and one that ends in the next minute.
fn jobs() -> Vec<Span> {
    vec![
        span("1", 1).at(NOW + 10, 1000),
        span("2", 1).at(NOW - 340, 360_000),
        span("3", 1).at(NOW + 30 - 108_000, 108_000_000),
        span("4", 1).at(NOW + 59, 1001),
    ]
}

/// Returns the rounded sum of the series of `query`, for the spans that end from `start` to `end`.
async fn total(api: &Router, query: &str, start: u64, end: u64) -> f64 {
    let query = format!("{query} with (span_time=end)");
    let path = instant_query(&query, &format!("start={start}&end={end}"));
    let response = ask_of(api, &path).await;
    assert_eq!(response.status, 200, "{}", response.text());

    let body = response.json();
    let series = body["series"].as_array().into_iter().flatten();
    let values = series.filter_map(|series| series["value"].as_f64());
    values.sum::<f64>().round()
}

async fn assert_counted_at_end(api: &Router) {
    for (query, expected) in [
        (COUNT, 3.0),
        ("{ } | histogram_over_time(duration)", 3.0),
        ("{ } | sum_over_time(duration)", 108_361.0),
        ("{ } | max_over_time(duration)", 108_000.0),
        ("{ } | count() > 0 | count_over_time()", 3.0),
    ] {
        assert_eq!(total(api, query, NOW, NOW + 60).await, expected, "{query}");
    }
    assert_eq!(total(api, COUNT, NOW - 600, NOW).await, 0.0);
    assert_eq!(total(api, COUNT, NOW + 60, NOW + 120).await, 1.0);

    let query = format!("{COUNT} with (span_time=end)");
    let range = format!("start={}&end={}&step=60", NOW + 60, NOW + 120);
    let body = ask_of(api, &range_query(&query, &range)).await.json();
    let samples = body["series"][0]["samples"].as_array().unwrap().iter();
    let values = Vec::from_iter(samples.map(|sample| sample["value"].as_f64()));
    assert_eq!(values, [Some(3.0), Some(1.0)], "{body}");
}

#[tokio::test]
async fn spans_of_any_length_count_at_their_end_wherever_they_are_stored() {
    let fixture = Fixture::open(Settings::default());
    let api = pages_of(&fixture.executor);
    fixture.send(TenantId::SINGLE, &jobs()).await;
    Box::pin(assert_counted_at_end(&api)).await;

    fixture.store_live(TenantId::SINGLE).await;
    Box::pin(assert_counted_at_end(&api)).await;

    roll_up(&fixture).await;
    let process = fixture.start_process(Settings::default());
    Box::pin(assert_counted_at_end(&pages_of(&process.executor))).await;

    let querier = QuerierService::new(fixture.executor.clone()).into_server();
    let frontend = fixture.another(Settings {
        queriers: vec![fixture.serve(Routes::new(querier)).await],
        ..Settings::default()
    });
    Box::pin(assert_counted_at_end(&pages_of(&frontend))).await;
    fixture.close().await;
}

#[tokio::test]
async fn a_cached_count_is_not_reused_for_a_range_that_has_the_starts_but_not_the_ends() {
    let fixture = Fixture::open(Settings::default());
    let spans = [span("1", 1).at(NOW + 10, 360_000)];
    fixture.store_spans(TenantId::SINGLE, &spans).await;

    let api = pages_of(&fixture.executor);
    assert_eq!(total(&api, COUNT, NOW, NOW + 600).await, 1.0);
    assert_eq!(total(&api, COUNT, NOW, NOW + 300).await, 0.0);
    fixture.close().await;
}

#[tokio::test]
async fn blocks_whose_spans_ended_before_the_range_are_not_read() {
    let fixture = Fixture::open(Settings::default());
    fixture.store_spans(TenantId::SINGLE, &jobs()).await;

    let process = fixture.start_process(Settings::default());
    let api = pages_of(&process.executor);
    assert_eq!(total(&api, COUNT, NOW + 120, NOW + 420).await, 0.0);
    assert!(!process.reads().iter().any(|read| read.is_of_block()));
    fixture.close().await;
}

#[tokio::test]
async fn a_range_with_all_spans_of_a_block_reads_only_its_rollup() {
    let fixture = Fixture::open(Settings::default());
    let short = (1..=600).map(|number| span(&format!("a{number}"), 1).at(NOW + number, 10));
    let mut spans = Vec::from_iter(short);
    spans.push(span("2", 1).at(NOW + 1, 7_200_000));
    fixture.store_spans(TenantId::SINGLE, &spans).await;
    roll_up(&fixture).await;

    let process = fixture.start_process(Settings::default());
    let api = pages_of(&process.executor);
    for query in [COUNT, "{ } | histogram_over_time(duration)"] {
        assert_eq!(total(&api, query, NOW - 10, NOW + 10_790).await, 601.0);
    }
    assert!(!process.reads().iter().any(|read| read.is_of_block()));

    assert_eq!(total(&api, COUNT, NOW - 10, NOW + 3590).await, 600.0);
    assert_eq!(total(&api, COUNT, NOW + 3590, NOW + 10_790).await, 1.0);
    fixture.close().await;
}

#[tokio::test]
async fn a_range_within_a_block_scans_only_the_stripes_whose_spans_may_cross_its_edges() {
    // Each of 24 stripes covers half a minute, and has too many operations for a rollup of its own.
    // Its spans take up to 50 seconds.
    let fixture = Fixture::open(Settings::default());
    let mut ends = Vec::new();
    for stripe in 0..24_u64 {
        let mut spans = Vec::new();
        for n in 0..500 {
            let id = format!("{:x}", mix_bits(1 + stripe * 500 + n));
            let (second, millis) = (3601 + stripe * 30 + n % 30, 1 + 100 * n);
            let named = span(&id, 1).named(&format!("operation-{}", n % 40));
            spans.push(named.at(second, millis));
            ends.push(1000 * second + millis);
        }
        fixture.store_spans(TenantId::SINGLE, &spans).await;
    }
    let maintenance = fixture.maintenance(TenantId::SINGLE, stripes_of(500));
    maintenance.merge_all_blocks().await;

    // One process runs all queries, because its cache must tell the results of their jobs apart.
    let process = fixture.start_process(Settings::default());
    let query = format!("{COUNT} with (span_time=end)");
    for (start, end) in [(3650, 4250), (3710, 4250), (3650, 4190)] {
        let path = instant_query(&query, &format!("start={start}&end={end}"));
        let body = process.get(&path).await.json();
        let range = 1000 * start..=1000 * end;
        let expected = ends.iter().filter(|it| range.contains(*it)).count();
        let count = body["series"][0]["value"].as_f64();
        assert_eq!(count, Some(expected as f64), "{start} to {end}");
        let jobs = body["metrics"]["completedJobs"].as_u64().unwrap();
        assert!(jobs <= 12, "{jobs} jobs from {start} to {end}");
    }
    fixture.close().await;
}
