//! What the metrics generator is told for each tenant, with Tempo's names and defaults.

use std::collections::BTreeMap;

use super::check::{
    self, attributes, boolean, buckets, choice, filters, headers, label, mappings, names, number,
    processors, ratio, toggles,
};
use super::{COUNT, FLAG, JSON, LIST, Recorded, TEXT, TIME, of, theirs};

const PREFIX: &str = "metrics_generator.";
const HISTOGRAMS: &[&str] = &["classic", "native", "both"];
const SANITIZATIONS: &[&str] = &["", "dry_run", "enabled"];

/// The overrides under `metrics_generator` that are acted on. Each is legal, and in its canonical text.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GeneratorLimits {
    /// What is not the default, by its name without the prefix.
    changed: BTreeMap<&'static str, String>,
}

impl GeneratorLimits {
    /// Whether any metrics are made.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.changed.contains_key("processors")
    }

    /// One of them, such as `processor.span_metrics.dimensions`.
    ///
    /// # Panics
    /// When none has that name.
    #[must_use]
    pub fn get(&self, name: &str) -> &str {
        let changed = self.changed.get(name).map(String::as_str);
        let default = || defaults().find(|(known, _)| *known == name).map(|it| it.1);
        changed
            .or_else(default)
            .expect("the generator asks for its own overrides")
    }

    /// These, but for what `recorded` names.
    pub(crate) fn under(&self, recorded: &BTreeMap<&'static str, String>) -> Self {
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
        let entry =
            |field: &Recorded| (field.name, self.get(&field.name[PREFIX.len()..]).to_owned());
        FIELDS.iter().map(entry)
    }
}

fn defaults() -> impl Iterator<Item = (&'static str, &'static str)> {
    let fields = FIELDS.iter();
    fields.map(|it| (&it.name[PREFIX.len()..], it.default.unwrap_or_default()))
}

