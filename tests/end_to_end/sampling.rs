//! Tests tail sampling, in tenants that have sampling policies.

mod admin_api;
mod backtest;
mod canary;
mod crashes;
mod decisions;
mod head;
mod isolation;
mod late_spans;
mod policy_sources;
mod segments;
mod timing;
pub(crate) mod traffic;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, Output};

use prost::Message as _;
use serde_json::{Value, json};
use takt_testkit::spans::StatusCode;
use takt_testkit::spans::prelude::{ExportTraceServiceRequest, Span};
use takt_testkit::{Corpus, ReplayOptions, Server, TIMEOUT, Work};
use tempfile::TempDir;

use super::access::{run_script, shell_examples};
use super::{UNBOUNDED, binary, complaint, directory, shop_requests, start};
use traffic::{SPANS_PER_TRACE, TestTrace, kept_spans, send_spans, send_traces, test_traces};

const TENANT: &str = "single-tenant";

/// Configuration that decides on a trace at the end of the second in which the trace arrives, and
/// then stores and bills it at once. Compaction is off, so that stored spans can be counted.
const QUICK: &str = "
ingest: { decision_wait: 10ms, max_block_age: 100ms, trace_idle: 50ms }
metering: { report_every: 100ms }
compaction: { enabled: false }
";

/// Configuration in which traces wait for their decision throughout the test.
const NEVER_DECIDE: &str = "ingest: { decision_wait: 1h }\nmetering: { report_every: 1h }\n";

/// Starts a server on which `TENANT` exists and has no policies.
async fn start_with_tenant(dir: &TempDir, config: &str) -> Server {
    let server = start(dir, config).await;
    server.admin().create_tenant(TENANT).await.unwrap();
    server
}

/// Starts a server on which `TENANT` keeps all traces with an error, and half of the rest.
async fn start_sampling(dir: &TempDir, config: &str) -> Server {
    let server = start_with_tenant(dir, config).await;
    keep_errors_and_half(&server).await;
    server
}

/// Kills the server, and starts it again with another configuration.
async fn crash_and_reconfigure(server: &mut Server, config: &str) {
    server.kill().unwrap();
    server.configure(&format!("{UNBOUNDED}{config}")).unwrap();
    server.run().await.unwrap();
}

fn errors_rule() -> Value {
    json!({ "status_code": { "status_codes": ["SPAN_STATUS_ERROR"] } })
}

fn percent_rule(percent: u32) -> Value {
    json!({ "probabilistic": { "share": percent * 10_000_000 } })
}

/// Creates a policy of `TENANT`, and waits until the server uses it.
async fn create_policy(server: &Server, name: &str, rule: Value) {
    let admin = server.admin();
    admin
        .create_sampling_policy(TENANT, name, rule)
        .await
        .unwrap();
    server.settle_for(Work::Settings).await.unwrap();
}

/// Creates the policies `errors` and `half`, whose decisions [`TestTrace::is_kept`] predicts.
pub(super) async fn keep_errors_and_half(server: &Server) {
    create_policy(server, "errors", errors_rule()).await;
    create_policy(server, "half", percent_rule(50)).await;
}

async fn get_json(server: &Server, path: &str) -> Value {
    server.client().get(path).await.unwrap().json().unwrap()
}

async fn explain(server: &Server, trace_id: &str) -> Value {
    get_json(server, &format!("/api/sampling/explain/{trace_id}")).await
}

/// Asserts that a JSON value contains `text`, at any depth.
#[track_caller]
fn assert_mentions(value: &Value, text: &str) {
    assert!(value.to_string().contains(text), "no `{text}` in {value}");
}

/// Counts the spans of the last hour with the query hints in `hints`, and returns the response.
async fn count_response(server: &Server, hints: &str) -> Value {
    let query = format!("{{ }} | count_over_time() {hints}");
    get_json(server, &format!("/api/metrics/query?since=1h&q={query}")).await
}

/// As [`count_response`], but returns only the count, rounded to whole spans.
async fn count_spans(server: &Server, hints: &str) -> u64 {
    let response = count_response(server, hints).await;
    let count = response["series"][0]["value"].as_f64().unwrap_or(0.0);
    format!("{count:.0}").parse().unwrap()
}

/// Returns the number of spans in each trace that a search finds, by trace ID.
async fn search_span_counts(server: &Server) -> BTreeMap<String, u64> {
    let traces = server.client().search("{ }", 10_000, 0).await.unwrap();
    let counts = traces.iter().map(|trace| {
        let id = trace["traceID"].as_str().unwrap();
        let services = trace["serviceStats"].as_object().unwrap().values();
        let spans = services.map(|stats| stats["spanCount"].as_u64().unwrap());
        (format!("{id:0>32}"), spans.sum())
    });
    counts.collect()
}

