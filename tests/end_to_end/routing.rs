//! Tests the routing of writes and queries between two cells (separate deployments) through one gateway.

use std::collections::BTreeSet;
use std::ops::Range;

use anyhow::ensure;
use serde_json::{Value, json};
use takt_kit::{Clock as _, SystemClock};
use takt_test_spans::{SpanExt as _, WithAttributes as _, encode, service, span};
use takt_testkit::{
    Client, Corpus, ReplayOptions, Server, TIMEOUT, Work, eventually, free_ports,
    plain_http_client, v1,
};
use takt_wire::tempopb::SearchRequest;
use takt_wire::tempopb::streaming_querier_client::StreamingQuerierClient;
use tempfile::TempDir;
use tonic::Code;

use super::maintenance::orders;
use super::{AT_ONCE, UNBOUNDED, binary, directory, shop_requests, start};

const MULTITENANCY: &str = "multitenancy: { enabled: true }\n";

/// Returns the configuration of a gateway that knows `second` as a cell. `more` has further fields
/// of that cell, each with a comma before it.
fn gateway_config(second: &Server, more: &str) -> String {
    format!(
        "{MULTITENANCY}routing: {{ cells: {{ second: {{ otlp_endpoint: '{}', query_endpoint: '{}'{more} }} }} }}\n",
        second.otlp_http(),
        second.client().base_url(),
    )
}

/// Starts two servers. The first has the second configured as the cell `second`.
async fn start_cells() -> (Server, Server, [TempDir; 2]) {
    let dirs = [directory(), directory()];
    let second = start(&dirs[1], MULTITENANCY).await;
    let first = start(&dirs[0], &gateway_config(&second, "")).await;
    (first, second, dirs)
}

/// Creates a tenant in a cell, or in the server itself if `cell` is empty, and waits until it applies.
async fn create_tenant(server: &Server, tenant: &str, cell: &str) {
    let request = v1::CreateTenantRequest {
        tenant: tenant.to_owned(),
        cell: cell.to_owned(),
        ..Default::default()
    };
    server
        .admin()
        .call(request)
        .await
        .expect("the tenant is created");
    server.settle().await.expect("the change applies");
}

/// Assigns a tenant to a cell, and waits until that applies.
async fn move_tenant(server: &Server, tenant: &str, cell: &str) {
    let request = v1::UpdateTenantRequest {
        tenant: tenant.to_owned(),
        cell: Some(cell.to_owned()),
        ..Default::default()
    };
    server
        .admin()
        .call(request)
        .await
        .expect("the tenant is moved");
    server.settle().await.expect("the change applies");
}

/// Sets an override of a tenant, and waits until it applies.
async fn set_override(server: &Server, tenant: &str, field: &str, value: &str) {
    let changed = server
        .admin()
        .set_overrides(tenant, &[(field, value)])
        .await;
    changed.expect("the override is valid");
    server.settle().await.expect("the change applies");
}

async fn try_send(server: &Server, tenant: &str, request: bytes::Bytes) -> Result<(), Code> {
    let sender = server.sender().await.expect("OTLP is served");
    let response = sender.with_tenant(tenant).send(request).await;
    assert_eq!(response.map_err(|status| status.code())?.rejected_spans, 0);
    Ok(())
}

/// Sends requests of a corpus, and waits until `server` has settled. Another cell may not have.
async fn send(server: &Server, tenant: &str, corpus: &Corpus, requests: Range<usize>) {
    for index in requests {
        let request = corpus.request(index, ReplayOptions::default());
        assert_eq!(try_send(server, tenant, request).await, Ok(()));
    }
    server.settle().await.expect("the spans are searchable");
}

/// Searches for all traces, and returns the ID and the number of matching spans of each.
async fn traces(client: &Client) -> BTreeSet<(String, u64)> {
    let traces = client.search("{}", 10_000, 1).await.expect("a result");
    let summaries = traces.iter().map(|trace| {
        let matched = trace["spanSets"][0]["matched"].as_u64();
        let id = trace["traceID"].as_str().expect("an ID").to_owned();
        (id, matched.expect("a number"))
    });
    summaries.collect()
}

