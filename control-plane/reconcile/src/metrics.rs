//! What the reconciler counts.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Labels {
    pub(crate) outcome: &'static str,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Metrics {
    pub(crate) commands: Family<Labels, Counter>,
    pub(crate) runs: Counter,
    pub(crate) failed_runs: Counter,
    pub(crate) relayed: Counter,
    pub(crate) heard: Gauge,
    pub(crate) leading: Gauge,
    pub(crate) licences: Gauge,
}

impl Metrics {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "takt_reconcile_commands",
            "Automatic changes that the control plane's reconciler proposed, by outcome",
            metrics.commands.clone(),
        );
        registry.register(
            "takt_reconcile_runs",
            "Reconciler runs",
            metrics.runs.clone(),
        );
        registry.register(
            "takt_reconcile_failed_runs",
            "Reconciler runs that failed to read the state or to relay heartbeats",
            metrics.failed_runs.clone(),
        );
        registry.register(
            "takt_reconcile_relayed_heartbeats",
            "Heartbeats relayed to the leader",
            metrics.relayed.clone(),
        );
        registry.register(
            "takt_reconcile_nodes_heard",
            "Nodes that send heartbeats to this replica",
            metrics.heard.clone(),
        );
        registry.register(
            "takt_reconcile_leading",
            "1 if this replica is the control plane leader, otherwise 0",
            metrics.leading.clone(),
        );
        registry.register(
            "takt_licences_to_renew",
            "Licence problems seen by the leader: licences that expire soon, have expired or were revoked, and exceeded tenant limits",
            metrics.licences.clone(),
        );
        metrics
    }

    pub(crate) fn command(&self, outcome: &'static str) {
        self.commands.get_or_create(&Labels { outcome }).inc();
    }
}
