//! Tests the routing of writes and queries between two cells (separate deployments) through one gateway.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use serde_json::Value;
use takt_testkit::{Client, Corpus, ReplayOptions, Server, eventually};
use takt_wire::tempopb::SearchRequest;
use takt_wire::tempopb::streaming_querier_client::StreamingQuerierClient;
use tempfile::TempDir;
use tonic::Code;

use super::access::{CLOSED, token};
use super::{AT_ONCE, UNBOUNDED, ctl, directory, shop, start};

const SEVERAL: &str = "multitenancy: { enabled: true }\n";
/// Timeout for an admin change to reach the data plane, and for mirrored spans to reach their cell.
const SOON: Duration = Duration::from_secs(10);

/// Starts two servers. The first has the second configured as the cell `second`.
async fn cells() -> (Server, Server, [TempDir; 2]) {
    let dirs = [directory(), directory()];
    let second = start(&dirs[1], SEVERAL).await;
    let known = format!(
        "{SEVERAL}routing: {{ cells: {{ second: {{ otlp_endpoint: '{}', query_endpoint: '{}' }} }} }}\n",
        second.otlp_http(),
        second.client().base_url(),
    );
    (start(&dirs[0], &known).await, second, dirs)
}

async fn send(server: &Server, tenant: &str, corpus: &Corpus, requests: std::ops::Range<usize>) {
    let sender = server.sender().await.expect("OTLP is served");
    let mut sender = sender.with_tenant(tenant);
    for index in requests {
        let sent = sender
            .send(corpus.request(index, ReplayOptions::default()))
            .await;
        assert_eq!(sent.expect("it is taken").rejected_spans, 0);
    }
}

