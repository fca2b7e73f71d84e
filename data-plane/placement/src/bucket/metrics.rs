//! Metrics of journal takeovers.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

#[derive(Debug, Clone, Default)]
pub struct Metrics {
    pub(super) lanes: Gauge,
    pub(super) unanswered: Gauge,
    pub(super) takeovers: Counter,
    pub(super) fenced: Counter,
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let registry = registry.sub_registry_with_prefix("takt_cluster");
        registry.register(
            "taken_lanes",
            "Journals of other processes that this process has taken over and is flushing to blocks",
            metrics.lanes.clone(),
        );
        registry.register(
            "unanswered_logs",
            "Open journals whose spans are not available from any process; query results are partial while this number is above 0",
            metrics.unanswered.clone(),
        );
        registry.register(
            "takeovers",
            "Journals of other processes that this process has taken over and closed",
            metrics.takeovers.clone(),
        );
        registry.register(
            "fenced",
            "Times that another process took over this process's journal",
            metrics.fenced.clone(),
        );
        metrics
    }
}
