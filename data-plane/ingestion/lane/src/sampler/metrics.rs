//! The sampler's metrics. For each tenant, the received spans equal the sum of the kept, dropped and waiting spans.

use std::sync::Arc;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use takt_kit::PerTenantMetrics;
use takt_model::TenantId;
use takt_sampling::SamplingWindow;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TenantLabel {
    tenant: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PolicyLabels {
    tenant: String,
    /// The policy's number.
    policy: u32,
    effect: &'static str,
}

takt_kit::metrics! {
    /// Counters of the sampler.
    #[derive(Debug, Clone, Default)]
    pub struct Metrics {
        #[metric(
            "takt_sampler_spans_received",
            "Spans received by the sampler since startup, including spans that were still waiting for a decision at startup"
        )]
        received: Family<TenantLabel, Counter>,
        #[metric("takt_sampler_spans_kept", "Spans of traces that were kept")]
        kept: Family<TenantLabel, Counter>,
        #[metric("takt_sampler_spans_dropped", "Spans of traces that were dropped")]
        dropped: Family<TenantLabel, Counter>,
        #[metric("takt_sampler_spans_waiting", "Spans waiting for a sampling decision")]
        waiting: Family<TenantLabel, Gauge>,
        #[metric(
            "takt_sampler_policy_traces",
            "Traces that a policy kept or dropped, including the simulated decisions of policies in shadow mode. If several policies keep a trace, it counts only for the policy with the highest sample rate"
        )]
        by_policy: Family<PolicyLabels, Counter>,
        #[metric(
            "takt_sampler_dropped_records_gone",
            "Batches of dropped spans that cannot be restored because they could not be written to the journal"
        )]
        dropped_lost: Counter,
        #[metric("takt_sampler_traces_waiting", "Traces waiting for a sampling decision")]
        traces_waiting: Gauge,
        #[metric(
            "takt_sampler_waiting_bytes",
            "Memory used by traces waiting for a sampling decision; at the memory limit, the sampler decides early for the tenant that uses the most memory"
        )]
        waiting_bytes: Gauge,
        #[metric(
            "takt_sampler_backlog_bytes",
            "Size of the accepted requests that the sampler has not finished; not counted with Kafka"
        )]
        backlog_bytes: Gauge,
        #[metric("takt_sampler_decisions_remembered", "Sampling decisions remembered so that they can be applied to late spans")]
        remembered: Gauge,
        #[metric(
            "takt_sampler_traces_reviving",
            "Traces waiting to be restored: sampling dropped them at first, but then a late span matched a policy that keeps them"
        )]
        reviving: Gauge,
        #[metric(
            "takt_sampler_traces_not_revived",
            "Dropped traces whose earlier spans were not restored at once when a late span matched a keep policy, because too many of the tenant's traces were already being restored"
        )]
        not_revived: Counter,
        #[metric(
            "takt_sampler_traces_held",
            "Traces whose sampling decision was delayed to wait for the root span, because root spans arrived late in similar traces"
        )]
        held: Counter,
        #[metric(
            "takt_sampler_spans_unjudged",
            "Spans kept without evaluating sampling policies, because the tenant's policy conditions are too slow"
        )]
        unjudged: Family<TenantLabel, Counter>,
        tenants: PerTenantMetrics<Arc<TenantCounters>>,
    }
}

/// The counters of one tenant.
#[derive(Debug)]
struct TenantCounters {
    name: String,
    received: Counter,
    kept: Counter,
    dropped: Counter,
    waiting: Gauge,
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        metrics.register_fields(registry);
        metrics
    }

    fn for_tenant(&self, tenant: &TenantId) -> Arc<TenantCounters> {
        self.tenants.get_or_create_for_tenant(tenant, |name| {
            let tenant = TenantLabel {
                tenant: name.to_owned(),
            };
            Arc::new(TenantCounters {
                received: self.received.get_or_create_owned(&tenant),
                kept: self.kept.get_or_create_owned(&tenant),
                dropped: self.dropped.get_or_create_owned(&tenant),
                waiting: self.waiting.get_or_create_owned(&tenant),
                name: tenant.tenant,
            })
        })
    }

    pub(super) fn count_received(&self, tenant: &TenantId, spans: u64) {
        let counters = self.for_tenant(tenant);
        counters.received.inc_by(spans);
        counters
            .waiting
            .inc_by(i64::try_from(spans).unwrap_or(i64::MAX));
    }

    pub(super) fn count_decided_spans(&self, tenant: &TenantId, kept: u64, dropped: u64) {
        let counters = self.for_tenant(tenant);
        counters.kept.inc_by(kept);
        counters.dropped.inc_by(dropped);
        counters
            .waiting
            .dec_by(i64::try_from(kept + dropped).unwrap_or(i64::MAX));
    }

    pub(super) fn count_unevaluated_spans(&self, tenant: &TenantId, spans: u64) {
        let label = TenantLabel {
            tenant: self.for_tenant(tenant).name.clone(),
        };
        if self.unjudged.get_or_create_owned(&label).inc_by(spans) == 0 {
            tracing::warn!(%tenant, "sampling policy conditions are too slow, so traces are kept without evaluating them; simplify the regular expressions in the policies");
        }
    }

    pub(super) fn count_unstored_dropped_records(&self, records: usize) {
        self.dropped_lost.inc_by(records as u64);
    }

    pub(super) fn grow_backlog(&self, bytes: usize) {
        self.backlog_bytes
            .inc_by(i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    pub(super) fn shrink_backlog(&self, bytes: usize) {
        self.backlog_bytes
            .dec_by(i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    pub(super) fn update_from_window(&self, window: &mut SamplingWindow) {
        for ((tenant, policy, effect), traces) in window.take_effect_counts() {
            let tenant = self.for_tenant(&tenant).name.clone();
            let of = PolicyLabels {
                tenant,
                policy: policy.0,
                effect: effect.name(),
            };
            self.by_policy.get_or_create_owned(&of).inc_by(traces);
        }
        let number = |count| i64::try_from(count).unwrap_or(i64::MAX);
        self.traces_waiting
            .set(number(window.waiting_trace_count()));
        self.waiting_bytes.set(number(window.waiting_bytes()));
        let (reviving, not_revived) = window.take_restore_counts();
        self.reviving.set(number(reviving));
        self.not_revived.inc_by(not_revived);
        self.held.inc_by(window.take_postponed_trace_count());
        self.remembered.set(number(window.decision_count()));
    }
}
