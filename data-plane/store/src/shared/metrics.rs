//! What became of reads and writes, by role.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

use super::Role;

#[derive(Debug, Clone, Copy)]
pub(super) enum Read {
    Hit,
    Miss,
    /// Not what was put there.
    Invalid,
    /// Or late.
    Failed,
    /// Not asked, since it does not answer.
    Away,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Write {
    Stored,
    TooLarge,
    /// Too much waits, or the cache is away.
    Dropped,
    Failed,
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

    pub(super) fn read(&self, role: Role, outcome: Read) {
        let outcome = match outcome {
            Read::Hit => "hit",
            Read::Miss => "miss",
            Read::Invalid => "invalid",
            Read::Failed => "failed",
            Read::Away => "away",
        };
        let role = role.name();
        self.reads.get_or_create(&Labels { role, outcome }).inc();
    }

    pub(super) fn wrote(&self, role: Role, outcome: Write) {
        let outcome = match outcome {
            Write::Stored => "stored",
            Write::TooLarge => "too_large",
            Write::Dropped => "dropped",
            Write::Failed => "failed",
        };
        let role = role.name();
        self.writes.get_or_create(&Labels { role, outcome }).inc();
    }
}
