//! Tests that the admin API looks up and counts sampling decisions, in all three deployments.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use opentelemetry_proto::tonic::trace::v1::Span;
use serde_json::{Value, json};
use takt_kit::{Clock as _, SystemClock};
use takt_model::Limits;
use takt_testkit::{Bucket, Cluster, Deployment, Server, eventually};
use takt_trace::span_groups::mix_bits;

use super::keep_errors_and_half;
use super::timing::{request, span};
use crate::kafka::{broker, deployment};
use crate::{UNBOUNDED, complaint, ctl, directory, start, wait_for_admin_changes};

const TENANT: &str = "single-tenant";
const CONFIG: &str = "ingest: { decision_wait: 2s }\n";
const WAIT: Duration = Duration::from_secs(60);
/// Number of traces that the policy `half` keeps. It drops as many, and one more trace has an error.
const HALF: u64 = 8;
const FAILED: u64 = 2 * HALF;
/// Seconds in a day.
const DAY: u64 = 24 * 3600;

/// Returns an ID that the policy `half` keeps if `trace` is less than `HALF`. The tenth byte decides.
fn trace_id(trace: u64) -> u128 {
    let mut id = ((u128::from(mix_bits(trace + 1)) << 64) | u128::from(trace)).to_be_bytes();
    id[9] = if trace < HALF { 0xf0 } else { 0x10 };
    u128::from_be_bytes(id)
}

/// Sends one root span for each trace. Retries, because Kafka's topic for unsampled spans may not exist yet.
async fn send_traces(server: &Server) {
    let now = SystemClock.now().0;
    let root = |trace: u64| Span {
        trace_id: trace_id(trace).to_be_bytes().to_vec(),
        name: "confidential".to_owned(),
        start_time_unix_nano: now,
        end_time_unix_nano: now + 1_000_000,
        ..span(1, trace == FAILED)
    };
    let spans = request((0..=FAILED).map(root).collect());
    let sent = eventually(WAIT, || async {
        Ok(server.sender().await?.send(spans.clone()).await?)
    });
    sent.await.expect("the spans are accepted");
}

fn call(server: &Server, arguments: &[&str]) -> anyhow::Result<Value> {
    let mut command = server.ctl();
    let output = command.args(arguments).args(["-o", "json"]).output()?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{arguments:?}: {error}");
    Ok(serde_json::from_slice(&output.stdout)?)
}

fn get_decision(server: &Server, trace: u64) -> anyhow::Result<Value> {
    let id = format!("{:032x}", trace_id(trace));
    Ok(call(server, &["decision", "get", TENANT, &id])?["decision"].take())
}

fn get_counts(server: &Server) -> anyhow::Result<Value> {
    call(server, &["decision", "get-decision-counts", TENANT])
}

/// Sums a field over all days, because a test can run at midnight. Only the rows of `policy` count, if it is set.
fn sum(rows: &Value, policy: Option<&str>, field: &str) -> u64 {
    let rows = rows.as_array().into_iter().flatten();
    let rows = rows.filter(|row| row["policy_name"].as_str() == policy);
    rows.filter_map(|row| row[field].as_u64()).sum()
}

/// Checks that `server` reports the complete counts for the traces of `send_traces`.
fn check_counts(server: &Server) -> anyhow::Result<()> {
    let counts = get_counts(server)?;
    let found = [
        sum(&counts["totals"], None, "kept"),
        sum(&counts["totals"], None, "dropped"),
        sum(&counts["policies"], Some("half"), "kept"),
        sum(&counts["policies"], Some("errors"), "kept"),
    ];
    ensure!(found == [HALF + 1, HALF, HALF, 1], "{counts}");
    ensure!(counts["missing"].is_null(), "{counts}");
    Ok(())
}

/// Waits until `server` reports the expected counts and decisions for the traces of `send_traces`.
async fn check_decisions(server: &Server) {
    let checked = eventually(WAIT, || async {
        check_counts(server)?;
        for (trace, outcome, policy, probability) in [
            (0, "DECISION_OUTCOME_KEPT", "half", 0.5),
            (HALF, "DECISION_OUTCOME_DROPPED", "half", 0.5),
            (FAILED, "DECISION_OUTCOME_KEPT", "errors", 1.0),
        ] {
            let decision = get_decision(server, trace)?;
            ensure!(
                decision["outcome"] == outcome
                    && decision["policy_name"] == policy
                    && decision["probability"] == probability
                    && decision["decided_at"].is_u64()
                    && decision["restorable_until"].is_u64() == (trace == HALF)
                    && !decision.to_string().contains("confidential"),
                "{decision}"
            );
        }
        let unknown = get_decision(server, FAILED + 1)?;
        ensure!(
            unknown["outcome"] == "DECISION_OUTCOME_UNKNOWN",
            "{unknown}"
        );
        Ok(())
    });
    let checked = checked.await;
    assert!(checked.is_ok(), "{checked:?}\n{}", server.log());
}

#[tokio::test]
async fn a_single_process_explains_and_counts_decisions_before_and_after_a_restart() {
    let dir = directory();
    let mut server = start(&dir, CONFIG).await;
    keep_errors_and_half(&server).await;
    send_traces(&server).await;
    check_decisions(&server).await;
    server.stop().await.expect("the server stops");
    server.run().await.expect("the server starts again");
    check_decisions(&server).await;

    let table = ctl(&server, &["decision", "get-decision-counts", TENANT]);
    assert!(
        table.contains("errors") && table.contains("half"),
        "{table}"
    );
    let error = complaint(&server, &["decision", "get", TENANT, "nope"]);
    assert!(error.contains("`nope` is not a valid trace id"), "{error}");
}

