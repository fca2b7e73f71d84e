//! Index partitions of kept and dropped traces, and their decision segments in the control plane.

use anyhow::{Context as _, ensure};
use opentelemetry_proto::tonic::trace::v1::Span;
use serde_json::Value;
use takt_kit::{Clock as _, SystemClock};
use takt_model::TraceId;
use takt_testkit::{Server, eventually};
use takt_trace::span_groups::mix_bits;

use super::timing::send_spans;
use super::{SOON, get, keep_errors_and_half};
use crate::tempo_blocks::job_ends;
use crate::{ctl, directory, start};

const TENANT: &str = "single-tenant";
/// Configuration in which kept traces and dropped traces are each indexed once there are 125 of them.
const CONFIG: &str = "ingest: { decision_wait: 2s, max_block_age: 500ms, trace_idle: 100ms }\ncompaction: { cycle: 1s, block_spans: 1000 }\n";
const TRACES: u64 = 300;

fn is_kept(trace: u64) -> bool {
    trace.is_multiple_of(2)
}

/// Returns an id for which the policy `half` agrees with `is_kept`. The policy keeps a trace if the tenth byte of its
/// id is at least 0x80.
fn trace_id(trace: u64) -> TraceId {
    let mut id = ((u128::from(mix_bits(trace + 1)) << 64) | u128::from(trace)).to_be_bytes();
    id[9] = if is_kept(trace) { 0xf0 } else { 0x10 };
    TraceId(id)
}

fn root(trace: u64) -> Span {
    let start = SystemClock.now().0;
    Span {
        trace_id: trace_id(trace).0.to_vec(),
        span_id: vec![1; 8],
        name: "checkout".to_owned(),
        start_time_unix_nano: start,
        end_time_unix_nano: start + 1_000_000,
        ..Span::default()
    }
}

/// Reads an integer from protobuf's JSON, which has 64-bit integers as strings and may omit zeros.
fn number(value: &Value) -> u64 {
    let parsed = value.as_str().and_then(|text| text.parse().ok());
    parsed.or_else(|| value.as_u64()).unwrap_or(0)
}

fn segments(server: &Server) -> Vec<Value> {
    let list = [
        "decision",
        "list-segments",
        "--tenant",
        TENANT,
        "-o",
        "json",
    ];
    let listed: Value = serde_json::from_str(&ctl(server, &list)).expect("JSON");
    listed["segments"].as_array().cloned().unwrap_or_default()
}

/// Waits until live segments cover all traces, and none of them has the id `without`.
async fn registered(server: &Server, without: &str) -> Vec<Value> {
    let all = eventually(SOON, || async {
        let all = segments(server);
        for segment in &all {
            ensure!(
                segment["state"] == "SEGMENT_STATE_LIVE" && segment["id"] != without,
                "{segment}"
            );
        }
        for outcome in ["kept", "dropped"] {
            let traces: u64 = all.iter().map(|it| number(&it["spec"][outcome])).sum();
            ensure!(traces == TRACES / 2, "{all:?}");
        }
        Ok(all)
    });
    let all = all.await.with_context(|| server.log());
    all.expect("the segments are registered")
}

async fn check_decisions(server: &Server) {
    let traces = Vec::from_iter((0..TRACES).step_by(7).chain([TRACES]));
    let ids = Vec::from_iter(traces.iter().map(|trace| trace_id(*trace).to_string()));
    let path = format!("/api/sampling/decisions?ids={}", ids.join(","));
    let response = get(server, &path).await;
    for (at, trace) in traces.into_iter().enumerate() {
        let decision = &response["traces"][at];
        if trace == TRACES {
            assert_eq!(decision["outcome"], "unknown", "{decision}");
        } else {
            let outcome = if is_kept(trace) { "kept" } else { "dropped" };
            assert_eq!(decision["outcome"], outcome, "{decision}");
            assert_eq!(decision["policy"]["name"], "half", "{decision}");
        }
    }
}

#[tokio::test]
async fn decision_segments_follow_the_partitions_of_kept_and_dropped_traces() {
    let dir = directory();
    let mut server = start(&dir, CONFIG).await;
    keep_errors_and_half(&server).await;
    send_spans(&server, TENANT, (0..TRACES).map(root).collect()).await;
    let all = registered(&server, "").await;
    for spec in all.iter().map(|segment| &segment["spec"]) {
        let path = server
            .data_path("blocks")
            .join(spec["path"].as_str().expect("a path"));
        let file = std::fs::metadata(path).expect("the partition exists");
        assert_eq!(file.len(), number(&spec["bytes"]), "{spec}");
    }

    let of_dropped = all.iter().find(|it| number(&it["spec"]["dropped"]) > 0);
    let retired = of_dropped.and_then(|it| it["id"].as_str()).expect("an id");
    ctl(&server, &["decision", "retire-segment", TENANT, retired]);
    check_decisions(&server).await;
    registered(&server, retired).await;

    server.stop().await.expect("the server stops");
    server.run().await.expect("the server starts again");
    check_decisions(&server).await;
    let client = server.client();
    let found = client
        .search("{ name = \"checkout\" } with (dropped=true)", 1000, 0)
        .await;
    assert_eq!(found.expect("a result").len() as u64, TRACES / 2);
    let spans = client.span_ids(&trace_id(1).to_string()).await;
    assert_eq!(spans.expect("a response").len(), 1);

    let query = "{ name = \"checkout\" }";
    ctl(
        &server,
        &["job", "redact-traces", "--tenant", TENANT, "--query", query],
    );
    job_ends(&server, "redaction", "JOB_STATE_DONE").await;
    for place in ["blocks", "blocks/@dropped"] {
        let partitions = server.data_path(place).join(TENANT).join("takt/partitions");
        assert_eq!(
            std::fs::read_dir(partitions).into_iter().flatten().count(),
            0
        );
    }
    let forgotten = eventually(SOON, || async {
        let left = segments(&server);
        ensure!(left.is_empty(), "{left:?}");
        Ok(())
    });
    forgotten.await.expect("the segments are forgotten");
}
