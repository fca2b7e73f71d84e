//! What the engine says of itself; the names that dashboards of Tempo know are kept.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

#[derive(Debug, Clone, Default)]
pub struct Metrics {
    pub(crate) written_records: Counter,
    pub(crate) written_bytes: Counter,
    pub(crate) failures: Counter,
    pub(crate) waiting: Gauge,
    pub(crate) read_bytes: Counter,
    pub(crate) unreadable: Counter,
    pub(crate) expired: Counter,
    pub(crate) resets: Counter,
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let counters = [
            (
                "tempo_distributor_produce_records",
                "Records that Kafka has acknowledged",
                &metrics.written_records,
            ),
            (
                "tempo_distributor_kafka_write_bytes",
                "Uncompressed bytes of records that Kafka has acknowledged",
                &metrics.written_bytes,
            ),
            (
                "tempo_distributor_produce_failures",
                "Records that Kafka has not acknowledged",
                &metrics.failures,
            ),
            (
                "takt_kafka_read_bytes",
                "Uncompressed bytes of records read from Kafka",
                &metrics.read_bytes,
            ),
            (
                "takt_kafka_unreadable_records",
                "Kafka records skipped because the key is not a tenant id or the value is not in Tempo's record format",
                &metrics.unreadable,
            ),
            (
                "takt_kafka_expired_records",
                "Records that Kafka deleted before this process read them",
                &metrics.expired,
            ),
            (
                "takt_kafka_partition_resets",
                "Times that this process resumed a partition after its topic was recreated or its last records were truncated",
                &metrics.resets,
            ),
        ];
        for (name, help, counter) in counters {
            registry.register(name, help, counter.clone());
        }
        registry.register(
            "takt_kafka_waiting_bytes",
            "Bytes of records waiting to be acknowledged by Kafka brokers",
            metrics.waiting.clone(),
        );
        metrics
    }
}
