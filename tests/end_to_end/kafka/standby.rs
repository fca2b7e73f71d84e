//! Tests that a standby serves the spans of a sampler that has failed.

use anyhow::ensure;
use takt_testkit::{Deployment, Server, TIMEOUT, eventually, settle};

use super::{TENANT, batch_spans, batch_traces, send_batches_with_retries, shared_deployment};
use crate::cluster::count;
use crate::directory;
use crate::sampling::traffic::kept_spans;
use crate::sampling::{keep_errors_and_half, try_takt_sampling};

/// Polls until the counts of kept and dropped spans are complete, and have the first `batches`.
async fn wait_for_counts(gateway: &Server, batches: u32) {
    let kept = kept_spans(&batch_traces(0..batches));
    let dropped = batch_spans(0..batches) - kept;
    for (hints, expected) in [
        (" with (extrapolate=false)", kept),
        (" with (extrapolate=false, dropped=true)", dropped),
    ] {
        let counted = eventually(TIMEOUT, || async {
            let found = count(gateway, hints).await?;
            ensure!(found == (expected, None), "{found:?}, not {expected}");
            Ok(())
        });
        counted.await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn results_are_complete_without_a_sampler_even_if_its_lease_cannot_move() {
    let dir = directory();
    let mut deployment = shared_deployment(&dir, "");
    deployment.ingest = ", decision_wait: 1s, max_block_age: 1h".to_owned();
    let nodes = [
        ("control", "control-plane"),
        ("gateway", "gateway, ingester"),
        ("first", "sampler"),
        ("second", "sampler"),
    ];
    let [mut control, gateway, mut first, second] = deployment.start(Some(2), nodes).await.unwrap();
    Deployment::wait_for_ring(&control, 2, 1).await.unwrap();
    control.admin().create_tenant(TENANT).await.unwrap();
    keep_errors_and_half(&control).await;
    settle(&[&control, &gateway, &first, &second])
        .await
        .unwrap();
    send_batches_with_retries(&gateway, 0..4).await;
    wait_for_counts(&gateway, 4).await;

    control.kill().unwrap();
    first.kill().unwrap();
    // The first query waits for the standby.
    let counted = count(&gateway, " with (extrapolate=false)").await.unwrap();
    assert_eq!(counted, (kept_spans(&batch_traces(0..4)), None));

    send_batches_with_retries(&gateway, 4..6).await;
    wait_for_counts(&gateway, 6).await;

    // A restore does not read a standby, whose copy of a trace outlives a redaction's flush.
    let dropped = batch_traces(4..6).into_iter().find(|it| !it.is_kept());
    let restore = try_takt_sampling(&gateway, &["restore", &dropped.unwrap().id()]);
    let error = String::from_utf8_lossy(&restore.stderr);
    assert!(error.contains("the sampler of partition"), "{restore:?}");

    // The owner now samples the same spans, and each still counts once.
    control.run().await.unwrap();
    first.run().await.unwrap();
    settle(&[&control, &gateway, &first, &second])
        .await
        .unwrap();
    wait_for_counts(&gateway, 6).await;
    let written = gateway.metric("takt_live_spans").await.unwrap();
    assert_eq!(written, kept_spans(&batch_traces(0..6)));
}
