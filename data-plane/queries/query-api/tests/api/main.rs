//! The HTTP API over a real journal, live store and blocks on disk.
#![expect(
    clippy::unwrap_used,
    clippy::panic,
    reason = "helpers of tests may fail loudly"
)]

mod access_filter;
mod broken_block;
mod clients;
mod compare;
mod damage;
mod differences;
mod differential;
mod error_groups;
mod find;
mod fixture;
mod growth;
mod incidents;
mod job_cache;
mod latency;
mod mcp;
mod missing_data;
mod orders;
mod placements;
mod quantiles;
mod queriers;
mod queries;
mod remote_jobs;
mod results;
mod rollups;
mod sampling;
mod scans;
mod service_model;
mod services;
mod span_time;
mod streams;
mod tenants;
mod traces;

use std::time::Duration;

use fixture::{Asked, Fixture, Where, span};
use serde_json::{Value, json};
use takt_model::{TenantId, TimeRange, UnixNano};
use takt_query::{RequestContext, SearchSettings, Settings, query_instant, request};
use takt_wire::tempopb::PartialStatus;

/// The server's allocator, which also makes these tests faster.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Two services and three traces, one of which arrives in two requests.
pub(crate) fn shop() -> Vec<Vec<fixture::Span>> {
    vec![
        vec![
            span("1", 1)
                .named("GET /cart")
                .of("gateway")
                .kind(2)
                .at(100, 50)
                .with("http.status_code", 200),
            span("1", 2)
                .under(1)
                .named("load cart")
                .of("cart")
                .at(101, 20)
                .with("db.system", "redis"),
        ],
        vec![
            span("2", 1)
                .named("GET /cart")
                .of("gateway")
                .kind(2)
                .at(200, 500)
                .with("http.status_code", 500)
                .failed("no cart"),
            span("2", 2)
                .under(1)
                .named("load cart")
                .of("cart")
                .at(201, 400)
                .with("db.system", "redis")
                .failed("down"),
        ],
        vec![
            span("3", 2)
                .under(1)
                .named("late child")
                .of("cart")
                .at(301, 5)
                .with("a/b", "x y"),
        ],
        vec![
            span("3", 1)
                .named("POST /order")
                .of("gateway")
                .kind(2)
                .at(300, 100)
                .with("http.status_code", 201),
        ],
    ]
}

/// Queries whose results must not depend on where the spans are stored.
const QUESTIONS: &[&str] = &[
    "/api/search?q=%7B%7D&start=0.1&end=1000&spss=10",
    "/api/search?q=%7B%20status%20%3D%20error%20%7D&spss=10",
    "/api/search?q=%7B%20resource.service.name%20%3D%20%22cart%22%20%7D&limit=2",
    "/api/search?q=%7B%20duration%20%3E%20100ms%20%7D",
    "/api/search?q=%7B%20.db.system%20%3D%20%22redis%22%20%26%26%20.none%20%3D%201%20%7D",
    "/api/search?tags=service.name%3Dgate&minDuration=1100ms",
    "/api/search?tags=http.status_code%3D200",
    "/api/search",
    "/api/traces/1",
    "/api/v2/traces/2",
    "/api/v2/traces/3",
    "/api/v2/traces/4",
    "/api/search/tags",
    "/api/search/tags?scope=resource",
    "/api/v2/search/tags",
    "/api/v2/search/tags?q=%7B%20name%20%3D%20%22late%20child%22%20%7D",
    "/api/search/tag/service.name/values",
    "/api/v2/search/tag/resource.service.name/values",
    "/api/v2/search/tag/.http.status_code/values?q=%7B%20status%20%3D%20error%20%7D",
    "/api/v2/search/tag/span.a%2Fb/values",
    "/api/v2/search/tag/name/values",
    "/api/v2/search/tag/status/values",
    "/api/v2/search/tag/span:kind/values",
    "/api/v2/search/tag/parent.kind/values",
    "/api/search/tag/status/values",
    "/api/v2/search/tag/rootServiceName/values",
];

/// An answer without what tells how it was found, and with sets in one order.
fn essence(asked: &Asked) -> Value {
    let mut body = asked.json();
    if let Some(body) = body.as_object_mut() {
        body.remove("metrics");
    }
    sort(&mut body);
    json!({ "status": asked.status, "body": body })
}

