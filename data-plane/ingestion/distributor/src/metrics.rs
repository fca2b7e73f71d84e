//! The distributor's metrics. They have the names that Tempo's dashboards use.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use takt_kit::PerTenantMetrics;
use takt_model::TenantId;
use takt_recent::RejectionCounts;

use crate::truncated::{MAX_KEYS, OTHER_KEYS};

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TenantLabel {
    tenant: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TenantReasonLabels {
    reason: String,
    tenant: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TenantKeyLabels {
    key: String,
    tenant: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct UnreadRequestLabels {
    reason: String,
    spans: &'static str,
    tenant: String,
}

takt_kit::metrics! {
    #[derive(Debug)]
    pub(crate) struct DistributorMetrics {
        #[metric("tempo_distributor_push_duration_seconds", "Time from receiving a complete request to acknowledging it")]
        pub(crate) push_duration: Histogram,
        pub(crate) routing: takt_placement::RouteMetrics,
        #[metric("tempo_distributor_ingress_bytes", "Bytes of spans received, before limits are applied")]
        ingress_bytes: Family<TenantLabel, Counter>,
        #[metric("tempo_distributor_bytes_received", "Bytes of spans accepted and acknowledged")]
        received_bytes: Family<TenantLabel, Counter>,
        #[metric("tempo_distributor_spans_received", "Spans accepted and acknowledged")]
        received_spans: Family<TenantLabel, Counter>,
        #[metric(
            "tempo_discarded_spans",
            "Spans rejected, by reason; for a request that is rejected unread, the number is estimated from its size, or is 1 if there is no estimate"
        )]
        rejected_spans: Family<TenantReasonLabels, Counter>,
        #[metric(
            "takt_ingest_refused_bytes",
            "Bytes of spans rejected, by reason; a request rejected before decompression counts with its compressed size"
        )]
        rejected_bytes: Family<TenantReasonLabels, Counter>,
        #[metric(
            "takt_ingest_unread_requests",
            "Requests rejected before their spans were counted, by reason and by whether the number of spans is `estimated` or `unknown`"
        )]
        unread_requests: Family<UnreadRequestLabels, Counter>,
        #[metric(
            "takt_distributor_truncated_attributes",
            "Attributes that exceeded max_attribute_bytes, by key; after 20 keys of a tenant, further ones count as __other__"
        )]
        truncated_attributes: Family<TenantKeyLabels, Counter>,
        tenants: PerTenantMetrics<Arc<TenantCounters>>,
    }
}

/// The counters of one tenant.
#[derive(Debug)]
pub(crate) struct TenantCounters {
    pub(crate) ingress_bytes: Counter,
    pub(crate) received_bytes: Counter,
    pub(crate) received_spans: Counter,
    /// The tenant's label value.
    name: String,
    /// The attribute keys that have their own series in the metric of truncated attributes.
    truncated_keys: Mutex<BTreeSet<String>>,
}

impl DistributorMetrics {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let metrics = Self {
            push_duration: Histogram::new(exponential_buckets(0.0005, 2.0, 16)),
            routing: takt_placement::RouteMetrics::default(),
            ingress_bytes: Family::default(),
            received_bytes: Family::default(),
            received_spans: Family::default(),
            rejected_spans: Family::default(),
            rejected_bytes: Family::default(),
            unread_requests: Family::default(),
            truncated_attributes: Family::default(),
            tenants: PerTenantMetrics::default(),
        };
        metrics.register_fields(registry);
        registry.register(
            "takt_distributor_handed_bytes",
            "Bytes of spans sent to the process that owns their trace",
            metrics.routing.forwarded_bytes.clone(),
        );
        registry.register(
            "takt_distributor_diverted_pieces",
            "Batches of spans sent to a fallback process because the process that owns the traces did not accept the batch",
            metrics.routing.diverted.clone(),
        );
        metrics
    }

    pub(crate) fn count_truncated_attributes(
        &self,
        tenant: &TenantCounters,
        key: &str,
        count: u64,
    ) {
        let mut known = tenant.truncated_keys.lock();
        if known.len() < MAX_KEYS {
            known.insert(key.to_owned());
        }
        let labels = TenantKeyLabels {
            key: known.get(key).map_or(OTHER_KEYS, String::as_str).to_owned(),
            tenant: tenant.name.clone(),
        };
        self.truncated_attributes
            .get_or_create(&labels)
            .inc_by(count);
    }

    /// Removes the tenant's series of truncated attributes whose key `is_removed`.
    pub(crate) fn remove_truncated_keys(
        &self,
        tenant: &TenantId,
        is_removed: impl Fn(&str) -> bool,
    ) {
        let Some(counters) = self.tenants.get(tenant) else {
            return;
        };
        let mut known = counters.truncated_keys.lock();
        for key in known.extract_if(.., |key| is_removed(key)) {
            let tenant = counters.name.clone();
            self.truncated_attributes
                .remove(&TenantKeyLabels { key, tenant });
        }
    }

    pub(crate) fn for_tenant(&self, tenant: &TenantId) -> Arc<TenantCounters> {
        self.tenants.get_or_create_for_tenant(tenant, |name| {
            let tenant = TenantLabel {
                tenant: name.to_owned(),
            };
            Arc::new(TenantCounters {
                ingress_bytes: self.ingress_bytes.get_or_create_owned(&tenant),
                received_bytes: self.received_bytes.get_or_create_owned(&tenant),
                received_spans: self.received_spans.get_or_create_owned(&tenant),
                name: name.to_owned(),
                truncated_keys: Mutex::default(),
            })
        })
    }

    pub(crate) fn count_rejection(&self, tenant: &TenantId, reason: &str, counts: RejectionCounts) {
        let labels = TenantReasonLabels {
            reason: reason.to_owned(),
            tenant: self.for_tenant(tenant).name.clone(),
        };
        // Alerts on this counter must also fire if the number of spans is unknown.
        let spans = counts.spans.max(1);
        self.rejected_spans.get_or_create(&labels).inc_by(spans);
        self.rejected_bytes
            .get_or_create(&labels)
            .inc_by(counts.bytes);

        if counts.is_estimated || counts.uncounted_requests > 0 {
            let labels = UnreadRequestLabels {
                reason: labels.reason,
                spans: if counts.is_estimated {
                    "estimated"
                } else {
                    "unknown"
                },
                tenant: labels.tenant,
            };
            self.unread_requests.get_or_create(&labels).inc();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_are_counted_under_tempos_names() {
        let mut registry = Registry::default();
        let metrics = DistributorMetrics::register(&mut registry);
        let tenant = TenantId::for_single_tenant_mode();
        let counts = RejectionCounts {
            spans: 3,
            bytes: 70,
            ..RejectionCounts::default()
        };
        metrics.count_rejection(&tenant, "trace_too_large", counts);
        metrics.for_tenant(&tenant).received_spans.inc_by(5);
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        for line in [
            "tempo_discarded_spans_total{reason=\"trace_too_large\",tenant=\"single-tenant\"} 3",
            "takt_ingest_refused_bytes_total{reason=\"trace_too_large\",tenant=\"single-tenant\"} 70",
            "tempo_distributor_spans_received_total{tenant=\"single-tenant\"} 5",
        ] {
            assert!(text.contains(line), "{line} is not in\n{text}");
        }
    }
}
