//! What maintenance says of itself; the names dashboards of Tempo know are kept.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::rewrite::Rewritten;

/// Counters and gauges of planner and worker.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    blocks: Counter,
    spans: Counter,
    bytes: Counter,
    pub(crate) errors: Counter,
    pub(crate) deleted: Counter,
    pub(crate) damaged: Counter,
    pub(crate) verified: Counter,
    pub(crate) backlog_blocks: Gauge,
    pub(crate) backlog_bytes: Gauge,
    pub(crate) backlog_seconds: Gauge,
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        for (name, help, counter) in [
            (
                "tempodb_compaction_blocks",
                "New blocks that compaction created by merging other blocks",
                &metrics.blocks,
            ),
            (
                "takt_compact_spans",
                "Spans rewritten by compaction",
                &metrics.spans,
            ),
            (
                "tempodb_compaction_bytes_written",
                "Bytes written by compaction",
                &metrics.bytes,
            ),
            (
                "tempodb_compaction_errors",
                "Failed compaction and maintenance jobs",
                &metrics.errors,
            ),
            (
                "tempodb_retention_deleted",
                "Blocks deleted because they were replaced or past retention",
                &metrics.deleted,
            ),
            (
                "takt_compact_blocks_damaged",
                "Blocks found to be damaged; query results omit them",
                &metrics.damaged,
            ),
            (
                "takt_compact_blocks_verified",
                "Blocks read to check for damage",
                &metrics.verified,
            ),
        ] {
            registry.register(name, help, counter.clone());
        }
        for (name, help, gauge) in [
            (
                "tempodb_compaction_outstanding_blocks",
                "Blocks waiting to be compacted",
                &metrics.backlog_blocks,
            ),
            (
                "takt_compact_backlog_bytes",
                "Bytes of blocks waiting to be compacted",
                &metrics.backlog_bytes,
            ),
            (
                "takt_compact_backlog_seconds",
                "How long the oldest pending compaction has been waiting to run",
                &metrics.backlog_seconds,
            ),
        ] {
            registry.register(name, help, gauge.clone());
        }
        metrics
    }

    pub(crate) fn rewritten(&self, done: &Rewritten) {
        self.blocks.inc_by(done.blocks.len() as u64);
        self.spans.inc_by(done.spans);
        self.bytes.inc_by(done.bytes_written);
    }
}