fn sort(value: &mut Value) {
    match value {
        Value::Array(items) => {
            items.iter_mut().for_each(sort);
            // The order of search results matters. Other arrays are compared regardless of order.
            if items.iter().all(|item| item.get("traceID").is_none()) {
                items.sort_by_key(ToString::to_string);
            }
        }
        Value::Object(fields) => fields.values_mut().for_each(sort),
        _ => {}
    }
}

#[tokio::test]
async fn answers_do_not_depend_on_where_the_spans_are() {
    let mut answers = Vec::new();
    for place in [Where::Live, Where::Blocks, Where::HalfAndHalf] {
        let fixture = Fixture::open(Settings::default());
        fixture.fill(&shop(), place).await;
        let mut found = Vec::new();
        for question in QUESTIONS {
            found.push((question, essence(&fixture.get(question).await)));
        }
        answers.push((place, found));
        fixture.close().await;
    }
    let (_, live) = &answers[0];
    for (place, found) in &answers[1..] {
        for (a, b) in live.iter().zip(found) {
            // Resources of a trace in two places are two groups; only the spans count.
            let (left, right) = if a.0.contains("/traces/") {
                (json!(spans(&a.1)), json!(spans(&b.1)))
            } else {
                (a.1.clone(), b.1.clone())
            };
            assert_eq!(left, right, "{place:?} {}", a.0);
        }
    }
    let matched = |at: usize| live[at].1["body"]["traces"].as_array().map_or(0, Vec::len);
    assert_eq!(
        [
            matched(0),
            matched(1),
            matched(2),
            matched(3),
            matched(4),
            matched(5),
            matched(6),
            matched(7)
        ],
        [3, 1, 2, 1, 0, 1, 1, 3]
    );
}

fn spans(answer: &Value) -> Vec<String> {
    let body = &answer["body"];
    let groups = body["batches"]
        .as_array()
        .or_else(|| body["trace"]["resourceSpans"].as_array());
    let scopes = groups
        .into_iter()
        .flatten()
        .flat_map(|group| group["scopeSpans"].as_array().into_iter().flatten());
    let mut spans: Vec<String> = scopes
        .flat_map(|scope| scope["spans"].as_array().into_iter().flatten())
        .map(ToString::to_string)
        .collect();
    spans.sort();
    spans
}

#[tokio::test]
async fn a_result_shows_the_head_of_the_whole_trace() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::HalfAndHalf).await;
    // The child that matches came first and is in a block; the root came later and is live.
    let found = fixture
        .get("/api/search?q=%7B%20name%20%3D%20%22late%20child%22%20%7D")
        .await
        .json();
    let trace = &found["traces"][0];
    assert_eq!(trace["traceID"], "3");
    assert_eq!(
        (
            &trace["rootServiceName"],
            &trace["rootTraceName"],
            &trace["durationMs"]
        ),
        (&json!("gateway"), &json!("POST /order"), &json!(1005))
    );
    assert_eq!(
        trace["serviceStats"],
        json!({"cart": {"spanCount": 1}, "gateway": {"spanCount": 1}})
    );
    assert_eq!(trace["spanSets"][0]["matched"], 1);
    fixture.close().await;
}

#[tokio::test]
async fn the_newest_come_first_and_a_reached_limit_is_said() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::HalfAndHalf).await;
    let found = fixture.get("/api/search?q=%7B%7D&limit=2").await;
    let ids: Vec<Value> = found.json()["traces"]
        .as_array()
        .unwrap()
        .iter()
        .map(|trace| trace["traceID"].clone())
        .collect();
    assert_eq!(ids, ["3", "2"]);
    assert!(found.partial.unwrap().contains("limit of 2 traces"));
    assert_eq!(
        fixture.get("/api/search?q=%7B%7D&limit=3").await.partial,
        None
    );
    fixture.close().await;
}

