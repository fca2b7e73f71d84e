//! Tests that queries skip a damaged block, and report that their result is partial.

use serde_json::{Value, json};
use takt_query::{PARTIAL_HEADER, Settings};
use takt_wire::tempopb::{
    QueryInstantRequest, QueryRangeRequest, SearchRequest, SearchTagValuesRequest,
    SearchTagsRequest,
};
use tonic::{Response, Status, Streaming};

use crate::fixture::{Fixture, Where};
use crate::missing_data::lenient;
use crate::{mcp, shop};

pub(crate) const META: &str = "meta.json";
pub(crate) const INDEX: &str = "index";
const DATA: &str = "data.parquet";

/// Tag lists without a filter.
pub(crate) const OF_NAMES: &[(&str, &str)] = &[
    ("/api/search/tags", "http.status_code"),
    ("/api/v2/search/tags", "http.status_code"),
    ("/api/search/tag/service.name/values", "gateway"),
    ("/api/v2/search/tag/resource.service.name/values", "gateway"),
];

/// Answered from the spans.
pub(crate) const OF_SPANS: &[(&str, &str)] = &[
    ("/api/search?q=%7B%7D", "POST /order"),
    (
        "/api/search?q=%7B%7D%20%7C%20count()%20%3D%201",
        "POST /order",
    ),
    ("/api/search?tags=service.name%3Dgateway", "POST /order"),
    (
        "/api/v2/search/tags?q=%7B%20duration%20%3E%201ms%20%7D",
        "http.status_code",
    ),
    (
        "/api/v2/search/tag/resource.service.name/values?q=%7B%20duration%20%3E%201ms%20%7D",
        "gateway",
    ),
    (
        "/api/metrics/query?start=60&end=360&q=%7B%7D%20%7C%20rate()%20by(name)",
        "POST /order",
    ),
    (
        "/api/metrics/query_range?start=60&end=360&step=60&q=%7B%7D%20%7C%20rate()%20by(name)",
        "POST /order",
    ),
    ("/api/traces/3", "POST /order"),
    ("/api/v2/traces/3", "POST /order"),
];

/// Stores each export request in its own block, and damages `object` in the block with the late child of trace 3.
pub(crate) async fn with_broken(object: &str) -> Fixture {
    let fixture = Fixture::open(Settings {
        mcp_server_enabled: true,
        ..Settings::default()
    });
    for request in shop() {
        fixture.fill(&[request], Where::Blocks).await;
    }
    fixture.damage(2, object);
    fixture
}

#[tokio::test]
async fn every_answer_is_made_of_the_rest_and_says_so() {
    for (object, questions) in [
        (META, [OF_NAMES, OF_SPANS].concat()),
        (INDEX, [OF_NAMES, OF_SPANS].concat()),
        (DATA, OF_SPANS.to_vec()),
    ] {
        let fixture = with_broken(object).await;
        for (question, rest) in questions {
            for form in ["application/json", "application/vnd.grafana.llm"] {
                let asked = fixture.ask(question, &[("accept", form)]).await;
                let text = asked.text();
                assert_eq!(asked.status, 200, "{object} {question}: {text}");
                assert!(text.contains(rest), "{object} {question}: {text}");
                let message = asked.json()["message"].as_str().map(str::to_owned);
                let said = asked.partial.or(message).unwrap_or_default();
                assert!(
                    said.contains("one block was skipped"),
                    "{object} {question}: {said}"
                );
            }
        }
        fixture.close().await;
    }
}

#[tokio::test]
async fn a_trace_that_may_be_in_a_broken_block_is_not_just_absent() {
    let fixture = with_broken(INDEX).await;
    let asked = fixture.get("/api/traces/7").await;
    assert_eq!(
        (asked.status, asked.partial),
        (404, None),
        "its meta says that it is not there"
    );
    fixture.close().await;

    let fixture = with_broken(META).await;
    let asked = fixture.get("/api/traces/7").await;
    assert_eq!(asked.status, 404);
    assert!(asked.text().contains("skipped"), "{}", asked.text());
    assert!(asked.partial.is_some());
    for form in ["application/json", "application/vnd.grafana.llm"] {
        let asked = fixture.ask("/api/v2/traces/7", &[("accept", form)]).await;
        assert_eq!(asked.json()["status"], "PARTIAL", "{}", asked.text());
    }
    let sides = json!({"base": {"traceId": "1"}, "compare": {"traceId": "2"}});
    let asked = fixture.post("/api/v2/traces/diff", &[], &sides).await;
    assert_eq!(asked.status, 200, "{}", asked.text());
    assert!(asked.partial.unwrap().contains("skipped"));
    fixture.close().await;
}

