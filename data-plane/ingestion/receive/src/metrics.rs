//! The receivers' metrics.

use std::fmt;
use std::sync::atomic::AtomicU64;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric as _};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use takt_kit::{FairBudget, PerTenantMetrics};
use takt_model::TenantId;

use crate::Transport;

/// A counter that is exported as a gauge, so that its name has no `_total` suffix. Tempo's dashboards query the
/// receivers' span counts without that suffix.
type CounterWithoutSuffix = Gauge<u64, AtomicU64>;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct SourceLabels {
    receiver: &'static str,
    transport: &'static str,
    tenant: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabels {
    transport: &'static str,
    reason: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TransportLabel {
    transport: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TenantLabel {
    tenant: String,
}

takt_kit::metrics! {
    #[derive(Debug, Default)]
    pub(crate) struct Metrics {
        #[metric("tempo_receiver_accepted_spans", "Spans accepted and acknowledged")]
        accepted_spans: Family<SourceLabels, CounterWithoutSuffix>,
        #[metric("tempo_receiver_refused_spans", "Spans rejected, individually or as part of a rejected request")]
        refused_spans: Family<SourceLabels, CounterWithoutSuffix>,
        #[metric("takt_receive_refused_requests", "Rejected requests, by reason")]
        refused_requests: Family<ReasonLabels, Counter>,
        #[metric("takt_receive_connections", "Open connections to the receivers")]
        connections: Family<TransportLabel, Gauge>,
        #[metric("takt_receive_refused_connections", "Connections closed immediately because the connection limit was reached")]
        refused_connections: Family<TransportLabel, Counter>,
        #[metric("takt_receive_values_over_budget", "Values that were masked as a whole, because attribute rules needed too much work or memory to search them")]
        values_over_budget: Family<TenantLabel, Counter>,
        values_over_budget_by_tenant: PerTenantMetrics<Counter>,
        tenants: [PerTenantMetrics<SpanCounters>; Transport::ALL.len()],
    }
}

/// The span counts of one tenant over one transport.
#[derive(Debug, Clone)]
pub(crate) struct SpanCounters {
    pub(crate) accepted: CounterWithoutSuffix,
    pub(crate) rejected: CounterWithoutSuffix,
}

impl Metrics {
    pub(crate) fn register(registry: &mut Registry, in_flight: FairBudget) -> Self {
        let metrics = Self::default();
        metrics.register_fields(registry);
        registry.register_collector(Box::new(InFlightBytesCollector(in_flight)));
        metrics
    }

    pub(crate) fn span_counters(&self, transport: Transport, tenant: &TenantId) -> SpanCounters {
        self.tenants[transport as usize].get_or_create_for_tenant(tenant, |name| {
            let source = SourceLabels {
                receiver: transport.receiver_name(),
                transport: transport.name(),
                tenant: name.to_owned(),
            };
            SpanCounters {
                accepted: self.accepted_spans.get_or_create_owned(&source),
                rejected: self.refused_spans.get_or_create_owned(&source),
            }
        })
    }

    pub(crate) fn count_values_over_budget(&self, tenant: &TenantId, values: u64) {
        if values == 0 {
            return;
        }
        let create = |name: &str| {
            let tenant = name.to_owned();
            self.values_over_budget
                .get_or_create_owned(&TenantLabel { tenant })
        };
        let counters = &self.values_over_budget_by_tenant;
        counters
            .get_or_create_for_tenant(tenant, create)
            .inc_by(values);
    }

    pub(crate) fn count_rejected_request(&self, transport: Transport, reason: &'static str) {
        self.refused_requests
            .get_or_create(&ReasonLabels {
                transport: transport.name(),
                reason,
            })
            .inc();
    }

    pub(crate) fn connections(&self, transport: Transport) -> Gauge {
        self.connections.get_or_create_owned(&TransportLabel {
            transport: transport.name(),
        })
    }

    pub(crate) fn rejected_connections(&self, transport: Transport) -> Counter {
        self.refused_connections
            .get_or_create_owned(&TransportLabel {
                transport: transport.name(),
            })
    }
}

#[derive(Debug)]
struct InFlightBytesCollector(FairBudget);

impl Collector for InFlightBytesCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        for (name, help, bytes) in [
            (
                "takt_receive_in_flight_bytes",
                "Bytes of requests currently being received or written to the journal",
                self.0.used(),
            ),
            (
                "takt_receive_in_flight_bytes_max",
                "Limit on the total bytes of requests in flight",
                self.0.limit(),
            ),
        ] {
            let gauge = ConstGauge::new(i64::try_from(bytes).unwrap_or(i64::MAX));
            let metric = encoder.encode_descriptor(name, help, None, gauge.metric_type())?;
            gauge.encode(metric)?;
        }
        Ok(())
    }
}
