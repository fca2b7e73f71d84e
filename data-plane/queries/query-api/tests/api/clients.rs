//! Requests in the forms that Jaeger's UI, Grafana and Tempo's Go client send.

use futures::TryStreamExt as _;
use serde_json::json;
use takt_query::Settings;
use takt_wire::tempopb::SearchRequest;

use crate::fixture::{Fixture, Where, span};
use crate::queries::escaped;
use crate::results::trace_ids;
use crate::shop;

/// Returns the trace ids in the last message of a gRPC search.
async fn streamed_ids(fixture: &Fixture, request: SearchRequest) -> Vec<String> {
    let mut client = fixture.client(&fixture.executor).await;
    let stream = client.search(request).await.unwrap().into_inner();
    let mut messages: Vec<_> = stream.try_collect().await.unwrap();
    let traces = messages.pop().unwrap().traces.into_iter();
    traces.map(|trace| trace.trace_id).collect()
}

#[tokio::test]
async fn zero_durations_and_a_zero_start_set_no_limit() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Live).await;
    let path = "/api/search?tags=service.name%3Dcart&minDuration=0s&maxDuration=0s&start=0&end=250";
    assert_eq!(trace_ids(&fixture.get(path).await), ["2", "1"]);
    let request = SearchRequest {
        tags: [("service.name".to_owned(), "cart".to_owned())].into(),
        end: 250,
        ..SearchRequest::default()
    };
    assert_eq!(streamed_ids(&fixture, request).await, ["2", "1"]);
    fixture.close().await;
}

#[tokio::test]
async fn a_search_by_tags_has_pages_and_no_spans() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::HalfAndHalf).await;
    let path = "/api/search?tags=service.name%3Dcart&limit=2";
    let first = fixture.get(path).await;
    assert_eq!(trace_ids(&first), ["3", "2"]);
    assert!(!first.text().contains("spanID"), "{}", first.text());
    let next = format!("{path}&page={}", first.next_page.unwrap());
    let second = fixture.get(&next).await;
    assert_eq!(trace_ids(&second), ["1"]);
    assert_eq!(second.next_page, None);
    fixture.close().await;
}

#[tokio::test]
async fn a_tag_value_over_grpc_may_have_any_characters() {
    // A combining accent, a zero-width space, an escape character, a quote and a backslash.
    let value = "cafe\u{301} \u{200b}\u{1b}\"\\";
    let fixture = Fixture::open(Settings::default());
    let spans = vec![
        span("1", 1).at(100, 5).with("place", value),
        span("2", 1).at(100, 5).with("place", "cafe"),
    ];
    fixture.fill(&[spans], Where::Live).await;
    let request = SearchRequest {
        tags: [("place".to_owned(), value.to_owned())].into(),
        ..SearchRequest::default()
    };
    assert_eq!(streamed_ids(&fixture, request).await, ["1"]);
    fixture.close().await;
}

#[tokio::test]
async fn a_filter_lists_the_attribute_names_of_events_and_links() {
    let failed = span("1", 1).at(100, 5).failed("timeout");
    let failed = failed.event("exception").saying("exception.type", "Io");
    let retried = span("2", 1).at(200, 5).event("retry").saying("attempt", 2);
    let requests = [
        vec![
            failed.link("8", 1).with_link_attribute("cause", "job"),
            retried.link("9", 1).with_link_attribute("batch", 7),
        ],
        vec![span("3", 1).at(300, 5)],
    ];
    for place in [Where::Live, Where::Blocks, Where::HalfAndHalf] {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(&requests, place).await;
        for (scope, query, names) in [
            ("event", "{true}", &["attempt", "exception.type"][..]),
            ("link", "{true}", &["batch", "cause"][..]),
            ("event", "{status=error}", &["exception.type"][..]),
            ("link", "{status=error}", &["cause"][..]),
            (
                "none",
                "{status=error}",
                &["cause", "exception.type", "service.name"][..],
            ),
        ] {
            let path = format!("/api/search/tags?scope={scope}&q={}", escaped(query));
            let found = fixture.get(&path).await.json();
            assert_eq!(found["tagNames"], json!(names), "{place:?} {scope} {query}");
        }
        fixture.close().await;
    }
}

#[tokio::test]
async fn attribute_names_and_values_are_limited_to_the_time_range() {
    for place in [Where::Live, Where::Blocks, Where::HalfAndHalf] {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(&shop(), place).await;
        let path = "/api/search/tags?scope=span&start=250&end=400";
        let names = fixture.get(path).await.json();
        assert_eq!(
            names["tagNames"],
            json!(["a/b", "http.status_code"]),
            "{place:?}"
        );
        let path = "/api/search/tag/http.status_code/values?start=150&end=250";
        let values = fixture.get(path).await.json();
        assert_eq!(values["tagValues"], json!(["500"]), "{place:?}");
        fixture.close().await;
    }
}

#[tokio::test]
async fn the_tag_names_of_a_block_within_the_time_range_come_from_its_index() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Blocks).await;
    for (start, query, reads_spans) in [
        (50, "", false),
        (50, "{true && true}", false),
        (50, "{true && status=error}", true),
        (150, "", true),
    ] {
        let path = format!(
            "/api/search/tags?start={start}&end=400&q={}",
            escaped(query)
        );
        let found = fixture.get(&path).await.json();
        let has_read = !found["metrics"]["inspectedBytes"].is_null();
        assert_eq!(has_read, reads_spans, "{start} {query}: {found}");
    }
    fixture.close().await;
}

#[tokio::test]
async fn a_badly_encoded_filter_still_applies() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Live).await;
    for filter in [
        "q=%7Bname%3D%22caf%E9%22%7D",
        "q=%7Bname%3D%22100%%22%7D",
        "q=%7Bname%3D%22a;b%22%7D",
        "tags=name%3Dcaf%E9",
    ] {
        let response = fixture.get(&format!("/api/search?{filter}")).await;
        assert_eq!(response.status, 200, "{filter}");
        assert!(trace_ids(&response).is_empty(), "{filter}");
    }
    assert_eq!(fixture.get("/api/search?q=%FF").await.status, 400);
    fixture.close().await;
}

#[tokio::test]
async fn the_status_tag_ignores_case_and_rejects_other_values() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Live).await;
    let errors = fixture.get("/api/search?tags=status.code%3DERROR").await;
    assert_eq!(trace_ids(&errors), ["2"]);
    let unknown = fixture.get("/api/search?tags=status.code%3D500").await;
    assert_eq!(unknown.status, 400);
    fixture.close().await;
}

#[tokio::test]
async fn a_maximum_duration_below_a_millisecond_is_a_limit() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Live).await;
    let short = fixture.get("/api/search?maxDuration=500us").await;
    assert_eq!(short.status, 200);
    assert!(trace_ids(&short).is_empty());
    fixture.close().await;
}
