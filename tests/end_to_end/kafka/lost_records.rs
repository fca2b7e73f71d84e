//! Topics that are recreated, truncated or expired before their spans are in blocks.

use std::ops::Range;

use rdkafka::admin::{AdminClient, AdminOptions};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::producer::{FutureProducer, FutureRecord};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};
use takt_kit::{Clock as _, SystemClock};
use takt_testkit::Corpus;

use super::*;

const TOPIC: &str = "takt-ingest";
const NODES: [(&str, &str); 3] = [
    ("door", "control-plane, gateway"),
    ("builder", "block-builder"),
    ("live", "live-store"),
];
/// Timeout for recovery. Takt detects a truncated partition in two steps, each of which takes 20 seconds.
const RECOVERED_WITHIN: Duration = Duration::from_secs(120);

fn client<T: rdkafka::config::FromClientConfig>(broker: &Broker) -> T {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", broker.address());
    config.create().expect("a client")
}

/// Deletes a topic, and waits until Takt has recreated it.
async fn recreate(broker: &Broker, topic: &str) {
    let admin: AdminClient<DefaultClientContext> = client(broker);
    let deleted = admin.delete_topics(&[topic], &AdminOptions::new()).await;
    deleted.expect("it is deleted");
    let is_new = eventually(SOON, || async {
        let consumer: BaseConsumer = client(broker);
        ensure!(consumer.fetch_watermarks(topic, 0, Duration::from_secs(1))? == (0, 0));
        Ok(())
    });
    is_new.await.expect("Takt recreates it");
}

/// Restarts the broker with only the first `bytes` of partition 0.
async fn truncate(broker: &mut Broker, bytes: u64) {
    broker.kill();
    let segment = broker.first_segment(&format!("{TOPIC}-0"));
    let file = std::fs::OpenOptions::new().write(true).open(segment);
    file.and_then(|it| it.set_len(bytes))
        .expect("it is truncated");
    broker.restart().await.expect("it starts again");
}

/// Sends requests of the corpus, and retries while Kafka is unavailable.
async fn resend(door: &Server, corpus: &Corpus, requests: Range<usize>) {
    for index in requests {
        let sent = eventually(SOON, || async {
            let request = corpus.request(index, ReplayOptions::default());
            Ok(door.sender().await?.send(request).await?)
        });
        let sent = sent.await;
        assert!(sent.is_ok(), "{sent:?}\n{}", door.log());
    }
}

fn spans(corpus: &Corpus, requests: impl IntoIterator<Item = usize>) -> u64 {
    requests
        .into_iter()
        .map(|it| corpus.request_span_count(it) as u64)
        .sum()
}

async fn reaches_soon(server: &Server, metric: &str, wanted: u64) {
    let reached = eventually(RECOVERED_WITHIN, || async {
        let now = server.metric(metric).await?;
        ensure!(now == wanted, "{metric} is {now}, not {wanted}");
        Ok(())
    });
    let reached = reached.await;
    assert!(reached.is_ok(), "{reached:?}\n{}", server.log());
}

