//! Prometheus metrics of the live store.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use takt_kit::PerTenantMetrics;
use takt_model::TenantId;

use crate::SegmentSize;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TenantLabel {
    tenant: String,
}

takt_kit::metrics! {
    /// Counters and gauges of the live store. Those that Tempo's dashboards use keep Tempo's names.
    #[derive(Debug, Clone, Default)]
    pub struct Metrics {
        #[metric("takt_live_spans_appended", "Spans decoded into the live store")]
        spans: Family<TenantLabel, Counter>,
        #[metric("takt_live_spans_copies", "Spans skipped as duplicates of spans received earlier")]
        copies: Family<TenantLabel, Counter>,
        #[metric("tempo_distributor_attributes_truncated", "Attributes truncated to max_attribute_bytes")]
        attributes_truncated: Family<TenantLabel, Counter>,
        #[metric("takt_live_spans_reversed", "Spans that end before they start; their duration is treated as zero")]
        reversed: Family<TenantLabel, Counter>,
        #[metric("takt_live_records_malformed", "Journal records that could not be decoded")]
        malformed: Family<TenantLabel, Counter>,
        #[metric(
            "tempo_live_store_blocks_cut",
            "Batches of in-memory spans (segments) that the live store has completed, ready to be written as blocks"
        )]
        blocks_cut: Family<TenantLabel, Counter>,
        tenants: PerTenantMetrics<TenantCounters>,
        #[metric("takt_live_spans", "Spans held in memory by the live store")]
        live_spans: Gauge,
        #[metric("tempo_live_store_live_traces", "Traces held in memory by the live store")]
        live_traces: Gauge,
        #[metric("tempo_live_store_live_trace_bytes", "Bytes of memory used by spans in the live store")]
        live_bytes: Gauge,
    }
}

/// The counters of one tenant.
#[derive(Debug, Clone)]
pub(crate) struct TenantCounters {
    pub(crate) spans: Counter,
    pub(crate) duplicates: Counter,
    pub(crate) attributes_truncated: Counter,
    pub(crate) reversed: Counter,
    pub(crate) malformed: Counter,
    pub(crate) blocks_cut: Counter,
}

impl Metrics {
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        metrics.register_fields(registry);
        metrics
    }

    pub(crate) fn for_tenant(&self, tenant: &TenantId) -> TenantCounters {
        self.tenants.get_or_create_for_tenant(tenant, |name| {
            let tenant = TenantLabel {
                tenant: name.to_owned(),
            };
            TenantCounters {
                spans: self.spans.get_or_create_owned(&tenant),
                duplicates: self.copies.get_or_create_owned(&tenant),
                attributes_truncated: self.attributes_truncated.get_or_create_owned(&tenant),
                reversed: self.reversed.get_or_create_owned(&tenant),
                malformed: self.malformed.get_or_create_owned(&tenant),
                blocks_cut: self.blocks_cut.get_or_create_owned(&tenant),
            }
        })
    }

    /// Adds the difference between `now` and `before` to the size gauges. Several live stores may share the gauges, so
    /// one store must not overwrite their values.
    pub(crate) fn record_size_change(&self, before: &SegmentSize, now: &SegmentSize) {
        let change =
            |before: usize, now: usize| now.cast_signed() as i64 - before.cast_signed() as i64;
        self.live_spans.inc_by(change(before.spans, now.spans));
        self.live_traces.inc_by(change(before.traces, now.traces));
        self.live_bytes
            .inc_by(change(before.memory_bytes, now.memory_bytes));
    }
}
