//! Tests sampling decisions that are made earlier or later than the usual wait.

use std::path::Path;

use bytes::Bytes;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, Status, TracesData};
use prost::Message as _;
use takt_journal::{JournalEngine as _, LocalJournals, NewRecord, Offset, OpenedLog, Topic};
use takt_kit::{Clock as _, SystemClock};
use takt_model::{TenantId, UnixNano};

use super::*;

/// ID of the test trace, which the probabilistic policies of these tests do not keep.
const TRACE: &str = "01010101010101010101010101010101";

/// Returns a span of `TRACE`. Span 1 is the parent of all others. `number` 0 gives an invalid, all-zero span id.
pub(crate) fn span(number: u8, has_failed: bool) -> Span {
    Span {
        trace_id: vec![1; 16],
        span_id: vec![number; 8],
        parent_span_id: if number == 1 { Vec::new() } else { vec![1; 8] },
        start_time_unix_nano: 1_700_000_000_000_000_000,
        end_time_unix_nano: 1_700_000_000_001_000_000,
        status: has_failed.then(|| Status {
            code: 2,
            ..Status::default()
        }),
        ..Span::default()
    }
}

async fn send_span(server: &Server, number: u8, has_failed: bool) {
    send_spans(server, "single-tenant", vec![span(number, has_failed)]).await;
}

pub(super) fn request(spans: Vec<Span>) -> Bytes {
    let scope_spans = vec![ScopeSpans {
        spans,
        ..ScopeSpans::default()
    }];
    let resource_spans = vec![ResourceSpans {
        scope_spans,
        ..ResourceSpans::default()
    }];
    TracesData { resource_spans }.encode_to_vec().into()
}

pub(crate) async fn send_spans(server: &Server, tenant: &str, spans: Vec<Span>) {
    let mut sender = server
        .sender()
        .await
        .expect("OTLP is served")
        .with_tenant(tenant);
    let sent = sender.send(request(spans)).await;
    sent.expect("the request is taken");
}

async fn becomes(server: &Server, outcome: &str, spans: u32) -> Value {
    trace_becomes(server, TRACE, outcome, spans).await
}

async fn trace_becomes(server: &Server, trace: &str, outcome: &str, spans: u32) -> Value {
    let told = eventually(SOON, || async {
        let told = get(server, &format!("/api/sampling/explain/{trace}")).await;
        ensure!(
            told["outcome"] == outcome && told["trace"]["spanCount"] == spans,
            "{told}"
        );
        Ok(told)
    });
    told.await.expect("it comes to that")
}

/// Moves a span to the trace whose id consists of this byte.
fn in_trace(trace: u8, span: Span) -> Span {
    let trace_id = vec![trace; 16];
    Span { trace_id, ..span }
}

async fn open_arrivals(journal_dir: &Path) -> anyhow::Result<OpenedLog> {
    let settings = takt_journal::Settings::in_dir(journal_dir);
    let journal = LocalJournals::new(settings, takt_journal::Metrics::default());
    Ok(journal.open(Topic::ARRIVALS).await?)
}

/// Appends one request for each of the past seconds to the sampler's journal of a stopped server.
/// Returns the journal's end.
async fn write_past_arrivals(server: &Server, seconds: Vec<Vec<Span>>) -> Offset {
    let began = SystemClock.now().as_secs() - seconds.len() as u64;
    let records = (began..).zip(seconds).map(|(second, spans)| NewRecord {
        tenant: TenantId::for_single_tenant_mode(),
        received: UnixNano::from_secs(second),
        origin: None,
        body: request(spans),
    });
    let arrivals = open_arrivals(&server.data_path("journal")).await;
    let arrivals = arrivals.expect("the server is stopped");
    let appended = arrivals.appender.append_all(records.collect()).await;
    appended.expect("there is room");
    let end = arrivals.log.end_offset().await;
    arrivals.log.close().await;
    end
}

/// Waits until a restarted sampler would not read the records before `offset` again.
async fn wait_for_checkpoint(server: &Server, offset: Offset) {
    let written = eventually(SOON, || async {
        // The running server has locked its journal, so this opens a copy.
        let copy = directory();
        let mut cp = Command::new("cp");
        cp.arg("-R").arg(server.data_path("journal/arrivals"));
        ensure!(cp.arg(copy.path()).status()?.success());
        let arrivals = open_arrivals(copy.path()).await?;
        arrivals.log.close().await;
        let checkpoint = arrivals.checkpoints.low_watermark();
        ensure!(checkpoint >= offset, "{checkpoint:?} is before {offset:?}");
        Ok(())
    });
    written.await.expect("the sampler writes a checkpoint");
}

