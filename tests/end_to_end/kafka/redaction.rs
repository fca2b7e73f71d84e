//! Tests that a redaction reaches samplers and live stores in other processes.

use std::time::Duration;

use anyhow::ensure;
use takt_testkit::spans::prelude::*;
use takt_testkit::{Deployment, Server, Signal, TIMEOUT, Work, eventually, settle, settle_for, v1};

use super::{
    TENANT, batch_spans, batch_traces, live_spans, send_batches, send_batches_with_retries,
    shared_deployment, wait_for_metric,
};
use crate::cluster::{complete_count, count, finds, partial_count};
use crate::maintenance::jobs;
use crate::sampling::keep_errors_and_half;
use crate::sampling::traffic::{TestTrace, kept_spans, send_spans};
use crate::{FREQUENT_JOBS, directory};

const TRACE: TestTrace = TestTrace(1);
const SECRET_QUERY: &str = r#"{ name = "secret" }"#;
const NODES: [(&str, &str); 2] = [
    (
        "gateway",
        "control-plane, gateway, compactor, block-builder",
    ),
    ("live", "live-store"),
];

/// Redacts the traces that match `query`, and polls until the job is done. Settling would also wait
/// for spans that keep arriving, and for processes that do not respond.
async fn redact(gateway: &Server, query: &str) {
    let id = jobs::submit_redaction(gateway, query).await;
    let done = eventually(TIMEOUT, || async {
        let job = jobs::get(gateway, &id).await;
        ensure!(job.state() == v1::JobState::Done, "{job:?}");
        Ok(())
    });
    done.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_separate_sampler_resumes_after_a_crash_and_a_redaction_reaches_its_traces() {
    const DROPPED: &str = " with (extrapolate=false, dropped=true)";
    let dir = directory();
    let mut deployment = shared_deployment(&dir, FREQUENT_JOBS);
    deployment.ingest = ", decision_wait: 1s, max_block_age: 1h".to_owned();
    let nodes = [
        ("gateway", "control-plane, gateway, compactor"),
        ("ingester", "ingester"),
        ("sampler", "sampler"),
    ];
    let [gateway, ingester, mut sampler] = deployment.start(Some(2), nodes).await.unwrap();
    Deployment::wait_for_ring(&gateway, 2, 1).await.unwrap();
    let admin = gateway.admin();
    admin.create_tenant(TENANT).await.unwrap();
    keep_errors_and_half(&gateway).await;
    let servers = [&gateway, &ingester, &sampler];
    settle_for(&servers, Work::Settings).await.unwrap();

    send_batches_with_retries(&gateway, 0..5).await;
    sampler.kill().unwrap();
    partial_count(&gateway, "the sampler of partition 0").await;
    sampler.run().await.unwrap();
    settle(&[&gateway, &ingester, &sampler]).await.unwrap();

    let kept = kept_spans(&batch_traces(0..5));
    let found = complete_count(&gateway, " with (extrapolate=false)").await;
    assert_eq!(found, kept);
    let found = complete_count(&gateway, DROPPED).await;
    assert_eq!(found, batch_spans(0..5) - kept);
    // The ingester reads each partition only once, both for queries and for building blocks.
    assert_eq!(live_spans(&ingester).await, kept);

    let id = jobs::submit_redaction(&gateway, "{ true }").await;
    let servers = [&gateway, &ingester, &sampler];
    settle_for(&servers, Work::Jobs).await.unwrap();
    assert_eq!(jobs::get(&gateway, &id).await.state(), v1::JobState::Done);
    assert_eq!(complete_count(&gateway, "").await, 0);
    assert_eq!(complete_count(&gateway, DROPPED).await, 0);

    // Spans that wait for a sampler are reported as missing even after the last policy is deleted.
    sampler.kill().unwrap();
    send_batches(&gateway, [5]).await;
    for name in ["errors", "half"] {
        let delete = v1::DeletePolicyRequest {
            tenant: TENANT.into(),
            policy: name.into(),
            ..Default::default()
        };
        admin.call(delete).await.unwrap();
    }
    gateway.settle_for(Work::Settings).await.unwrap();
    partial_count(&gateway, "the sampler of partition").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_redaction_removes_a_growing_trace_from_a_live_store_or_reports_its_failure() {
    let dir = directory();
    let mut deployment = shared_deployment(&dir, FREQUENT_JOBS);
    deployment.lost_after = "10m";
    let [gateway, mut live] = deployment.start(Some(1), NODES).await.unwrap();
    let client = gateway.client();
    send_spans(&gateway, [TRACE.root().named("secret")]).await;
    settle(&[&gateway, &live]).await.unwrap();
    assert_eq!(client.search(SECRET_QUERY, 1, 1).await.unwrap().len(), 1);

    let keep_growing = async {
        let mut pace = tokio::time::interval(Duration::from_millis(20));
        for id in 2..u64::MAX {
            pace.tick().await;
            send_spans(&gateway, [TRACE.child(id)]).await;
        }
    };
    let redact_and_search = async {
        redact(&gateway, SECRET_QUERY).await;
        let complete = eventually(TIMEOUT, || async {
            let (_, partial) = count(&gateway, "").await?;
            ensure!(partial.is_none(), "{partial:?}");
            Ok(())
        });
        complete.await.unwrap();
        client.search(SECRET_QUERY, 1, 1).await.unwrap()
    };
    tokio::select! {
        () = keep_growing => panic!("the trace has stopped growing"),
        found = redact_and_search => assert!(found.is_empty(), "{found:?}"),
    }

    live.kill().unwrap();
    jobs::submit_redaction(&gateway, SECRET_QUERY).await;
    jobs::wait_for_failure(&gateway, "redaction", "is not responding").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_live_store_that_was_lost_during_a_redaction_discards_the_redacted_spans() {
    let dir = directory();
    let mut deployment = shared_deployment(&dir, FREQUENT_JOBS);
    deployment.ingest = ", max_block_age: 1h".to_owned();
    let [gateway, live] = deployment.start(Some(1), NODES).await.unwrap();
    send_spans(&gateway, [TRACE.root().named("secret")]).await;
    settle(&[&gateway, &live]).await.unwrap();
    assert_eq!(live_spans(&live).await, 1);

    live.signal(Signal::Stop).unwrap();
    let admin = gateway.admin();
    let lost = eventually(TIMEOUT, || async {
        let nodes = admin.call(v1::ListNodesRequest::default()).await?.nodes;
        let is_lost = |node: &v1::Node| node.state() == v1::NodeState::Lost;
        ensure!(nodes.iter().any(is_lost), "{nodes:?}");
        Ok(())
    });
    lost.await.unwrap();
    redact(&gateway, SECRET_QUERY).await;

    // The trace grows, so the live store cannot simply drop it when it reads the block builder's
    // checkpoint.
    for id in [2, 3] {
        send_spans(&gateway, [TRACE.child(id)]).await;
    }
    live.signal(Signal::Continue).unwrap();
    wait_for_metric(&live, "takt_live_spans", 2).await;
    finds(&gateway, "", 2).await;
}
