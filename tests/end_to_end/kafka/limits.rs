//! Tests the limits on the size and number of traces when distributors and readers are separate
//! processes.

use std::cell::Cell;

use anyhow::ensure;
use takt_testkit::spans::prelude::*;
use takt_testkit::{Deployment, Server, TIMEOUT, Work, eventually, settle, settle_for};

use super::{batch_request, shared_deployment};
use crate::cluster::{complete_count, finds};
use crate::directory;
use crate::sampling::traffic::TestTrace;

const NODES: [(&str, &str); 3] = [
    ("gateway", "control-plane, gateway"),
    ("live", "live-store"),
    ("builder", "block-builder"),
];
const TRACE: TestTrace = TestTrace(1);

/// Sets a default override on the first of `servers`, and waits until all of them use it.
async fn set_limit(servers: &[&Server], name: &str, value: &str) {
    let admin = servers[0].admin();
    admin.set_default_overrides(&[(name, value)]).await.unwrap();
    settle_for(servers, Work::Settings).await.unwrap();
}

/// Sends a span of `TRACE` that has about 600 bytes. Returns whether it was accepted.
async fn send_large_span(gateway: &Server, number: u64) -> bool {
    let span = TRACE.child(number + 2).named("x".repeat(600));
    let request = encode([service("shop", [span])]);
    let mut sender = gateway.sender().await.unwrap();
    let response = sender.send(request.into()).await.unwrap();
    let is_accepted = response.rejected_spans == 0;
    let names_limit = response.reason.contains("max_bytes_per_trace");
    assert!(is_accepted || names_limit, "{response:?}");
    is_accepted
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn kafka_stores_every_acknowledged_span_of_an_oversized_trace_and_rejects_later_ones() {
    const LIMIT: &str = "global.max_bytes_per_trace";
    let dir = directory();
    let deployment = shared_deployment(&dir, "");
    let [gateway, mut live, mut builder] = deployment.start(Some(1), NODES).await.unwrap();
    Deployment::wait_for_ring(&gateway, 1, 1).await.unwrap();
    set_limit(&[&gateway, &live, &builder], LIMIT, "1000").await;

    // The distributor learns of the trace's size from periodic reports, so it accepts more than the limit.
    let accepted = Cell::new(0_u64);
    let rejected = eventually(TIMEOUT, || async {
        while send_large_span(&gateway, accepted.get()).await {
            accepted.set(accepted.get() + 1);
            ensure!(!accepted.get().is_multiple_of(5), "no span was rejected");
        }
        Ok(())
    });
    rejected.await.unwrap();
    assert!(accepted.get() >= 2, "spans within the limit are accepted");
    settle(&[&gateway, &live, &builder]).await.unwrap();
    assert_eq!(complete_count(&gateway, "").await, accepted.get());

    // The blocks have the same spans.
    builder.stop().await.unwrap();
    live.kill().unwrap();
    live.run().await.unwrap();
    finds(&gateway, "", accepted.get()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn kafka_distributors_reject_requests_at_the_limit_on_live_traces() {
    const LIMIT: &str = "ingestion.max_traces_per_user";
    let dir = directory();
    let deployment = shared_deployment(&dir, "");
    let servers = deployment.start(Some(1), NODES).await.unwrap();
    let servers = servers.each_ref();
    let [gateway, ..] = servers;
    Deployment::wait_for_ring(gateway, 1, 1).await.unwrap();

    // The distributor learns the number of live traces from periodic reports.
    set_limit(&servers, LIMIT, "1").await;
    let rejected = eventually(TIMEOUT, || async {
        let result = gateway.sender().await?.send(batch_request(3).into()).await;
        ensure!(result.is_err(), "the request was accepted");
        Ok(result.unwrap_err())
    });
    let error = rejected.await.unwrap();
    assert!(error.message().contains("live traces"), "{error}");

    set_limit(&servers, LIMIT, "1000000").await;
    gateway.send(batch_request(3)).await.unwrap();
}