#[tokio::test]
async fn an_error_does_not_wait_and_what_came_before_it_follows_once() {
    let dir = directory();
    let mut server = start(&dir, "ingest: { decision_wait: 1m }\n").await;
    keep_errors_and_half(&server).await;
    send_span(&server, 0, false).await;
    let told = ctl_sampling(&server, &["explain", TRACE, "2"]);
    assert!(
        told.contains("was rejected")
            && told.contains("invalid_span_id")
            && told.contains("2 is unknown"),
        "{told}"
    );
    assert_eq!(
        get(&server, "/api/refusals").await["refusals"][0]["spans"],
        1
    );

    send_span(&server, 1, false).await;
    send_span(&server, 2, true).await;
    let told = becomes(&server, "kept", 1).await;
    assert_eq!(told["trace"]["missingParents"], 1);
    assert!(
        told["missing"]
            .to_string()
            .contains("earlier spans are still buffered")
    );
    let trace = get(&server, &format!("/api/v2/traces/{TRACE}")).await;
    assert!(
        trace["message"]
            .to_string()
            .contains("earlier spans are still buffered"),
        "{trace}"
    );

    server.kill().expect("the server runs");
    server
        .configure(&format!("{}{QUICK}", crate::UNBOUNDED))
        .expect("a file");
    server.run().await.expect("the server starts again");
    assert_eq!(
        becomes(&server, "kept", 2).await["policy"]["name"],
        "errors"
    );
    assert_eq!(
        server
            .wait_until_stored(2, SOON)
            .await
            .expect("blocks")
            .spans,
        2
    );
}

#[tokio::test]
async fn a_late_error_revives_its_trace_also_through_a_crash() {
    let dir = directory();
    let mut server = start(&dir, QUICK).await;
    keep_errors_and_half(&server).await;
    send_span(&server, 1, false).await;
    becomes(&server, "dropped", 1).await;
    send_span(&server, 2, false).await;
    assert_eq!(
        becomes(&server, "dropped", 2).await["trace"]["lateSpans"],
        1
    );
    assert!(ctl_sampling(&server, &["explain", TRACE]).contains("`ingest.decision_wait`"));
    send_span(&server, 3, true).await;
    get(&server, &format!("/api/sampling/explain/{TRACE}")).await;
    server.kill().expect("the server runs");
    server.run().await.expect("the server starts again");
    let told = becomes(&server, "kept", 3).await;
    assert!(
        told["revived"] == true && told["policy"]["name"] == "errors" && told["version"].is_u64(),
        "{told}"
    );
    assert_eq!(
        server
            .wait_until_stored(3, SOON)
            .await
            .expect("blocks")
            .spans,
        3
    );
    let count = get(
        &server,
        "/api/metrics/query?q={}|count_over_time()&since=87600h",
    )
    .await;
    assert!(
        count["series"][0]["value"].as_f64() < Some(0.5),
        "those of the half stand for it: {count}"
    );

    // A backtest knows which spans came late. They do not count towards `span_count`, but can restore a dropped trace.
    let file = backtest::file(
        &server,
        "{spec: {name: long, rule: {span_count: {min_spans: 3}}}}, {spec: {name: errors, rule: {status_code: {status_codes: [ERROR]}}}}",
    );
    let tried = ctl_sampling(&server, &["simulate", &file, "--since", "87600h"]);
    assert!(
        tried.contains("long: keeps 0,") && tried.contains("errors: keeps 1,"),
        "{tried}"
    );
}

#[tokio::test]
async fn a_trace_that_was_brought_back_is_billed_and_followed_by_its_late_spans() {
    let dir = directory();
    let server = start(&dir, QUICK).await;
    keep_errors_and_half(&server).await;
    send_span(&server, 1, false).await;
    becomes(&server, "dropped", 1).await;
    send_span(&server, 2, false).await;
    ctl_sampling(&server, &["restore", TRACE]);
    let billed = eventually(SOON, || async {
        ensure!(used(&server).get("kept_bytes") > Some(&0));
        Ok(())
    });
    billed.await.expect("it is kept");
    send_span(&server, 3, false).await;
    let told = becomes(&server, "kept", 3).await;
    assert!(
        told["restored"] == true && told["revived"].is_null(),
        "{told}"
    );
}

#[tokio::test]
async fn asking_for_a_trace_that_is_being_revived_changes_nothing_of_its_weight() {
    let dir = directory();
    let server = start(&dir, QUICK).await;
    sample_by(
        &server,
        &[("errors", "{status_code: {status_codes: [ERROR]}}")],
    )
    .await;
    send_span(&server, 1, false).await;
    becomes(&server, "dropped", 1).await;
    send_span(&server, 2, true).await;
    get(&server, &format!("/api/sampling/explain/{TRACE}")).await;
    ctl_sampling(&server, &["restore", TRACE]);
    assert_eq!(becomes(&server, "kept", 2).await["revived"], true);
    let count = get(
        &server,
        "/api/metrics/query?q={}|count_over_time()&since=87600h",
    )
    .await;
    assert_eq!(count["series"][0]["value"].as_f64(), Some(2.0), "{count}");
    assert!(
        count["message"]
            .to_string()
            .contains("no sampling policy keeps a fraction of all"),
        "{count}"
    );
}

