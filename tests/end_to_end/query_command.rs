//! Tests `takt query` against a server that has spans.

use std::process::Output;

use axum::Router;
use serde_json::{Value, json};
use takt_kit::Tasks;
use takt_testkit::Server;
use tokio::net::TcpListener;
use tokio::process::Command;

use super::{LIVE, directory, send, shop, start};

/// Arguments that select the time range of the corpus.
const WINDOW: [&str; 4] = ["--start", "1790000000", "--end", "1790000660"];

async fn takt(endpoint: &str, arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_takt"))
        .args(["query", "--endpoint", endpoint])
        .args(arguments)
        .args(WINDOW)
        .output()
        .await
        .expect("the binary runs")
}

/// Runs `takt query`, asserts that it succeeds, and returns its standard output and standard error.
async fn ask(server: &Server, arguments: &[&str]) -> (String, String) {
    let output = takt(server.client().base_url(), arguments).await;
    let [said, beside] = [output.stdout, output.stderr]
        .map(|text| String::from_utf8(text).expect("answers are UTF-8"));
    assert!(output.status.success(), "{arguments:?}: {beside}");
    (said, beside)
}

async fn ask_json(server: &Server, arguments: &[&str]) -> (Value, String) {
    let (said, beside) = ask(server, &[arguments, &["-o", "json"]].concat()).await;
    let body = serde_json::from_str(&said).expect("the answer as it came");
    (body, beside)
}

#[tokio::test]
async fn every_kind_of_question_has_its_kind_of_answer() {
    let dir = directory();
    let server = start(&dir, LIVE).await;
    send(&server, &shop(), 0..5).await;

    let grouped = "{ } | by(resource.service.name) | count() > 0 | select(span.http.route)";
    let (table, _) = ask(&server, &[grouped]).await;
    let heading = table.lines().next().expect("a heading");
    for column in [
        "START",
        "TRACE",
        "by(resource.service.name)",
        "count()",
        "http.route",
    ] {
        assert!(heading.contains(column), "{heading}");
    }

    let (found, _) = ask_json(&server, &["{ }", "--limit", "1"]).await;
    let id = found["traces"][0]["traceID"].as_str().expect("a trace");
    let (tree, _) = ask(&server, &["trace", id]).await;
    assert!(tree.contains(" spans, ") && tree.contains("|="), "{tree}");

    let (chart, _) = ask(&server, &["{ } | rate()", "--step", "15s"]).await;
    assert!(
        chart.starts_with("rate  min 0") && chart.contains('└'),
        "{chart}"
    );
    let (map, _) = ask(&server, &["{ } | histogram_over_time(duration)"]).await;
    assert!(map.contains("≤ ") && map.contains('█'), "{map}");
    let counted = "{ } | count_over_time() by (resource.service.name)";
    let (numbers, _) = ask(&server, &[counted, "--instant"]).await;
    assert!(numbers.starts_with("VALUE  SERIES\n"), "{numbers}");
    assert!(numbers.contains("resource.service.name="), "{numbers}");
}

#[tokio::test]
async fn the_next_page_is_offered_and_continues() {
    let dir = directory();
    let server = start(&dir, LIVE).await;
    send(&server, &shop(), 0..5).await;
    let page = ["{ } | order by start", "--limit", "2"];
    let (first, beside) = ask_json(&server, &page).await;
    let token = beside
        .lines()
        .find_map(|line| line.strip_prefix("for more results, use --page "))
        .expect("a token");
    let (second, _) = ask_json(&server, &[&page[..], &["--page", token]].concat()).await;
    for trace in second["traces"].as_array().expect("another page") {
        let again = first["traces"].as_array().expect("a page").contains(trace);
        assert!(!again, "{trace}");
    }
}

#[tokio::test]
async fn a_mistake_is_shown_without_a_server() {
    let output = takt("http://127.0.0.1:9", &["{ duration >> 2s }"]).await;
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        said.contains("\n  { duration >> 2s }\n  ") && said.contains('^'),
        "{said}"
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
        let output = takt(&endpoint, &arguments).await;
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(stderr.contains(remark), "{command:?}: {stderr}");
        let body: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(body[field].as_array().unwrap().len(), count, "{command:?}");
    }
}
