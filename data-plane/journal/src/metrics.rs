//! What the journal says of itself.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// Counters of the journal.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    pub(crate) records: Counter,
    pub(crate) bytes: Counter,
    pub(crate) groups: Counter,
    pub(crate) failures: Counter,
    pub(crate) torn: Counter,
    pub(crate) lost: Counter,
    pub(crate) held: Gauge,
    pub(crate) waiting: Gauge,
    pub(crate) cached: Gauge,
    pub(crate) put_bytes: Counter,
    pub(crate) hedges: Counter,
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "takt_journal_records",
            "Records written to the journal and acknowledged",
            metrics.records.clone(),
        );
        registry.register(
            "takt_journal_written_bytes",
            "Bytes of records written to the journal and acknowledged",
            metrics.bytes.clone(),
        );
        registry.register(
            "takt_journal_groups",
            "Batched journal writes; a batch is one object in the bucket or one write to disk (followed by an fsync if `fsync` is `always`)",
            metrics.groups.clone(),
        );
        registry.register(
            "takt_journal_failures",
            "Failed journal writes and syncs",
            metrics.failures.clone(),
        );
        registry.register(
            "takt_journal_torn_tails",
            "Incomplete writes truncated from the journal at startup",
            metrics.torn.clone(),
        );
        registry.register(
            "takt_journal_damaged_parts",
            "Unreadable parts of the journal that were skipped at startup",
            metrics.lost.clone(),
        );
        registry.register(
            "takt_journal_held_bytes",
            "Bytes of the journal on disk",
            metrics.held.clone(),
        );
        registry.register(
            "takt_journal_waiting_bytes",
            "Bytes of records waiting to be written to the bucket",
            metrics.waiting.clone(),
        );
        registry.register(
            "takt_journal_cached_bytes",
            "Bytes of journal records from the bucket that are cached in memory",
            metrics.cached.clone(),
        );
        registry.register(
            "takt_journal_put_bytes",
            "Compressed bytes of journal entries written to the bucket",
            metrics.put_bytes.clone(),
        );
        registry.register(
            "takt_journal_hedges",
            "Journal entries sent a second time (hedged) because the bucket was slow",
            metrics.hedges.clone(),
        );
        metrics
    }

    /// Bytes of records that wait for a bucket, and that are kept for readers of one.
    #[must_use]
    pub fn in_memory(&self) -> (i64, i64) {
        (self.waiting.get(), self.cached.get())
    }
}