#[tokio::test]
async fn a_partly_kept_trace_is_reported_even_if_dropped_traces_are_discarded() {
    let dir = directory();
    let server = start(&dir, QUICK).await;
    let never = "sampling.dropped_retention=0s";
    ctl(
        &server,
        &["overrides", "change", "--defaults", "--set", never],
    );
    send_span(&server, 1, false).await;
    keep_errors_and_half(&server).await;
    let lacks = async |why: &str| {
        let told = eventually(SOON, || async {
            let told = get(&server, &format!("/api/sampling/explain/{TRACE}")).await;
            ensure!(told["missing"].to_string().contains(why), "{told}");
            Ok(told)
        });
        told.await.expect("it is said")
    };
    let refused = crate::complaint(
        &server,
        &["policy", "list-recommendations", "single-tenant"],
    );
    assert!(refused.contains("QUERY_INVALID"), "{refused}");
    send_span(&server, 2, false).await;
    let told = lacks("sampled in two parts").await;
    assert!(
        told["outcome"] == "kept" && told["policy"].is_null(),
        "{told}"
    );
    assert_eq!(says(&server, TRACE, "two parts").await, [true; 3]);
    send_span(&server, 3, true).await;
    lacks("earlier spans of this trace were dropped").await;
    let gone = "earlier spans of this trace were dropped";
    assert_eq!(says(&server, TRACE, gone).await, [true; 3]);

    for name in ["errors", "half"] {
        ctl(&server, &["policy", "delete", "single-tenant", name]);
    }
    let has_no_policies = eventually(SOON, || async {
        let told = get(&server, &format!("/api/sampling/explain/{TRACE}")).await;
        ensure!(told["policy"]["name"].is_null() && !told.to_string().contains("half"));
        Ok(())
    });
    has_no_policies.await.expect("the data plane hears of it");
    assert_eq!(says(&server, TRACE, gone).await, [true; 3]);
}

/// A policy with a rate limit restores no dropped traces, so it keeps only traces that were complete when decided.
#[tokio::test]
async fn once_a_root_has_come_late_the_next_is_waited_for_also_through_a_crash() {
    let dir = directory();
    let mut server = start(&dir, QUICK).await;
    let whole = "{and: {policies: [{span_count: {min_spans: 2}}, {rate_limiting: {spans_per_second: 1000}}]}}";
    sample_by(&server, &[("whole", whole)]).await;
    let send = async |server: &Server, trace: u8, numbers: &[u8]| {
        let spans = numbers.iter().map(|it| in_trace(trace, span(*it, false)));
        send_spans(server, "single-tenant", spans.collect()).await;
    };
    // The root of trace 9 arrived 20 seconds after its child. Other traces arrived in between, because the sampler does
    // not count a long gap in its journal as time that has passed.
    let mut seconds = vec![vec![in_trace(9, span(2, false))]];
    seconds.extend((100..119).map(|trace| vec![in_trace(trace, span(1, false))]));
    seconds.push(vec![in_trace(9, span(1, false))]);
    server.stop().await.expect("the server stops");
    let end = write_past_arrivals(&server, seconds).await;
    server.run().await.expect("the server starts again");
    // After the crash, the sampler must know the delay without reading these records again.
    wait_for_checkpoint(&server, end).await;
    server.kill().expect("the server runs");
    server.run().await.expect("the server starts again");

    send(&server, 1, &[2]).await;
    send(&server, 2, &[1, 2]).await;
    server
        .wait_until_stored(2, SOON)
        .await
        .expect("others do not wait");
    let told = get(&server, &format!("/api/sampling/explain/{TRACE}")).await;
    assert_eq!(told["outcome"], "waiting", "{told}");
    let told = ctl_sampling(&server, &["explain", TRACE]);
    assert!(told.contains("waiting for its root"), "{told}");
    let held = eventually(SOON, || async {
        ensure!(metric(&server, "takt_sampler_traces_held_total").await? == 1);
        Ok(())
    });
    held.await.expect("one trace is held");

    server.kill().expect("the server runs");
    server.run().await.expect("the server starts again");
    send(&server, 1, &[1]).await;
    assert_eq!(becomes(&server, "kept", 2).await["trace"]["lateSpans"], 0);
    assert_eq!(
        server
            .wait_until_stored(4, SOON)
            .await
            .expect("blocks")
            .spans,
        4
    );
    let waiting = metric(&server, "takt_sampler_spans_waiting").await;
    assert_eq!(waiting.expect("a metric"), 0);
}

