//! Topics that are recreated, truncated or expired before their spans are in blocks. Takt notices
//! such losses by periodic checks, so these tests poll for the recovery.

use std::fs::OpenOptions;

use anyhow::ensure;
use rdkafka::admin::{AdminClient, AdminOptions};
use rdkafka::{Offset, TopicPartitionList};
use reqwest::Method;
use takt_kit::{Clock as _, SystemClock};
use takt_testkit::{Broker, Deployment, Server, SharedBroker, TIMEOUT, Work};
use takt_testkit::{eventually, settle, settle_for};

use super::foreign_topic::{ForeignWriter, tempo_record};
use super::{
    TENANT, batch_request, batch_spans, batch_traces, call, deployment_config, deployment_on,
    kafka_client, live_spans, recreate_topic, send_batches, send_batches_with_retries,
    stored_spans, wait_for_metric,
};
use crate::cluster::{complete_count, count};
use crate::sampling::keep_errors_and_half;
use crate::sampling::traffic::kept_spans;
use crate::{FREQUENT_REPORTS, binary, directory};

const TOPIC: &str = "takt-ingest";
const NODES: [(&str, &str); 3] = [
    ("gateway", "control-plane, gateway"),
    ("builder", "block-builder"),
    ("live", "live-store"),
];
const LOSS_PROBLEM: &str = r#"takt_problems{kind="kafka_lost_records"}"#;
const GENERATED_SPANS: &str = "tempo_metrics_generator_spans_received_total";

/// Returns the size of partition 0 on the broker's disk.
fn partition_bytes(broker: &Broker) -> u64 {
    let segment = broker.first_segment(&format!("{TOPIC}-0"));
    segment.metadata().unwrap().len()
}

/// Restarts the broker with only the first `bytes` of partition 0.
async fn truncate_partition(broker: &mut Broker, bytes: u64) {
    broker.kill();
    let segment = broker.first_segment(&format!("{TOPIC}-0"));
    let file = OpenOptions::new().write(true).open(segment).unwrap();
    file.set_len(bytes).unwrap();
    broker.restart().await.unwrap();
}

async fn create_tenant_with_generator(gateway: &Server) {
    let admin = gateway.admin();
    admin.create_tenant(TENANT).await.unwrap();
    let span_metrics = [("metrics_generator.processors", "span-metrics")];
    admin.set_overrides(TENANT, &span_metrics).await.unwrap();
}

/// Waits until a query finds exactly `spans` spans, and the loss is reported.
async fn wait_for_reported_loss(gateway: &Server, spans: u64) {
    let recovered = eventually(TIMEOUT, || async {
        let (found, partial) = count(gateway, " with (extrapolate=false)").await?;
        let reason = partial.unwrap_or_default();
        ensure!(found == spans, "{found} of {spans} spans: {reason}");
        ensure!(reason.starts_with("Kafka lost records of"), "{reason}");
        Ok(())
    });
    let recovered = recovered.await;
    assert!(recovered.is_ok(), "{recovered:?}\n{}", gateway.log());
    wait_for_metric(gateway, LOSS_PROBLEM, 1).await;
}

