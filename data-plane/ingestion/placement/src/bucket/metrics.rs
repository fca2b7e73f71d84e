//! Metrics of journal takeovers.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

takt_kit::metrics! {
    #[derive(Debug, Clone, Default)]
    pub struct Metrics {
        #[metric("taken_lanes", "Journals of other processes that this process has taken over and is flushing to blocks")]
        pub(super) lanes: Gauge,
        #[metric(
            "unanswered_logs",
            "Open journals that no reachable process owns; query results are partial unless a standby can read these journals"
        )]
        pub(super) unanswered: Gauge,
        #[metric("takeovers", "Journals of other processes that this process has taken over and closed")]
        pub(super) takeovers: Counter,
        #[metric("fenced", "Times that another process took over this process's journal")]
        pub(super) fenced: Counter,
    }
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let registry = registry.sub_registry_with_prefix("takt_cluster");
        metrics.register_fields(registry);
        metrics
    }
}
