//! What the keeper says of itself.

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
            "Logs of other processes that this one is bringing into blocks",
            metrics.lanes.clone(),
        );
        registry.register(
            "unanswered_logs",
            "Open logs that nobody answers for; answers are partial while there are any",
            metrics.unanswered.clone(),
        );
        registry.register(
            "takeovers",
            "Logs of other processes that this one has ended",
            metrics.takeovers.clone(),
        );
        registry.register(
            "fenced",
            "Times that another process took this one's log",
            metrics.fenced.clone(),
        );
        metrics
    }
}