/// Waits until a query finds exactly these spans and the loss is reported.
async fn finds_after_loss(door: &Server, spans: u64) {
    let found = eventually(RECOVERED_WITHIN, || async {
        let (found, why) = count(door, " with (extrapolate=false)").await?;
        let is_recovered = why
            .as_ref()
            .is_some_and(|it| it.starts_with("Kafka lost records of"));
        ensure!(
            found == spans && is_recovered,
            "{found} of {spans}: {why:?}"
        );
        Ok(())
    });
    let found = found.await;
    assert!(found.is_ok(), "{found:?}\n{}", door.log());
    reaches(door, "takt_problems{kind=\"kafka_lost_records\"}", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn spans_in_memory_reach_blocks_when_their_topic_is_recreated() {
    let (dir, corpus) = (directory(), shop());
    let broker = broker(&dir, "").await;
    let deployment = deployment(&dir, &broker, "");
    let [door, mut builder, live] = deployment.start(Some(1), NODES).await.expect("they start");
    send(&door, &corpus, 0..1).await;
    reaches(&builder, "takt_live_spans ", spans(&corpus, 0..1)).await;

    recreate(&broker, TOPIC).await;
    resend(&door, &corpus, 1..3).await;
    finds_after_loss(&door, spans(&corpus, 0..3)).await;
    let stored = || {
        BlockTotals::from_dir(&deployment.blocks_dir())
            .expect("blocks")
            .spans as u64
    };
    assert!(stored() >= spans(&corpus, 0..1));
    // The block builder must store these spans itself. A live store would store them too, but there may be none.
    reaches_soon(&builder, "takt_ingest_spans_stored", spans(&corpus, 0..1)).await;
    assert_eq!(
        builder
            .metric("takt_kafka_partition_resets")
            .await
            .expect("metrics"),
        1
    );
    dismisses_losses(&door, spans(&corpus, 0..3)).await;

    // Only the live store holds the spans of the second topic when that is deleted.
    builder.kill().expect("it runs");
    recreate(&broker, TOPIC).await;
    resend(&door, &corpus, 3..7).await;
    let rescued = eventually(RECOVERED_WITHIN, || async {
        ensure!(live.metric("takt_kafka_rescued_spans").await? >= spans(&corpus, 1..3));
        Ok(())
    });
    assert!(rescued.await.is_ok(), "{}", live.log());
    builder.run().await.expect("it starts again");
    finds_after_loss(&door, spans(&corpus, 0..7)).await;
}

/// Checks that a loss affects only time ranges that start before it, and only until it is dismissed.
async fn dismisses_losses(door: &Server, spans: u64) {
    let later = [
        ("q", "{ } | count_over_time()"),
        ("start", "3999999000"),
        ("end", "4000000000"),
    ];
    let result = door.client().get_with("/api/metrics/query", &later).await;
    assert_ne!(
        result.expect("a response").json().expect("JSON")["status"],
        "PARTIAL"
    );
    for method in [Method::GET, Method::DELETE] {
        let (status, losses) = call(door, method, "/partition/losses").await;
        assert!(
            status == 200 && losses.contains(r#""topic":"spans""#),
            "{losses}"
        );
    }
    // Each process reports the loss when it notices it.
    let dismissed = eventually(SOON, || async {
        call(door, Method::DELETE, "/partition/losses").await;
        let found = count(door, "").await?;
        ensure!(found == (spans, None), "{found:?} of {spans}");
        let problem = "takt_problems{kind=\"kafka_lost_records\"}";
        ensure!(door.metric(problem).await? == 0);
        Ok(())
    });
    dismissed.await.expect("results are complete again");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn records_that_survive_a_truncation_are_not_stored_or_billed_again() {
    let (dir, corpus) = (directory(), shop());
    let mut broker = broker(&dir, "").await;
    let deployment = deployment(&dir, &broker, "metering: { report_every: 300ms }");
    let [door, mut builder, _live] = deployment.start(Some(1), NODES).await.expect("they start");
    ctl(&door, &["tenant", "create", "single-tenant"]);
    let segment = broker.first_segment(&format!("{TOPIC}-0"));
    let slow_clock = SystemClock.now().0.cast_signed() / 1_000_000;
    send(&door, &corpus, 0..3).await;
    let surviving_bytes = segment.metadata().expect("a segment").len();
    send(&door, &corpus, 3..5).await;
    reaches(&builder, "takt_live_spans ", spans(&corpus, 0..5)).await;
    builder.stop().await.expect("it stores what it has");

    truncate(&mut broker, surviving_bytes).await;
    // The first new record comes from a distributor with a slow clock, so it looks older than the lost ones.
    let request = corpus.request(5, ReplayOptions::default());
    let mut value = vec![0x12_u8];
    prost::encode_length_delimiter(request.len(), &mut value).expect("the vector grows");
    value.extend_from_slice(&request);
    let record = FutureRecord::to(TOPIC)
        .timestamp(slow_clock)
        .partition(0)
        .key("single-tenant")
        .payload(&value);
    let producer: FutureProducer = client(&broker);
    producer.send(record, SOON).await.expect("it is written");
    resend(&door, &corpus, 6..7).await;

    builder.run().await.expect("it starts again");
    reaches_soon(&builder, "takt_live_spans ", spans(&corpus, 5..7)).await;
    finds_after_loss(&door, spans(&corpus, 0..7)).await;
    builder.stop().await.expect("it stores what it has");
    let stored = BlockTotals::from_dir(&deployment.blocks_dir())
        .expect("blocks")
        .spans as u64;
    assert_eq!(stored, spans(&corpus, 0..7));
    assert_eq!(used(&door)["received_spans"], spans(&corpus, 0..7));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_truncation_of_records_that_no_process_has_read_makes_results_partial() {
    let (dir, corpus) = (directory(), shop());
    let mut broker = broker(&dir, "").await;
    let deployment = deployment(&dir, &broker, "");
    let nodes = [
        ("door", "control-plane, gateway"),
        ("reader", "live-store, block-builder"),
    ];
    let [door, mut reader] = deployment.start(Some(1), nodes).await.expect("they start");
    resend(&door, &corpus, 0..1).await;
    finds(&door, "", spans(&corpus, 0..1)).await;
    reader.stop().await.expect("it stores what it has");
    let segment = broker.first_segment(&format!("{TOPIC}-0"));
    let surviving_bytes = segment.metadata().expect("a segment").len();
    resend(&door, &corpus, 1..2).await;

    truncate(&mut broker, surviving_bytes).await;
    resend(&door, &corpus, 2..4).await;
    reader.run().await.expect("it starts again");
    finds_after_loss(&door, spans(&corpus, [0, 2, 3])).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_live_store_stores_spans_that_expired_while_no_builder_was_running() {
    let (dir, corpus) = (directory(), shop());
    let broker = broker(&dir, "").await;
    let deployment = deployment(&dir, &broker, "");
    let [door, mut builder, _live] = deployment.start(Some(1), NODES).await.expect("they start");
    send(&door, &corpus, 0..1).await;
    reaches(&builder, "takt_live_spans ", spans(&corpus, 0..1)).await;
    builder.stop().await.expect("it stores what it has");
    send(&door, &corpus, 1..4).await;
    finds(&door, "", spans(&corpus, 0..4)).await;

    let (admin, mut expired) = (client::<AdminClient<_>>(&broker), TopicPartitionList::new());
    expired
        .add_partition_offset(TOPIC, 0, Offset::Offset(3))
        .expect("an offset");
    let deleted = admin.delete_records(&expired, &AdminOptions::new()).await;
    deleted.expect("they are deleted");
    builder.run().await.expect("it starts again");
    reaches(&builder, "takt_kafka_expired_records", 2).await;
    reaches(&builder, "takt_live_spans ", spans(&corpus, 3..4)).await;
    builder.stop().await.expect("it stores what it has");
    finds_after_loss(&door, spans(&corpus, 0..4)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn samplers_and_generators_read_a_recreated_topic_from_its_first_record() {
    let (dir, corpus) = (directory(), shop());
    let broker = broker(&dir, "").await;
    let mut deployment = deployment(&dir, &broker, "metering: { report_every: 300ms }");
    deployment.ingest = ", decision_wait: 1s".to_owned();
    let nodes = [
        ("door", "control-plane, gateway, ingester"),
        ("sampler", "sampler, metrics-generator"),
    ];
    let [door, mut sampler] = deployment.start(Some(1), nodes).await.expect("they start");
    ctl(&door, &["tenant", "create", "single-tenant"]);
    let generate = "--set=metrics_generator.processors=span-metrics";
    ctl(
        &door,
        &["overrides", "change", "--tenant=single-tenant", generate],
    );
    let half = "--rule={probabilistic: {share: 500000000}}";
    ctl(
        &door,
        &["policy", "create", "single-tenant", "--name=half", half],
    );
    let kept = |requests: Range<usize>| -> u64 {
        let traces = requests.flat_map(|it| {
            spans_by_trace(&corpus.request(it, ReplayOptions::default())).expect("OTLP")
        });
        let kept = traces.filter(|(id, _)| format!("{id:0>32}").as_bytes()[18] >= b'8');
        kept.map(|(_, spans)| spans as u64).sum()
    };
    let generated = "tempo_metrics_generator_spans_received_total";
    resend(&door, &corpus, 0..2).await;
    finds(&door, " with (extrapolate=false)", kept(0..2)).await;
    reaches(&sampler, generated, spans(&corpus, 0..2)).await;
    sampler.stop().await.expect("it drains");

    // The new topic grows beyond the offsets that the sampler and the generator have saved.
    recreate(&broker, &format!("{TOPIC}-arrivals")).await;
    resend(&door, &corpus, 2..5).await;
    sampler.run().await.expect("it starts again");
    finds_after_loss(&door, kept(0..5)).await;
    reaches(&sampler, generated, spans(&corpus, 2..5)).await;
    sampler.stop().await.expect("it drains");
    assert_eq!(used(&door)["received_spans"], spans(&corpus, 0..5));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_loss_that_only_a_generator_notices_makes_results_partial() {
    let (dir, corpus) = (directory(), shop());
    let broker = broker(&dir, "").await;
    let deployment = deployment(&dir, &broker, "");
    let nodes = [
        ("door", "control-plane, gateway"),
        ("reader", "live-store, block-builder"),
        ("generator", "metrics-generator"),
        ("writer", "distributor"),
    ];
    let started = deployment.start(Some(1), nodes).await;
    let [door, mut reader, mut generator, mut writer] = started.expect("they start");
    ctl(&door, &["tenant", "create", "single-tenant"]);
    let generate = "--set=metrics_generator.processors=span-metrics";
    ctl(
        &door,
        &["overrides", "change", "--tenant=single-tenant", generate],
    );
    reader.stop().await.expect("it stops");
    resend(&writer, &corpus, 0..2).await;
    // The writer of these records would notice their loss too.
    writer.kill().expect("it runs");
    let generated = "tempo_metrics_generator_spans_received_total";
    reaches(&generator, generated, spans(&corpus, 0..2)).await;

    recreate(&broker, TOPIC).await;
    resend(&door, &corpus, 2..5).await;
    reader.run().await.expect("it starts again");
    finds_after_loss(&door, spans(&corpus, 2..5)).await;
    generator.stop().await.expect("it drains");
}
