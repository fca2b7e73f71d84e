//! The journal's metrics.

use std::sync::Arc;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::sync::Notify;

takt_kit::metrics! {
    /// Counters of the journal.
    #[derive(Debug, Clone, Default)]
    pub struct Metrics {
        #[metric("takt_journal_records", "Records written to the journal and acknowledged")]
        pub(crate) records: Counter,
        #[metric("takt_journal_written_bytes", "Bytes of records written to the journal and acknowledged")]
        pub(crate) bytes: Counter,
        #[metric(
            "takt_journal_groups",
            "Batched journal writes; a batch is one object in the bucket or one write to disk (followed by an fsync if `fsync` is `always`)"
        )]
        pub(crate) groups: Counter,
        #[metric("takt_journal_failures", "Failed journal writes and syncs")]
        pub(crate) failures: Counter,
        #[metric("takt_journal_torn_tails", "Incomplete writes truncated from the journal at startup")]
        pub(crate) torn: Counter,
        #[metric("takt_journal_damaged_parts", "Unreadable parts of the journal that were skipped at startup")]
        pub(crate) lost: Counter,
        loss: Arc<Notify>,
        #[metric("takt_journal_held_bytes", "Bytes of the journal on disk")]
        pub(crate) held: Gauge,
        #[metric("takt_journal_waiting_bytes", "Bytes of records waiting to be written to the journal, on disk or in the bucket")]
        pub(crate) waiting: Gauge,
        #[metric("takt_journal_cached_bytes", "Bytes of journal records from the bucket that are cached in memory")]
        pub(crate) cached: Gauge,
        #[metric("takt_journal_put_bytes", "Compressed bytes of journal entries written to the bucket")]
        pub(crate) put_bytes: Counter,
        #[metric("takt_journal_hedges", "Journal entries sent a second time (hedged) because the bucket was slow")]
        pub(crate) hedges: Counter,
    }
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        metrics.register_fields(registry);
        metrics
    }

    /// Counts an unreadable part of the journal that may contain acknowledged records.
    pub(crate) fn count_loss(&self) {
        self.lost.inc();
        self.loss.notify_one();
    }

    /// Waits until the journal has skipped acknowledged records since the last call. Only one task may call this.
    pub async fn wait_for_loss(&self) {
        self.loss.notified().await;
    }

    /// Returns the bytes of records that wait to be written, and the bytes that are cached for readers.
    #[must_use]
    pub fn queued_and_cached_bytes(&self) -> (i64, i64) {
        (self.waiting.get(), self.cached.get())
    }
}

/// Converts a size to the value type of a gauge.
pub(crate) fn saturating_i64(bytes: usize) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
