//! End-to-end tests, which run the real `takt` binary and use it as its users do.
// This lets clippy treat helper functions as test code, in which `unwrap` is allowed.
#![cfg(test)]

mod access;
mod accidents;
mod admin_tls;
mod attribute_rules;
mod billing;
mod block_writes;
mod browsers;
mod client_commands;
mod cluster;
mod collector;
mod control;
mod demo;
mod erasure;
mod focus;
mod generator;
mod golden;
mod grafana;
mod joining;
mod kafka;
mod maintenance;
mod migrate;
mod old_store;
mod open_files;
mod operator;
mod outage;
mod partitions;
mod query_command;
mod query_log;
mod receivers;
mod reflection;
mod restart;
mod routing;
mod rules;
mod sampling;
mod sdk;
mod search;
mod secrets;
mod self_tracing;
mod settle;
mod singletons;
mod split_traces;
mod tempo;
mod tempo_blocks;
mod terminal;
mod traffic;
mod volume;

use std::path::Path;

use anyhow::ensure;
use takt_testkit::{Corpus, ReplayOptions, Server, TIMEOUT, eventually};
use tempfile::TempDir;

/// Directory with the test corpus and the responses recorded from Tempo.
const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden");

/// Configuration that lifts the limits on queries, retention and ingestion rate, and enables the MCP server.
const UNBOUNDED: &str = "
query: { mcp_server: { enabled: true }, search: { max_spans_per_span_set: 0, max_result_limit: 0 } }
overrides: { defaults: { compaction: { block_retention: 0 }, read: { max_search_duration: 0, max_metrics_duration: 0 }, ingestion: { rate_limit_bytes: 1GB, burst_size_bytes: 1GB } } }
";

/// Configuration that keeps spans in the live store for the whole test.
const LIVE: &str = "ingest: { max_block_age: 1h }\n";

/// Configuration that flushes spans to blocks almost immediately.
const AT_ONCE: &str = "ingest: { max_block_age: 100ms, trace_idle: 50ms }\n";

/// Configuration that reports usage almost immediately.
const FREQUENT_REPORTS: &str = "metering: { report_every: 100ms }\n";

/// Configuration that plans and runs maintenance jobs almost immediately.
const FREQUENT_JOBS: &str = "compaction: { cycle: 100ms }\n";

fn binary() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_takt"))
}

async fn start(dir: &TempDir, options: &str) -> Server {
    Server::start(binary(), dir.path(), &format!("{UNBOUNDED}{options}"))
        .await
        .expect("the server starts")
}

fn try_ctl(server: &Server, arguments: &[&str]) -> std::process::Output {
    server
        .ctl()
        .args(arguments)
        .output()
        .expect("the binary runs")
}

/// Runs `takt ctl` and returns its standard error.
fn complaint(server: &Server, arguments: &[&str]) -> String {
    String::from_utf8_lossy(&try_ctl(server, arguments).stderr).into_owned()
}

/// Runs `takt ctl`, asserts that it succeeds, and returns its standard output.
fn ctl(server: &Server, arguments: &[&str]) -> String {
    let told = try_ctl(server, arguments);
    let text = String::from_utf8_lossy(&told.stdout).into_owned();
    let error = String::from_utf8_lossy(&told.stderr);
    assert!(told.status.success(), "{arguments:?}: {text}{error}");
    text
}

/// Waits until the server reports `expected` problems of one kind. Problems follow timers and
/// files, so settling does not cover them.
async fn wait_for_problems(server: &Server, kind: &str, expected: u64) {
    let metric = format!("takt_problems{{kind=\"{kind}\"}}");
    let reported = eventually(TIMEOUT, || async {
        let count = server.metric(&metric).await?;
        ensure!(count == expected, "`{metric}` is {count}, not {expected}");
        Ok(())
    });
    let reported = reported.await;
    assert!(reported.is_ok(), "{reported:?}\n{}", server.log());
}

fn directory() -> TempDir {
    tempfile::tempdir().expect("a temporary directory")
}

/// Returns the whole corpus, for comparisons with the responses recorded from Tempo.
fn shop() -> Corpus {
    shop_requests(usize::MAX)
}

/// Returns only the first `count` requests of the corpus. Each has about 400 spans.
fn shop_requests(count: usize) -> Corpus {
    let file = Path::new(GOLDEN).join("shop-3k/shop-3k.otlp.zst");
    Corpus::open_first(&file, count).expect("the corpus")
}

/// Sends some requests of the corpus as they were recorded.
async fn send(server: &Server, corpus: &Corpus, requests: impl IntoIterator<Item = usize>) {
    let mut sender = server.sender().await.expect("OTLP is served");
    for index in requests {
        let answer = sender
            .send(corpus.request(index, ReplayOptions::default()))
            .await
            .expect("a request is taken");
        assert_eq!(answer.rejected_spans, 0, "{}", answer.reason);
    }
}
