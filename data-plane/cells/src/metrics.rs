//! What is counted of other cells.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct CellLabel {
    pub(crate) cell: String,
}

takt_kit::metrics! {
    #[derive(Debug, Clone, Default)]
    pub(crate) struct Metrics {
        /// Requests that a cell did not answer.
        #[metric("takt_cells_unanswered", "Requests that failed because another cell was unavailable")]
        pub(crate) unanswered: Family<CellLabel, Counter>,
        #[metric("takt_cells_mirrored_requests", "Requests copied (mirrored) to a second cell, which is another Takt installation")]
        pub(crate) mirrored: Family<CellLabel, Counter>,
        #[metric(
            "takt_cells_mirror_dropped_requests",
            "Requests not mirrored because the second cell did not accept them or the mirror queue was full"
        )]
        pub(crate) dropped: Family<CellLabel, Counter>,
    }
}

impl Metrics {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        metrics.register_fields(registry);
        metrics
    }
}
