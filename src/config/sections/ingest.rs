//! `ingest`: when recent spans are flushed to a block.

use std::time::Duration;

use takt_model::ByteSize;

use super::ServerConfig;
use crate::config::fields::SectionReader;

#[derive(Debug, Clone)]
pub(crate) struct IngestConfig {
    pub(crate) max_block_age: Duration,
    pub(crate) trace_idle: Duration,
    pub(crate) max_block_spans: usize,
    pub(crate) max_block_bytes: ByteSize,
    pub(crate) max_live_bytes: ByteSize,
    pub(crate) decision_wait: Duration,
    pub(crate) max_decision_wait: Duration,
    /// Settings for Kafka as the journal, or `None` if the journal is on disk or in a bucket.
    pub(crate) kafka: Option<takt_kafka::Settings>,
}

impl IngestConfig {
    pub(super) fn read(
        fields: &mut SectionReader<'_>,
        server: &ServerConfig,
        is_cluster: bool,
    ) -> Self {
        fields.section("ingest", "Controls when recent spans are flushed to a block.", |fields| {
            let uses_kafka = fields.has_value("kafka.address");
            let ingest = Self {
                max_block_age: fields.value_or(
                    "max_block_age",
                    Duration::from_secs(if is_cluster { 300 } else { 30 }),
                    "`30s`; `5m` in a cluster",
                    "A block is flushed when its oldest span has waited this long. Larger blocks compress better and let queries skip more data.",
                ),
                trace_idle: fields.value(
                    "trace_idle",
                    "5s",
                    "A trace that received spans within this time waits for the next block, so that it is not split across blocks.",
                ),
                max_block_spans: fields.positive_value(
                    "max_block_spans",
                    "100000",
                    "A block is flushed when it reaches this many spans. This limits the memory used by the live store and for writing a block.",
                ),
                max_block_bytes: fields.value(
                    "max_block_bytes",
                    "256MiB",
                    "A block is flushed when its spans use this much memory. This limit matters when spans are large.",
                ),
                max_live_bytes: fields.value_or(
                    "max_live_bytes",
                    server.memory_divided_by(if uses_kafka { 2 } else { 8 }),
                    "an eighth of `server.max_memory`; half with Kafka",
                    "Memory limit for spans that are not yet in a block. Takt can reach this limit when it cannot write blocks. Newer spans then wait in the journal and become searchable later.",
                ),
                decision_wait: fields.value(
                    "decision_wait",
                    "10s",
                    "How long tail sampling waits for the rest of a trace before it keeps or drops the trace. For tenants with sampling policies, spans become searchable after this decision.",
                ),
                max_decision_wait: fields.value(
                    "max_decision_wait",
                    "2m",
                    "Maximum time that tail sampling waits for the missing root span of a trace. This longer wait applies only if similar traces had late root spans. To disable it, set a value below 2 * `decision_wait` + 2s.",
                ),
                kafka: super::kafka::read_kafka(fields, server),
            };
            if ingest.trace_idle > ingest.max_block_age {
                fields.reject_field(
                    "trace_idle",
                    "must not be longer than `max_block_age`; otherwise no trace is ever idle when a block is flushed",
                );
            }
            ingest
        })
    }
}