#[tokio::test]
async fn when_no_block_can_be_read_the_query_fails() {
    let fixture = with_broken(INDEX).await;
    for block in [0, 1, 3] {
        fixture.damage(block, INDEX);
    }
    let asked = fixture.get("/api/search?q=%7B%7D").await;
    assert_eq!(asked.status, 500);
    assert!(
        asked.text().contains("none of the 4 blocks"),
        "{}",
        asked.text()
    );
    fixture.close().await;
}

#[tokio::test]
async fn tools_tell_of_it() {
    let fixture = with_broken(INDEX).await;
    for (tool, arguments) in [
        (
            "traceql-search",
            json!({
                "query": "{ }",
                "start": "1970-01-01T00:01:00Z",
                "end": "1970-01-01T00:10:00Z",
            }),
        ),
        ("get-trace", json!({"trace_id": "3"})),
        ("get-attribute-names", json!({})),
        (
            "get-attribute-values",
            json!({"name": "resource.service.name"}),
        ),
    ] {
        let result = mcp::call(&fixture, tool, arguments).await;
        let said = |part: &Value| {
            part["text"]
                .as_str()
                .unwrap()
                .contains("incomplete: one block")
        };
        let parts = result["content"].as_array().unwrap();
        assert!(parts.iter().any(said), "{tool}: {result}");
    }
    fixture.close().await;
}

/// Whether a stream had messages, and what it said at its end.
async fn heard<T>(stream: Result<Response<Streaming<T>>, Status>) -> (bool, String) {
    let mut stream = stream.unwrap().into_inner();
    let mut any = false;
    while stream.message().await.unwrap().is_some() {
        any = true;
    }
    let trailers = stream.trailers().await.unwrap().unwrap_or_default();
    let said = trailers.get(PARTIAL_HEADER);
    (
        any,
        said.map_or("", |said| said.to_str().unwrap()).to_owned(),
    )
}

#[tokio::test]
async fn streams_say_it_in_their_trailers_where_messages_have_no_place() {
    let fixture = with_broken(INDEX).await;
    let mut client = fixture.client(&fixture.executor).await;
    let search = SearchRequest {
        query: "{ }".into(),
        ..SearchRequest::default()
    };
    let names = SearchTagsRequest::default();
    let values = SearchTagValuesRequest {
        tag_name: "resource.service.name".into(),
        ..SearchTagValuesRequest::default()
    };
    for (any, said) in [
        heard(client.search(search).await).await,
        heard(client.search_tags(names.clone()).await).await,
        heard(client.search_tags_v2(names).await).await,
        heard(client.search_tag_values(values.clone()).await).await,
        heard(client.search_tag_values_v2(values).await).await,
    ] {
        assert!(any);
        assert!(said.contains("one block was skipped"), "{said}");
    }
    let (start, end) = (60_000_000_000, 360_000_000_000);
    let query = || "{ } | rate()".to_owned();
    let range = QueryRangeRequest {
        query: query(),
        start,
        end,
        step: start,
        ..QueryRangeRequest::default()
    };
    let instant = QueryInstantRequest {
        query: query(),
        start,
        end,
    };
    let mut range = client
        .metrics_query_range(lenient(range))
        .await
        .unwrap()
        .into_inner();
    let range = range.message().await.unwrap().unwrap().message;
    let mut instant = client
        .metrics_query_instant(lenient(instant))
        .await
        .unwrap()
        .into_inner();
    let instant = instant.message().await.unwrap().unwrap().message;
    for said in [range, instant] {
        assert!(said.contains("one block was skipped"), "{said}");
    }
    drop(client);
    fixture.close().await;
}
