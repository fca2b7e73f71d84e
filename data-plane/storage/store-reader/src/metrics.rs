//! The metrics of the store.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::TenantBlocks;

takt_kit::metrics! {
    /// Counters and gauges of the store and the block list.
    #[derive(Debug, Clone, Default)]
    pub struct Metrics {
        #[metric("takt_store_read_bytes", "Bytes read from the object store")]
        read_bytes: Counter,
        #[metric("takt_store_written_bytes", "Bytes written to the object store")]
        written_bytes: Counter,
        #[metric("takt_store_blocks_opened", "Blocks or stripes whose index or scan index was read")]
        pub opens: Counter,
        #[metric("takt_store_polls", "Polls of the object store for blocks written by other processes")]
        pub(crate) polls: Counter,
        #[metric("takt_store_poll_failures", "Failed polls for blocks; the previous block list stays in use")]
        pub(crate) poll_failures: Counter,
        #[metric("takt_store_blocks_unreadable", "Blocks that are damaged or in an unsupported format")]
        unreadable: Gauge,
        #[metric("tempodb_blocklist_length", "Number of blocks that belong to recently accessed tenants")]
        blocks: Gauge,
        #[metric(
            "takt_store_partitions_damaged",
            "Index partitions found to be missing or damaged; queries are slower until they are rebuilt"
        )]
        pub(crate) damaged_partitions: Counter,
        #[metric("takt_store_hedges", "Ranged reads sent a second time (hedged) because the bucket was slow")]
        pub hedges: Counter,
        pub disk_cache: DiskCacheMetrics,
    }
}

takt_kit::metrics! {
    #[derive(Debug, Clone, Default)]
    pub struct DiskCacheMetrics {
        #[metric("takt_store_disk_cache_hits", "Ranges read from the disk cache")]
        pub hits: Counter,
        #[metric("takt_store_disk_cache_misses", "Ranges requested from the bucket because the disk cache could not return them")]
        pub misses: Counter,
        #[metric("takt_store_disk_cache_errors", "Disk cache operations that failed, timed out or found a damaged entry")]
        pub errors: Counter,
        #[metric("takt_store_disk_cache_dropped_writes", "Ranges not cached because they were too large or the write queue was full")]
        pub dropped_writes: Counter,
        #[metric("takt_store_disk_cache_bytes", "Size of the entries in the disk cache")]
        pub bytes: Gauge,
    }
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        metrics.register_fields(registry);
        metrics.disk_cache.register_fields(registry);
        metrics
    }

    /// Updates the gauges after a tenant's blocks have changed from `before` to `now`.
    pub(crate) fn update_block_gauges(&self, before: &TenantBlocks, now: &TenantBlocks) {
        let count = |blocks: &TenantBlocks| {
            let count = |n: usize| i64::try_from(n).unwrap_or(i64::MAX);
            (count(blocks.metas.len()), count(blocks.unreadable.len()))
        };
        let (before, now) = (count(before), count(now));
        self.blocks.inc_by(now.0 - before.0);
        self.unreadable.inc_by(now.1 - before.1);
    }

    pub fn record_read(&self, bytes: usize) {
        self.read_bytes.inc_by(bytes as u64);
    }

    pub fn record_write(&self, bytes: usize) {
        self.written_bytes.inc_by(bytes as u64);
    }
}
