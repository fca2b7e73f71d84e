//! The tools and documents over the Model Context Protocol, as a client without a session speaks it.

use serde_json::{Value, json};
use takt_query::Settings;

use crate::fixture::{Asked, Fixture, Where, span};
use crate::shop;

pub(crate) const HEADERS: [(&str, &str); 4] = [
    ("accept", "application/json, text/event-stream"),
    ("content-type", "application/json"),
    ("mcp-protocol-version", "2025-06-18"),
    ("host", "takt.example:3200"),
];

pub(crate) fn enabled() -> Settings {
    Settings {
        mcp_server_enabled: true,
        ..Settings::default()
    }
}

async fn say(fixture: &Fixture, method: &str, params: Value) -> Asked {
    let message = json!({"jsonrpc": "2.0", "id": 7, "method": method, "params": params});
    fixture.post("/api/mcp", &HEADERS, &message).await
}

async fn answer(fixture: &Fixture, method: &str, params: Value) -> Value {
    let asked = say(fixture, method, params).await;
    assert_eq!(asked.status, 200, "{}", asked.text());
    let answer = asked.json();
    assert_eq!(
        (&answer["jsonrpc"], &answer["id"]),
        (&json!("2.0"), &json!(7)),
        "{answer}"
    );
    answer
}

pub(crate) async fn call(fixture: &Fixture, tool: &str, arguments: Value) -> Value {
    let params = json!({"name": tool, "arguments": arguments});
    answer(fixture, "tools/call", params).await["result"].clone()
}

fn text(result: &Value) -> &str {
    result["content"][0]["text"].as_str().unwrap()
}

#[tokio::test]
async fn without_the_setting_there_is_no_server() {
    let fixture = Fixture::open(Settings::default());
    assert_eq!(say(&fixture, "tools/list", json!({})).await.status, 404);
    fixture.close().await;
}

#[tokio::test]
async fn a_client_is_greeted_and_told_what_there_is() {
    let fixture = Fixture::open(enabled());
    let hello = json!({
        "protocolVersion": "2025-06-18",
        "capabilities": {},
        "clientInfo": {"name": "test", "version": "1"},
    });
    let greeting = answer(&fixture, "initialize", hello).await;
    let greeting = &greeting["result"];
    assert_eq!(greeting["protocolVersion"], "2025-06-18");
    assert_eq!(
        (
            &greeting["serverInfo"]["name"],
            &greeting["serverInfo"]["version"]
        ),
        (&json!("tempo"), &json!("0.1.0"))
    );
    assert!(greeting["capabilities"].get("tools").is_some());
    let note = json!({"jsonrpc": "2.0", "method": "notifications/initialized"});
    assert_eq!(fixture.post("/api/mcp", &HEADERS, &note).await.status, 202);

    let tools = answer(&fixture, "tools/list", json!({})).await;
    let tools: Vec<&str> = tools["result"]["tools"]
        .as_array()
        .unwrap()
        .iter()
        .map(|tool| tool["name"].as_str().unwrap())
        .collect();
    assert_eq!(
        tools,
        [
            "traceql-search",
            "traceql-metrics-instant",
            "traceql-metrics-range",
            "find-value",
            "get-trace",
            "trace-diff",
            "find-differences",
            "analyze-trace",
            "compare-latency",
            "get-attribute-names",
            "get-attribute-values",
            "get-services",
            "find-incidents",
            "docs-traceql",
            "docs-config",
        ]
    );
    let resources = answer(&fixture, "resources/list", json!({})).await;
    let resources = resources["result"]["resources"].as_array().unwrap().clone();
    assert_eq!(resources.len(), 7);
    for resource in resources {
        let uri = &resource["uri"];
        let read = answer(&fixture, "resources/read", json!({"uri": uri})).await;
        let contents = &read["result"]["contents"][0];
        assert_eq!(
            (&contents["uri"], &contents["mimeType"]),
            (uri, &json!("text/markdown"))
        );
        assert!(contents["text"].as_str().unwrap().starts_with("# "));
    }
    let unknown = answer(&fixture, "resources/read", json!({"uri": "docs://x"})).await;
    assert_eq!(unknown["error"]["message"], "unknown resource `docs://x`");
    fixture.close().await;
}