pub(super) const FIELDS: &[Recorded] = &[
    theirs(
        "metrics_generator.processors",
        LIST,
        processors,
        "Which metrics are made from spans, such as `span-metrics,service-graphs`; empty makes none. See docs/generator.md.",
    ).acted_on(""),
    of(
        "metrics_generator.max_active_series",
        COUNT,
        number,
        "Most series at once for each journal or partition; more are counted under `metric_overflow`. 0 is no bound.",
    )
    .zero_is_unbounded().acted_on("0"),
    of(
        "metrics_generator.max_active_entities",
        COUNT,
        number,
        "The same for sets of labels, however many metrics have them.",
    )
    .zero_is_unbounded().acted_on("0"),
    of(
        "metrics_generator.max_cardinality_per_label",
        COUNT,
        number,
        "Most values of a label; more become `__cardinality_overflow__`. 0 is no bound.",
    )
    .zero_is_unbounded().acted_on("0"),
    theirs(
        "metrics_generator.collection_interval",
        TIME,
        |text| check::between(text, 15, 300),
        "How often series are sent: 15s to 5m. Unless it is set, as `metrics_generator.registry.collection_interval` says.",
    ).acted_on(""),
    theirs(
        "metrics_generator.disable_collection",
        FLAG,
        boolean,
        "Whether nothing is sent by remote write; counting goes on.",
    ).acted_on("false"),
    theirs(
        "metrics_generator.generate_native_histograms",
        "classic, native or both",
        |text| choice(text, HISTOGRAMS),
        "Which kind of histogram is made.",
    )
    .choices(HISTOGRAMS).acted_on("classic"),
    theirs(
        "metrics_generator.trace_id_label_name",
        TEXT,
        label,
        "The label of exemplars that names the trace.",
    ).acted_on("traceID"),
    of(
        "metrics_generator.remote_write_headers",
        JSON,
        headers,
        "Headers sent with series, as an object of texts. No place for a secret: who may read overrides or the audit log sees them.",
    ).acted_on("{}"),
    theirs(
        "metrics_generator.ingestion_time_range_slack",
        TIME,
        |text| check::between(text, 0, 43_200),
        "How far from its arrival a span may end and still count: at most 12h.",
    ).acted_on("30s"),
    theirs(
        "metrics_generator.native_histogram_bucket_factor",
        "number above 1",
        ratio,
        "How much wider a bucket is than the one below.",
    ).acted_on("1.1"),
    theirs(
        "metrics_generator.native_histogram_max_bucket_number",
        COUNT,
        number,
        "Most buckets of a native histogram; then they become wider.",
    ).acted_on("100"),
    theirs(
        "metrics_generator.span_name_sanitization",
        "empty, dry_run or enabled",
        |text| choice(text, SANITIZATIONS),
        "Whether parts that vary are taken out of span names.",
    )
    .choices(SANITIZATIONS).acted_on(""),
    theirs(
        "metrics_generator.processor.service_graphs.histogram_buckets",
        LIST,
        buckets,
        "Upper bounds in seconds, rising.",
    ).acted_on("0.1,0.2,0.4,0.8,1.6,3.2,6.4,12.8"),
    theirs(
        "metrics_generator.processor.service_graphs.dimensions",
        LIST,
        attributes,
        "Attributes that become labels.",
    ).acted_on(""),
    theirs(
        "metrics_generator.processor.service_graphs.peer_attributes",
        LIST,
        names,
        "Attributes that name the other side.",
    ).acted_on("peer.service,db.name,db.system,db.system.name"),
    theirs(
        "metrics_generator.processor.service_graphs.filter_policies",
        JSON,
        filters,
        "Which spans count, as Tempo's list of policies.",
    ).acted_on("[]"),
    theirs(
        "metrics_generator.processor.service_graphs.enable_client_server_prefix",
        FLAG,
        boolean,
        "Whether dimensions say which side they are from.",
    ).acted_on("false"),
    theirs(
        "metrics_generator.processor.service_graphs.enable_messaging_system_latency_histogram",
        FLAG,
        boolean,
        "Whether time in queues is measured.",
    ).acted_on("false"),
    theirs(
        "metrics_generator.processor.service_graphs.enable_virtual_node_label",
        FLAG,
        boolean,
        "Whether nodes without spans are marked.",
    ).acted_on("false"),
    theirs(
        "metrics_generator.processor.service_graphs.span_multiplier_key",
        TEXT,
        label_or_attribute,
        "The attribute with the share of spans that were kept.",
    ).acted_on(""),
    theirs(
        "metrics_generator.processor.service_graphs.enable_tracestate_span_multiplier",
        FLAG,
        boolean,
        "Whether the share that was kept is read from the trace state.",
    ).acted_on("false"),
    theirs(
        "metrics_generator.processor.span_metrics.histogram_buckets",
        LIST,
        buckets,
        "Upper bounds in seconds, rising.",
    ).acted_on("0.002,0.004,0.008,0.016,0.032,0.064,0.128,0.256,0.512,1.024,2.048,4.096,8.192,16.384"),
    theirs(
        "metrics_generator.processor.span_metrics.dimensions",
        LIST,
        attributes,
        "Attributes that become labels.",
    ).acted_on(""),
    theirs(
        "metrics_generator.processor.span_metrics.intrinsic_dimensions",
        JSON,
        toggles,
        "Which built-in labels are on, as an object of true and false.",
    ).acted_on("{}"),
    theirs(
        "metrics_generator.processor.span_metrics.filter_policies",
        JSON,
        filters,
        "Which spans count, as Tempo's list of policies.",
    ).acted_on("[]"),
    theirs(
        "metrics_generator.processor.span_metrics.dimension_mappings",
        JSON,
        mappings,
        "Labels put together from attributes, as Tempo's list.",
    ).acted_on("[]"),
    theirs(
        "metrics_generator.processor.span_metrics.enable_target_info",
        FLAG,
        boolean,
        "Whether resource attributes are sent as a series of their own.",
    ).acted_on("false"),
    theirs(
        "metrics_generator.processor.span_metrics.target_info_excluded_dimensions",
        LIST,
        names,
        "Resource attributes left out of it.",
    ).acted_on(""),
    theirs(
        "metrics_generator.processor.span_metrics.enable_instance_label",
        FLAG,
        boolean,
        "Whether series name the instance.",
    ).acted_on("true"),
    theirs(
        "metrics_generator.processor.span_metrics.span_multiplier_key",
        TEXT,
        label_or_attribute,
        "The attribute with the share of spans that were kept.",
    ).acted_on(""),
    theirs(
        "metrics_generator.processor.span_metrics.enable_tracestate_span_multiplier",
        FLAG,
        boolean,
        "Whether the share that was kept is read from the trace state.",
    ).acted_on("false"),
    theirs(
        "metrics_generator.processor.host_info.host_identifiers",
        LIST,
        names,
        "Attributes that name the host, the first that is there wins.",
    ).acted_on("k8s.node.name,host.id"),
    theirs(
        "metrics_generator.processor.host_info.metric_name", TEXT, host_metric,
        "What the series of hosts is called.",
    ).acted_on("traces_host_info"),
];

fn host_metric(text: &str) -> Result<String, String> {
    let taken = [
        "traces_spanmetrics_",
        "traces_service_graph_",
        "traces_target_info",
    ];
    match taken.iter().find(|begin| text.starts_with(**begin)) {
        Some(begin) => Err(format!(
            "names that begin with `{begin}` are of other series"
        )),
        None => label(text),
    }
}

fn label_or_attribute(text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Ok(String::new());
    }
    names(text).and_then(|text| match text.contains(',') {
        true => Err("one attribute is wanted".to_owned()),
        false => Ok(text),
    })
}