/// Searches for all traces, and returns the ID and the number of matching spans of each.
async fn found(client: &Client) -> BTreeSet<(String, u64)> {
    let traces = client.search("{}", 10_000, 1).await.expect("an answer");
    let found = traces.iter().map(|trace| {
        let matched = trace["spanSets"][0]["matched"].as_u64();
        let id = trace["traceID"].as_str().expect("an id").to_owned();
        (id, matched.expect("a number"))
    });
    found.collect()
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
async fn told(client: &Client) -> Vec<Value> {
    let names = client.get("/api/v2/search/tags").await;
    let mut names = names.expect("an answer").json().expect("names");
    let values = client.get("/api/v2/search/tag/resource.service.name/values");
    let mut values = values.await.expect("an answer").json().expect("values");
    for answer in [&mut names, &mut values] {
        answer["metrics"] = Value::Null;
    }
    let mut told = vec![names, values];
    for query in METRICS {
        let asked = [("q", query), ("since", "87600h"), ("step", "87600h")];
        let range = client.get_with("/api/metrics/query_range", &asked).await;
        let instant = client.get_with("/api/metrics/query", &asked[..2]).await;
        for answer in [range, instant] {
            told.push(series(answer.expect("an answer").json().expect("series")));
        }
    }
    told
}

/// Asserts that a response is not partial, and returns its series sorted by labels, with rounded values.
fn series(mut answer: Value) -> Value {
    assert_ne!(answer["status"], "PARTIAL", "{}", answer["message"]);
    let rounded = |value: &mut Value| {
        if let Some(number) = value.as_f64() {
            *value = format!("{number:.9e}").into();
        }
    };
    let mut all = answer["series"].take();
    let all = all.as_array_mut().expect("series");
    for series in all.iter_mut() {
        series["exemplars"] = Value::Null;
        rounded(&mut series["value"]);
        let samples = series["samples"].as_array_mut().into_iter().flatten();
        samples.for_each(|sample| rounded(&mut sample["value"]));
    }
    assert!(!all.is_empty());
    // Ignore these labels of `compare()`. They depend on other spans of the trace, which can be in the other cell.
    let of_others = ["\"rootName\"", "\"rootServiceName\"", "\"span:childCount\""];
    all.retain(|series| {
        let labels = series["labels"].to_string();
        !of_others.iter().any(|label| labels.contains(label))
    });
    all.sort_by_key(|series| series["labels"].to_string());
    std::mem::take(all).into()
}

#[tokio::test]
async fn a_tenant_on_the_move_is_asked_in_both_cells_and_a_dead_one_is_its_own_affair() {
    let (first, mut second, _dirs) = cells().await;
    let corpus = shop();
    for tenant in ["moving", "staying"] {
        ctl(&first, &["tenant", "create", tenant]);
        send(&first, tenant, &corpus, 0..10).await;
    }
    let [moving, staying] = ["moving", "staying"].map(|tenant| first.client().with_tenant(tenant));
    let before = found(&moving).await;
    assert!(!before.is_empty());
    ctl(&first, &["tenant", "update", "moving", "--cell", "second"]);
    let moved = eventually(SOON, || async {
        let found = found(&moving).await;
        ensure!(found.is_empty(), "its old cell is asked");
        Ok(())
    });
    moved.await.expect("its new cell alone is asked");

    let both = [
        "overrides",
        "change",
        "--tenant",
        "moving",
        "--set",
        "routing.read_also=here",
    ];
    ctl(&first, &both);
    send(&first, "moving", &corpus, 10..20).await;
    send(&first, "staying", &corpus, 10..20).await;
    let whole = found(&staying).await;
    let joined = eventually(SOON, || async {
        let both = found(&moving).await;
        ensure!(both == whole, "{} of {} traces", both.len(), whole.len());
        Ok(())
    });
    joined.await.expect("both cells answer as one");
    assert_eq!(told(&moving).await, told(&staying).await);
    for (trace, _) in whole.iter().take(20) {
        let [mut one, mut other] = [
            moving.span_ids(trace).await.expect("a trace"),
            staying.span_ids(trace).await.expect("a trace"),
        ];
        one.sort();
        other.sort();
        assert_eq!(one, other, "{trace}");
    }

    second.kill().expect("it runs");
    let answer = moving.get("/api/search?q=%7B%7D&limit=9999").await;
    let answer = answer.expect("an answer");
    let lacks = answer.partial.clone().expect("it says that it is partial");
    assert!(lacks.contains("cell `second` is unavailable"), "{lacks}");
    let left = answer.json().expect("what is here")["traces"]
        .as_array()
        .map_or(0, Vec::len);
    assert!(left > 0 && left < whole.len(), "{left}");
    let mut sender = first
        .sender()
        .await
        .expect("OTLP is served")
        .with_tenant("moving");
    let refused = sender
        .send(corpus.request(0, ReplayOptions::default()))
        .await;
    let refused = refused.expect_err("its cell is dead");
    assert_eq!(refused.code(), Code::Unavailable, "{refused}");

    let answer = staying.get("/api/search?q=%7B%7D&limit=9999").await;
    assert_eq!(answer.expect("an answer").partial, None);
    assert_eq!(found(&staying).await, whole);
    send(&first, "staying", &corpus, 20..21).await;
}

/// Grafana keeps the first version of each streamed trace, so that version must have the spans of both cells.
#[tokio::test]
async fn a_streamed_search_of_two_cells_sends_each_trace_once() {
    const DAY_NANOS: i64 = 86_400_000_000_000;
    let dirs = [directory(), directory()];
    let second = start(&dirs[1], SEVERAL).await;
    let config = format!(
        "{UNBOUNDED}{AT_ONCE}{SEVERAL}compaction: {{ enabled: false }}\nrouting: {{ cells: {{ second: {{ otlp_endpoint: '{}', query_endpoint: '{}' }} }} }}\n",
        second.otlp_http(),
        second.client().base_url(),
    );
    let config = config.replace("query: {", "query: { stream_every: 1ns,");
    let binary = Path::new(env!("CARGO_BIN_EXE_takt"));
    let first = Server::start(binary, dirs[0].path(), &config).await;
    let first = first.expect("the server starts");
    ctl(&first, &["tenant", "create", "shop"]);
    let (corpus, sender) = (shop(), first.sender().await.expect("OTLP is served"));
    let (mut sender, mut stored) = (sender.with_tenant("shop"), 0);
    // With two blocks, the search has traces to send before it ends.
    for (salt, shift) in [(1, -DAY_NANOS), (0, 0)] {
        let request = corpus.request(0, ReplayOptions { salt, shift });
        sender.send(request).await.expect("the spans are accepted");
        let totals = first.wait_until_stored(stored + 1, 6 * SOON).await;
        stored = totals.expect("the spans are in a block").spans;
    }
    let change = ["overrides", "change", "--tenant", "shop", "--set"];
    let change = [&change[..], &["routing.read_also=second"]].concat();
    ctl(&first, &change);
    super::wait_for_admin_changes(&[&first]).await;

    let mut request = tonic::Request::new(SearchRequest {
        query: "{ }".to_owned(),
        limit: 10_000,
        ..SearchRequest::default()
    });
    let tenant = "shop".parse().expect("a header");
    request.metadata_mut().insert("x-scope-orgid", tenant);
    let client = StreamingQuerierClient::connect(first.client().base_url().to_owned()).await;
    let mut client = client.expect("the server listens");
    let mut stream = client.search(request).await.expect("a stream").into_inner();
    let mut sent = BTreeSet::new();
    while let Some(message) = stream.message().await.expect("a message") {
        for trace in message.traces {
            assert!(sent.insert(trace.trace_id), "a trace was sent twice");
        }
    }
    assert!(!sent.is_empty());
}

/// A cell handles a forwarded request itself, whatever its own routing says. A client could use that to bypass routing.
#[tokio::test]
async fn only_a_cell_may_say_that_it_passes_something_on() {
    let dirs = [directory(), directory()];
    let elsewhere = "routing: { cells: { third: { otlp_endpoint: 'http://127.0.0.1:1', query_endpoint: 'http://127.0.0.1:1' } } }\n";
    let second = start(&dirs[1], &format!("{CLOSED}{elsewhere}")).await;
    let both = ["traces:read", "traces:write"];
    let cell = [&both[..], &["traces:forward"]].concat();
    let [cell, client] = [("cell", &cell[..]), ("client", &both)]
        .map(|(name, scopes)| token(&second, name, scopes, "shop"));
    let known = format!(
        "{SEVERAL}routing: {{ cells: {{ second: {{ otlp_endpoint: '{}', query_endpoint: '{}', token: {cell} }} }} }}\n",
        second.otlp_http(),
        second.client().base_url(),
    );
    let first = start(&dirs[0], &known).await;
    ctl(&first, &["tenant", "create", "shop", "--cell", "second"]);
    ctl(&second, &["tenant", "create", "shop", "--cell", "third"]);
    let shop = shop();
    let asked = first.client().with_tenant("shop");
    let sent = eventually(SOON, || async {
        send(&first, "shop", &shop, 0..1).await;
        ensure!(!found(&asked).await.is_empty(), "no span is there");
        Ok(())
    });
    sent.await.expect("the cell takes what is passed on");
    for (token, status, why) in [(&cell, 200, "traces"), (&client, 403, "X-Takt-From-Cell")] {
        let search = format!("{}/api/search", second.client().base_url());
        let search = reqwest::Client::new().get(search).bearer_auth(token);
        let answer = search.header("x-takt-from-cell", "1").send().await;
        let answer = answer.expect("an answer");
        assert_eq!(answer.status(), status);
        assert!(answer.text().await.expect("a text").contains(why));
    }
}

#[tokio::test]
async fn a_second_cell_gets_copies_and_a_route_can_be_switched_off() {
    let (first, second, _dirs) = cells().await;
    let corpus = shop();
    ctl(&first, &["tenant", "create", "shop"]);
    let change = |set: &str| {
        ctl(
            &first,
            &["overrides", "change", "--tenant", "shop", "--set", set],
        )
    };
    change("routing.mirror_cell=second");
    let [here, there] = [&first, &second].map(|server| server.client().with_tenant("shop"));
    let mirrored = eventually(SOON, || async {
        send(&first, "shop", &corpus, 0..1).await;
        ensure!(!found(&there).await.is_empty(), "no copy has come");
        Ok(())
    });
    mirrored.await.expect("copies come");
    send(&first, "shop", &corpus, 1..9).await;
    let all = found(&here).await;
    let same = eventually(SOON, || async {
        let there = found(&there).await;
        ensure!(there == all, "{} of {} traces", there.len(), all.len());
        Ok(())
    });
    same.await.expect("all copies come");

    change("routing.off=search,writes");
    let off = eventually(SOON, || async {
        let answer = here.get("/api/search?q=%7B%7D").await?;
        ensure!(answer.status == 403, "status {}", answer.status);
        Ok(answer.text())
    });
    let said = off.await.expect("it is switched off");
    assert!(said.contains("`routing.off`"), "{said}");
    let mut sender = first
        .sender()
        .await
        .expect("OTLP is served")
        .with_tenant("shop");
    let refused = sender
        .send(corpus.request(0, ReplayOptions::default()))
        .await;
    assert_eq!(
        refused.expect_err("it is off").code(),
        Code::PermissionDenied
    );
    let names = here.get("/api/v2/search/tags").await.expect("an answer");
    assert_eq!(names.status, 200, "others are on");
}

/// Runs a metrics query that counts the spans of a tenant.
async fn count_spans(server: &Server, tenant: &str) -> Value {
    let client = server.client().with_tenant(tenant);
    let query = [("q", "{} | count_over_time()"), ("since", "87600h")];
    let response = client.get_with("/api/metrics/query", &query).await;
    response.expect("a response").json().expect("JSON")
}

#[tokio::test]
async fn metrics_do_not_silently_count_copies_after_a_move_to_the_mirror() {
    let (first, second, _dirs) = cells().await;
    let change = async |flag: &str, value: &str| {
        let command = ["overrides", "change", "--tenant", "shop", flag, value];
        ctl(&first, &command);
        super::wait_for_admin_changes(&[&first]).await;
    };
    ctl(&first, &["tenant", "create", "shop"]);
    change("--set", "routing.mirror_cell=second").await;
    send(&first, "shop", &shop(), 0..1).await;
    let once = series(count_spans(&first, "shop").await);
    let mirrored = eventually(SOON, || async {
        let copies = count_spans(&second, "shop").await;
        ensure!(copies["series"][0]["value"].is_number(), "{copies}");
        ensure!(series(copies) == once, "some copies are missing");
        Ok(())
    });
    mirrored.await.expect("all spans are mirrored");

    ctl(&first, &["tenant", "update", "shop", "--cell", "second"]);
    change("--set", "routing.read_also=here").await;
    let mut moved = count_spans(&first, "shop").await;
    assert_eq!(moved["status"].take(), "PARTIAL");
    assert_eq!(series(moved), once);

    change("--clear", "routing.mirror_cell").await;
    let message = count_spans(&first, "shop").await["message"].to_string();
    assert!(message.contains("are counted twice"), "{message}");
}

#[tokio::test]
async fn a_complete_metrics_result_has_the_warnings_of_another_cell() {
    let (first, second, _dirs) = cells().await;
    ctl(&first, &["tenant", "create", "shop", "--cell", "second"]);
    ctl(&second, &["tenant", "create", "shop"]);
    let create = ["policy", "create", "shop", "--name", "half", "--rule"];
    let rule = "{probabilistic: {share: 500000000}}";
    ctl(&second, &[&create[..], &[rule]].concat());
    for server in [&first, &second] {
        super::wait_for_admin_changes(&[server]).await;
    }
    let result = count_spans(&first, "shop").await;
    assert_ne!(result["status"], "PARTIAL", "{result}");
    let message = result["message"].to_string();
    assert!(message.contains("these values are estimates"), "{result}");
}

#[tokio::test]
async fn what_does_not_reach_another_cell_says_so() {
    let (first, _second, _dirs) = cells().await;
    ctl(&first, &["tenant", "create", "away", "--cell", "second"]);
    let redact = [
        "job",
        "redact-traces",
        "--tenant",
        "away",
        "--trace-ids",
        "1",
    ];
    let delete = ["tenant", "delete", "away"];
    for command in [&redact[..], &delete] {
        let told = super::complaint(&first, command);
        assert!(told.contains("spans in cell `second`"), "{told}");
    }
    let explained = eventually(SOON, || async {
        let told = first
            .client()
            .with_tenant("away")
            .get("/api/sampling/explain/1")
            .await?
            .text();
        ensure!(told.contains("spans in cell `second`"), "{told}");
        Ok(())
    });
    explained.await.expect("the cell is named");
    ctl(&first, &[&redact[..], &["--here-only"]].concat());
    ctl(&first, &["tenant", "update", "away", "--cell", "here"]);
    ctl(&first, &delete);
}
