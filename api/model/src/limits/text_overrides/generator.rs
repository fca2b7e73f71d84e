//! Per-tenant settings of the metrics generator, with Tempo's names and defaults.

use std::collections::BTreeMap;

use super::check::{
    self, check_attribute_names, check_boolean, check_bucket_growth_factor, check_choice,
    check_dimension_mappings, check_filter_policies, check_headers, check_histogram_buckets,
    check_intrinsic_dimensions, check_label, check_label_attributes, check_number,
    check_processor_names,
};
use super::{
    COUNT, FLAG, JSON, LIST, TEXT, TIME, TextOverrideDefinition, define_operator_override,
    define_user_override,
};

const PREFIX: &str = "metrics_generator.";
const HISTOGRAMS: &[&str] = &["classic", "native", "both"];
const SANITIZATIONS: &[&str] = &["", "dry_run", "enabled"];

/// The implemented `metrics_generator.*` overrides of a tenant, as validated canonical text.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GeneratorLimits {
    /// The values that differ from their default, by name without the `metrics_generator.` prefix.
    changed: BTreeMap<&'static str, String>,
}

impl GeneratorLimits {
    /// Whether any processor is enabled, so that the generator produces metrics for the tenant.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.changed.contains_key("processors")
    }

    /// Returns the effective value of a setting. `name` has no prefix, as in `processor.span_metrics.dimensions`.
    ///
    /// # Panics
    /// Panics if no setting has that name.
    #[must_use]
    pub fn get(&self, name: &str) -> &str {
        let changed = self.changed.get(name).map(String::as_str);
        let default = || defaults().find(|(known, _)| *known == name).map(|it| it.1);
        changed
            .or_else(default)
            .expect("the generator asks for its own overrides")
    }

    /// Returns a copy of these settings with a tenant's overrides applied. `recorded` maps the full name of each
    /// override to its value.
    pub(crate) fn with_overrides(&self, recorded: &BTreeMap<&'static str, String>) -> Self {
        let mut changed = self.changed.clone();
        for (field, (name, default)) in FIELDS.iter().zip(defaults()) {
            match recorded.get(field.name) {
                Some(value) if value == default => changed.remove(name),
                Some(value) => changed.insert(name, value.clone()),
                None => None,
            };
        }
        Self { changed }
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = (&'static str, String)> {
        let entry = |field: &TextOverrideDefinition| {
            (field.name, self.get(&field.name[PREFIX.len()..]).to_owned())
        };
        FIELDS.iter().map(entry)
    }
}

fn defaults() -> impl Iterator<Item = (&'static str, &'static str)> {
    let fields = FIELDS.iter();
    fields.map(|it| (&it.name[PREFIX.len()..], it.default.unwrap_or_default()))
}

