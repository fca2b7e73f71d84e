//! Tests when missing data is an error: by default, and with the header.

use serde_json::json;
use takt_query::Settings;
use takt_query_api::FAIL_ON_MISSING_DATA_HEADER as HEADER;
use takt_wire::tempopb::{
    QueryInstantRequest, QueryRangeRequest, SearchRequest, SearchTagsRequest,
};
use tonic::{Code, Request, Response, Status, Streaming};

use crate::broken_block::{INDEX, META, OF_NAMES, OF_SPANS, with_broken};
use crate::fixture::{Fixture, Where};
use crate::sampling::count_path;
use crate::{mcp, shop};

const STRICT: &[(&str, &str)] = &[(HEADER, "true")];
const GRAFANA: (&str, &str) = ("user-agent", "Grafana/13.1.0 (linux; amd64)");
const REASON: &str = "the result is incomplete: one block was skipped";

fn with_header<T>(message: T, value: &str) -> Request<T> {
    let mut request = Request::new(message);
    request
        .metadata_mut()
        .insert(HEADER, value.parse().unwrap());
    request
}

fn strict<T>(message: T) -> Request<T> {
    with_header(message, "true")
}

/// Builds a gRPC request that accepts a partial result.
pub(crate) fn lenient<T>(message: T) -> Request<T> {
    with_header(message, "false")
}

fn search_with_limit(limit: u32) -> SearchRequest {
    SearchRequest {
        query: "{ }".into(),
        limit,
        ..SearchRequest::default()
    }
}

/// Reads a stream to its end.
async fn outcome<T>(stream: Result<Response<Streaming<T>>, Status>) -> Result<(), Status> {
    let mut stream = stream?.into_inner();
    while stream.message().await?.is_some() {}
    Ok(())
}

#[tokio::test]
async fn missing_data_is_an_error_with_its_reason_on_every_route() {
    let fixture = with_broken(INDEX).await;
    let paths = OF_NAMES.iter().chain(OF_SPANS).map(|(path, _)| *path);
    let analyses = [
        "/api/v2/traces/3/analysis",
        "/api/services?start=60&end=360&compare=false",
    ];
    for path in paths.chain(analyses) {
        let response = fixture.ask(path, STRICT).await;
        assert_eq!(response.status, 503, "{path}: {}", response.text());
        assert!(
            response.text().contains(REASON),
            "{path}: {}",
            response.text()
        );
        let response = fixture.ask(path, &[(HEADER, "false")]).await;
        assert_eq!(response.status, 200, "{path}: {}", response.text());
    }
    fixture.close().await;
}

#[tokio::test]
async fn missing_data_ends_a_stream_with_its_reason() {
    let fixture = with_broken(INDEX).await;
    let mut client = fixture.client(&fixture.executor).await;
    let names = SearchTagsRequest::default();
    let instant = QueryInstantRequest {
        query: "{ } | rate()".to_owned(),
        start: 60_000_000_000,
        end: 360_000_000_000,
    };
    for result in [
        outcome(client.search(strict(search_with_limit(20))).await).await,
        outcome(client.search_tags_v2(strict(names)).await).await,
        outcome(client.metrics_query_instant(strict(instant)).await).await,
    ] {
        let status = result.unwrap_err();
        assert_eq!(status.code(), Code::Unavailable, "{status}");
        assert!(status.message().contains(REASON), "{status}");
    }
    drop(client);
    fixture.close().await;
}

#[tokio::test]
async fn streamed_metrics_with_missing_data_fail_by_default() {
    let fixture = with_broken(INDEX).await;
    let mut client = fixture.client(&fixture.executor).await;
    let instant = QueryInstantRequest {
        query: "{ } | rate()".to_owned(),
        start: 60_000_000_000,
        end: 360_000_000_000,
    };
    let range = QueryRangeRequest {
        query: instant.query.clone(),
        start: instant.start,
        end: instant.end,
        step: 60_000_000_000,
        ..QueryRangeRequest::default()
    };
    for result in [
        outcome(client.metrics_query_range(range).await).await,
        outcome(client.metrics_query_instant(instant).await).await,
    ] {
        let status = result.unwrap_err();
        assert_eq!(status.code(), Code::Unavailable, "{status}");
        assert!(status.message().contains(REASON), "{status}");
    }
    drop(client);
    fixture.close().await;
}

#[tokio::test]
async fn only_the_metrics_of_grafana_fail_by_default_over_http() {
    let fixture = with_broken(INDEX).await;
    for (path, _) in OF_NAMES.iter().chain(OF_SPANS) {
        let response = fixture.ask(path, &[GRAFANA]).await;
        let is_metrics = path.starts_with("/api/metrics/");
        let expected = if is_metrics { 503 } else { 200 };
        assert_eq!(response.status, expected, "{path}: {}", response.text());
        assert_eq!(response.text().contains(REASON), is_metrics, "{path}");

        for headers in [&[GRAFANA, (HEADER, "false")][..], &[("user-agent", "curl")]] {
            let response = fixture.ask(path, headers).await;
            assert_eq!(response.status, 200, "{path}: {}", response.text());
        }
    }
    fixture.close().await;
}

#[tokio::test]
async fn grafana_gets_a_partial_trace_despite_the_header() {
    let fixture = with_broken(META).await;
    let headers = [GRAFANA, (HEADER, "true")];
    let found = fixture.ask("/api/v2/traces/3", &headers).await;
    assert_eq!(found.status, 200, "{}", found.text());
    assert_eq!(found.json()["status"], "PARTIAL");

    // Grafana would report that this trace does not exist.
    let unknown = fixture.ask("/api/v2/traces/7", &headers).await;
    assert_eq!(unknown.status, 503, "{}", unknown.text());
    fixture.close().await;
}

#[tokio::test]
async fn the_header_of_an_mcp_call_applies_to_its_tool() {
    let fixture = with_broken(INDEX).await;
    let params = json!({"name": "get-trace", "arguments": {"trace_id": "3"}});
    let call = json!({"jsonrpc": "2.0", "id": 7, "method": "tools/call", "params": params});
    let headers = [&mcp::HEADERS[..], STRICT].concat();
    let response = fixture.post("/api/mcp", &headers, &call).await;
    assert_eq!(response.json()["result"]["isError"], true);
    assert!(response.text().contains(REASON), "{}", response.text());
    fixture.close().await;
}

#[tokio::test]
async fn a_reached_limit_or_a_requested_sample_is_not_missing_data() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Blocks).await;
    for path in [
        "/api/search?q=%7B%7D&limit=1",
        "/api/v2/search/tag/name/values?limit=1",
    ] {
        let response = fixture.ask(path, STRICT).await;
        assert_eq!(response.status, 200, "{path}: {}", response.text());
        assert!(response.partial.unwrap().contains("limit"), "{path}");
    }

    let sampled = count_path("{ } | count_over_time() with (sample=0.5)");
    let response = fixture.ask(&sampled, STRICT).await;
    assert_eq!(response.status, 200, "{}", response.text());

    let mut client = fixture.client(&fixture.executor).await;
    let stream = client.search(strict(search_with_limit(1))).await;
    outcome(stream).await.unwrap();
    drop(client);
    fixture.close().await;
}

#[tokio::test]
async fn an_invalid_value_of_the_header_is_rejected() {
    let fixture = Fixture::open(Settings::default());
    let response = fixture.ask("/api/search/tags", &[(HEADER, "yes")]).await;
    assert_eq!(response.status, 400);
    assert_eq!(
        response.text(),
        "invalid header X-Takt-Fail-On-Missing-Data: `yes` is not `true` or `false`"
    );
    fixture.close().await;
}