/// Runs a metrics query that counts the spans of a tenant.
async fn count_spans(server: &Server, tenant: &str) -> Value {
    let client = server.client().with_tenant(tenant);
    let query = [("q", "{} | count_over_time()"), ("since", "87600h")];
    let response = client.get_with("/api/metrics/query", &query).await;
    response.expect("a response").json().expect("JSON")
}

/// Waits until the mirror has all spans of the tenant `shop`. Copies are sent in the background.
async fn wait_for_copies(first: &Server, mirror: &Server) {
    let originals = traces(&first.client().with_tenant("shop")).await;
    assert!(!originals.is_empty());
    let mirrored = eventually(TIMEOUT, || async {
        let copies = traces(&mirror.client().with_tenant("shop")).await;
        ensure!(copies == originals, "{copies:?} of {originals:?}");
        Ok(())
    });
    mirrored.await.expect("all spans are mirrored");
}

/// Metrics queries whose results must be combined from both cells.
const METRICS: [&str; 6] = [
    "{} | count_over_time() by (resource.service.name)",
    "{} | avg_over_time(duration) by (resource.service.name)",
    "{} | avg_over_time(span.http.response.status_code)",
    "{} | quantile_over_time(duration, .5, .99) by (name)",
    "{} | compare({ status = error }, 1000)",
    "({ status = error } | rate()) / ({} | rate() by (resource.service.name)) | topk(3)",
];

/// Returns the tag names, the service names and the results of `METRICS`, over all spans.
async fn aggregates(client: &Client) -> Vec<Value> {
    let names = client.get("/api/v2/search/tags").await;
    let mut names = names.expect("a response").json().expect("names");
    let values = client.get("/api/v2/search/tag/resource.service.name/values");
    let mut values = values.await.expect("a response").json().expect("values");
    for result in [&mut names, &mut values] {
        result["metrics"] = Value::Null;
    }
    let mut results = vec![names, values];
    for query in METRICS {
        let parameters = [("q", query), ("since", "87600h"), ("step", "87600h")];
        let range = client
            .get_with("/api/metrics/query_range", &parameters)
            .await;
        let instant = client
            .get_with("/api/metrics/query", &parameters[..2])
            .await;
        for result in [range, instant] {
            results.push(series(result.expect("a response").json().expect("series")));
        }
    }
    results
}

/// Asserts that a response is not partial, and returns its series sorted by labels, with rounded values.
fn series(mut result: Value) -> Value {
    assert_ne!(result["status"], "PARTIAL", "{}", result["message"]);
    let rounded = |value: &mut Value| {
        if let Some(number) = value.as_f64() {
            *value = format!("{number:.9e}").into();
        }
    };
    let mut all = result["series"].take();
    let all = all.as_array_mut().expect("series");
    for series in all.iter_mut() {
        series["exemplars"] = Value::Null;
        rounded(&mut series["value"]);
        let samples = series["samples"].as_array_mut().into_iter().flatten();
        samples.for_each(|sample| rounded(&mut sample["value"]));
    }
    assert!(!all.is_empty());
    // Ignore these labels of `compare()`. They depend on other spans of the trace, which can be in the other cell.
    let trace_labels = ["\"rootName\"", "\"rootServiceName\"", "\"span:childCount\""];
    all.retain(|series| {
        let labels = series["labels"].to_string();
        !trace_labels.iter().any(|label| labels.contains(label))
    });
    all.sort_by_key(|series| series["labels"].to_string());
    std::mem::take(all).into()
}

