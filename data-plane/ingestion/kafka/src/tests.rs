//! Settings that the tests share, and tests of the producer.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use rdkafka::mocking::MockCluster;
use rdkafka::producer::DefaultProducerContext;
use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};
use takt_journal::{AppendError, NewRecord, Topic};
use takt_kit::{ManualClock, Problems, Tasks};
use takt_model::{TenantId, UnixNano};
use takt_test_spans::prelude::*;

use crate::{Connection, Kafka, Metrics, Settings, TokenRefresher, client};

/// Starts librdkafka's mock of a cluster with one broker.
pub(crate) fn mock_cluster() -> MockCluster<'static, DefaultProducerContext> {
    client::init_openssl();
    MockCluster::new(1).unwrap()
}

/// Returns the settings for the topic `spans` on one broker.
pub(crate) fn settings(broker: &str) -> Settings {
    Settings {
        connection: Connection {
            brokers: vec![broker.to_owned()],
            client_id: "takt".to_owned(),
            rack: "a".to_owned(),
            tls: None,
            sasl: None,
        },
        topic: "spans".to_owned(),
        consumer_group: "takt".to_owned(),
        write_timeout: Duration::from_secs(8),
        max_record_bytes: 1_000_000,
        max_buffered_bytes: 8 << 20,
        compression: "zstd".to_owned(),
        tempo_records: false,
        create_partitions: None,
        is_replicated_by_service: false,
    }
}

#[test]
fn the_producer_uses_the_configured_codec() {
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let config = client::producer_config(&Settings {
            compression: codec.to_owned(),
            ..settings("unused")
        });
        assert_eq!(config.get("compression.codec"), Some(codec));
        // librdkafka rejects a codec that it was built without.
        assert_eq!(config.create_native_config().err(), None);
    }
}

/// Returns a record with one span, whose name has `name_bytes`.
fn record_with_span(name_bytes: usize) -> NewRecord {
    let span = span(1, Vec::new()).named("x".repeat(name_bytes));
    let body = encode([resource([span])]);
    let tenant = TenantId::for_single_tenant_mode();
    NewRecord::new(&tenant, UnixNano::from_secs(5), body.into())
}

#[tokio::test]
async fn a_span_above_the_limit_of_the_topic_is_rejected_for_good_and_alone() {
    let cluster = mock_cluster();
    cluster.create_topic("spans", 2, 1).unwrap();
    let too_large = RDKafkaRespErr::RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE;
    cluster.request_errors(RDKafkaApiKey::Produce, &[too_large]);
    let settings = Settings {
        max_record_bytes: 15 << 20,
        write_timeout: Duration::from_secs(60),
        ..settings(&cluster.bootstrap_servers())
    };
    let (metrics, tasks) = (Metrics::default(), Tasks::default());
    let kafka = Kafka::new(
        settings,
        TokenRefresher::default(),
        Problems::default(),
        Arc::new(ManualClock::default()),
        metrics.clone(),
        tasks.clone(),
    );
    let records = vec![(0, record_with_span(10)), (1, record_with_span(9 << 20))];
    let error = kafka.append(Topic::SPANS, records).await.unwrap_err();
    assert!(
        matches!(error, AppendError::ExceedsTopicLimit { .. }),
        "{error}"
    );
    assert_eq!(metrics.written_records.get(), 0);
    tasks.stop();
}

#[tokio::test]
async fn a_full_producer_buffer_rejects_an_append_as_busy() {
    let cluster = mock_cluster();
    let settings = Settings {
        max_buffered_bytes: 10_000,
        ..settings(&cluster.bootstrap_servers())
    };
    let tasks = Tasks::default();
    let kafka = Kafka::new(
        settings,
        TokenRefresher::default(),
        Problems::default(),
        Arc::new(ManualClock::default()),
        Metrics::default(),
        tasks.clone(),
    );
    // The test never yields, so the partition's writer takes nothing from the queue.
    let start_append = |_| {
        let append = kafka.append(Topic::SPANS, vec![(0, record_with_span(3000))]);
        append.now_or_never()
    };
    let results = [1, 2, 3, 4].map(start_append);
    assert_eq!(results, [None, None, None, Some(Err(AppendError::Busy))]);

    let of_other_tenant = NewRecord {
        tenant: TenantId::new("other").unwrap(),
        ..record_with_span(3000)
    };
    let append = kafka.append(Topic::SPANS, vec![(0, of_other_tenant)]);
    assert_eq!(append.now_or_never(), None);
    tasks.stop();
}
