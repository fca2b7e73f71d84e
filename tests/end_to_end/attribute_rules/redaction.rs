//! Stores the marker without rules, applies rules with a redaction, and looks for it again.

use anyhow::ensure;
use serde_json::{Value, json};
use takt_testkit::spans::prelude::*;
use takt_testkit::{BlockTotals, Server, TIMEOUT, Work, eventually, log, settle, settle_for, v1};

use super::{
    ADDRESS, DEBUG_LOG, HARMLESS, TENANT, assert_no_address, check_files, check_responses,
    is_block, marked_request_with,
};
use crate::cluster::complete_count;
use crate::kafka::{send_with_retries, shared_deployment};
use crate::maintenance::{files_with, jobs, store, write_quarantine_file};
use crate::sampling::keep_errors_and_half;
use crate::sampling::traffic::{TestTrace, send_spans};
use crate::tempo_blocks::set_block_format;
use crate::{AT_ONCE, FREQUENT_JOBS, LIVE, complaint, ctl, directory, start};

/// Logs and metrics name the key of a truncated attribute, so here that key is not the address.
fn marked_request(trace: u64) -> Vec<u8> {
    marked_request_with(trace, "short")
}

/// Returns a redaction whose pattern has the address. It also matches a truncated one.
fn erase_address() -> v1::RedactAttributesRequest {
    with_rules(&json!([
        { "name": "email", "action": "mask", "detect": "email" },
        { "name": "address", "action": "mask", "pattern": "leakmarker@$" },
    ]))
}

fn with_rules(rules: &Value) -> v1::RedactAttributesRequest {
    v1::RedactAttributesRequest {
        tenant: TENANT.to_owned(),
        rules: rules.to_string(),
        ..Default::default()
    }
}

/// Runs a redaction, and returns the number of traces in its result.
async fn redact(server: &Server, request: v1::RedactAttributesRequest) -> u64 {
    let id = server.admin().call(request).await.unwrap().job.unwrap().job;
    let done = eventually(TIMEOUT, || async {
        let job = jobs::get(server, &id).await;
        ensure!(job.state() == v1::JobState::Done, "{job:?}");
        Ok(job)
    });
    done.await.unwrap().result.unwrap().traces
}

async fn trace_text(server: &Server, id: &str) -> String {
    let response = server.client().get(&format!("/api/v2/traces/{id}")).await;
    response.unwrap().json().unwrap()["trace"].to_string()
}

