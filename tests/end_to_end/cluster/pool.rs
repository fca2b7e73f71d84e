//! Tests that the traffic decides how many processes receive spans.

use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::ensure;
use takt_testkit::spans::prelude::*;
use takt_testkit::{TIMEOUT, eventually, settle};

use super::{Fixture, complete_count, metrics};

const TRACES_PER_REQUEST: u64 = 100;
const START: u64 = 1_700_000_000_000_000_000;

/// Returns a request with new traces, each with one span of about `span_bytes`.
fn new_traces(sent: &AtomicU64, span_bytes: usize) -> Vec<u8> {
    let first = sent.fetch_add(TRACES_PER_REQUEST, Ordering::Relaxed) + 1;
    let new_span = |trace| {
        span(trace, 1)
            .named("x".repeat(span_bytes))
            .between(START, START + 1)
    };
    let traces = first..first + TRACES_PER_REQUEST;
    encode([service("shop", traces.map(new_span))])
}

#[tokio::test(flavor = "multi_thread")]
async fn three_processes_receive_little_traffic_and_a_burst_spreads_to_all() {
    let fixture = Fixture::new("ingest: { max_live_bytes: 16MiB }\n").await;
    let servers = fixture.start(["a", "b", "c", "d"]).await;
    let servers = servers.each_ref();
    let sent = AtomicU64::new(0);

    for server in servers {
        server.send(new_traces(&sent, 10)).await.unwrap();
    }
    settle(&servers).await.unwrap();
    let live = metrics(servers, "tempo_live_store_live_traces").await;
    let idle = Vec::from_iter(servers.iter().zip(live).filter(|(_, traces)| *traces == 0));
    assert_eq!(idle.len(), 1, "{live:?}");

    // The idle process owns no trace, so it can learn the new size only from the others.
    let (idle, _) = idle[0];
    let spread = eventually(TIMEOUT, || async {
        let request = new_traces(&sent, 40_000);
        idle.send(request).await.expect("the burst is accepted");
        ensure!(idle.metric("tempo_live_store_live_traces").await? > 0);
        Ok(())
    });
    spread.await.expect("the fourth process receives traces");

    settle(&servers).await.unwrap();
    assert_eq!(complete_count(idle, "").await, sent.into_inner());
}