#[tokio::test]
async fn failures_have_tempos_codes_and_words() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Live).await;
    for (question, status, words) in [
        ("/api/traces/4", 404, ""),
        (
            "/api/traces/nothex",
            400,
            "trace IDs can only contain hex characters: invalid character 'n' at position 1",
        ),
        (
            "/api/search?q=%7B%20span.foo%20%3D%20%7D",
            400,
            "invalid TraceQL query: parse error at line 1, col 14: syntax error: unexpected }",
        ),
        (
            "/api/search?q=%7B%7D&limit=0",
            400,
            "invalid limit: must be a positive number",
        ),
        (
            "/api/search?q=%7B%7D&start=1",
            400,
            "please provide both start and end, or neither",
        ),
        (
            "/api/search/tags?scope=galaxy",
            400,
            "invalid scope: galaxy",
        ),
        (
            "/api/search/tag//values",
            400,
            "please provide a non-empty tagName",
        ),
        (
            "/api/v2/search/tag/nonsense/values",
            400,
            "please provide a valid tagName",
        ),
        (
            "/api/metrics/query_range?q=%7B%7D",
            400,
            "not a metrics query",
        ),
        (
            "/api/search?q=%7B%7D%20%7C%20rate()",
            400,
            "this is a metrics query",
        ),
        (
            "/api/metrics/query_range?q=%7B%7D%20%7C%20rate()&start=20&end=10",
            400,
            "end must be greater than start",
        ),
        (
            "/api/metrics/query_range?q=%7B%20%7D%20%7C%20rate(%20%7C%20by%20()",
            400,
            "parse error at line 1, col 13",
        ),
        ("/api/metrics/query", 400, "please provide a query in `q`"),
        ("/api/nowhere", 404, "404 page not found"),
    ] {
        let asked = fixture.get(question).await;
        assert_eq!(asked.status, status, "{question}: {}", asked.text());
        assert!(asked.text().contains(words), "{question}: {}", asked.text());
    }
    assert_eq!(
        fixture.get("/api/v2/traces/4").await.json(),
        json!({"trace": {}, "metrics": {}})
    );
    fixture.close().await;
}

#[tokio::test]
async fn a_trace_that_is_too_large_is_refused_or_cut_and_said_so() {
    let fixture = Fixture::open(Settings::default());
    let many = (1..=50)
        .map(|n| {
            span("9", n)
                .named(&"x".repeat(100))
                .of("big")
                .at(100 + u64::from(n), 1)
        })
        .collect();
    fixture.fill(&[many], Where::Blocks).await;
    fixture.limit("global.max_bytes_per_trace", "4000");
    let v1 = fixture.get("/api/traces/9").await;
    assert_eq!(
        (v1.status, v1.text().as_str()),
        (422, "trace exceeds max size (max bytes: 4000)")
    );
    let v2 = fixture.get("/api/v2/traces/9").await.json();
    assert_eq!(
        (&v2["status"], &v2["message"]),
        (
            &json!("PARTIAL"),
            &json!("Trace exceeds maximum size of 4000 bytes, a partial trace is returned")
        )
    );
    let kept = spans(&json!({"body": v2})).len();
    assert!((10..50).contains(&kept), "{kept} spans");
    fixture.close().await;
}

#[tokio::test]
async fn a_truncated_trace_keeps_its_root_and_its_failed_spans() {
    let fixture = Fixture::open(Settings::default());
    let step = |n: u8| {
        span("9", n)
            .named(&"x".repeat(100))
            .at(100 + u64::from(n), 1)
    };
    let children = Vec::from_iter((2..50).map(|n| step(n).under(1)));
    let root = step(1).named("the root");
    let last = step(50)
        .under(1)
        .named("the failure")
        .failed("out of stock");
    let requests = [vec![root], [&children[..], &[last]].concat()];
    fixture.fill(&requests, Where::HalfAndHalf).await;
    fixture.limit("global.max_bytes_per_trace", "2000");
    let text = fixture.get("/api/v2/traces/9").await.text();
    for expected in ["PARTIAL", "the root", "the failure", "xxx"] {
        assert!(text.contains(expected), "{expected} is not in {text}");
    }
    fixture.close().await;
}

