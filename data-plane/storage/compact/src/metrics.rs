//! Metrics of compaction and retention. Metrics that Tempo also has keep Tempo's names, so that existing dashboards work.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::rewrite::RewriteStats;

takt_kit::metrics! {
    /// Counters and gauges of the compaction planner and worker.
    #[derive(Debug, Clone, Default)]
    pub struct Metrics {
        #[metric("tempodb_compaction_blocks", "New blocks that compaction created by merging other blocks")]
        blocks: Counter,
        #[metric("takt_compact_spans", "Spans rewritten by compaction")]
        spans: Counter,
        #[metric("tempodb_compaction_bytes_written", "Bytes written by compaction")]
        bytes: Counter,
        #[metric("tempodb_compaction_errors", "Failed compaction and maintenance jobs")]
        pub(crate) errors: Counter,
        #[metric("tempodb_retention_deleted", "Blocks deleted because they were replaced or past retention")]
        pub(crate) deleted: Counter,
        #[metric("takt_compact_blocks_damaged", "Blocks found to be damaged; query results omit them")]
        pub(crate) damaged: Counter,
        #[metric("takt_compact_blocks_verified", "Blocks read to check for damage")]
        pub(crate) verified: Counter,
        #[metric("tempodb_compaction_outstanding_blocks", "Blocks waiting to be compacted")]
        pub(crate) backlog_blocks: Gauge,
        #[metric("takt_compact_backlog_bytes", "Bytes of blocks waiting to be compacted")]
        pub(crate) backlog_bytes: Gauge,
        #[metric("takt_compact_backlog_jobs", "Maintenance jobs of any kind that are due and wait for a worker")]
        pub(crate) backlog_jobs: Gauge,
        #[metric("takt_compact_backlog_seconds", "How long the oldest pending compaction or other maintenance job has been waiting to run")]
        pub(crate) backlog_seconds: Gauge,
    }
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        metrics.register_fields(registry);
        metrics
    }

    pub(crate) fn record_rewrite(&self, done: &RewriteStats) {
        self.blocks.inc_by(done.blocks.len() as u64);
        self.spans.inc_by(done.spans);
        self.bytes.inc_by(done.bytes_written);
    }
}
