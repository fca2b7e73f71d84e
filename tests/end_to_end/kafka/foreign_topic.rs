//! Tests a Kafka topic that other programs, such as Tempo, also write to and read from.

use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::producer::{FutureProducer, FutureRecord, Producer as _};
use rdkafka::{ClientConfig, Message as _, Offset, TopicPartitionList};
use takt_kit::{Clock as _, SystemClock};

use super::*;

/// Tempo's `tempopb.PushBytesRequest`, as the wire contract defines it.
#[derive(Clone, PartialEq, prost::Message)]
struct PushBytesRequest {
    #[prost(bytes = "vec", repeated, tag = "2")]
    traces: Vec<Vec<u8>>,
    #[prost(bytes = "vec", repeated, tag = "3")]
    ids: Vec<Vec<u8>>,
}

/// Kafka clients that act as Tempo. They use the topic `tempo`, which has eight partitions, and the consumer group of
/// Tempo's block builders.
struct Others {
    config: ClientConfig,
    admin: AdminClient<DefaultClientContext>,
    producer: FutureProducer,
    consumer: BaseConsumer,
    /// Age of the records that these clients write. Block builders flush old records at once.
    age: Duration,
}

impl Others {
    async fn of(broker: &Broker) -> Self {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", broker.address());
        let admin: AdminClient<_> = config.create().expect("a client");
        let topic = NewTopic::new("tempo", 8, TopicReplication::Fixed(1));
        let made = admin.create_topics([&topic], &AdminOptions::new()).await;
        made.expect("the topic is made");
        let producer = config.create().expect("a client");
        config
            .set("group.id", "block-builder")
            .set("enable.auto.commit", "false");
        let consumer = config.create().expect("a client");
        Self {
            config,
            admin,
            producer,
            consumer,
            age: Duration::ZERO,
        }
    }

    async fn write(&self, partition: i32, key: &str, request: &[u8]) {
        let (traces, ids) = (vec![request.to_vec()], vec![vec![1; 16]]);
        let value = prost::Message::encode_to_vec(&PushBytesRequest { traces, ids });
        self.write_raw(partition, key, &value).await;
    }

    async fn write_raw(&self, partition: i32, key: &str, value: &[u8]) {
        let written = SystemClock.now().minus(self.age);
        let record = FutureRecord::to("tempo")
            .timestamp(written.0.cast_signed() / 1_000_000)
            .partition(partition)
            .key(key)
            .payload(value);
        self.producer
            .send(record, SOON)
            .await
            .expect("it is written");
    }

    fn at(partition: i32, offset: Offset) -> TopicPartitionList {
        let mut list = TopicPartitionList::new();
        list.add_partition_offset("tempo", partition, offset)
            .expect("an offset");
        list
    }

    /// Checks that the first record of partition 0 has an entry, with the trace ID, for each trace in `request`.
    fn reads(&self, request: &[u8]) {
        self.consumer
            .assign(&Self::at(0, Offset::Beginning))
            .expect("it is assigned");
        let written = self
            .consumer
            .poll(SOON)
            .expect("in time")
            .expect("a record");
        assert_eq!(written.key(), Some(&b"single-tenant"[..]));
        let written: PushBytesRequest =
            prost::Message::decode(written.payload().expect("a value")).expect("Tempo's");
        assert_eq!(written.traces.len(), written.ids.len());
        let mut expected = spans_by_trace(request).expect("OTLP");
        for (trace, id) in written.traces.iter().zip(&written.ids) {
            let id = u128::from_be_bytes(id[..].try_into().expect("sixteen bytes"));
            let found = Vec::from_iter(spans_by_trace(trace).expect("OTLP"));
            assert_eq!(
                (found.len(), u128::from_str_radix(&found[0].0, 16)),
                (1, Ok(id))
            );
            assert_eq!(expected.remove(&found[0].0), Some(found[0].1));
        }
        assert!(expected.is_empty());
    }

    /// Writes an invalid record to partition 0 in a transaction, and leaves the transaction open.
    async fn begin_transaction(&self) -> FutureProducer {
        let mut config = self.config.clone();
        let producer: FutureProducer = config
            .set("transactional.id", "open")
            .create()
            .expect("a client");
        producer
            .init_transactions(SOON)
            .expect("it has a coordinator");
        producer.begin_transaction().expect("it begins");
        let record = FutureRecord::to("tempo").partition(0).key("a").payload("");
        producer.send(record, SOON).await.expect("it is written");
        producer
    }

