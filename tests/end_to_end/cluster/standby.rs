//! Tests that one failed or slow process does not affect the rest of its cluster.

use anyhow::ensure;
use takt_testkit::{Bucket, Cluster, Server, TIMEOUT, eventually, plain_http_client, settle};

use super::{
    FREQUENT_JOBS, Fixture, LONG_JOURNAL_WAIT, NO_COMPACTION, SHORT_INTERVAL, complete_count,
    count, jobs, partial_count, send, wait_for_three_voters,
};
use crate::maintenance::TENANT;
use crate::sampling::traffic::{TestTrace, kept_spans, send_traces, test_traces};
use crate::sampling::{keep_errors_and_half, try_takt_sampling};
use crate::shop_requests;

async fn patient_fixture(options: &str) -> Fixture {
    let mut fixture = Fixture::new(&format!("{NO_COMPACTION}{options}")).await;
    fixture.config = fixture.config.replace("query: {", LONG_JOURNAL_WAIT);
    fixture
}

/// Kills the process `node`. A takeover has to write to its journal, so none can begin.
fn kill_without_takeover(fixture: &Fixture, server: &mut Server, node: &str) {
    fixture.bucket.hold_writes(Some(&format!("/{node}.")));
    server.kill().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn standbys_serve_the_journals_of_killed_processes_without_a_control_plane() {
    let fixture = patient_fixture("").await;
    let corpus = shop_requests(6);
    let [a, mut b, mut c] = fixture.start(["a", "b", "c"]).await;
    wait_for_three_voters(&a).await;
    let spans = send(&[&a, &b, &c], &corpus, 0..3).await;

    kill_without_takeover(&fixture, &mut c, "c");
    assert_eq!(complete_count(&a, "").await, spans);
    assert_eq!(complete_count(&b, "").await, spans);

    // Without a majority of the voters, no process gets a lease.
    let spans = spans + send(&[&a, &b], &corpus, 3..6).await;
    b.kill().unwrap();
    assert_eq!(complete_count(&a, "").await, spans);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_that_was_a_standby_before_a_redaction_serves_no_deleted_spans() {
    let mut fixture = Fixture::new(FREQUENT_JOBS).await;
    fixture.config = fixture.config.replace("query: {", LONG_JOURNAL_WAIT);
    let corpus = shop_requests(6);
    let [a, mut b, mut c] = fixture.start(["a", "b", "c"]).await;
    wait_for_three_voters(&a).await;
    let spans = send(&[&a, &b, &c], &corpus, 0..3).await;
    kill_without_takeover(&fixture, &mut c, "c");
    assert_eq!(complete_count(&a, "").await, spans);

    fixture.bucket.hold_writes(None);
    settle(&[&a, &b]).await.unwrap();
    jobs::redact(&a, "{ true }").await;
    assert_eq!(complete_count(&a, "").await, 0);

    // A standby now replays a journal that had the deleted spans.
    let later = send(&[&a, &b], &corpus, 3..6).await;
    kill_without_takeover(&fixture, &mut b, "b");
    assert_eq!(complete_count(&a, "").await, later);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_samples_the_undecided_traces_of_a_killed_process() {
    let fixture = patient_fixture("ingest: { decision_wait: 1h }\n").await;
    let [mut a] = fixture.start(["a"]).await;
    a.admin().create_tenant(TENANT).await.unwrap();
    keep_errors_and_half(&a).await;
    let traces = test_traces(0..200);
    send_traces(&a, &traces).await;
    let [b] = fixture.start(["b"]).await;
    let hints = " with (extrapolate=false)";
    assert!(complete_count(&b, hints).await < kept_spans(&traces));

    kill_without_takeover(&fixture, &mut a, "a");
    assert_eq!(complete_count(&b, hints).await, kept_spans(&traces));

    // The standby's decisions are provisional, so a restore must not store their result.
    let restore = try_takt_sampling(&b, &["restore", &TestTrace::DROPPED.id()]);
    let error = String::from_utf8_lossy(&restore.stderr);
    assert!(error.contains("journal `a."), "{restore:?}");

    let path = format!("/api/sampling/restore/{}", TestTrace::DROPPED.id());
    let request = plain_http_client().post(format!("{}{path}", b.client().base_url()));
    let response = request.send().await.unwrap();
    assert_eq!(response.status(), 503, "{response:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn results_are_partial_if_the_killed_process_has_a_spool() {
    let fixture = patient_fixture("").await;
    let [mut a] = fixture.cluster(", ack: disk").start(["a"]).await.unwrap();
    let spans = send(&[&a], &shop_requests(1), 0..1).await;
    let [b] = fixture.start(["b"]).await;
    assert_eq!(complete_count(&b, "").await, spans);

    kill_without_takeover(&fixture, &mut a, "a");
    assert!(partial_count(&b, "journal `a.").await < spans);
}

#[tokio::test(flavor = "multi_thread")]
async fn results_are_partial_if_a_journal_exceeds_the_memory_of_its_standby() {
    let mut fixture = patient_fixture("ingest: { max_block_age: 1h }\n").await;
    let [mut a] = fixture.start(["a"]).await;
    let spans = send(&[&a], &shop_requests(3), 0..3).await;
    let small = "ingest: { max_live_bytes: 16KiB,";
    fixture.config = fixture.config.replace("ingest: {", small);
    let [b] = fixture.start(["b"]).await;
    assert_eq!(complete_count(&b, "").await, spans);

    kill_without_takeover(&fixture, &mut a, "a");
    assert!(partial_count(&b, "journal `a.").await < spans);
    assert!(b.log().contains("does not fit in memory"), "{}", b.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_with_a_slow_link_to_the_bucket_gives_up_its_traces() {
    let fixture = patient_fixture("").await;
    let corpus = shop_requests(2);
    let [a, b] = fixture.start(["a", "b"]).await;
    let link = Bucket::start_proxy(fixture.bucket.address(), 0);
    let link = link.await.unwrap();
    let through_link = Cluster {
        bucket: &link,
        ..fixture.cluster(SHORT_INTERVAL)
    };
    let [c] = through_link.start(["c"]).await.unwrap();
    settle(&[&a, &b, &c]).await.unwrap();
    let spans = send(&[&a], &corpus, 0..1).await;
    // After a query, the process keeps listing the bucket, and so notices the delay.
    count(&c, "").await.unwrap();

    link.set_delay(3_600_000);
    let unready = eventually(TIMEOUT, || async {
        let ready = c.client().get("/ready").await?;
        ensure!(ready.text().contains("Slow link"), "{}", ready.text());
        Ok(())
    });
    unready.await.unwrap();

    let spans = spans + send(&[&a], &corpus, 1..2).await;
    assert_eq!(complete_count(&b, "").await, spans);
}
