//! Tests that the ledger counts every byte exactly once.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::ensure;
use takt_testkit::spans::prelude::*;
use takt_testkit::{Server, TIMEOUT, Work, eventually, plain_http_client};
use tokio::time::{sleep, timeout};

use super::{TENANT, get_usage};
use crate::sampling::traffic::{SPANS_PER_TRACE, TestTrace, encode_traces, test_traces};
use crate::{AT_ONCE, FREQUENT_REPORTS, directory, start};

#[tokio::test]
async fn acknowledged_spans_are_metered_once_across_crashes() {
    check_metering_across_crashes(9).await;
}

#[tokio::test]
#[ignore = "a longer run of the test above; run by `make test-all`"]
async fn acknowledged_spans_are_metered_once_across_25_crashes() {
    check_metering_across_crashes(25).await;
}

async fn check_metering_across_crashes(crashes: u64) {
    let dir = directory();
    let mut server = start(&dir, &format!("{AT_ONCE}{FREQUENT_REPORTS}")).await;
    let admin = server.admin();
    admin.create_tenant(TENANT).await.unwrap();
    let mut accepted_bytes = 0;
    let mut accepted_traces = 0;

    for crash in 0..crashes {
        let request = encode_traces(&test_traces(100 * crash..100 * crash + 10));
        accepted_bytes += request.len() as u64;
        accepted_traces += 10;
        server.send(request).await.unwrap();

        // These delays are part of the fault. They make the crashes hit different phases of usage
        // reports, of block writes, and of a request that is in flight.
        sleep(Duration::from_millis(23 * (crash % 9))).await;
        let trace = TestTrace(100 * crash + 10);
        let request = encode_traces(&[trace]);
        let mut sender = server.sender().await.unwrap();
        let in_flight = pin!(sender.send(request.clone().into()));
        let response = timeout(Duration::from_micros(400 * (crash % 9)), in_flight).await;
        server.kill().unwrap();
        server.run().await.unwrap();

        // The request is billed if and only if it has reached the journal.
        server.settle().await.unwrap();
        let span_ids = server.client().span_ids(&trace.id()).await.unwrap();
        if span_ids.is_empty() {
            assert!(!matches!(response, Ok(Ok(_))), "crash {crash} lost spans");
        } else {
            accepted_bytes += request.len() as u64;
            accepted_traces += 1;
        }
    }

    // Storage is billed by time, so it takes a moment to add up to a byte-hour.
    let storage_is_metered = eventually(TIMEOUT, || async {
        let usage = admin.usage(TENANT).await?;
        ensure!(usage.get("stored_byte_hours") > Some(&0), "{usage:?}");
        Ok(())
    });
    storage_is_metered.await.unwrap();

    server.settle_for(Work::Usage).await.unwrap();
    let usage = admin.usage(TENANT).await.unwrap();
    assert_eq!(usage["received_spans"], accepted_traces * SPANS_PER_TRACE);
    assert_eq!(usage["received_bytes"], accepted_bytes);
}

/// Stands for accepted bytes in a map of bytes by the reason for their rejection.
const ACCEPTED: &str = "accepted";

/// A client that counts the bytes that it sends, and records the outcomes that it expects.
struct CountingClient<'a> {
    server: &'a Server,
    sent_bytes: u64,
    outcomes: Vec<&'static str>,
}

impl CountingClient<'_> {
    async fn send_grpc(&mut self, request: Vec<u8>, outcome: &'static str) {
        self.sent_bytes += request.len() as u64;
        self.outcomes.push(outcome);

        let result = self.server.send(request).await;
        assert_eq!(result.is_ok(), outcome == ACCEPTED, "{outcome}: {result:?}");
    }

    async fn send_http(&mut self, request: Vec<u8>, encoding: &str, outcome: &'static str) {
        self.sent_bytes += request.len() as u64;
        self.outcomes.push(outcome);

        let request = plain_http_client()
            .post(format!("{}/v1/traces", self.server.otlp_http()))
            .header("content-type", "application/x-protobuf")
            .header("content-encoding", encoding)
            .body(request);
        let response = request.send().await.unwrap();
        let is_accepted = response.status() == 200 && response.bytes().await.unwrap().is_empty();
        assert_eq!(is_accepted, outcome == ACCEPTED, "{outcome}");
    }
}

/// Returns a request of 20 new spans, of which the first `invalid` have no span ID.
fn request_with_invalid_spans(invalid: u64) -> Vec<u8> {
    static NEXT_TRACE: AtomicU64 = AtomicU64::new(0);
    let new_trace = |_| TestTrace(NEXT_TRACE.fetch_add(1, Ordering::Relaxed));
    let mut spans = Vec::from_iter((0..20).map(new_trace).map(TestTrace::root));
    for (_, span) in (0..invalid).zip(&mut spans) {
        span.span_id.clear();
    }
    encode([service("shop", spans)])
}

#[tokio::test]
async fn every_sent_byte_is_counted_as_accepted_or_rejected() {
    let dir = directory();
    let server = start(&dir, FREQUENT_REPORTS).await;
    let admin = server.admin();
    admin.create_tenant(TENANT).await.unwrap();
    let mut client = CountingClient {
        server: &server,
        sent_bytes: 0,
        outcomes: Vec::new(),
    };
    let valid = || request_with_invalid_spans(0);

    client.send_grpc(valid(), ACCEPTED).await;
    client.send_http(valid(), "identity", ACCEPTED).await;
    let request = request_with_invalid_spans(7);
    client.send_grpc(request, "invalid_span_id").await;
    for request in [4, 20].map(request_with_invalid_spans) {
        client
            .send_http(request, "identity", "invalid_span_id")
            .await;
    }
    let garbage = b"no spans".to_vec();
    client.send_grpc(garbage, "request_malformed").await;
    client
        .send_http(valid(), "br", "encoding_unsupported")
        .await;

    let low_limits = [
        ("ingestion.burst_size_bytes", "1000"),
        ("ingestion.rate_limit_bytes", "100"),
    ];
    admin.set_default_overrides(&low_limits).await.unwrap();
    server.settle().await.unwrap();
    let overrides = server.client().get("/status/overrides/single-tenant").await;
    assert!(overrides.unwrap().text().contains("1000"));

    // The server rejects a small request after reading it, and a large one by its length alone.
    let large = || encode_traces(&test_traces(0..200));
    for request in [valid(), large()] {
        client.send_grpc(request.clone(), "rate_limited").await;
        client.send_http(request, "identity", "rate_limited").await;
    }
    server.settle_for(Work::Usage).await.unwrap();

    let mut in_metrics = BTreeMap::new();
    for outcome in client.outcomes {
        let metric = match outcome {
            ACCEPTED => "tempo_distributor_bytes_received_total".to_owned(),
            reason => format!(r#"takt_ingest_refused_bytes_total{{reason="{reason}"}}"#),
        };
        in_metrics.insert(outcome, server.metric(&metric).await.unwrap());
    }
    assert!(
        in_metrics.values().all(|bytes| *bytes > 0),
        "{in_metrics:?}"
    );
    assert_eq!(in_metrics.values().sum::<u64>(), client.sent_bytes);

    let accepted_bytes = admin.usage(TENANT).await.unwrap()["received_bytes"];
    let mut in_ledger = BTreeMap::from([(ACCEPTED, accepted_bytes)]);
    let months = get_usage(&server).await.usage;
    for part in months.iter().flat_map(|month| &month.parts) {
        if let Some(reason) = part.labels.get("reason") {
            *in_ledger.entry(reason).or_default() += part.quantity;
        }
    }
    assert_eq!(in_ledger, in_metrics);
}
