//! Tests ingestion with the OpenTelemetry SDK for Python as a real client.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use takt_testkit::{Client, tool_path};

use super::access::{CLOSED, token};
use super::{AT_ONCE, assert_usually_within_a_second, directory, start};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/end_to_end/sdk.py");

#[tokio::test]
async fn spans_of_the_python_sdk_are_found_within_a_second_of_their_acknowledgement() {
    let python = python();
    let dir = directory();
    let server = start(&dir, AT_ONCE).await;
    let mut delays = Vec::new();
    for (protocol, endpoint) in [("grpc", server.otlp_grpc()), ("http", server.otlp_http())] {
        for _ in 0..3 {
            let sent = export(&python, protocol, &endpoint, "");
            let trace = sent["trace_id"].as_str().expect("the trace's id");
            let order = sent["order"].as_str().expect("an attribute of its own");
            found(&server.client(), trace, order)
                .await
                .expect("the trace is found");
            let since = now() - sent["acknowledged"].as_u64().expect("a time");
            delays.push(Duration::from_nanos(since));
        }
    }
    assert_usually_within_a_second(delays);
}

#[tokio::test]
async fn the_python_sdk_shows_its_token_as_it_likes() {
    let python = python();
    let dir = directory();
    let server = start(&dir, &format!("{AT_ONCE}{CLOSED}")).await;
    let write = token(&server, "writes", &["traces:write"], "shop");
    let read = token(&server, "reads", &["traces:read"], "shop");
    let basic = STANDARD.encode(format!("shop:{write}"));
    for (protocol, endpoint) in [("grpc", server.otlp_grpc()), ("http", server.otlp_http())] {
        for shown in [format!("Bearer {write}"), format!("Basic {basic}")] {
            let header = format!(
                "authorization={}",
                shown.replace(' ', "%20").replace('=', "%3D")
            );
            let sent = export(&python, protocol, &endpoint, &header);
            let trace = sent["trace_id"].as_str().expect("the trace's id");
            let order = sent["order"].as_str().expect("an attribute of its own");
            let client = server.client().with_token(&read);
            found(&client, trace, order)
                .await
                .expect("the trace is found");
        }
    }
}

/// Checks that both spans of the trace are found by id, and that a search for their unique attribute finds the trace.
async fn found(client: &Client, trace: &str, order: &str) -> anyhow::Result<()> {
    let spans = client.span_ids(trace).await?;
    anyhow::ensure!(spans.len() == 2, "by id: {spans:?}");
    let traces = client
        .search(&format!("{{ span.order = \"{order}\" }}"), 10, 10)
        .await?;
    anyhow::ensure!(traces.len() == 1, "by search: {traces:?}");
    Ok(())
}

/// Runs the Python script, which sends one trace with `headers`. Returns its report, with the time of acknowledgement.
fn export(python: &Path, protocol: &str, endpoint: &str, headers: &str) -> Value {
    let mut script = Command::new(python)
        .env("OTEL_EXPORTER_OTLP_HEADERS", headers)
        .args([SCRIPT, protocol, endpoint])
        .stdout(Stdio::piped())
        .spawn()
        .expect("python runs");
    let mut line = String::new();
    let stdout = script.stdout.take().expect("its output is a pipe");
    BufReader::new(stdout)
        .read_line(&mut line)
        .expect("it says what it sent");
    let sent = serde_json::from_str(&line).expect("one line of JSON");
    // Wait for the script on another thread, so that its shutdown does not count in the measured time.
    std::thread::spawn(move || script.wait());
    sent
}

/// Returns the path of a Python that has the SDK and the FOCUS rules installed. `make test` provides it.
pub(super) fn python() -> PathBuf {
    tool_path("python/bin/python")
}

#[expect(
    clippy::disallowed_methods,
    reason = "compared with the clock of the script"
)]
fn now() -> u64 {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("a time after 1970");
    u64::try_from(since.as_nanos()).expect("a time before 2554")
}
