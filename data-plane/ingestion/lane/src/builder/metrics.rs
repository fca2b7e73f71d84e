//! The block builder's metrics.

use std::sync::Arc;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use tokio::sync::Notify;

takt_kit::metrics! {
    /// Counters of the block builder.
    #[derive(Debug, Clone, Default)]
    pub struct Metrics {
        #[metric("tempo_block_builder_flushed_blocks", "Blocks written to the object store")]
        blocks: Counter,
        #[metric("takt_ingest_spans_stored", "Spans stored in blocks")]
        spans: Counter,
        #[metric("takt_ingest_stored_bytes", "Bytes of blocks stored, index included")]
        bytes: Counter,
        #[metric("takt_ingest_store_failures", "Failed attempts to store a block")]
        pub(super) failures: Counter,
        #[metric("takt_ingest_blocks_set_aside", "Blocks that could not be encoded; their spans are quarantined in files")]
        set_aside: Counter,
        pub(crate) quarantined: Arc<Notify>,
    }
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        metrics.register_fields(registry);
        metrics
    }

    pub(super) fn count_quarantined_block(&self) {
        self.set_aside.inc();
        self.quarantined.notify_one();
    }

    pub(super) fn count_stored_block(&self, spans: usize, bytes: u64) {
        self.blocks.inc();
        self.spans.inc_by(spans as u64);
        self.bytes.inc_by(bytes);
    }
}