/// The tenant `staying` gets the same spans in one cell, and so provides the expected results.
#[tokio::test]
async fn a_moved_tenant_is_queried_in_both_cells_and_a_failed_cell_affects_only_its_tenants() {
    let (first, mut second, _dirs) = start_cells().await;
    let corpus = shop_requests(6);
    let [moving, staying] = ["moving", "staying"].map(|it| first.client().with_tenant(it));
    for tenant in ["moving", "staying"] {
        create_tenant(&first, tenant, "").await;
        send(&first, tenant, &corpus, 0..3).await;
    }
    let old_traces = traces(&moving).await;
    assert!(!old_traces.is_empty());

    // After the move, queries read only the new cell.
    move_tenant(&first, "moving", "second").await;
    assert_eq!(traces(&moving).await, BTreeSet::new());

    // With `read_also`, they combine both cells.
    set_override(&first, "moving", "routing.read_also", "here").await;
    send(&first, "moving", &corpus, 3..6).await;
    send(&first, "staying", &corpus, 3..6).await;
    second.settle().await.unwrap();
    let all_traces = traces(&staying).await;
    assert_eq!(traces(&moving).await, all_traces);
    assert_eq!(aggregates(&moving).await, aggregates(&staying).await);
    let errors = staying.search("{ status = error }", 1, 1).await.unwrap();
    assert!(!errors.is_empty(), "two of the metrics queries need errors");

    // Look up traces that are in the new cell, in both cells, and in the old cell.
    let changed = Vec::from_iter(all_traces.difference(&old_traces).map(|(id, _)| id));
    assert!(old_traces.iter().any(|(id, _)| changed.contains(&id)));
    for id in changed
        .into_iter()
        .chain(old_traces.iter().map(|(id, _)| id).take(3))
    {
        let mut combined = moving.span_ids(id).await.unwrap();
        let mut expected = staying.span_ids(id).await.unwrap();
        combined.sort();
        expected.sort();
        assert_eq!(combined, expected, "{id}");
    }

    // The analyses read only this cell, and say so.
    for path in [
        "/api/services",
        "/api/latency/compare?since=1h",
        "/api/differences?selection=%7Bstatus%3Derror%7D",
    ] {
        let response = moving.get(path).await.unwrap();
        assert_eq!(response.status, 200, "{path}: {}", response.text());
        let reason = response.partial.expect(path);
        assert!(reason.contains("cell"), "{path}: {reason}");
    }

    // A limit that another cell has reached is not missing data.
    let strict = first.client().with_tenant("moving");
    let strict = strict.with_failure_on_missing_data();
    let limited = strict.get("/api/search?q=%7B%7D&limit=1").await.unwrap();
    assert_eq!(limited.status, 200, "{}", limited.text());
    let notice = limited.partial.expect("the result has reached its limit");
    assert!(notice.contains("cell `second`: the limit"), "{notice}");

    second.kill().unwrap();
    let search = "/api/search?q=%7B%7D&limit=9999";
    assert_eq!(strict.get(search).await.unwrap().status, 503);
    let response = moving.get(search).await.unwrap();
    let reason = response.partial.expect("the result is partial");
    assert!(reason.contains("cell `second` is unavailable"), "{reason}");
    assert_eq!(traces(&moving).await, old_traces);
    let sent = try_send(&first, "moving", orders(0..1).into()).await;
    assert_eq!(sent, Err(Code::Unavailable));

    assert_eq!(staying.get(search).await.unwrap().partial, None);
    assert_eq!(traces(&staying).await, all_traces);
    assert_eq!(
        try_send(&first, "staying", orders(0..1).into()).await,
        Ok(())
    );
}

/// Grafana keeps the first version of each streamed trace, so that version must have the spans of both cells.
#[tokio::test]
async fn a_streamed_search_of_two_cells_sends_each_trace_once() {
    const DAY_NANOS: i64 = 86_400_000_000_000;
    let dirs = [directory(), directory()];
    let second = start(&dirs[1], MULTITENANCY).await;
    let config = format!(
        "{}{AT_ONCE}compaction: {{ enabled: false }}\n{}",
        UNBOUNDED.replace("query: {", "query: { stream_every: 1ns,"),
        gateway_config(&second, "")
    );
    let first = Server::start(binary(), dirs[0].path(), &config)
        .await
        .unwrap();
    create_tenant(&first, "shop", "").await;

    // With two blocks, the search has traces to send before it ends.
    let corpus = shop_requests(1);
    for (salt, shift) in [(1, -DAY_NANOS), (0, 0)] {
        let request = corpus.request(0, ReplayOptions { salt, shift });
        try_send(&first, "shop", request).await.unwrap();
        first.settle_for(Work::Blocks).await.unwrap();
    }
    set_override(&first, "shop", "routing.read_also", "second").await;

    let mut request = tonic::Request::new(SearchRequest {
        query: "{ }".to_owned(),
        limit: 10_000,
        ..SearchRequest::default()
    });
    request
        .metadata_mut()
        .insert("x-scope-orgid", "shop".parse().unwrap());
    let url = first.client().base_url().to_owned();
    let mut client = StreamingQuerierClient::connect(url).await.unwrap();
    let mut stream = client.search(request).await.unwrap().into_inner();
    let mut sent = BTreeSet::new();
    while let Some(message) = stream.message().await.unwrap() {
        for trace in message.traces {
            assert!(sent.insert(trace.trace_id), "a trace was sent twice");
        }
    }
    assert_eq!(
        sent.len(),
        traces(&first.client().with_tenant("shop")).await.len()
    );
    assert!(!sent.is_empty());
}