/// Checks the jobs, the history and a backup of the control log.
fn check_control_plane(server: &Server) {
    let dir = directory();
    let backup = dir.path().join("backup");
    ctl(server, &["log", "backup", "--to", backup.to_str().unwrap()]);
    check_files(dir.path());

    for command in [
        "job list",
        "resource list-history",
        "audit list-entries",
        "log show",
    ] {
        let arguments = Vec::from_iter(command.split(' ').chain(["-o", "json"]));
        assert_no_address(command, ctl(server, &arguments).as_bytes());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redaction_masks_a_value_in_every_file_and_keeps_the_spans() {
    let dir = directory();
    let server = start(&dir, &format!("{AT_ONCE}{FREQUENT_JOBS}{DEBUG_LOG}")).await;
    server.admin().create_tenant(TENANT).await.unwrap();
    let formats = [
        v1::BlockFormat::Vparquet4,
        v1::BlockFormat::Vparquet5,
        v1::BlockFormat::Native,
    ];
    for (trace, format) in (1..).zip(formats) {
        set_block_format(&server, format).await;
        store(&server, marked_request(trace)).await;
    }
    let marked = files_with(&server.data_path("blocks"), ADDRESS.as_bytes());
    let blocks = marked.iter().filter(|path| is_block(path));
    assert!(blocks.count() >= formats.len(), "{marked:?}");

    // These blocks are merged and indexed, and have enough spans for rollups.
    for first in [100_u64, 600, 1100] {
        let spans = (first..first + 500).map(|trace| TestTrace(trace).root().named(ADDRESS));
        store(&server, encode([service(ADDRESS, spans)])).await;
    }
    store(
        &server,
        encode([service("clean", [span(7_u64, 1_u64).named(HARMLESS)])]),
    )
    .await;
    server.settle_for(Work::Jobs).await.unwrap();
    write_quarantine_file(&server, &marked_request(8));
    let clean = trace_text(&server, "7").await;
    let spans = complete_count(&server, "").await;
    assert!(trace_text(&server, "1").await.contains(ADDRESS));

    let count = v1::RedactAttributesRequest {
        count_only: true,
        ..erase_address()
    };
    assert_eq!(redact(&server, count.clone()).await, 1504);
    assert!(trace_text(&server, "1").await.contains(ADDRESS));

    assert_eq!(redact(&server, erase_address()).await, 1504);
    check_files(dir.path());
    check_control_plane(&server);
    check_responses(&server).await;
    for trace in ["2", "3"] {
        assert!(assert_no_address(
            trace,
            trace_text(&server, trace).await.as_bytes()
        ));
    }
    assert_eq!(complete_count(&server, "").await, spans);
    assert_eq!(trace_text(&server, "7").await, clean);
    assert_eq!(redact(&server, count).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redaction_keeps_the_sampling_decisions_of_kept_and_dropped_traces() {
    let dir = directory();
    let config = format!("ingest: {{ decision_wait: 10ms, max_block_age: 1h }}\n{FREQUENT_JOBS}");
    let server = start(&dir, &config).await;
    server.admin().create_tenant(TENANT).await.unwrap();
    keep_errors_and_half(&server).await;
    let traces = [TestTrace::DROPPED, TestTrace::KEPT_BY_HALF];
    let marked = |trace: TestTrace| Span {
        trace_state: "vendor=12345".to_owned(),
        ..trace.root().with_attribute("to", ADDRESS)
    };
    send_spans(&server, traces.map(marked)).await;
    server.settle().await.unwrap();

    let client = server.client();
    let decisions = async || {
        let mut decisions = Vec::new();
        for trace in traces {
            let text = trace_text(&server, &trace.id()).await;
            let (_, state) = text.split_once(r#""traceState":""#).unwrap();
            let entries = state.split('"').next().unwrap().split(',');
            decisions.extend(
                entries
                    .filter(|it| !it.contains("vendor"))
                    .map(str::to_owned),
            );
        }
        let count = client
            .get("/api/metrics/query?since=1h&q={ } | count_over_time()")
            .await;
        (
            decisions,
            count.unwrap().json().unwrap()["series"][0]["value"].clone(),
        )
    };
    let before = decisions().await;
    assert_eq!(before.1, 2.0, "the kept span stands for two");

    // The second pattern also matches inside the samplers' entries.
    let rules = json!([
        { "name": "address", "action": "drop", "keys": ["to"] },
        { "name": "numbers", "action": "mask", "pattern": r"\d+" },
    ]);
    assert_eq!(redact(&server, with_rules(&rules)).await, 2);
    assert_eq!(decisions().await, before);
    for trace in traces {
        assert!(
            trace_text(&server, &trace.id())
                .await
                .contains("vendor=[masked]")
        );
        let path = format!("/api/sampling/explain/{}", trace.id());
        assert!(
            client
                .get(&path)
                .await
                .unwrap()
                .text()
                .contains(trace.outcome())
        );
    }
    check_files(dir.path());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redaction_hashes_like_ingestion_and_only_the_selected_traces() {
    let dir = directory();
    let server = start(&dir, &format!("{LIVE}{FREQUENT_JOBS}")).await;
    let login = |trace: u64, user: &str| span(trace, 1_u64).with_attribute("user.id", user);
    send_spans(&server, [login(1, ADDRESS), login(2, "other")]).await;

    let command = ["job", "redact-attributes", "--tenant", TENANT];
    let hash = r#"--rules=[{"name": "users", "action": "hash", "keys": ["user.id"]}]"#;
    for (argument, error) in [
        (hash, "no key for hashes"),
        ("--rule-names=users", "no attribute rule `users`"),
        ("--rules=[]", "has no rules"),
        ("--rules=users", "expected a JSON array"),
    ] {
        let output = complaint(&server, &[&command[..], &[argument]].concat());
        assert!(output.contains(error), "{output}");
    }

    let set = "attribute-rules set single-tenant --name users --action hash --keys user.id";
    ctl(&server, &Vec::from_iter(set.split(' ')));
    server.settle().await.unwrap();
    send_spans(&server, [login(3, ADDRESS)]).await;

    let of_tenant = v1::RedactAttributesRequest {
        tenant: TENANT.to_owned(),
        rule_names: vec!["users".to_owned()],
        ..Default::default()
    };
    let of_one_user = v1::RedactAttributesRequest {
        query: format!(r#"{{ span.user.id = "{ADDRESS}" }}"#),
        ..of_tenant.clone()
    };
    assert_eq!(redact(&server, of_one_user).await, 1);
    check_files(dir.path());
    let values = async || {
        let response = server
            .client()
            .get("/api/v2/search/tag/span.user.id/values")
            .await;
        response.unwrap().text()
    };
    let after_one = values().await;
    assert!(after_one.contains("other"), "{after_one}");
    assert_eq!(after_one.matches("[hash:").count(), 1, "{after_one}");

    let long_ago = v1::RedactAttributesRequest {
        start: 1000,
        end: 2000,
        ..of_tenant.clone()
    };
    assert_eq!(redact(&server, long_ago).await, 0);
    assert_eq!(redact(&server, of_tenant.clone()).await, 1);
    assert_eq!(redact(&server, of_tenant).await, 0);
    assert_eq!(values().await.matches("[hash:").count(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_query_of_a_redaction_is_stored_only_until_its_job_ends() {
    let dir = directory();
    let mut server = start(
        &dir,
        &format!("compaction: {{ enabled: false }}\n{DEBUG_LOG}"),
    )
    .await;
    server.admin().create_tenant(TENANT).await.unwrap();
    send_spans(&server, [span(1_u64, 1_u64).with_attribute("to", ADDRESS)]).await;
    let criteria = server.data_path("blocks/@redactions");
    let stored_queries = || files_with(&criteria, ADDRESS.as_bytes()).len();
    let query = format!(r#"{{ span.to = "{ADDRESS}" }}"#);

    let command = [
        "job",
        "redact-traces",
        "--tenant",
        TENANT,
        "--query",
        &query,
    ];
    ctl(&server, &[&command[..], &["--dry-run"]].concat());
    let rejected = complaint(&server, &[&command[..], &["--start=2", "--end=1"]].concat());
    assert!(rejected.contains("after its start"), "{rejected}");
    assert_eq!(stored_queries(), 0);

    let repeated = v1::RedactTracesRequest {
        change: Some(v1::Change {
            command_id: "6d0f6a8e-4b5f-4a55-9d0e-0a3c3f0f8a11".to_owned(),
            ..Default::default()
        }),
        tenant: TENANT.to_owned(),
        query: query.clone(),
        ..Default::default()
    };
    let cancelled = server
        .admin()
        .call(repeated.clone())
        .await
        .unwrap()
        .job
        .unwrap()
        .job;
    server.admin().call(repeated).await.unwrap();
    assert_eq!(stored_queries(), 1);
    ctl(&server, &["job", "cancel", &cancelled]);
    assert_eq!(stored_queries(), 0);

    // `CreateJobs` does not validate a query, so the worker reports that it is invalid.
    let draft = |query: String| v1::JobDraft {
        tenant: TENANT.to_owned(),
        payload: Some(log::JobPayload {
            kind: Some(log::job_payload::Kind::Redaction(log::RedactionJob {
                block: vec![0; 16],
                query,
                ..Default::default()
            })),
        }),
        ..Default::default()
    };
    let create = v1::CreateJobsRequest {
        jobs: vec![draft(query), draft(format!("{{ {ADDRESS}"))],
        ..Default::default()
    };
    let created = server.admin().call(create).await.unwrap().jobs;
    assert_eq!(stored_queries(), 2);

    server
        .restart(&format!("{FREQUENT_JOBS}{DEBUG_LOG}"))
        .await
        .unwrap();
    let done = jobs::wait_until_done(&server, &created[0].job).await;
    assert_eq!(done.result.unwrap().traces, 1);
    jobs::wait_for_failure(&server, "redaction", "not a valid TraceQL search").await;
    check_control_plane(&server);

    // The failed job keeps its query, because an operator can retry it.
    assert_eq!(stored_queries(), 1);
    std::fs::remove_dir_all(&criteria).unwrap();
    jobs::retry(&server, &created[1].job).await;
    jobs::wait_for_failure(&server, "redaction", "submit the redaction again").await;
    check_files(dir.path());
    assert_eq!(
        BlockTotals::from_dir(&server.data_path("blocks"))
            .unwrap()
            .spans,
        0
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_redaction_masks_a_value_in_the_live_stores_of_kafka() {
    let dir = directory();
    let mut deployment = shared_deployment(&dir, FREQUENT_JOBS);
    deployment.ingest = ", max_block_age: 1h".to_owned();
    let nodes = [
        ("gateway", "control-plane, gateway"),
        ("store", "live-store, block-builder, compactor"),
    ];
    let servers = deployment.start(Some(1), nodes).await.unwrap();

    let [gateway, _] = &servers;
    send_with_retries(gateway, marked_request(1)).await;
    settle(&servers.each_ref()).await.unwrap();
    assert!(trace_text(gateway, "1").await.contains(ADDRESS));

    assert_eq!(redact(gateway, erase_address()).await, 1);
    let settled = settle_for(&servers.each_ref(), Work::Settings).await;
    settled.unwrap();
    check_responses(gateway).await;
    check_control_plane(gateway);
    check_files(dir.path());
}
