//! Compiles a tenant's overrides into a plan for processing its spans.

use std::str::FromStr;
use std::time::Duration;

use serde::de::DeserializeOwned;
use takt_model::{FilterPolicy, GeneratorLimits, parse_duration};
use takt_policy::trace_state;

use super::attributes::{AttributeKeyIndex, AttributeKeys, SpanWithAttributes, ValueType};
use super::filter::Filter;
use super::graph::ServiceGraphProcessor;
use super::spans::{HostInfoProcessor, SpanMetricsProcessor};
use crate::Settings;
use crate::histogram::BucketLayout;
use crate::labels;
use crate::series::{CardinalityLimits, Metric, SeriesLayout};

/// Upper limit for the buckets of a native histogram. It also applies if the tenant sets no limit.
const MAX_NATIVE_BUCKETS: u64 = 1024;
/// Maximum number of original spans that one sampled span may count as. The limit keeps `f64` counters far below 2^53,
/// where adding 1 has no effect.
const MAX_WEIGHT: f64 = (1u64 << 24) as f64;

#[derive(Debug)]
pub(super) struct CompiledGeneratorOverrides {
    pub(super) limits: GeneratorLimits,
    pub(super) keys: AttributeKeys,
    pub(super) spans: Option<SpanMetricsProcessor>,
    pub(super) graph: Option<ServiceGraphProcessor>,
    pub(super) hosts: Option<HostInfoProcessor>,
    /// The enabled metrics of all processors.
    pub(super) metrics: Vec<Metric>,
    pub(super) layout: SeriesLayout,
    pub(super) cardinality: CardinalityLimits,
    pub(super) slack: Duration,
    pub(super) interval: Duration,
    pub(super) is_sent: bool,
}

/// Reads one section of a tenant's metrics generator overrides: the keys that start with `prefix`.
#[derive(Debug, Clone, Copy)]
pub(super) struct GeneratorOverrideReader<'a> {
    limits: &'a GeneratorLimits,
    prefix: &'static str,
    /// The labels that every series has.
    common: &'a str,
}

/// Computes the weight of a span. If the sender samples its spans, each received span represents several original
/// spans, and the weight is their number.
#[derive(Debug)]
pub(super) struct SpanWeightCalculator {
    by_trace_state: bool,
    /// The attribute that contains the sampling probability.
    key: Option<AttributeKeyIndex>,
}

impl CompiledGeneratorOverrides {
    /// Compiles a tenant's overrides.
    ///
    /// # Errors
    /// Fails if an override cannot be parsed, although it passed validation.
    pub(super) fn new(
        limits: &GeneratorLimits,
        settings: &Settings,
        common: &str,
    ) -> Result<Self, String> {
        let section = |prefix| GeneratorOverrideReader {
            limits,
            prefix,
            common,
        };
        let (all, mut keys) = (section(""), AttributeKeys::default());
        let (spans, graph) = (
            section("processor.span_metrics."),
            section("processor.service_graphs."),
        );
        let hosts = section("processor.host_info.");
        let [of_spans, of_graph, of_hosts] = enabled_metrics(all, spans, graph);
        let trace_label = Some(all.text("trace_id_label_name")).filter(|it| !it.is_empty());
        let or_default = |name, default| {
            all.duration(name)
                .filter(|it| !it.is_zero())
                .unwrap_or(default)
        };
        Ok(Self {
            limits: limits.clone(),
            metrics: [&of_spans[..], &of_graph, &of_hosts].concat(),
            spans: (!of_spans.is_empty())
                .then(|| SpanMetricsProcessor::new(of_spans, spans, all, &mut keys))
                .transpose()?,
            graph: (!of_graph.is_empty())
                .then(|| ServiceGraphProcessor::new(of_graph, graph, settings.edge_wait, &mut keys))
                .transpose()?,
            hosts: (!of_hosts.is_empty()).then(|| HostInfoProcessor::new(hosts, &mut keys)),
            keys,
            layout: SeriesLayout {
                span_buckets: parse_bucket_layout(all, spans)?,
                edge_buckets: parse_bucket_layout(all, graph)?,
                host_metric: hosts.text("metric_name").to_owned(),
                trace_label: trace_label.unwrap_or("traceID").to_owned(),
            },
            cardinality: CardinalityLimits {
                series: all.number("max_active_series")?,
                entities: all.number("max_active_entities")?,
                values_per_label: all.number("max_cardinality_per_label")?,
            },
            slack: or_default("ingestion_time_range_slack", Duration::from_mins(5)),
            interval: or_default("collection_interval", settings.collection_interval),
            is_sent: !all.flag("disable_collection"),
        })
    }

    pub(super) fn filters(&self) -> impl Iterator<Item = &Filter> {
        let of_spans = self.spans.iter().map(|it| &it.filter);
        of_spans.chain(self.graph.iter().map(|it| &it.filter))
    }
}