#[tokio::test]
async fn names_and_values_of_many_blocks_are_bounded_together() {
    let fixture = Fixture::open(Settings::default());
    for request in shop() {
        fixture.fill(&[request], Where::Blocks).await;
    }
    // Each block has less than that.
    fixture.limit("read.max_bytes_per_tag_values_query", "20");
    let values = fixture.get("/api/v2/search/tag/name/values").await;
    let found = values.json()["tagValues"].clone();
    assert_eq!(found.as_array().map(Vec::len), Some(2), "{found}");
    assert_eq!(found[0]["value"], "GET /cart", "the first in order stay");
    assert!(values.partial.unwrap().contains("limit of values"));
    let names = fixture.get("/api/search/tags").await;
    assert!(names.partial.unwrap().contains("limit of names"));
    fixture.close().await;
}

#[tokio::test]
async fn answers_come_as_protobuf_and_compressed_when_asked_for() {
    use prost::Message as _;
    use takt_wire::tempopb::{SearchResponse, SearchTagsResponse, Trace, TraceByIdResponse};
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Blocks).await;
    let proto = async |question: &str| {
        fixture
            .ask(question, &[("accept", "application/protobuf, */*")])
            .await
            .body
    };
    assert_eq!(
        SearchResponse::decode(proto("/api/search?q=%7B%7D").await)
            .unwrap()
            .traces
            .len(),
        3
    );
    assert_eq!(
        Trace::decode(proto("/api/traces/1").await)
            .unwrap()
            .resource_spans
            .len(),
        2
    );
    assert_eq!(
        TraceByIdResponse::decode(proto("/api/v2/traces/1").await)
            .unwrap()
            .trace
            .unwrap()
            .resource_spans
            .len(),
        2
    );
    assert!(
        SearchTagsResponse::decode(proto("/api/search/tags").await)
            .unwrap()
            .tag_names
            .contains(&"db.system".to_owned())
    );
    let zipped = fixture
        .ask("/api/search?q=%7B%7D", &[("accept-encoding", "gzip")])
        .await;
    assert_eq!(zipped.body[..2], [0x1f, 0x8b]);
    fixture.close().await;
}

#[tokio::test]
async fn a_live_store_that_lags_is_said_and_a_slow_answer_is_given_up() {
    let fixture = Fixture::without_consumer(Settings {
        journal_wait: Duration::from_millis(20),
        ..Settings::default()
    });
    fixture.append("single-tenant", &shop()[0]).await;
    let asked = fixture.get("/api/search?q=%7B%7D").await;
    assert!(
        asked
            .partial
            .unwrap()
            .contains("newest spans may be missing")
    );
    fixture.close().await;

    let slow = Settings {
        journal_wait: Duration::from_secs(60),
        api_timeout: Duration::from_millis(20),
        ..Settings::default()
    };
    let fixture = Fixture::without_consumer(slow);
    fixture.append("single-tenant", &shop()[0]).await;
    let asked = fixture.get("/api/search?q=%7B%7D").await;
    assert_eq!(
        (asked.status, asked.text().as_str()),
        (503, "unable to process request in the configured timeout")
    );
    fixture.close().await;
}

#[tokio::test]
async fn who_would_rather_wait_gets_the_whole_answer_of_a_live_store_that_lags() {
    let fixture = Fixture::without_consumer(Settings {
        journal_wait: Duration::from_millis(20),
        ..Settings::default()
    });
    fixture.append("single-tenant", &shop()[0]).await;
    let count = || request::MetricsRequest {
        query: "{} | count_over_time()".into(),
        window: TimeRange {
            start: UnixNano(1),
            end: UnixNano::from_secs(1000),
        },
        step: UnixNano::from_secs(1000).0,
        instant: true,
        exemplars: 0,
        max_series: 0,
    };
    let tenants = [TenantId::for_single_tenant_mode()];
    let hasty = RequestContext::new(&fixture.executor);
    let patient = hasty.clone().with_journal_wait(Duration::from_secs(60));
    let (patient, ()) = tokio::join!(query_instant(&patient, &tenants, count()), async {
        let hasty = query_instant(&hasty, &tenants, count()).await;
        assert_eq!(hasty.unwrap().status(), PartialStatus::Partial);
        fixture.consume();
    });
    let patient = patient.unwrap();
    assert_eq!(patient.status(), PartialStatus::Complete);
    assert_eq!(patient.series[0].value, 2.0);
    fixture.close().await;
}

