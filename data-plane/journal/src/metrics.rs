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
            "Records acknowledged",
            metrics.records.clone(),
        );
        registry.register(
            "takt_journal_written_bytes",
            "Bytes of acknowledged records",
            metrics.bytes.clone(),
        );
        registry.register(
            "takt_journal_groups",
            "Writes: entries in a bucket, or on a disk each with one fsync where fsync is `always`",
            metrics.groups.clone(),
        );
        registry.register(
            "takt_journal_failures",
            "Writes and syncs that failed",
            metrics.failures.clone(),
        );
        registry.register(
            "takt_journal_torn_tails",
            "Torn writes cut off at start",
            metrics.torn.clone(),
        );
        registry.register(
            "takt_journal_damaged_parts",
            "Parts that could not be read at start and were passed over",
            metrics.lost.clone(),
        );
        registry.register(
            "takt_journal_held_bytes",
            "Bytes of the journal on disk",
            metrics.held.clone(),
        );
        registry.register(
            "takt_journal_waiting_bytes",
            "Bytes of records that wait for the bucket",
            metrics.waiting.clone(),
        );
        registry.register(
            "takt_journal_cached_bytes",
            "Bytes of records in the bucket that are kept in memory for their readers",
            metrics.cached.clone(),
        );
        registry.register(
            "takt_journal_put_bytes",
            "Bytes of entries in the bucket, packed",
            metrics.put_bytes.clone(),
        );
        registry.register(
            "takt_journal_hedges",
            "Entries that were sent a second time because the bucket was slow",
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
