//! Counts the reads and writes of shared caches, by cache role and outcome.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use takt_model::named;

use super::CacheRole;

named! {
    #[derive(Debug, Clone, Copy)]
    pub(super) enum CacheReadOutcome {
        Hit => "hit",
        Miss => "miss",
        /// The cached value failed decryption, so it is corrupt or was not written under this key.
        Invalid => "invalid",
        /// The read returned an error or timed out.
        Failed => "failed",
        /// The read was skipped because the cache is unreachable.
        Away => "away",
    }
}

named! {
    #[derive(Debug, Clone, Copy)]
    pub(super) enum CacheWriteOutcome {
        Stored => "stored",
        TooLarge => "too_large",
        /// The write was discarded because the write queue is full or the cache is unreachable.
        Dropped => "dropped",
        Failed => "failed",
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Labels {
    role: &'static str,
    outcome: &'static str,
}

/// Counters of all shared caches.
#[derive(Debug, Clone)]
pub struct Metrics {
    reads: Family<Labels, Counter>,
    writes: Family<Labels, Counter>,
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let (reads, writes) = (Family::default(), Family::default());
        let help = "Reads from shared caches by outcome: `hit`, `miss`, `invalid`, `failed` or `away` (cache unreachable)";
        registry.register("tempodb_cache_requests", help, reads.clone());
        let help =
            "Writes to shared caches by outcome: `stored`, `too_large`, `dropped` or `failed`";
        registry.register("takt_cache_writes", help, writes.clone());
        Self { reads, writes }
    }

    pub(super) fn record_read(&self, role: CacheRole, outcome: CacheReadOutcome) {
        let (role, outcome) = (role.name(), outcome.name());
        self.reads.get_or_create(&Labels { role, outcome }).inc();
    }

    pub(super) fn record_write(&self, role: CacheRole, outcome: CacheWriteOutcome) {
        let (role, outcome) = (role.name(), outcome.name());
        self.writes.get_or_create(&Labels { role, outcome }).inc();
    }
}
