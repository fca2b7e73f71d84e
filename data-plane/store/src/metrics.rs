//! What the store says of itself.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::Blocks;

/// Counters and gauges of the store and the block list.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    read_bytes: Counter,
    written_bytes: Counter,
    pub(crate) opens: Counter,
    pub(crate) polls: Counter,
    pub(crate) poll_failures: Counter,
    unreadable: Gauge,
    blocks: Gauge,
    pub(crate) damaged_partitions: Counter,
    pub(crate) hedges: Counter,
    pub(crate) disk_cache: DiskCacheMetrics,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct DiskCacheMetrics {
    pub(crate) hits: Counter,
    pub(crate) misses: Counter,
    pub(crate) errors: Counter,
    pub(crate) dropped_writes: Counter,
    pub(crate) bytes: Gauge,
}

impl DiskCacheMetrics {
    fn register(&self, registry: &mut Registry) {
        registry.register(
            "takt_store_disk_cache_hits",
            "Ranges read from the disk cache",
            self.hits.clone(),
        );
        registry.register(
            "takt_store_disk_cache_misses",
            "Ranges requested from the bucket because the disk cache could not return them",
            self.misses.clone(),
        );
        registry.register(
            "takt_store_disk_cache_errors",
            "Disk cache operations that failed, timed out or found a damaged entry",
            self.errors.clone(),
        );
        registry.register(
            "takt_store_disk_cache_dropped_writes",
            "Ranges not cached because they were too large or the write queue was full",
            self.dropped_writes.clone(),
        );
        registry.register(
            "takt_store_disk_cache_bytes",
            "Size of the entries in the disk cache",
            self.bytes.clone(),
        );
    }
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "takt_store_read_bytes",
            "Bytes read from the object store",
            metrics.read_bytes.clone(),
        );
        registry.register(
            "takt_store_written_bytes",
            "Bytes written to the object store",
            metrics.written_bytes.clone(),
        );
        registry.register(
            "takt_store_blocks_opened",
            "Blocks opened by reading their index and footer",
            metrics.opens.clone(),
        );
        registry.register(
            "takt_store_polls",
            "Polls of the object store for blocks written by other processes",
            metrics.polls.clone(),
        );
        registry.register(
            "takt_store_poll_failures",
            "Failed polls for blocks; the previous block list stays in use",
            metrics.poll_failures.clone(),
        );
        registry.register(
            "takt_store_blocks_unreadable",
            "Blocks that are damaged or in an unsupported format",
            metrics.unreadable.clone(),
        );
        registry.register(
            "tempodb_blocklist_length",
            "Number of blocks that belong to recently accessed tenants",
            metrics.blocks.clone(),
        );
        registry.register(
            "takt_store_partitions_damaged",
            "Index partitions found to be missing or damaged; queries are slower until they are rebuilt",
            metrics.damaged_partitions.clone(),
        );
        registry.register(
            "takt_store_hedges",
            "Ranged reads sent a second time (hedged) because the bucket was slow",
            metrics.hedges.clone(),
        );
        metrics.disk_cache.register(registry);
        metrics
    }

    /// How many blocks were opened so far.
    #[must_use]
    pub fn opened(&self) -> u64 {
        self.opens.get()
    }

    /// The blocks of a tenant were `before` and are `now`.
    pub(crate) fn listed(&self, before: &Blocks, now: &Blocks) {
        let count = |blocks: &Blocks| {
            let count = |n: usize| i64::try_from(n).unwrap_or(i64::MAX);
            (count(blocks.metas.len()), count(blocks.unreadable.len()))
        };
        let (before, now) = (count(before), count(now));
        self.blocks.inc_by(now.0 - before.0);
        self.unreadable.inc_by(now.1 - before.1);
    }

    pub(crate) fn read(&self, bytes: usize) {
        self.read_bytes.inc_by(bytes as u64);
    }

    pub(crate) fn written(&self, bytes: usize) {
        self.written_bytes.inc_by(bytes as u64);
    }
}