/// Returns the enabled metrics of the span metrics, service graph and host info processors, in this order.
fn enabled_metrics(
    all: GeneratorOverrideReader<'_>,
    spans: GeneratorOverrideReader<'_>,
    graph: GeneratorOverrideReader<'_>,
) -> [Vec<Metric>; 3] {
    use Metric::{
        Calls, ClientSeconds, ConnectionInfo, FailedRequests, HostInfo, Latency, MessagingSeconds,
        Requests, ServerSeconds, Size, TargetInfo,
    };
    let mut made: [Vec<Metric>; 3] = Default::default();
    for processor in all.list("processors") {
        let (of, metrics): (usize, &[Metric]) = match processor {
            "span-metrics" => (0, &[Calls, Latency, Size]),
            "span-metrics-count" => (0, &[Calls]),
            "span-metrics-latency" => (0, &[Latency]),
            "span-metrics-size" => (0, &[Size]),
            "service-graphs" => (1, &[Requests, FailedRequests, ServerSeconds, ClientSeconds]),
            "service-graphs-request" => (1, &[Requests, FailedRequests]),
            "service-graphs-latency" => (1, &[ServerSeconds, ClientSeconds]),
            "service-graphs-connection-info" => (1, &[ConnectionInfo]),
            _ => (2, &[HostInfo]),
        };
        made[of].extend(metrics);
    }
    if !made[0].is_empty() && spans.flag("enable_target_info") {
        made[0].push(TargetInfo);
    }
    if made[1].contains(&ServerSeconds) && graph.flag("enable_messaging_system_latency_histogram") {
        made[1].push(MessagingSeconds);
    }
    made.map(|mut metrics| {
        metrics.sort_unstable();
        metrics.dedup();
        metrics
    })
}

fn parse_bucket_layout(
    all: GeneratorOverrideReader<'_>,
    processor: GeneratorOverrideReader<'_>,
) -> Result<BucketLayout, String> {
    let (mode, bounds) = (
        all.text("generate_native_histograms"),
        processor.list("histogram_buckets"),
    );
    let bounds: Result<_, _> = bounds.map(f64::from_str).collect();
    let mut shape = BucketLayout {
        bounds: bounds.map_err(|error| format!("`histogram_buckets`: {error}"))?,
        is_classic: mode != "native",
        ..BucketLayout::default()
    };
    if mode != "classic" {
        shape.schema = Some(BucketLayout::native_schema_for_factor(
            all.number("native_histogram_bucket_factor")?,
        ));
        shape.max_native_buckets = match all.number("native_histogram_max_bucket_number")? {
            0 => MAX_NATIVE_BUCKETS,
            max => MAX_NATIVE_BUCKETS.min(max),
        };
    }
    Ok(shape)
}

impl<'a> GeneratorOverrideReader<'a> {
    pub(super) fn text(self, name: &str) -> &'a str {
        self.limits.get(&format!("{}{name}", self.prefix))
    }

    pub(super) fn flag(self, name: &str) -> bool {
        self.text(name) == "true"
    }

    pub(super) fn list(self, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        self.text(name).split(',').filter(|item| !item.is_empty())
    }

    pub(super) fn json<T: DeserializeOwned>(self, name: &str) -> Result<T, String> {
        serde_json::from_str(self.text(name)).map_err(|error| format!("`{name}`: {error}"))
    }

    fn number<T: FromStr>(self, name: &str) -> Result<T, String> {
        self.text(name)
            .parse()
            .map_err(|_| format!("`{name}` is not a number"))
    }

    fn duration(self, name: &str) -> Option<Duration> {
        parse_duration(self.text(name)).ok()
    }

    /// Returns the label names that labels derived from attributes must avoid: the labels that every series has, and
    /// the calling processor's built-in labels, given in `own`.
    pub(super) fn reserved_labels(self, own: &[&str]) -> Vec<String> {
        let common = labels::pairs(self.common).map(|(name, _)| name);
        common
            .chain(own.iter().copied())
            .map(str::to_owned)
            .collect()
    }

    pub(super) fn compile_span_filter(self, keys: &mut AttributeKeys) -> Result<Filter, String> {
        Filter::new(&self.json::<Vec<FilterPolicy>>("filter_policies")?, keys)
    }

    pub(super) fn span_weight_calculator(self, keys: &mut AttributeKeys) -> SpanWeightCalculator {
        SpanWeightCalculator {
            by_trace_state: self.flag("enable_tracestate_span_multiplier"),
            key: self
                .list("span_multiplier_key")
                .next()
                .map(|name| keys.intern(name)),
        }
    }
}

impl SpanWeightCalculator {
    #[inline]
    pub(super) fn weight(&self, span: &SpanWithAttributes<'_, '_>) -> f64 {
        if self.by_trace_state
            && let Ok(state) = str::from_utf8(span.head.trace_state)
            && trace_state::threshold(state).is_some()
        {
            return trace_state::span_weight(state).min(MAX_WEIGHT);
        }
        let value = self
            .key
            .and_then(|key| span.own.get(key).or_else(|| span.resource.get(key)));
        let probability = value
            .filter(|it| it.kind == ValueType::Float)
            .and_then(|it| it.text.parse().ok());
        let weight = probability
            .map(f64::recip)
            .filter(|it| *it > 0.0 && it.is_finite());
        weight.map_or(1.0, |it| it.min(MAX_WEIGHT))
    }
}