#[tokio::test]
async fn too_many_queries_and_too_much_memory_are_refused_with_a_hint() {
    let none = Settings {
        max_outstanding_per_tenant: 0,
        ..Settings::default()
    };
    let fixture = Fixture::open(none);
    let asked = fixture.get("/api/search?q=%7B%7D").await;
    assert_eq!(
        (asked.status, asked.text().as_str()),
        (429, "job queue full")
    );
    fixture.close().await;

    let fixture = Fixture::open(Settings {
        memory_bytes: 10,
        ..Settings::default()
    });
    fixture.fill(&shop(), Where::Blocks).await;
    let asked = fixture.get("/api/search?q=%7B%7D").await;
    assert_eq!(asked.status, 429);
    assert!(
        asked
            .text()
            .contains("not enough free memory for the query:"),
        "{}",
        asked.text()
    );
    fixture.close().await;
}

#[tokio::test]
async fn a_query_reads_no_more_than_its_tenant_may() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Blocks).await;
    let questions = [
        "/api/search?q=%7B%20name%20%3D~%20%22.*cart%22%20%7D",
        "/api/metrics/query?start=0&end=1000&q=%7B%7D%7Crate()by(name)",
    ];
    for (most, status) in [("1", 422), ("1MB", 200), ("0", 200)] {
        fixture.limit("read.max_bytes_per_query", most);
        for question in questions {
            let asked = fixture.get(question).await;
            assert_eq!(asked.status, status, "{most}: {}", asked.text());
            let names_it = asked.text().contains("`read.max_bytes_per_query`");
            assert_eq!(names_it, status == 422, "{}", asked.text());
        }
    }
    fixture.close().await;
}

#[tokio::test]
async fn an_answer_holds_its_memory_until_the_client_has_it() {
    let fixture = Fixture::open(Settings::default());
    fixture.fill(&shop(), Where::Blocks).await;
    let held = async || {
        let metrics = fixture.get("/metrics").await.text();
        let line = metrics
            .lines()
            .find(|line| line.starts_with("takt_query_memory_bytes "));
        line.unwrap().split(' ').nth(1).unwrap().parse::<usize>()
    };
    let answer = fixture.begin("/api/v2/traces/1").await;
    let size: usize = answer.headers()["content-length"]
        .to_str()
        .unwrap()
        .parse()
        .unwrap();
    assert_eq!(held().await, Ok(size));
    drop(answer);
    assert_eq!(held().await, Ok(0));
    fixture.close().await;
}

#[tokio::test]
async fn operators_see_state_and_grafana_sees_a_version() {
    let settings = Settings {
        http_api_prefix: "/tempo".into(),
        search: SearchSettings::default(),
        ..Settings::default()
    };
    let fixture = Fixture::open(settings);
    assert_eq!(fixture.get("/tempo/api/echo").await.text(), "echo\n");
    assert_eq!(
        fixture.get("/api/status/buildinfo").await.json()["version"],
        "1.2.3"
    );
    assert_eq!(fixture.get("/ready").await.text(), "ready\n");
    let home = fixture.get("/").await.text();
    assert!(home.contains("<pre>try &lt;this&gt;</pre>"), "{home}");
    assert!(
        fixture
            .get("/metrics")
            .await
            .text()
            .contains("tempo_request_duration_seconds_bucket")
    );
    assert!(
        fixture
            .get("/status")
            .await
            .text()
            .contains("GET /status/config\n---\ntarget: all")
    );
    assert!(
        fixture
            .get("/status/runtime_config")
            .await
            .text()
            .contains("global.max_bytes_per_trace: 5000000")
    );
    assert!(
        fixture
            .get("/status/endpoints")
            .await
            .text()
            .contains("/tempo/api/search\n")
    );
    let overrides = fixture
        .ask(
            "/status/overrides/single-tenant",
            &[("accept", "application/json")],
        )
        .await
        .json();
    assert_eq!(
        overrides["using_default_or_wildcard_runtime_overrides"],
        json!(true)
    );
    fixture.close().await;
}
