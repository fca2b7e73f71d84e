//! What can be seen of generators from outside, by Tempo's names where it has one.

use std::sync::atomic::AtomicU64;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use takt_kit::TenantNames;
use takt_model::TenantId;

/// Those with no label but the tenant, in the order in which [`Metrics::of`] takes them.
const OF_TENANTS: [(&str, &str); 11] = [
    (
        "tempo_metrics_generator_bytes_received",
        "Bytes read for tenants that have the metrics generator enabled",
    ),
    (
        "tempo_metrics_generator_registry_collections",
        "Number of times the metrics generator collected the current values of a tenant's series",
    ),
    (
        "tempo_metrics_generator_registry_series_added",
        "Series created by the metrics generator",
    ),
    (
        "tempo_metrics_generator_registry_series_removed",
        "Series removed by the metrics generator",
    ),
    (
        "tempo_metrics_generator_spans_received",
        "Spans read for tenants that have the metrics generator enabled",
    ),
    (
        "takt_generator_repeated_requests",
        "Duplicate requests that the metrics generator skipped",
    ),
    (
        "tempo_metrics_generator_registry_series_limited",
        "Series updates redirected to the `metric_overflow` series because a limit was reached",
    ),
    (
        "tempo_metrics_generator_registry_label_values_limited",
        "Series updates in which a label exceeded its limit of distinct values",
    ),
    (
        "tempo_metrics_generator_registry_spans_sanitized",
        "Spans whose name was sanitized because it contains variable parts, such as ids",
    ),
    (
        "tempo_metrics_generator_metrics_generation_skipped_processor_pushes",
        "Requests whose sender asked to skip metrics generation",
    ),
    (
        "tempo_metrics_generator_active_processors_update_failed",
        "Number of times a tenant's overrides were invalid, which stops metrics generation for that tenant",
    ),
];

/// Likewise, those that Tempo has without `_total`.
const BARE: [(&str, &str); 3] = [
    (
        "tempo_metrics_generator_processor_service_graphs_edges",
        "Calls between services (edges) counted for the service graph",
    ),
    (
        "tempo_metrics_generator_processor_service_graphs_expired_edges",
        "Service graph edges that expired before the matching client or server span arrived",
    ),
    (
        "tempo_metrics_generator_processor_service_graphs_dropped_spans",
        "Spans left out of the service graph because there was no memory to keep them while waiting for the matching client or server span",
    ),
];

/// Only a gauge can have such a name.
type BareCounter = Gauge<u64, AtomicU64>;

takt_kit::metrics! {
    #[derive(Debug, Clone, Default)]
    pub struct Metrics {
        of_tenants: [Family<Tenant, Counter>; OF_TENANTS.len()],
        bare: [Family<Tenant, BareCounter>; BARE.len()],
        #[metric("tempo_metrics_generator_spans_discarded", "Spans that the metrics generator discarded without counting them")]
        discarded: Family<Discarded, Counter>,
        #[metric("tempo_metrics_generator_registry_active_series", "Active series generated from spans")]
        series: Family<Tenant, Gauge>,
        names: TenantNames<String>,
        /// The memory is shared by this, too.
        #[metric(
            "takt_generator_memory_bytes",
            "Memory reserved for series and incomplete service graph edges, limited by `metrics_generator.max_memory`"
        )]
        pub(crate) bytes: Gauge,
        #[metric(
            "tempo_metrics_generator_registry_collections_failed",
            "Collection intervals in which the metrics generator sent no samples because the checkpoint could not be written"
        )]
        pub(crate) failed_checkpoints: Counter,
        #[metric("takt_generator_unqueued_requests", "Remote write requests that could not be written to the queue on disk")]
        pub(crate) unqueued: Counter,
        #[metric("takt_generator_queue_bytes", "Size of the remote write queue in bytes")]
        pub(crate) queued_bytes: Gauge,
        #[metric("takt_generator_waiting_requests", "Remote write requests waiting to be sent to an endpoint")]
        pub(crate) waiting: Family<Endpoint, Gauge>,
        #[metric(
            "takt_generator_requests",
            "Remote write requests by outcome: `delivered`, `retried`, `refused` (rejected permanently) or `dropped` (the queue was full)"
        )]
        pub(crate) requests: Family<Outcome, Counter>,
    }
}

/// Those of one tenant.
#[derive(Debug, Clone, Default)]
pub(crate) struct Counters {
    pub(crate) bytes: Counter,
    pub(crate) collections: Counter,
    pub(crate) series_added: Counter,
    pub(crate) series_removed: Counter,
    pub(crate) spans: Counter,
    pub(crate) repeated_requests: Counter,
    pub(crate) series_limited: Counter,
    pub(crate) values_limited: Counter,
    pub(crate) sanitized: Counter,
    pub(crate) skipped_requests: Counter,
    pub(crate) failed_updates: Counter,
    pub(crate) edges: BareCounter,
    pub(crate) expired_halves: BareCounter,
    pub(crate) dropped_halves: BareCounter,
    pub(crate) untimely_spans: Counter,
    pub(crate) unjudged_spans: Counter,
    pub(crate) filtered_spans: Counter,
    pub(crate) filtered_halves: Counter,
    pub(crate) series: Gauge,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Tenant {
    tenant: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Discarded {
    tenant: String,
    reason: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Endpoint {
    pub(crate) endpoint: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct Outcome {
    pub(crate) endpoint: String,
    pub(crate) outcome: &'static str,
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        for ((name, help), family) in OF_TENANTS.into_iter().zip(&metrics.of_tenants) {
            registry.register(name, help, family.clone());
        }
        for ((name, help), family) in BARE.into_iter().zip(&metrics.bare) {
            registry.register(name, help, family.clone());
        }
        metrics.register_fields(registry);
        metrics
    }

    pub(crate) fn of(&self, tenant: &TenantId) -> Counters {
        let label = Tenant {
            tenant: self.names.get(tenant, str::to_owned),
        };
        let [
            bytes,
            collections,
            series_added,
            series_removed,
            spans,
            repeated_requests,
            series_limited,
            values_limited,
            sanitized,
            skipped_requests,
            failed_updates,
        ] = self
            .of_tenants
            .each_ref()
            .map(|it| it.get_or_create_owned(&label));
        let [edges, expired_halves, dropped_halves] = self
            .bare
            .each_ref()
            .map(|it| it.get_or_create_owned(&label));
        let discarded = |reason| {
            self.discarded.get_or_create_owned(&Discarded {
                tenant: label.tenant.clone(),
                reason,
            })
        };
        Counters {
            bytes,
            collections,
            series_added,
            series_removed,
            spans,
            repeated_requests,
            series_limited,
            values_limited,
            sanitized,
            skipped_requests,
            failed_updates,
            edges,
            expired_halves,
            dropped_halves,
            untimely_spans: discarded("outside_metrics_ingestion_slack"),
            unjudged_spans: discarded("filter_too_slow"),
            filtered_spans: discarded("span_metrics_filtered"),
            filtered_halves: discarded("service_graphs_filtered"),
            series: self.series.get_or_create_owned(&label),
        }
    }
}