/// Waits until all kept spans are in blocks, and returns their number.
async fn stored_spans(server: &Server) -> u64 {
    server.settle_for(Work::Blocks).await.unwrap();
    super::golden::stored_spans(server) as u64
}

/// Asserts that exactly `expected` spans end up in blocks. It polls first, because settling does
/// not wait for restores, and queries return a trace's spans even while their restore is pending.
async fn assert_stored_after_restores(server: &Server, expected: u64) {
    let stored = server.wait_until_stored(expected.try_into().unwrap(), TIMEOUT);
    stored.await.unwrap();
    assert_eq!(stored_spans(server).await, expected);
}

/// The sampler's span counters.
#[derive(Debug, PartialEq, Eq)]
struct SamplerCounts {
    received: u64,
    kept: u64,
    dropped: u64,
    waiting: u64,
}

impl SamplerCounts {
    async fn fetch(server: &Server) -> Self {
        let metric = async |name: &str| {
            let name = format!("takt_sampler_spans_{name}");
            server.metric(&name).await.unwrap()
        };
        Self {
            received: metric("received_total").await,
            kept: metric("kept_total").await,
            dropped: metric("dropped_total").await,
            waiting: metric("waiting").await,
        }
    }

    /// Returns the counters of a sampler that has decided on all of its spans.
    fn decided(kept: u64, dropped: u64) -> Self {
        Self {
            received: kept + dropped,
            kept,
            dropped,
            waiting: 0,
        }
    }
}

pub(super) fn try_takt_sampling(server: &Server, arguments: &[&str]) -> Output {
    Command::new(binary())
        .args(["sampling", "--endpoint", server.client().base_url()])
        .args(arguments)
        .output()
        .unwrap()
}

