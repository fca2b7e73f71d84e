//! What is counted of other cells.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct CellLabel {
    pub(crate) cell: String,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Metrics {
    /// Requests that a cell did not answer.
    pub(crate) unanswered: Family<CellLabel, Counter>,
    pub(crate) mirrored: Family<CellLabel, Counter>,
    pub(crate) dropped: Family<CellLabel, Counter>,
}

impl Metrics {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "takt_cells_unanswered",
            "Requests that failed because another cell was unavailable",
            metrics.unanswered.clone(),
        );
        registry.register(
            "takt_cells_mirrored_requests",
            "Requests copied (mirrored) to a second cell, which is another Takt installation",
            metrics.mirrored.clone(),
        );
        registry.register(
            "takt_cells_mirror_dropped_requests",
            "Requests not mirrored because the second cell did not accept them or the mirror queue was full",
            metrics.dropped.clone(),
        );
        metrics
    }
}