/// A cell handles a forwarded request itself, whatever its own routing says. A client could use that to bypass routing.
#[tokio::test]
async fn only_a_token_with_the_forward_scope_may_mark_a_request_as_forwarded() {
    let dirs = [directory(), directory()];
    let [unused_port] = free_ports().unwrap();
    let third = format!("http://127.0.0.1:{unused_port}");
    let config = format!(
        "auth: required\n{MULTITENANCY}\
         routing: {{ cells: {{ third: {{ otlp_endpoint: '{third}', query_endpoint: '{third}' }} }} }}"
    );
    let second = start(&dirs[1], &config).await;
    let scopes = ["traces:read", "traces:write", "traces:forward"];
    let cell_token = second.admin().grant("cell", &scopes, "shop").await.unwrap();
    let client_token = second
        .admin()
        .grant("client", &scopes[..2], "shop")
        .await
        .unwrap();
    create_tenant(&second, "shop", "third").await;

    let config = gateway_config(&second, &format!(", token: {cell_token}"));
    let first = start(&dirs[0], &config).await;
    create_tenant(&first, "shop", "second").await;
    try_send(&first, "shop", orders(0..1).into()).await.unwrap();
    second.settle().await.unwrap();
    assert_eq!(traces(&first.client().with_tenant("shop")).await.len(), 1);

    for (token, status, text) in [
        (&cell_token, 200, "traces"),
        (&client_token, 403, "X-Takt-From-Cell"),
    ] {
        let url = format!("{}/api/search", second.client().base_url());
        let request = plain_http_client().get(url).bearer_auth(token);
        let response = request
            .header("x-takt-from-cell", "1")
            .send()
            .await
            .unwrap();
        assert_eq!(response.status(), status);
        assert!(response.text().await.unwrap().contains(text));
    }
}

#[tokio::test]
async fn a_mirror_cell_gets_copies_and_request_types_can_be_switched_off() {
    let (first, second, _dirs) = start_cells().await;
    create_tenant(&first, "shop", "").await;

    set_override(&first, "shop", "routing.mirror_cell", "second").await;
    send(&first, "shop", &shop_requests(3), 0..3).await;
    wait_for_copies(&first, &second).await;

    set_override(&first, "shop", "routing.off", "search,writes").await;
    let client = first.client().with_tenant("shop");
    let search = client.get("/api/search?q=%7B%7D").await.unwrap();
    assert_eq!(search.status, 403);
    assert!(search.text().contains("`routing.off`"), "{}", search.text());
    let sent = try_send(&first, "shop", orders(0..1).into()).await;
    assert_eq!(sent, Err(Code::PermissionDenied));
    let tags = client.get("/api/v2/search/tags").await.unwrap();
    assert_eq!(tags.status, 200, "other request types stay on");
}

