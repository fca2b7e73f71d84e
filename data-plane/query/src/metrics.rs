//! The metrics of the executor, under Tempo's names where its dashboards use them. [`TenantNames`] limits the values of `tenant`.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};
use takt_kit::TenantNames;
use takt_model::TenantId;

use crate::slowest::Slowest;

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

/// Handles to the metrics; clones count together.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    queries: Family<QueryLabels, Counter>,
    queries_within_slo: Family<QueryLabels, Counter>,
    pub(crate) bytes_inspected: Counter,
    pub(crate) queue_length: Family<TenantLabel, Gauge>,
    pub(crate) discarded: Family<TenantLabel, Counter>,
    pub(crate) memory: Gauge,
    pub(crate) behind: Counter,
    pub(crate) job_cache_hits: Counter,
    pub(crate) job_cache_misses: Counter,
    pub(crate) job_retries: Counter,
    pub(crate) job_hedges: Counter,
    pub(crate) slowest: Slowest,
    tenants: TenantNames<String>,
}

impl Metrics {
    /// Creates the metrics and registers them.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let frontend = registry.sub_registry_with_prefix("tempo_query_frontend");
        frontend.register(
            "queries",
            "Queries completed or cancelled",
            metrics.queries.clone(),
        );
        frontend.register(
            "queries_within_slo",
            "Queries that count as successful for the SLO: all queries except those that failed with a server error",
            metrics.queries_within_slo.clone(),
        );
        frontend.register(
            "bytes_inspected",
            "Bytes of column data read by queries",
            metrics.bytes_inspected.clone(),
        );
        frontend.register(
            "queue_length",
            "Queries in progress",
            metrics.queue_length.clone(),
        );
        frontend.register(
            "discarded_requests",
            "Queries rejected because too many were already in progress",
            metrics.discarded.clone(),
        );

        let own = registry.sub_registry_with_prefix("takt_query");
        own.register_with_unit(
            "memory",
            "Memory in use by queries",
            Unit::Bytes,
            metrics.memory.clone(),
        );
        own.register("behind", "Queries that stopped waiting for the live store to catch up, and so may have missed the newest spans", metrics.behind.clone());

        metrics.register_jobs(own);
        metrics
    }

    fn register_jobs(&self, own: &mut Registry) {
        for (name, help, counter) in [
            (
                "job_cache_hits",
                "Query jobs served from the job cache",
                &self.job_cache_hits,
            ),
            (
                "job_cache_misses",
                "Cacheable query jobs that were not in the job cache and had to run",
                &self.job_cache_misses,
            ),
            (
                "job_retries",
                "Query jobs retried after a failure",
                &self.job_retries,
            ),
            (
                "job_hedges",
                "Slow query jobs for which a duplicate (hedged) job was started",
                &self.job_hedges,
            ),
        ] {
            own.register(name, help, counter.clone());
        }
    }

    pub(crate) fn tenant(&self, tenant: &TenantId) -> TenantLabel {
        TenantLabel {
            tenant: self.tenants.get(tenant, str::to_owned),
        }
    }

    /// Counts a finished or cancelled query. `good` is false if it failed with a server error.
    pub fn count_query(&self, tenant: &TenantId, op: &'static str, cancelled: bool, good: bool) {
        let result = if cancelled { "canceled" } else { "completed" };
        let labels = QueryLabels {
            tenant: self.tenant(tenant).tenant,
            op,
            result,
        };
        self.queries.get_or_create(&labels).inc();
        if good {
            self.queries_within_slo.get_or_create(&labels).inc();
        }
    }
}