#[tokio::test]
async fn tools_answer_what_the_paths_answer() {
    let fixture = Fixture::open(enabled());
    fixture.fill(&shop(), Where::HalfAndHalf).await;
    let times = json!({"start": "1970-01-01T00:00:01Z", "end": "1970-01-01T01:00:00Z"});
    let with = |mut arguments: Value| {
        for (key, value) in times.as_object().unwrap() {
            arguments[key] = value.clone();
        }
        arguments
    };
    let found = call(
        &fixture,
        "traceql-search",
        with(json!({"query": "{ status = error }"})),
    )
    .await;
    assert_eq!(
        found["_meta"],
        json!({"type": "search-results", "encoding": "json", "version": "1"}),
        "{found}"
    );
    let traces: Value = serde_json::from_str(text(&found)).unwrap();
    assert_eq!(traces["traces"][0]["traceID"], "2");

    let trace = call(&fixture, "get-trace", json!({"trace_id": "1"})).await;
    assert_eq!(trace["_meta"]["type"], "trace");
    let trace: Value = serde_json::from_str(text(&trace)).unwrap();
    assert_eq!(trace["trace"]["services"][0]["serviceName"], "gateway");

    let diff = call(
        &fixture,
        "trace-diff",
        json!({"base_trace_id": "1", "compare_trace_id": "2"}),
    )
    .await;
    let diff: Value = serde_json::from_str(text(&diff)).unwrap();
    assert_eq!(diff["version"], "trace-summary-v0-composed");

    let names = call(
        &fixture,
        "get-attribute-names",
        json!({"scope": "resource"}),
    )
    .await;
    assert!(text(&names).contains("service.name"));
    let values =
        json!({"name": "resource.service.name", "filter-query": "{ name = \"late child\" }"});
    let values = call(&fixture, "get-attribute-values", values).await;
    let values: Value = serde_json::from_str(text(&values)).unwrap();
    assert_eq!(values["tagValues"], json!({"string": ["cart"]}));

    let document = call(&fixture, "docs-traceql", json!({"name": "structural"})).await;
    assert_eq!(document["_meta"]["encoding"], "markdown");
    let counted = fixture.get("/metrics").await.text();
    assert!(
        counted.contains(r#"tempo_query_frontend_mcp_calls_total{tool="traceql-search"} 1"#),
        "{counted}"
    );
    fixture.close().await;
}

/// Calls a tool, and checks that the whole result fits in about 20,000 tokens.
async fn call_within_limit(fixture: &Fixture, tool: &str, arguments: Value) -> Value {
    let result = call(fixture, tool, arguments).await;
    let blocks = result["content"].as_array().unwrap().iter();
    let bytes: usize = blocks.map(|it| it["text"].as_str().unwrap().len()).sum();
    assert!(bytes < 50_000, "{tool} returns {bytes} bytes");
    result
}

async fn call_for_json(fixture: &Fixture, tool: &str, arguments: Value) -> Value {
    let result = call_within_limit(fixture, tool, arguments).await;
    assert_ne!(result["isError"], true, "{result}");
    serde_json::from_str(text(&result)).unwrap()
}

/// Returns the `result_offset` of the marker with which `text` ends, if it ends with one.
fn next_offset(text: &str) -> Option<usize> {
    let (_, rest) = text.strip_suffix(']')?.rsplit_once("result_offset=")?;
    rest.split(' ').next()?.parse().ok()
}

/// Stores the trace `1`, which has 250 spans with different names and long statements. The last span has failed.
async fn large_trace() -> Fixture {
    let fixture = Fixture::open(enabled());
    let mut spans = vec![span("1", 1).named("root").at(100, 300)];
    for id in 2..=250_u8 {
        let statement = format!("{id} {}", "x".repeat(400));
        let child = span("1", id).under(1).named(&format!("call-{id}"));
        let child = child.at(100, id.into()).with("db", statement.as_str());
        spans.push(if id == 250 { child.failed("no") } else { child });
    }
    fixture.fill(&[spans], Where::Blocks).await;
    fixture
}

#[tokio::test]
async fn a_large_trace_is_summarized() {
    let fixture = large_trace().await;
    let result = call_within_limit(&fixture, "get-trace", json!({"trace_id": "1"})).await;
    let note = result["content"][1]["text"].as_str().unwrap();
    assert!(note.starts_with("This result is shortened"), "{note}");
    let trace: Value = serde_json::from_str(text(&result)).unwrap();
    assert_eq!(trace["trace"]["services"][0]["serviceName"], "none");
    let summary = &trace["summary"];
    assert_eq!(summary["spanCount"], 250);
    assert_eq!(summary["rootSpans"][0]["span"]["name"], "root");
    assert_eq!(summary["failedSpans"][0]["span"]["name"], "call-250");
    assert_eq!(summary["slowestSpans"][1]["span"]["name"], "call-249");
    assert_eq!(summary["operations"][0]["name"], "call-250");

    let part = json!({"trace_id": "1", "result_path": "/summary/operations", "result_offset": 240});
    let operations = call_for_json(&fixture, "get-trace", part).await;
    assert_eq!(operations.as_array().unwrap().len(), 10);
    let filter = json!({"trace_id": "1", "filter-query": "{ name = \"call-7\" }"});
    let filtered = call_for_json(&fixture, "get-trace", filter).await;
    let spans = &filtered["trace"]["services"][0]["scopes"][0]["spans"];
    assert_eq!(spans[0]["name"], "call-7");
    assert_eq!(filtered.get("summary"), None, "it fits");
    let wrong = json!({"trace_id": "1", "result_path": "/spans"});
    let wrong = call(&fixture, "get-trace", wrong).await;
    assert!(text(&wrong).starts_with("the result has nothing at result_path"));
    fixture.close().await;
}

#[tokio::test]
async fn a_trace_is_summarized_even_if_its_analysis_fails() {
    // The trace has 1 MB. This limit is enough to look it up, but the analysis needs ten times its size.
    let fixture = Fixture::open(Settings {
        query_memory_bytes: 8 << 20,
        ..enabled()
    });
    let large = |id: u8| span("1", id).with("db", format!("{id} {}", "x".repeat(4000)).as_str());
    let spans: Vec<_> = (1..=250).map(large).collect();
    fixture.fill(&[spans], Where::Live).await;
    let trace = call_for_json(&fixture, "get-trace", json!({"trace_id": "1"})).await;
    let summary = &trace["summary"];
    let error = summary["analysisError"].as_str().unwrap();
    assert!(error.contains("memory allowed per query"), "{error}");
    assert_eq!(summary["spanCount"], 250);
    assert_eq!(summary.get("operations"), None);
    fixture.close().await;
}

#[tokio::test]
async fn many_series_are_summarized() {
    let fixture = large_trace().await;
    let mut arguments = json!({
        "query": "{ duration > 220ms } | max_over_time(duration) by (span.db, name)",
        "start": "1970-01-01T00:01:00Z",
        "end": "1970-01-01T00:10:00Z",
    });
    let small = call_for_json(&fixture, "traceql-metrics-instant", arguments.clone()).await;
    assert_eq!(small.get("summary"), None, "it fits");
    arguments["query"] = json!("{ } | max_over_time(duration) by (span.db, name)");
    for (tool, field) in [
        ("traceql-metrics-instant", "value"),
        ("traceql-metrics-range", "max"),
    ] {
        let result = call_for_json(&fixture, tool, arguments.clone()).await;
        assert_eq!(result["summary"]["seriesCount"], 250, "{tool}");
        let largest = &result["summary"]["largestSeries"][0];
        assert!(largest["labels"].to_string().contains("root"), "{largest}");
        assert!(largest[field].as_f64().unwrap() > 0.29, "{largest}");
        let mut part = arguments.clone();
        part["result_path"] = largest["path"].clone();
        let series = call_for_json(&fixture, tool, part).await;
        assert_eq!(series["labels"], largest["labels"]);
    }
    fixture.close().await;
}

#[tokio::test]
async fn markers_lead_to_the_rest_of_a_long_list() {
    let fixture = large_trace().await;
    let tool = "get-attribute-values";
    let first = call_for_json(&fixture, tool, json!({"name": "span.db"})).await;
    let mut values = first["tagValues"]["string"].as_array().unwrap().clone();
    while let Some(offset) = next_offset(values.last().unwrap().as_str().unwrap()) {
        let marker = values.pop().unwrap();
        let path = "/tagValues/string";
        assert!(marker.as_str().unwrap().contains(path), "{marker}");
        let part = json!({"name": "span.db", "result_path": path, "result_offset": offset});
        let rest = call_for_json(&fixture, tool, part).await;
        values.extend_from_slice(rest.as_array().unwrap());
    }
    let all = fixture.get("/api/v2/search/tag/span.db/values").await;
    let all = all.json();
    let all = all["tagValues"].as_array().unwrap().iter();
    assert_eq!(values, Vec::from_iter(all.map(|it| it["value"].clone())));
    assert_eq!(values.len(), 249);
    fixture.close().await;
}

#[tokio::test]
async fn documents_and_errors_are_limited_too() {
    let fixture = Fixture::open(enabled());
    let (mut document, mut next) = (String::new(), Some(0));
    while let Some(offset) = next {
        let arguments = json!({"name": "reference", "result_offset": offset});
        let result = call_within_limit(&fixture, "docs-config", arguments).await;
        // The marker follows the last whole line.
        let (lines, marker) = text(&result).rsplit_once('\n').unwrap();
        document.extend([lines, "\n"]);
        next = next_offset(marker);
    }
    let whole = include_str!("../../../../../docs/configuration.md");
    assert_eq!(document, whole);
    let unknown = json!({"name": "x".repeat(60_000)});
    let error = call_within_limit(&fixture, "docs-config", unknown).await;
    assert!(text(&error).starts_with("unknown document"));
    fixture.close().await;
}

#[tokio::test]
async fn a_tenant_without_spans_has_no_incidents() {
    let fixture = Fixture::open(enabled());
    let times = json!({"start": "1970-01-01T02:00:00Z", "end": "1970-01-01T03:00:00Z"});
    let result = call(&fixture, "find-incidents", times).await;
    assert_eq!(result["_meta"]["type"], "incidents", "{result}");
    let report: Value = serde_json::from_str(text(&result)).unwrap();
    assert_eq!(report["incidents"], json!([]));
    fixture.close().await;
}

#[tokio::test]
async fn what_a_tool_cannot_do_is_a_result_and_not_a_failure_of_the_protocol() {
    let fixture = Fixture::open(enabled());
    let refused = call(&fixture, "traceql-search", json!({"query": "{} | rate()"})).await;
    assert_eq!(refused["isError"], true);
    assert!(text(&refused).starts_with("TraceQL metrics query received on traceql-search tool."));
    let failed = call(&fixture, "get-trace", json!({"trace_id": "xyz"})).await;
    assert_eq!(failed["isError"], true);
    assert!(text(&failed).starts_with(
        "tool failed with http status code 400 and reason trace IDs can only contain hex"
    ));
    let unknown = answer(&fixture, "tools/call", json!({"name": "drop-tables"})).await;
    assert_eq!(unknown["error"]["message"], "unknown tool `drop-tables`");
    fixture.close().await;
}

#[tokio::test]
async fn a_note_reports_an_unknown_trace_or_an_ignored_argument() {
    let fixture = Fixture::open(enabled());
    fixture.fill(&shop(), Where::HalfAndHalf).await;
    let notes = async |arguments: Value| {
        let result = call(&fixture, "get-trace", arguments).await;
        assert_ne!(result["isError"], true, "{result}");
        json!(result["content"].as_array().unwrap()[1..]).to_string()
    };
    let unknown = notes(json!({"trace_id": "abcdef"})).await;
    assert!(unknown.contains("Trace not found."), "{unknown}");
    let misspelled = notes(json!({"trace_id": "1", "filter_query": "{ false }"})).await;
    assert!(
        misspelled.contains("ignored the unknown argument"),
        "{misspelled}"
    );
    assert!(!misspelled.contains("not found"), "{misspelled}");
    fixture.close().await;
}

#[tokio::test]
async fn tools_see_the_tenant_of_their_caller_only() {
    let fixture = Fixture::open(Settings {
        multitenancy_enabled: true,
        ..enabled()
    });
    fixture.send("a", &shop()[0]).await;
    let message = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {
        "name": "get-trace", "arguments": {"trace_id": "1"},
    }});
    let ask = async |tenant: Option<&str>| {
        let mut headers = HEADERS.to_vec();
        headers.extend(tenant.map(|tenant| ("x-scope-orgid", tenant)));
        fixture.post("/api/mcp", &headers, &message).await
    };
    assert_eq!(ask(None).await.status, 401);
    assert!(text(&ask(Some("a")).await.json()["result"]).contains("gateway"));
    assert_eq!(text(&ask(Some("b")).await.json()["result"]), "{}");
    fixture.close().await;
}
