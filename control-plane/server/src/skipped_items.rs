//! Counts and logs the usage records and sampling decision files that a node reported and the control plane skipped.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use takt_control_wire::methods::AdminMethod;
use takt_model::TenantId;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Labels {
    method: &'static str,
    reason: &'static str,
}

/// Counts the items in nodes' reports that the control plane did not accept, by method and reason. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct SkippedItemCounter(Family<Labels, Counter>);

impl SkippedItemCounter {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let counts = Family::default();
        registry.register(
            "takt_server_left_out_items",
            "Usage records and batches of sampling decisions that a node reported but the control plane skipped; an item that is sent again is counted again",
            counts.clone(),
        );
        Self(counts)
    }

    /// Counts and logs that the control plane skipped `items` items of a node's report for `tenant`. Returns `reason`
    /// as text for the response. `None` means that the cause no longer applies, and gives an empty text.
    pub(crate) fn record(
        &self,
        method: AdminMethod,
        tenant: &TenantId,
        items: usize,
        reason: Option<&'static str>,
    ) -> String {
        let (method, reason) = (method.path(), reason.unwrap_or_default());
        tracing::info!(method, %tenant, items, reason, "skipped some of the usage records or batches of sampling decisions that a node reported");
        self.0
            .get_or_create(&Labels { method, reason })
            .inc_by(u64::try_from(items).unwrap_or(u64::MAX));
        reason.to_owned()
    }
}