pub(super) const FIELDS: &[TextOverrideDefinition] = &[
    define_user_override(
        "metrics_generator.processors",
        LIST,
        check_processor_names,
        "Processors that generate metrics from spans, such as `span-metrics,service-graphs`. Empty disables the generator. See docs/generator.md.",
    ).with_default(""),
    define_operator_override(
        "metrics_generator.max_active_series",
        COUNT,
        check_number,
        "Maximum number of active series per journal or partition. Further series are counted under `metric_overflow`. 0 means unlimited.",
    )
    .with_zero_as_unlimited().with_default("0"),
    define_operator_override(
        "metrics_generator.max_active_entities",
        COUNT,
        check_number,
        "Maximum number of active label sets per journal or partition. A label set counts once, even if several metrics use it. 0 means unlimited.",
    )
    .with_zero_as_unlimited().with_default("0"),
    define_operator_override(
        "metrics_generator.max_cardinality_per_label",
        COUNT,
        check_number,
        "Maximum number of distinct values per label. Further values become `__cardinality_overflow__`. 0 means unlimited.",
    )
    .with_zero_as_unlimited().with_default("0"),
    define_user_override(
        "metrics_generator.collection_interval",
        TIME,
        |text| check::check_duration_range(text, 15, 300),
        "How often series are sent, from 15s to 5m. Defaults to `metrics_generator.registry.collection_interval`.",
    ).with_default(""),
    define_user_override(
        "metrics_generator.disable_collection",
        FLAG,
        check_boolean,
        "Stops sending series by remote write. The generator keeps counting.",
    ).with_default("false"),
    define_user_override(
        "metrics_generator.generate_native_histograms",
        "classic, native or both",
        |text| check_choice(text, HISTOGRAMS),
        "Type of histogram to generate.",
    )
    .with_choices(HISTOGRAMS).with_default("classic"),
    define_user_override(
        "metrics_generator.trace_id_label_name",
        TEXT,
        check_label,
        "Name of the exemplar label that contains the trace ID.",
    ).with_default("traceID"),
    define_operator_override(
        "metrics_generator.remote_write_headers",
        JSON,
        check_headers,
        "Headers sent with remote write requests, as a JSON object of strings. Takt shows each value as `<secret>`, and keeps the current value if you write that back.",
    ).with_default("{}"),
    define_user_override(
        "metrics_generator.ingestion_time_range_slack",
        TIME,
        |text| check::check_duration_range(text, 0, 43_200),
        "Maximum difference between a span's end time and its arrival time for the span to be counted. At most 12h.",
    ).with_default("5m"),
    define_user_override(
        "metrics_generator.native_histogram_bucket_factor",
        "number above 1",
        check_bucket_growth_factor,
        "Growth factor from one native histogram bucket to the next.",
    ).with_default("1.1"),
    define_user_override(
        "metrics_generator.native_histogram_max_bucket_number",
        COUNT,
        check_number,
        "Maximum number of buckets in a native histogram. Above it, the resolution is reduced.",
    ).with_default("100"),
    define_user_override(
        "metrics_generator.span_name_sanitization",
        "empty, dry_run or enabled",
        |text| check_choice(text, SANITIZATIONS),
        "Whether variable parts, such as IDs, are removed from span names.",
    )
    .with_choices(SANITIZATIONS).with_default(""),
    define_user_override(
        "metrics_generator.processor.service_graphs.histogram_buckets",
        LIST,
        check_histogram_buckets,
        "Upper boundaries of the histogram buckets, in seconds and in increasing order.",
    ).with_default("0.1,0.2,0.4,0.8,1.6,3.2,6.4,12.8"),
    define_user_override(
        "metrics_generator.processor.service_graphs.dimensions",
        LIST,
        check_label_attributes,
        "Attributes to add as labels to service graph metrics.",
    ).with_default(""),
    define_user_override(
        "metrics_generator.processor.service_graphs.peer_attributes",
        LIST,
        check_attribute_names,
        "Attributes that identify the peer service of a call.",
    ).with_default("server.service.name,client.service.name,service.peer.name,peer.service,db.name,db.system,db.system.name"),
    define_user_override(
        "metrics_generator.processor.service_graphs.filter_policies",
        JSON,
        check_filter_policies,
        "Filter policies that select the spans for service graphs. Uses Tempo's list syntax.",
    ).with_default("[]"),
    define_user_override(
        "metrics_generator.processor.service_graphs.enable_client_server_prefix",
        FLAG,
        check_boolean,
        "Whether dimension labels are prefixed with `client_` or `server_`.",
    ).with_default("false"),
    define_user_override(
        "metrics_generator.processor.service_graphs.enable_messaging_system_latency_histogram",
        FLAG,
        check_boolean,
        "Whether to generate a latency histogram for messaging systems.",
    ).with_default("false"),
    define_user_override(
        "metrics_generator.processor.service_graphs.enable_virtual_node_label",
        FLAG,
        check_boolean,
        "Whether to label virtual nodes, which are services that send no spans.",
    ).with_default("false"),
    define_user_override(
        "metrics_generator.processor.service_graphs.span_multiplier_key",
        TEXT,
        check_optional_attribute,
        "Attribute that contains the sample rate of a span, used to scale the metrics.",
    ).with_default(""),
    define_user_override(
        "metrics_generator.processor.service_graphs.enable_tracestate_span_multiplier",
        FLAG,
        check_boolean,
        "Whether to read the sample rate from the W3C trace state to scale the metrics.",
    ).with_default("true"),
    define_user_override(
        "metrics_generator.processor.span_metrics.histogram_buckets",
        LIST,
        check_histogram_buckets,
        "Upper boundaries of the histogram buckets, in seconds and in increasing order.",
    ).with_default("0.002,0.004,0.008,0.016,0.032,0.064,0.128,0.256,0.512,1.024,2.048,4.096,8.192,16.384"),
    define_user_override(
        "metrics_generator.processor.span_metrics.dimensions",
        LIST,
        check_label_attributes,
        "Attributes to add as labels to span metrics.",
    ).with_default(""),
    define_user_override(
        "metrics_generator.processor.span_metrics.intrinsic_dimensions",
        JSON,
        check_intrinsic_dimensions,
        "Built-in labels to enable or disable, as a JSON object of booleans.",
    ).with_default("{}"),
    define_user_override(
        "metrics_generator.processor.span_metrics.filter_policies",
        JSON,
        check_filter_policies,
        "Filter policies that select the spans for span metrics. Uses Tempo's list syntax.",
    ).with_default("[]"),
    define_user_override(
        "metrics_generator.processor.span_metrics.dimension_mappings",
        JSON,
        check_dimension_mappings,
        "Labels built by renaming or joining attributes. Uses Tempo's list syntax.",
    ).with_default("[]"),
    define_user_override(
        "metrics_generator.processor.span_metrics.enable_target_info",
        FLAG,
        check_boolean,
        "Whether to send resource attributes as a separate target info series.",
    ).with_default("false"),
    define_user_override(
        "metrics_generator.processor.span_metrics.target_info_excluded_dimensions",
        LIST,
        check_attribute_names,
        "Resource attributes to exclude from the target info series.",
    ).with_default(""),
    define_user_override(
        "metrics_generator.processor.span_metrics.enable_instance_label",
        FLAG,
        check_boolean,
        "Whether series have an `instance` label.",
    ).with_default("true"),
    define_user_override(
        "metrics_generator.processor.span_metrics.span_multiplier_key",
        TEXT,
        check_optional_attribute,
        "Attribute that contains the sample rate of a span, used to scale the metrics.",
    ).with_default(""),
    define_user_override(
        "metrics_generator.processor.span_metrics.enable_tracestate_span_multiplier",
        FLAG,
        check_boolean,
        "Whether to read the sample rate from the W3C trace state to scale the metrics.",
    ).with_default("true"),
    define_user_override(
        "metrics_generator.processor.host_info.host_identifiers",
        LIST,
        check_attribute_names,
        "Attributes that identify the host. The first one present is used.",
    ).with_default("k8s.node.name,host.id"),
    define_user_override(
        "metrics_generator.processor.host_info.metric_name", TEXT, check_host_metric_name,
        "Name of the host info metric.",
    ).with_default("traces_host_info"),
];

fn check_host_metric_name(text: &str) -> Result<String, String> {
    let taken = [
        "traces_spanmetrics_",
        "traces_service_graph_",
        "traces_target_info",
    ];
    match taken.iter().find(|begin| text.starts_with(**begin)) {
        Some(begin) => Err(format!(
            "metric names that start with `{begin}` are reserved for other series"
        )),
        None => check_label(text),
    }
}

fn check_optional_attribute(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Ok(String::new());
    }
    check_attribute_names(text).and_then(|text| match text.contains(',') {
        true => Err("expected one attribute, found a list".to_owned()),
        false => Ok(text),
    })
}
