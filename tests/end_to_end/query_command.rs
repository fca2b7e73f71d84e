//! Tests `takt query` against a server that has spans.

use std::process::Output;
use std::time::Duration;

use axum::Router;
use serde_json::{Value, json};
use takt_kit::Tasks;
use takt_testkit::spans::prelude::*;
use takt_testkit::{Server, free_ports};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::process::Command;

use super::{LIVE, binary, directory, start};

/// Arguments that select the time range of the spans.
const WINDOW: [&str; 4] = ["--start", "1700000000", "--end", "1700000660"];

/// Starts a server with four traces of two spans, one trace per minute.
async fn start_with_traces(dir: &TempDir) -> Server {
    let server = start(dir, LIVE).await;
    for trace in 1..=4_u64 {
        let start = (1_700_000_000 + 60 * trace) * 1_000_000_000;
        let root = span(trace, 1)
            .named("GET /cart")
            .starting_at(start)
            .lasting(Duration::from_millis(100 * trace))
            .with_attribute("http.route", "/cart");
        let child = span(trace, 2)
            .child_of(1)
            .named("load")
            .starting_at(start)
            .lasting(Duration::from_millis(20));
        let request = encode([service("shop", [root]), service("cart", [child])]);
        server.send(request).await.expect("the spans are accepted");
    }
    server.settle().await.expect("the spans are searchable");
    server
}

async fn run_query(endpoint: &str, arguments: &[&str]) -> Output {
    Command::new(binary())
        .args(["query", "--endpoint", endpoint])
        .args(arguments)
        .args(WINDOW)
        .output()
        .await
        .expect("the binary runs")
}

/// Runs `takt query`, asserts that it succeeds, and returns its standard output and standard error.
async fn query(server: &Server, arguments: &[&str]) -> (String, String) {
    let output = run_query(server.client().base_url(), arguments).await;
    let stdout = String::from_utf8(output.stdout).expect("UTF-8");
    let stderr = String::from_utf8(output.stderr).expect("UTF-8");
    assert!(output.status.success(), "{arguments:?}: {stderr}");
    (stdout, stderr)
}

/// Runs a search with JSON output, and returns the trace IDs and the standard error.
async fn search(server: &Server, arguments: &[&str]) -> (Vec<String>, String) {
    let (stdout, stderr) = query(server, &[arguments, &["-o", "json"]].concat()).await;
    let result: Value = serde_json::from_str(&stdout).expect("JSON");
    let traces = result["traces"].as_array().expect("a list of traces");
    let ids = traces.iter().filter_map(|trace| trace["traceID"].as_str());
    (ids.map(str::to_owned).collect(), stderr)
}

#[tokio::test]
async fn each_kind_of_query_is_printed_in_its_own_layout() {
    let dir = directory();
    let server = start_with_traces(&dir).await;

    let grouped = "{ } | by(resource.service.name) | count() > 0 | select(span.http.route)";
    let (table, _) = query(&server, &[grouped]).await;
    let heading = table.lines().next().unwrap();
    for column in [
        "START",
        "TRACE",
        "by(resource.service.name)",
        "count()",
        "http.route",
    ] {
        assert!(heading.contains(column), "{heading}");
    }

    let (ids, _) = search(&server, &["{ }", "--limit", "1"]).await;
    let (tree, _) = query(&server, &["trace", &ids[0]]).await;
    assert!(tree.contains("2 spans, ") && tree.contains("|="), "{tree}");

    let (chart, _) = query(&server, &["{ } | rate()", "--step", "15s"]).await;
    assert!(
        chart.starts_with("rate  min 0") && chart.contains('└'),
        "{chart}"
    );

    let (heatmap, _) = query(&server, &["{ } | histogram_over_time(duration)"]).await;
    assert!(heatmap.contains("≤ ") && heatmap.contains('█'), "{heatmap}");

    let by_service = "{ } | count_over_time() by (resource.service.name)";
    let (counts, _) = query(&server, &[by_service, "--instant"]).await;
    assert!(counts.starts_with("VALUE  SERIES\n"), "{counts}");
    assert!(counts.contains("resource.service.name="), "{counts}");

    assert_control_characters_are_escaped(&server).await;
}

/// Sends a failed span whose service name has terminal commands, and checks the output of a search,
/// a trace and the service report.
async fn assert_control_characters_are_escaped(server: &Server) {
    let failed = span(5_u64, 1)
        .named("charge")
        .starting_at(1_700_000_300_000_000_000)
        .lasting(Duration::from_millis(20))
        .failed("declined");
    let request = encode([service("pay\u{1b}[2J\u{9b}0m", [failed])]);
    server.send(request).await.expect("the span is accepted");
    server.settle().await.expect("the span is searchable");

    for command in [&["{ status = error }"][..], &["trace", "5"], &["services"]] {
        let (text, _) = query(server, command).await;
        assert!(text.contains(r"pay\u{1b}[2J\u{9b}0m"), "{text:?}");
        assert!(!text.contains(['\u{1b}', '\u{9b}']), "{text:?}");

        // JSON's own escapes keep the value.
        let (json, _) = query(server, &[command, &["-o", "json"]].concat()).await;
        assert!(json.contains(r#""pay\u001b[2J\u009b0m""#), "{json:?}");
        assert!(!json.contains(['\u{1b}', '\u{9b}']), "{json:?}");
    }
}

#[tokio::test]
async fn a_search_prints_a_token_that_fetches_the_next_page() {
    let dir = directory();
    let server = start_with_traces(&dir).await;
    let paged = ["{ } | order by start", "--limit", "2"];

    let (first, stderr) = search(&server, &paged).await;
    let token = stderr
        .lines()
        .find_map(|line| line.strip_prefix("for more results, use --page "))
        .expect(&stderr);
    let (second, _) = search(&server, &[&paged[..], &["--page", token]].concat()).await;

    assert_eq!([first, second], [["4", "3"], ["2", "1"]]);
}

#[tokio::test]
async fn a_syntax_error_is_shown_without_a_server() {
    let [unused_port] = free_ports().unwrap();
    let endpoint = format!("http://127.0.0.1:{unused_port}");

    let output = run_query(&endpoint, &["{ duration >> 2s }"]).await;

    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        stderr.contains("\n  { duration >> 2s }\n  ") && stderr.contains('^'),
        "{stderr}"
    );
}

#[tokio::test]
async fn the_limit_shortens_a_report_or_gets_a_warning() {
    let items = json!([{}, {}, {}]);
    let report =
        json!({"incidents": items, "services": items, "operations": items, "edges": items});
    let report = report.to_string();
    let router = Router::new().fallback(move || async move { report });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let tasks = Tasks::default();
    tasks.spawn("server", axum::serve(listener, router).into_future());
    for (command, field, count, remark) in [
        (&["incidents"][..], "incidents", 2, "2 of 3 incidents"),
        (&["services"], "services", 2, "2 of 3 services"),
        (&["services", "cart"], "operations", 2, "2 of 3 operations"),
        (&["services", "--calls"], "edges", 2, "2 of 3 calls"),
        (&["{ } | rate()"], "services", 3, "`--limit` has no effect"),
    ] {
        let arguments = [command, &["--limit", "2", "-o", "json"]].concat();
        let output = run_query(&endpoint, &arguments).await;
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(stderr.contains(remark), "{command:?}: {stderr}");
        let body: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(body[field].as_array().unwrap().len(), count, "{command:?}");
    }
}
