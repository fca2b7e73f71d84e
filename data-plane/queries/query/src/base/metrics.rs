//! The executor's metrics, under Tempo's names where its dashboards use them. [`PerTenantMetrics`] caps the number of `tenant` labels.

use std::fmt;
use std::sync::{Arc, OnceLock};

use prometheus_client::encoding::{EncodeLabelSet, EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};
use takt_kit::{FairBudget, PerTenantMetrics};
use takt_model::TenantId;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct QueryLabels {
    pub(crate) tenant: String,
    pub(crate) op: &'static str,
    pub(crate) result: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct TenantLabel {
    pub(crate) tenant: String,
}

/// A gauge that reads the memory budget of all queries at each scrape.
#[derive(Debug, Clone, Default)]
pub(crate) struct MemoryGauge(Arc<OnceLock<FairBudget>>);

impl MemoryGauge {
    /// Sets the budget to report. Only the first call has an effect.
    pub(crate) fn observe(&self, budget: &FairBudget) {
        self.0.get_or_init(|| budget.clone());
    }
}

impl EncodeMetric for MemoryGauge {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        encoder.encode_gauge(&self.0.get().map_or(0, FairBudget::used))
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Gauge
    }
}

takt_kit::metrics! {
    /// The executor's Prometheus metrics. Clones share the same counters.
    #[derive(Debug, Clone, Default)]
    pub struct Metrics {
        #[metric("tempo_query_frontend_queries", "Queries completed or cancelled")]
        queries: Family<QueryLabels, Counter>,
        #[metric(
            "tempo_query_frontend_queries_within_slo",
            "Queries that count as successful for the SLO: all queries except those that failed with a server error"
        )]
        queries_within_slo: Family<QueryLabels, Counter>,
        #[metric("tempo_query_frontend_bytes_inspected", "Bytes of column data read by queries")]
        pub(crate) bytes_inspected: Counter,
        #[metric("tempo_query_frontend_queue_length", "Queries in progress")]
        pub(crate) queue_length: Family<TenantLabel, Gauge>,
        #[metric("tempo_query_frontend_discarded_requests", "Queries rejected because too many were already in progress")]
        pub(crate) discarded: Family<TenantLabel, Counter>,
        pub(crate) memory: MemoryGauge,
        #[metric("takt_query_behind", "Queries that stopped waiting for the live store to catch up, and so may have missed the newest spans")]
        pub(crate) behind: Counter,
        #[metric("takt_query_job_cache_hits", "Query jobs served from the job cache")]
        pub(crate) job_cache_hits: Counter,
        #[metric("takt_query_job_cache_misses", "Cacheable query jobs that were not in the job cache and had to run")]
        pub(crate) job_cache_misses: Counter,
        #[metric("takt_query_job_retries", "Query jobs retried after a failure")]
        pub(crate) job_retries: Counter,
        #[metric("takt_query_job_hedges", "Slow query jobs for which a duplicate (hedged) job was started")]
        pub(crate) job_hedges: Counter,
        tenants: PerTenantMetrics<String>,
    }
}

impl Metrics {
    /// Creates the metrics and registers them.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        metrics.register_fields(registry);
        registry.register_with_unit(
            "takt_query_memory",
            "Memory in use by queries",
            Unit::Bytes,
            metrics.memory.clone(),
        );
        metrics
    }

    pub(crate) fn tenant_label(&self, tenant: &TenantId) -> TenantLabel {
        TenantLabel {
            tenant: self.tenants.get_or_create_for_tenant(tenant, str::to_owned),
        }
    }

    /// Counts a finished or cancelled query. `good` is false if it failed with a server error.
    pub fn count_query(&self, tenant: &TenantId, op: &'static str, cancelled: bool, good: bool) {
        let result = if cancelled { "canceled" } else { "completed" };
        let labels = QueryLabels {
            tenant: self.tenant_label(tenant).tenant,
            op,
            result,
        };
        self.queries.get_or_create(&labels).inc();
        if good {
            self.queries_within_slo.get_or_create(&labels).inc();
        }
    }
}