/// Waits until a sampler has saved counts in the store, and returns their file.
async fn saved_counts(server: &Server) -> PathBuf {
    let dir = server.data_path("blocks/@decision-counts").join(TENANT);
    let saved = eventually(WAIT, || async {
        let mut files = fs::read_dir(&dir)?.flatten();
        // The name of an unfinished write contains `#`.
        let file = files.find(|file| !file.file_name().to_string_lossy().contains('#'));
        Ok(file.context("no counts are saved")?.path())
    });
    saved.await.expect("the sampler saves its first counts")
}

#[tokio::test]
async fn counts_include_earlier_days_and_report_a_crashed_sampler() {
    let dir = directory();
    let mut server = start(&dir, CONFIG).await;
    keep_errors_and_half(&server).await;
    send_traces(&server).await;
    let file = saved_counts(&server).await;
    server.kill().expect("it runs");
    let today = SystemClock.now().as_secs() / DAY * DAY;
    for (age, kept) in [(20, 1000), (40, 5000)] {
        let start = today - age * DAY;
        let counts = json!({
            "id": age, "is_final": true, "start": start, "traces": kept, "kept": kept, "policies": [],
        });
        let path = file.with_file_name(format!("{start}-{age}"));
        fs::write(path, counts.to_string()).expect("the store is writable");
    }

    server.run().await.expect("the server starts again");
    let reported = eventually(WAIT, || async {
        let counts = get_counts(&server)?;
        let kept = sum(&counts["totals"], None, "kept");
        ensure!((1000..=1001 + HALF).contains(&kept), "{counts}");
        let missing = counts["missing"].to_string();
        ensure!(missing.contains("a sampler has crashed"), "{counts}");
        Ok(())
    });
    reported.await.expect("the counts are marked as incomplete");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts a cluster, which can take over ten seconds; run by `make test-all`"]
async fn a_cluster_explains_and_counts_the_decisions_of_all_its_samplers() {
    let dir = directory();
    let bucket = Bucket::start(0).await.expect("a port is free");
    let more = format!("{UNBOUNDED}{CONFIG}");
    let cluster = Cluster {
        binary: Path::new(env!("CARGO_BIN_EXE_takt")),
        dir: dir.path(),
        bucket: &bucket,
        fields: ", interval: 20ms",
        storage: "",
        more: &more,
    };
    let [a, mut b] = cluster.start(["a", "b"]).await.expect("they start");
    keep_errors_and_half(&a).await;
    wait_for_admin_changes(&[&a, &b]).await;
    send_traces(&a).await;
    for server in [&a, &b] {
        check_decisions(server).await;
    }

    b.stop().await.expect("it stops");
    let learned = b.data_path("journal/sampling.json");
    fs::remove_file(learned).expect("the sampler saves what it has learned");
    b.run().await.expect("it starts again");
    let counted = eventually(WAIT, || async { check_counts(&a) });
    counted.await.expect("the counts outlive their sampler");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_process_with_only_the_control_plane_role_explains_and_counts_decisions() {
    let dir = directory();
    let broker = broker(&dir, "").await;
    let mut deployment = deployment(&dir, &broker, "");
    deployment.ingest = ", decision_wait: 2s".to_owned();
    let nodes = [
        ("control", "control-plane"),
        ("data", "gateway, ingester"),
        ("sampler", "sampler"),
    ];
    let started = deployment.start(Some(2), nodes).await;
    let [mut control, data, mut sampler] = started.expect("they start");
    Deployment::wait_for_ring(&control, 2, 1)
        .await
        .expect("both partitions accept spans");
    keep_errors_and_half(&control).await;
    let status = call(&control, &["status", "get"]).expect("the status");
    for server in [&data, &sampler] {
        let applied = eventually(WAIT, || async {
            let file = server.data_path("control/view");
            let view = takt_follower::load_saved_view(&file, Limits::default())?;
            ensure!(view.map(|view| view.revision.0) >= status["revision"].as_u64());
            Ok(())
        });
        applied.await.expect("the process has the policies");
    }
    send_traces(&data).await;
    check_decisions(&control).await;

    control.kill().expect("it runs");
    let found = eventually(WAIT, || async {
        for (trace, outcome) in [(0, "kept"), (HALF, "dropped")] {
            let path = format!("/api/sampling/decisions?ids={:032x}", trace_id(trace));
            let response = data.client().get(&path).await?.json()?;
            let decision = &response["traces"][0];
            ensure!(
                decision["outcome"] == outcome && decision["policy"]["name"] == "half",
                "{response}"
            );
        }
        Ok(())
    });
    found.await.expect("lookups work without the control plane");
    control.run().await.expect("it starts again");

    sampler.kill().expect("it runs");
    let reported = eventually(WAIT, || async {
        let counts = get_counts(&control)?;
        let missing = counts["missing"].to_string();
        ensure!(missing.contains("the sampler of partition"), "{counts}");
        let days = data.client().get("/api/sampling/days").await?.text();
        ensure!(days.contains("the sampler of partition"), "{days}");
        Ok(())
    });
    reported.await.expect("the counts are marked as incomplete");
}