    /// Deletes the topic, and waits until Takt has recreated it.
    async fn delete_topic(&self) {
        let deleted = self
            .admin
            .delete_topics(&["tempo"], &AdminOptions::new())
            .await;
        deleted.expect("it is deleted");
        let is_new = eventually(SOON, || async {
            let fresh: BaseConsumer = self.config.create()?;
            ensure!(fresh.fetch_watermarks("tempo", 0, Duration::from_secs(1))? == (0, 0));
            Ok(())
        });
        is_new.await.expect("Takt makes it anew");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn a_topic_of_tempo_is_taken_over_where_its_builders_stopped_written_as_it_reads_and_may_be_made_anew()
 {
    let (dir, corpus) = (directory(), shop());
    let broker = broker(&dir, "").await;
    let request = |index| corpus.request(index, ReplayOptions::default());
    let spans = |requests: &[usize]| {
        requests
            .iter()
            .map(|it| corpus.request_span_count(*it) as u64)
            .sum()
    };
    let others = Others::of(&broker).await;
    // Write to a partition that is not in Takt's ring: a record that Tempo has already stored, two invalid records,
    // and one that Takt must find.
    others.write(5, "single-tenant", &request(0)).await;
    others.write_raw(5, "single-tenant", b"\xff").await;
    others.write(5, "../a", &request(1)).await;
    others.write(5, "single-tenant", &request(2)).await;
    let stored = Others::at(5, Offset::Offset(1));
    let committed = eventually(SOON, || async {
        Ok(others.consumer.commit(&stored, CommitMode::Sync)?)
    });
    committed.await.expect("it is committed");

    let mut deployment = deployment(&dir, &broker, "");
    deployment.kafka =
        ", topic: tempo, consumer_group: block-builder, tempo_records: true".to_owned();
    let nodes = [
        ("one", "control-plane, gateway, live-store"),
        ("builder", "block-builder"),
    ];
    let [one, mut builder] = deployment.start(Some(1), nodes).await.expect("they start");
    finds(&one, "", spans(&[2])).await;
    reaches(&builder, "takt_kafka_unreadable_records", 2).await;
    builder.kill().expect("it runs");
    others.write(6, "single-tenant", &request(3)).await;
    finds(&one, "", spans(&[2, 3])).await;
    send(&one, &corpus, [4]).await;
    others.reads(&request(4));

    builder.run().await.expect("it starts again");
    reaches(&builder, "takt_live_spans ", spans(&[2, 3, 4])).await;
    builder.stop().await.expect("it writes what it has");
    reaches(&one, "takt_live_spans ", 0).await;
    finds(&one, "", spans(&[2, 3, 4])).await;
    for (partition, end) in [(5, 4), (0, 1)] {
        let committed = others
            .consumer
            .committed_offsets(Others::at(partition, Offset::Invalid), SOON);
        let committed = committed.expect("an answer").elements()[0].offset();
        assert_eq!(committed, Offset::Offset(end), "Tempo would go on there");
    }

    // By the time a block builder starts, the recreated topic has grown past the offset in the checkpoints.
    others.delete_topic().await;
    for index in [5, 6] {
        let sent = eventually(SOON, || async {
            Ok(one.sender().await?.send(request(index)).await?)
        });
        sent.await.expect("it is taken");
    }
    builder.run().await.expect("it starts again");
    let recovered = eventually(SOON, || async {
        call(&one, Method::DELETE, "/partition/losses").await;
        let found = count(&one, "").await?;
        ensure!(found == (spans(&[2, 3, 4, 5, 6]), None), "{found:?}");
        Ok(())
    });
    recovered.await.expect("it reads the new topic");

    let _open = others.begin_transaction().await;
    send(&one, &corpus, [7]).await;
    let (found, why) = count(&one, "").await.expect("an answer");
    // The writer may report the loss after it was dismissed.
    let why = why.filter(|it| !it.starts_with("Kafka lost records of"));
    assert_eq!((found, why), (spans(&[2, 3, 4, 5, 6, 7]), None), "at once");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka; run by `make test-all`"]
async fn an_hour_of_lag_is_told_from_the_first_answer_on_and_nothing_is_too_old() {
    let (dir, corpus) = (directory(), shop());
    let broker = broker(&dir, "").await;
    let mut others = Others::of(&broker).await;
    others.age = Duration::from_hours(1);
    for index in 0..corpus.len() {
        let request = corpus.request(index, ReplayOptions::default());
        others.write(0, "single-tenant", &request).await;
    }
    let mut deployment = deployment(&dir, &broker, "");
    deployment.kafka = ", topic: tempo".to_owned();
    deployment.more = deployment
        .more
        .replace("journal_wait: 10s", "journal_wait: 500ms");
    // Until a block builder starts, the live store has memory for only some of the spans.
    deployment.ingest = format!("{AT_ONCE}, max_live_bytes: 4MiB");
    let door = deployment
        .spawn("door", "control-plane, query-frontend")
        .expect("it starts");
    let stays_pending = [
        "ring",
        "update",
        "--ring=ingest",
        "--min-wait-milliseconds=600000",
    ];
    let told = eventually(SOON, || async { door.run_ctl(&stays_pending) });
    told.await.expect("the control plane answers");
    let _live = deployment.spawn("live", "live-store").expect("it starts");
    let behind = eventually(SOON, || async {
        let (found, why) = count(&door, "").await?;
        let why = why.unwrap_or_else(|| panic!("{found} spans are taken for all"));
        ensure!(found > 0 && why.contains("spans from the last 36"), "{why}");
        Ok(())
    });
    behind.await.expect("it says by how many seconds");
    let _builder = deployment
        .spawn("builder", "block-builder")
        .expect("it starts");
    finds(&door, "", corpus.span_count() as u64).await;
}