/// Runs `takt sampling`, asserts that it succeeds, and returns its standard output.
fn takt_sampling(server: &Server, arguments: &[&str]) -> String {
    let output = try_takt_sampling(server, arguments);
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test]
async fn kept_spans_record_their_sample_rate_and_metrics_extrapolate_from_it() {
    let dir = directory();
    let server = start_sampling(&dir, QUICK).await;
    let traces = test_traces(0..40);
    send_traces(&server, &traces).await;

    let total = 40 * SPANS_PER_TRACE;
    let kept = kept_spans(&traces);
    assert_eq!(stored_spans(&server).await, kept);
    let expected = SamplerCounts::decided(kept, total - kept);
    assert_eq!(SamplerCounts::fetch(&server).await, expected);

    // Exactly half of the traces without an error are kept, so the estimate is exact.
    assert_eq!(count_spans(&server, "").await, total);
    let response = count_response(&server, "").await;
    assert_mentions(&response["message"], "at 95 % confidence");
    assert!(count_spans(&server, r#"with (bound="lower")"#).await < total);
    assert!(count_spans(&server, r#"with (bound="upper")"#).await > total);

    let results = server.client().search("{ }", 40, 1).await.unwrap();
    let has_sample_rate =
        |trace: &Value| trace["spanSet"]["attributes"][0]["value"]["doubleValue"] == 0.5;
    assert!(results.iter().any(has_sample_rate), "{results:?}");

    for trace in traces.iter().filter(|trace| trace.is_kept()) {
        let state = if trace.has_error() {
            "ot=th:0"
        } else {
            "ot=th:8"
        };
        let body = get_json(&server, &format!("/api/traces/{}", trace.id())).await;
        let marked = body.to_string().matches(state).count() as u64;
        assert_eq!(marked, SPANS_PER_TRACE, "{body}");
    }
}

#[tokio::test]
async fn a_sample_rate_applies_to_trace_ids_that_end_in_a_timestamp() {
    const MICROS: u64 = 1_760_000_000_000_000;
    let dir = directory();
    let server = start_with_tenant(&dir, QUICK).await;
    create_policy(&server, "tenth", percent_rule(10)).await;

    let spans = (1..=1000_u64).map(|number| Span {
        trace_id: [number.to_be_bytes(), (MICROS + number).to_be_bytes()].concat(),
        ..TestTrace(number).root()
    });
    send_spans(&server, spans).await;

    let kept = stored_spans(&server).await;
    assert!((70..130).contains(&kept), "{kept}");
    assert_eq!(count_spans(&server, "").await, 10 * kept);
}

#[tokio::test]
async fn dropped_traces_can_be_explained_queried_and_restored_once() {
    let dir = directory();
    let server = start_sampling(&dir, QUICK).await;
    let traces = test_traces(0..20);
    send_traces(&server, &traces).await;
    server.settle().await.unwrap();

    for trace in &traces {
        let explanation = explain(&server, &trace.id()).await;
        assert_eq!(explanation["outcome"], trace.outcome(), "{explanation}");
        assert_eq!(explanation["trace"]["spanCount"], SPANS_PER_TRACE);
    }
    assert_eq!(explain(&server, "1234").await["outcome"], "unknown");

    let id = TestTrace::DROPPED.id();
    let explanation = explain(&server, &id).await;
    assert_eq!(explanation["policy"]["name"], "half", "{explanation}");
    assert_eq!(explanation["share"], 0.5);
    let span_ids = server.client().span_ids(&id).await.unwrap();
    assert_eq!(span_ids.len() as u64, SPANS_PER_TRACE);

    let total = 20 * SPANS_PER_TRACE;
    let kept = kept_spans(&traces);
    let dropped = count_spans(&server, "with (dropped=true, extrapolate=false)").await;
    assert_eq!(dropped, total - kept);

    let output = takt_sampling(&server, &["restore", &id]);
    assert_eq!(output, "restored 1 trace with 3 spans\n");
    server.settle().await.unwrap();
    let output = takt_sampling(&server, &["restore", &id]);
    assert!(output.starts_with("nothing to restore"), "{output}");
    assert_eq!(explain(&server, &id).await["restored"], true);

    let output = try_takt_sampling(&server, &["restore", &id, "bad"]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success());
    assert!(error.contains("bad is unknown"), "{error}");
    assert!(!error.contains(&id), "{error}");

    // The kept traces already stand for the restored one, so the estimate does not change.
    assert_eq!(count_spans(&server, "").await, total);
    let unweighted = count_spans(&server, "with (extrapolate=false)").await;
    assert_eq!(unweighted, kept + SPANS_PER_TRACE);

    backtest::assert_backtests_match_decisions(&server, &traces);

    let preview = takt_sampling(&server, &["restore", "--query", "{ }", "--dry-run"]);
    assert!(preview.lines().count() > 1, "{preview}");
    let output = takt_sampling(&server, &["restore", "--query", "{ }"]);
    let remaining = dropped - SPANS_PER_TRACE;
    assert!(
        output.ends_with(&format!(" {remaining} spans\n")),
        "{output}"
    );
}

#[tokio::test]
async fn a_policy_with_a_structural_query_is_rejected() {
    let dir = directory();
    let server = start_with_tenant(&dir, "").await;

    let admin = server.admin();
    let rule = json!({ "traceql": { "query": "{ } >> { }" } });
    let result = admin.create_sampling_policy(TENANT, "below", rule).await;

    let error = format!("{:#}", result.unwrap_err());
    let expected = "policy `below`: a sampling policy evaluates each span";
    assert!(error.contains(expected), "{error}");
}

/// Writes `corpus` to a file that `takt send` can replay. Returns how many of its traces have an
/// error.
fn write_recording(corpus: &Corpus, file: &Path) -> usize {
    let mut frames = Vec::new();
    let mut error_traces = BTreeSet::new();
    for index in 0..corpus.len() {
        let request = corpus.request(index, ReplayOptions::default());
        frames.extend(u32::try_from(request.len()).unwrap().to_le_bytes());
        frames.extend_from_slice(&request);

        let request = ExportTraceServiceRequest::decode(request).unwrap();
        let resources = request.resource_spans.into_iter();
        let scopes = resources.flat_map(|resource| resource.scope_spans);
        for span in scopes.flat_map(|scope| scope.spans) {
            if span.status.unwrap_or_default().code() == StatusCode::Error {
                error_traces.insert(span.trace_id);
            }
        }
    }
    std::fs::write(file, zstd::encode_all(&frames[..], 1).unwrap()).unwrap();
    error_traces.len()
}

/// Runs the shell examples of `docs/sampling.md` in order.
#[tokio::test]
async fn the_page_about_sampling_works_as_written() {
    let dir = directory();
    let server = start(&dir, "ingest: { decision_wait: 10ms }\n").await;
    let url = server.client().base_url().to_owned();

    let corpus = shop_requests(20);
    let error_traces = write_recording(&corpus, &dir.path().join("recording.otlp.zst"));
    let settle = format!("curl -fsS '{url}/status/settled?work=decisions&timeout=120s'");
    let send = format!("takt send --endpoint {}", server.otlp_http());
    let script = shell_examples(include_str!("../../docs/sampling.md"))
        .replace("tests/golden/shop-3k/shop-3k", "recording")
        .replace("sleep 15", &settle)
        .replace("takt send", &send)
        .replace("takt query", &format!("takt query --endpoint {url}"));
    let output = run_script(&server, dir.path(), &script);

    let counts = SamplerCounts::fetch(&server).await;
    assert_eq!(counts.received, corpus.span_count() as u64);
    assert!(2 * counts.kept < counts.received, "{counts:?}");
    let errors = format!("{error_traces} of {error_traces} traces with an error are kept");
    assert!(error_traces > 0 && output.contains(&errors), "{output}");

    let error = complaint(&server, &["policy", "replace-policy-set", TENANT]);
    assert!(error.contains("`--file`"), "{error}");
}