/// Asserts that a loss affects only time ranges that start before it, and only until it is
/// dismissed.
async fn assert_loss_can_be_dismissed(gateway: &Server, spans: u64) {
    let path = "/api/metrics/query?q={}|count_over_time()&start=3999999000&end=4000000000";
    let in_the_future = gateway.client().get(path).await.unwrap().json().unwrap();
    assert_ne!(in_the_future["status"], "PARTIAL");

    for method in [Method::GET, Method::DELETE] {
        let (status, losses) = call(gateway, method, "/partition/losses").await;
        assert_eq!(status, 200, "{losses}");
        assert!(losses.contains(r#""topic":"spans""#), "{losses}");
    }

    // Each process reports the loss when it notices it.
    let dismissed = eventually(TIMEOUT, || async {
        call(gateway, Method::DELETE, "/partition/losses").await;
        let found = count(gateway, "").await?;
        ensure!(found == (spans, None), "{found:?} of {spans}");
        ensure!(gateway.metric(LOSS_PROBLEM).await? == 0);
        Ok(())
    });
    dismissed.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn spans_in_memory_reach_blocks_when_their_topic_is_recreated() {
    let dir = directory();
    let broker = Broker::for_test(dir.path(), "").await.unwrap();
    let deployment = deployment_on(&broker, &dir, "");
    let [gateway, mut builder, live] = deployment.start(Some(1), NODES).await.unwrap();
    send_batches(&gateway, [0]).await;
    settle(&[&gateway, &builder, &live]).await.unwrap();
    assert_eq!(live_spans(&builder).await, batch_spans([0]));

    recreate_topic(&broker.address(), TOPIC).await;
    send_batches_with_retries(&gateway, 1..3).await;
    wait_for_reported_loss(&gateway, batch_spans(0..3)).await;
    assert!(stored_spans(&deployment) >= batch_spans([0]));

    // The block builder must store these spans itself. A live store would store them too, but there
    // may be none.
    wait_for_metric(&builder, "takt_ingest_spans_stored_total", batch_spans([0])).await;
    let resets = builder.metric("takt_kafka_partition_resets_total").await;
    assert_eq!(resets.unwrap(), 1);
    assert_loss_can_be_dismissed(&gateway, batch_spans(0..3)).await;

    // Only the live store has the spans of the second topic when that is deleted. It reopens the
    // partition after the block builder, so the queries above do not show that it has read them.
    wait_for_metric(&live, "takt_live_spans", batch_spans(1..3)).await;
    builder.kill().unwrap();
    recreate_topic(&broker.address(), TOPIC).await;
    send_batches_with_retries(&gateway, 3..7).await;
    let rescued = eventually(TIMEOUT, || async {
        ensure!(live.metric("takt_kafka_rescued_spans_total").await? >= batch_spans(1..3));
        Ok(())
    });
    assert!(rescued.await.is_ok(), "{}", live.log());
    builder.run().await.unwrap();
    wait_for_reported_loss(&gateway, batch_spans(0..7)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn records_that_survive_a_truncation_are_not_stored_or_billed_again() {
    let dir = directory();
    let mut broker = Broker::for_test(dir.path(), "").await.unwrap();
    let deployment = deployment_on(&broker, &dir, FREQUENT_REPORTS);
    let [gateway, mut builder, live] = deployment.start(Some(1), NODES).await.unwrap();
    let admin = gateway.admin();
    admin.create_tenant(TENANT).await.unwrap();

    let before_all_records = SystemClock.now();
    send_batches(&gateway, 0..3).await;
    let surviving_bytes = partition_bytes(&broker);
    send_batches(&gateway, 3..5).await;
    settle(&[&gateway, &builder, &live]).await.unwrap();
    assert_eq!(live_spans(&builder).await, batch_spans(0..5));
    builder.stop().await.unwrap();
    truncate_partition(&mut broker, surviving_bytes).await;

    // The first new record comes from a distributor with a slow clock, so it looks older than the
    // lost ones.
    let slow_writer = ForeignWriter::new(&broker.address(), TOPIC, before_all_records);
    let record = tempo_record(batch_request(5));
    slow_writer.write(0, TENANT, &record).await;
    send_batches_with_retries(&gateway, [6]).await;

    builder.run().await.unwrap();
    wait_for_metric(&builder, "takt_live_spans", batch_spans(5..7)).await;
    wait_for_reported_loss(&gateway, batch_spans(0..7)).await;
    builder.stop().await.unwrap();
    assert_eq!(stored_spans(&deployment), batch_spans(0..7));
    let usage = admin.usage(TENANT).await.unwrap();
    assert_eq!(usage["received_spans"], batch_spans(0..7));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_truncation_of_records_that_no_process_has_read_makes_results_partial() {
    let dir = directory();
    let mut broker = Broker::for_test(dir.path(), "").await.unwrap();
    let deployment = deployment_on(&broker, &dir, "");
    let nodes = [
        ("gateway", "control-plane, gateway"),
        ("reader", "live-store, block-builder"),
    ];
    let [gateway, mut reader] = deployment.start(Some(1), nodes).await.unwrap();
    send_batches_with_retries(&gateway, [0]).await;
    settle(&[&gateway, &reader]).await.unwrap();
    assert_eq!(complete_count(&gateway, "").await, batch_spans([0]));
    reader.stop().await.unwrap();

    let surviving_bytes = partition_bytes(&broker);
    send_batches_with_retries(&gateway, [1]).await;
    truncate_partition(&mut broker, surviving_bytes).await;

    send_batches_with_retries(&gateway, 2..4).await;
    reader.run().await.unwrap();
    wait_for_reported_loss(&gateway, batch_spans([0, 2, 3])).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_live_store_stores_spans_that_expired_while_no_builder_was_running() {
    let dir = directory();
    let broker = SharedBroker::for_test();
    let config = deployment_config("");
    let deployment = Deployment::on_shared_broker(binary(), dir.path(), &broker, &config).unwrap();
    let [gateway, mut builder, live] = deployment.start(Some(1), NODES).await.unwrap();
    send_batches(&gateway, [0]).await;
    settle(&[&gateway, &builder, &live]).await.unwrap();
    assert_eq!(live_spans(&builder).await, batch_spans([0]));

    builder.stop().await.unwrap();
    send_batches(&gateway, 1..4).await;
    settle(&[&gateway, &live]).await.unwrap();
    assert_eq!(complete_count(&gateway, "").await, batch_spans(0..4));

    // All records but the last expire.
    let mut first_kept = TopicPartitionList::new();
    first_kept
        .add_partition_offset(&broker.unique_name("ingest"), 0, Offset::Offset(3))
        .unwrap();
    let admin: AdminClient<_> = kafka_client(broker.address());
    let deleted = admin.delete_records(&first_kept, &AdminOptions::new());
    deleted.await.unwrap();

    builder.run().await.unwrap();
    wait_for_metric(&builder, "takt_kafka_expired_records_total", 2).await;
    wait_for_metric(&builder, "takt_live_spans", batch_spans([3])).await;
    builder.stop().await.unwrap();
    wait_for_reported_loss(&gateway, batch_spans(0..4)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn samplers_and_generators_read_a_recreated_topic_from_its_first_record() {
    let dir = directory();
    let broker = Broker::for_test(dir.path(), "").await.unwrap();
    let mut deployment = deployment_on(&broker, &dir, FREQUENT_REPORTS);
    deployment.ingest = ", decision_wait: 10ms".to_owned();
    let nodes = [
        ("gateway", "control-plane, gateway, ingester"),
        ("sampler", "sampler, metrics-generator"),
    ];
    let [gateway, mut sampler] = deployment.start(Some(1), nodes).await.unwrap();
    create_tenant_with_generator(&gateway).await;
    keep_errors_and_half(&gateway).await;
    settle(&[&gateway, &sampler]).await.unwrap();

    send_batches_with_retries(&gateway, 0..2).await;
    settle(&[&gateway, &sampler]).await.unwrap();
    let found = complete_count(&gateway, " with (extrapolate=false)").await;
    assert_eq!(found, kept_spans(&batch_traces(0..2)));
    wait_for_metric(&sampler, GENERATED_SPANS, batch_spans(0..2)).await;
    sampler.stop().await.unwrap();

    // The new topic grows beyond the offsets that the sampler and the generator have saved.
    recreate_topic(&broker.address(), &format!("{TOPIC}-arrivals")).await;
    send_batches_with_retries(&gateway, 2..5).await;
    sampler.run().await.unwrap();
    wait_for_reported_loss(&gateway, kept_spans(&batch_traces(0..5))).await;
    wait_for_metric(&sampler, GENERATED_SPANS, batch_spans(2..5)).await;

    sampler.stop().await.unwrap();
    let usage = gateway.admin().usage(TENANT).await.unwrap();
    assert_eq!(usage["received_spans"], batch_spans(0..5));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_loss_that_only_a_generator_notices_makes_results_partial() {
    let dir = directory();
    let broker = Broker::for_test(dir.path(), "").await.unwrap();
    let deployment = deployment_on(&broker, &dir, "");
    let nodes = [
        ("gateway", "control-plane, gateway"),
        ("reader", "live-store, block-builder"),
        ("generator", "metrics-generator"),
        ("writer", "distributor"),
    ];
    let mut servers = deployment.start(Some(1), nodes).await.unwrap();
    create_tenant_with_generator(&servers[0]).await;
    let settled = settle_for(&servers.each_ref(), Work::Settings).await;
    settled.unwrap();
    let [gateway, reader, generator, writer] = &mut servers;

    // The reader and the writer of these records would notice their loss too.
    reader.stop().await.unwrap();
    send_batches_with_retries(writer, 0..2).await;
    writer.kill().unwrap();
    wait_for_metric(generator, GENERATED_SPANS, batch_spans(0..2)).await;

    recreate_topic(&broker.address(), TOPIC).await;
    send_batches_with_retries(gateway, 2..5).await;
    reader.run().await.unwrap();
    wait_for_reported_loss(gateway, batch_spans(2..5)).await;
    generator.stop().await.unwrap();
}