#[tokio::test]
async fn metrics_do_not_silently_count_copies_after_a_move_to_the_mirror() {
    let (first, second, _dirs) = start_cells().await;
    create_tenant(&first, "shop", "").await;
    set_override(&first, "shop", "routing.mirror_cell", "second").await;
    send(&first, "shop", &shop_requests(1), 0..1).await;
    let counted_once = series(count_spans(&first, "shop").await);
    wait_for_copies(&first, &second).await;

    move_tenant(&first, "shop", "second").await;
    set_override(&first, "shop", "routing.read_also", "here").await;
    let mut result = count_spans(&first, "shop").await;
    assert_eq!(result["status"].take(), "PARTIAL");
    assert_eq!(series(result), counted_once);

    let scope = Some(v1::scope::Scope::Tenant("shop".to_owned()));
    let stop_mirroring = v1::ChangeOverridesRequest {
        scope: Some(v1::Scope { scope }),
        clear: vec!["routing.mirror_cell".to_owned()],
        ..Default::default()
    };
    first.admin().call(stop_mirroring).await.unwrap();
    first.settle().await.unwrap();
    let message = count_spans(&first, "shop").await["message"].to_string();
    assert!(message.contains("are counted twice"), "{message}");
}

#[tokio::test]
async fn infinite_values_in_another_cell_count_in_metrics() {
    let (first, second, _dirs) = start_cells().await;
    create_tenant(&first, "shop", "second").await;
    create_tenant(&second, "shop", "").await;
    let began = SystemClock.now().0 - 60_000_000_000;
    let spans = [(1_u64, 0.25), (2, f64::INFINITY)].map(|(id, ratio)| {
        span([7_u8; 16], id)
            .starting_at(began)
            .with_attribute("ratio", ratio)
    });
    let request = encode([service("shop", spans)]);
    assert_eq!(try_send(&second, "shop", request.into()).await, Ok(()));
    second.settle().await.unwrap();

    for query in [
        "{} | quantile_over_time(span.ratio, .5, 1)",
        "{} | histogram_over_time(span.ratio)",
        "{} | count_over_time() by (span.ratio)",
    ] {
        let series_from = async |server: &Server| {
            let client = server.client().with_tenant("shop");
            let parameters = [("q", query), ("since", "1h")];
            let response = client.get_with("/api/metrics/query", &parameters).await;
            let result: Value = response.expect("a response").json().expect("JSON");
            result["series"].clone()
        };
        let expected = series_from(&second).await;
        assert_eq!(expected.as_array().map(Vec::len), Some(2), "{query}");
        assert_eq!(series_from(&first).await, expected, "{query}");
    }
}

#[tokio::test]
async fn a_complete_metrics_result_has_the_warnings_of_another_cell() {
    let (first, second, _dirs) = start_cells().await;
    create_tenant(&first, "shop", "second").await;
    create_tenant(&second, "shop", "").await;
    let half = json!({"probabilistic": {"share": 500_000_000}});
    second
        .admin()
        .create_sampling_policy("shop", "half", half)
        .await
        .unwrap();
    second.settle().await.unwrap();

    let result = count_spans(&first, "shop").await;

    assert_ne!(result["status"], "PARTIAL", "{result}");
    let message = result["message"].to_string();
    assert!(message.contains("these values are estimates"), "{result}");
}

#[tokio::test]
async fn operations_that_cannot_reach_a_tenants_cell_name_that_cell() {
    let (first, _second, _dirs) = start_cells().await;
    create_tenant(&first, "remote", "second").await;
    let admin = first.admin();
    let redact = v1::RedactTracesRequest {
        tenant: "remote".to_owned(),
        trace_ids: vec!["1".to_owned()],
        ..Default::default()
    };
    let delete = v1::DeleteTenantRequest {
        tenant: "remote".to_owned(),
        ..Default::default()
    };

    let client = first.client().with_tenant("remote");
    for message in [
        admin.call(redact.clone()).await.unwrap_err().message,
        admin.call(delete.clone()).await.unwrap_err().message,
        client.get("/api/sampling/explain/1").await.unwrap().text(),
    ] {
        assert!(message.contains("spans in cell `second`"), "{message}");
    }

    let redact_here = v1::RedactTracesRequest {
        here_only: true,
        ..redact
    };
    admin.call(redact_here).await.unwrap();
    move_tenant(&first, "remote", "here").await;
    admin.call(delete).await.unwrap();
}