/// Returns whether `what` appears in each of three responses: the lookup by id, `explain` and the decision index.
async fn says(server: &Server, trace: &str, what: &str) -> Vec<bool> {
    let mut says = Vec::new();
    for route in ["v2/traces/", "sampling/explain/", "sampling/decisions?ids="] {
        let told = get(server, &format!("/api/{route}{trace}")).await;
        says.push(told.to_string().contains(what));
    }
    says
}

/// Here the first policy is created between a trace's two parts. `make sampling-test` covers a change of its owner.
#[tokio::test]
async fn a_trace_that_is_kept_in_part_is_made_whole_unless_the_other_part_is_vetoed() {
    let dir = directory();
    let server = start(&dir, &format!("{QUICK}storage: {{ blocklist_poll: 1s }}\n")).await;
    let first_parts = [1, 2, 3].map(|trace| in_trace(trace, span(1, false)));
    send_spans(&server, "single-tenant", first_parts.into()).await;
    let policies = [
        ("half", "{probabilistic: {share: 50%}}"),
        (
            "veto",
            "{drop: {policies: [{status_code: {status_codes: [ERROR]}}]}}",
        ),
    ];
    sample_by(&server, &policies).await;
    let value = Some(any_value::Value::BoolValue(true));
    let attributes = vec![KeyValue {
        key: "late".to_owned(),
        value: Some(AnyValue { value }),
        ..KeyValue::default()
    }];
    let second = Span {
        attributes,
        ..span(2, false)
    };
    send_spans(
        &server,
        "single-tenant",
        vec![second, in_trace(2, span(2, true))],
    )
    .await;
    becomes(&server, "kept", 2).await;
    // Only a later scan can restore trace 3. That scan must restore nothing else.
    send_spans(&server, "single-tenant", vec![in_trace(3, span(2, false))]).await;
    trace_becomes(&server, &"03".repeat(16), "kept", 2).await;
    let stored = server
        .wait_until_stored(5, SOON)
        .await
        .expect("five spans are kept");
    assert_eq!(stored.spans, 5);
    assert_eq!(says(&server, TRACE, "two parts").await, [false; 3]);
    let vetoed = "02".repeat(16);
    assert_eq!(says(&server, &vetoed, "two parts").await, [true; 3]);
    let count = get(
        &server,
        "/api/metrics/query?start=1699999000&end=1700001000&q={}|count_over_time()",
    )
    .await;
    assert_eq!(
        count["series"][0]["value"].as_f64(),
        Some(3.0),
        "others stand for what had a chance: {count}"
    );

    let create = [
        "policy",
        "create",
        "single-tenant",
        "--name",
        "late",
        "--rule",
    ];
    ctl(
        &server,
        &[
            &create[..],
            &["{boolean_attribute: {key: late, value: true}}"],
        ]
        .concat(),
    );
    let is_asked = eventually(SOON, || async {
        let told = get(&server, &format!("/api/sampling/explain/{TRACE}")).await;
        ensure!(told["policies"][2]["effect"] == "keep", "{told}");
        Ok(())
    });
    is_asked
        .await
        .expect("attributes that policies ask for are read from blocks");
}

/// A lagging sampler that used its own clock would decide each trace on its first span, or would wait for all spans
/// that it reads in one batch.
#[tokio::test]
async fn ten_minutes_behind_a_sampler_keeps_what_it_would_have_kept_in_time() {
    const BEHIND: usize = 600;
    let dir = directory();
    let mut server = start(&dir, "").await;
    let three = "{and: {policies: [{span_count: {min_spans: 3}}, {probabilistic: {share: 100%}}]}}";
    sample_by(&server, &[("three", three)]).await;
    server.stop().await.expect("the server stops");

    // A trace begins each second. The third span of every other one comes within the ten seconds that a trace waits.
    let mut seconds = vec![Vec::new(); BEHIND + 30];
    let mut expected = BTreeMap::new();
    for first in 0..BEHIND {
        let is_in_time = first % 2 == 0;
        let id = first as u128 + 1;
        for (number, after) in [(1, 0), (2, 4), (3, if is_in_time { 8 } else { 20 })] {
            seconds[first + after].push(Span {
                trace_id: id.to_be_bytes().into(),
                ..span(number, false)
            });
        }
        expected.extend(is_in_time.then(|| (format!("{id:032x}"), 3)));
    }
    write_past_arrivals(&server, seconds).await;

    server.run().await.expect("the server starts again");
    let decided = eventually(SOON, || async {
        let dropped = metric(&server, "takt_sampler_spans_dropped_total").await?;
        ensure!(dropped == 3 * expected.len(), "{dropped} spans are dropped");
        ensure!(found(&server, BEHIND).await == expected);
        is_conserved(&server).await
    });
    decided.await.expect("it catches up");
}
