//! `compare()` on attributes that have more distinct values than it can keep.

use serde_json::Value;
use takt_model::TenantId;
use takt_query::{MetricsSettings, QuerierService, Settings};
use tonic::service::Routes;

use crate::fixture::{Fixture, Span, ask_of, pages_of, span};
use crate::queries::escaped;

const SPANS: usize = 12_000;

fn settings(max_groups: usize) -> Settings {
    Settings {
        metrics: MetricsSettings {
            max_groups,
            ..MetricsSettings::default()
        },
        ..Settings::default()
    }
}

fn path() -> String {
    let query = escaped("{ } | compare({ status = error }, 2)");
    format!("/api/metrics/query_range?q={query}&start=100&end=2100&step=2000s")
}

/// Returns a span whose URL is unique, except for three that sort after all others. One of those
/// occurs only in the oldest spans, which a query reads last.
fn request(number: usize) -> Span {
    let span = span(&format!("{:x}", number + 1), 1).at(150 + number as u64 / 10, 5);
    match number % 20 {
        0 => span.with("url", "/status"),
        1 if number < 1000 => span.with("url", "/retired"),
        2 if number % 200 == 2 => span.failed("").with("url", "/pay"),
        _ => span.with("url", format!("/item/{number}").as_str()),
    }
}

async fn store(fixture: &Fixture, spans_per_block: usize) {
    let spans = Vec::from_iter((0..SPANS).map(request));
    for block in spans.chunks(spans_per_block) {
        fixture.store_spans(TenantId::SINGLE, block).await;
    }
}

/// Returns the series of `span.url` as sorted lines of type, value and count.
fn url_counts(response: &Value) -> Vec<String> {
    let mut lines = Vec::new();
    for series in response["series"].as_array().unwrap() {
        let labels = series["labels"].as_array().unwrap();
        let label = |key: &str| labels.iter().find(|it| it["key"] == key);
        let (Some(kind), Some(url)) = (label("__meta_type"), label("span.url")) else {
            continue;
        };

        let kind = kind["value"]["stringValue"].as_str().unwrap();
        let url = url["value"]["stringValue"].as_str().unwrap_or("nil");
        let samples = series["samples"].as_array().unwrap();
        let count: f64 = samples.iter().filter_map(|it| it["value"].as_f64()).sum();
        lines.push(format!("{kind} {url} {count}"));
    }
    lines.sort();
    lines
}

fn assert_frequent_urls(response: &Value) {
    let expected = [
        "baseline /retired 50",
        "baseline /status 600",
        "baseline_total nil 11940",
        "selection /pay 60",
        "selection_total nil 60",
    ];
    assert_eq!(url_counts(response), expected);
}

#[tokio::test]
async fn frequent_values_are_found_among_more_ids_than_the_limit() {
    // In large blocks each job drops values. In small blocks only the merge does.
    for spans_per_block in [4000, 500] {
        let fixture = Fixture::open(settings(3000));
        store(&fixture, spans_per_block).await;
        let service = QuerierService::new(fixture.executor.clone()).into_server();
        let frontend = pages_of(&fixture.another(Settings {
            queriers: vec![fixture.serve(Routes::new(service)).await],
            ..settings(3000)
        }));

        for response in [ask_of(&frontend, &path()).await, fixture.get(&path()).await] {
            let response = response.json();
            assert_frequent_urls(&response);
            assert_ne!(response["status"], "PARTIAL");
            let message = response["message"].as_str().unwrap();
            let expected = "the counts for span.url can be too low by up to 0.1 % of the total";
            assert!(message.starts_with(expected), "{message}");
        }

        drop(frontend);
        fixture.close().await;
    }
}

#[tokio::test]
async fn a_result_is_partial_if_its_counts_can_be_much_too_low() {
    let fixture = Fixture::open(settings(40));
    store(&fixture, 500).await;

    let response = fixture.get(&path()).await.json();
    assert_frequent_urls(&response);
    assert_eq!(response["status"], "PARTIAL");
    let message = response["message"].as_str().unwrap();
    assert!(
        message.contains("more than 40 distinct values"),
        "{message}"
    );
    fixture.close().await;
}

#[tokio::test]
async fn counts_within_the_limit_have_no_warning() {
    let fixture = Fixture::open(settings(SPANS));
    store(&fixture, 4000).await;

    let response = fixture.get(&path()).await.json();
    assert_frequent_urls(&response);
    assert_eq!(response.get("message"), None);
    fixture.close().await;
}
