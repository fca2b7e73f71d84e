//! Tests the limits on the size and number of traces when distributors and readers are separate processes.

use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::ensure;
use opentelemetry_proto::tonic::trace::v1::Span;
use takt_testkit::{Deployment, ReplayOptions, Server, eventually};

use super::{SOON, broker, count, ctl, deployment, directory, finds, send_spans, shop, span};

const NODES: [(&str, &str); 3] = [
    ("gateway", "control-plane, gateway"),
    ("live", "live-store"),
    ("builder", "block-builder"),
];
const DROPPED: &str = "tempo_discarded_spans_total{reason=\"trace_too_large\"";

fn set_default(gateway: &Server, setting: &str) {
    let change = ["overrides", "change", "--defaults", "--set", setting];
    ctl(gateway, &change);
}

/// Sends spans of one trace until the block builder drops some. Then waits until queries find exactly the spans that
/// the builder has kept, and returns their number. `lost` is the number of spans that earlier builders dropped.
async fn send_until_dropped(
    gateway: &Server,
    builder: &Server,
    sent: &AtomicU64,
    lost: u64,
) -> u64 {
    let dropping = eventually(SOON, || async {
        let number = sent.fetch_add(1, Ordering::Relaxed) + 1;
        let span = Span {
            span_id: number.to_be_bytes().to_vec(),
            name: "x".repeat(600),
            ..span(2, false)
        };
        send_spans(gateway, "single-tenant", vec![span]).await;
        ensure!(builder.metric(DROPPED).await? > 0, "nothing is dropped");
        Ok(())
    });
    dropping.await.expect("the builder drops spans");
    let agreed = eventually(SOON, || async {
        let kept = sent.load(Ordering::Relaxed) - lost - builder.metric(DROPPED).await?;
        let found = count(gateway, "").await?;
        ensure!(found == (kept, None), "{found:?} instead of {kept}");
        Ok(kept)
    });
    agreed.await.expect("the live store and the builder agree")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn kafka_readers_drop_the_same_spans_of_an_oversized_trace_and_mark_it() {
    let dir = directory();
    let broker = broker(&dir, "").await;
    let deployment = deployment(&dir, &broker, "");
    let started = deployment.start(Some(1), NODES).await;
    let [gateway, mut live, mut builder] = started.expect("they start");
    let ring = Deployment::wait_for_ring(&gateway, 1, 1).await;
    ring.expect("the partition accepts spans");
    set_default(&gateway, "global.max_bytes_per_trace=1000");
    let sent = AtomicU64::new(0);
    let kept = send_until_dropped(&gateway, &builder, &sent, 0).await;
    assert!(kept >= 3, "spans within the limit are kept");

    // The new builder starts at a later checkpoint than the live store did.
    builder.stop().await.expect("it writes its spans");
    builder.run().await.expect("it starts again");
    let lost = sent.load(Ordering::Relaxed) - kept;
    let kept = send_until_dropped(&gateway, &builder, &sent, lost).await;

    // The mark is in the blocks, and outlasts the limit.
    builder.stop().await.expect("it writes its spans");
    set_default(&gateway, "global.max_bytes_per_trace=7654321");
    live.kill().expect("it runs");
    live.run().await.expect("it starts again");
    finds(&gateway, "", kept).await;
    let path = format!("/api/v2/traces/{}", "01".repeat(16));
    let marked = eventually(SOON, || async {
        let trace = gateway.client().get(&path).await?.json()?;
        let message = trace["message"].as_str().unwrap_or_default();
        ensure!(message.contains("size limit of 7654321"), "{message}");
        Ok(())
    });
    marked.await.expect("the trace is incomplete");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn kafka_distributors_reject_requests_at_the_limit_on_live_traces() {
    let (dir, corpus) = (directory(), shop());
    let broker = broker(&dir, "").await;
    let deployment = deployment(&dir, &broker, "");
    let started = deployment.start(Some(1), NODES).await;
    let [gateway, _live, _builder] = started.expect("they start");
    let ring = Deployment::wait_for_ring(&gateway, 1, 1).await;
    ring.expect("the partition accepts spans");
    for (limit, is_rejected) in [(1, true), (1_000_000, false)] {
        set_default(&gateway, &format!("ingestion.max_traces_per_user={limit}"));
        let applied = eventually(SOON, || async {
            let request = corpus.request(0, ReplayOptions::default());
            let error = gateway.sender().await?.send(request).await.err();
            match error {
                Some(error) => ensure!(
                    is_rejected && error.message().contains("live traces"),
                    "{error}"
                ),
                None => ensure!(!is_rejected, "the request was accepted"),
            }
            Ok(())
        });
        applied.await.expect("the limit applies");
    }
}
