//! The processors that look at one span or resource at a time: `span-metrics` and `host-info`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use takt_lifecycle::ValueSubject;
use takt_model::{DimensionMapping, TraceId};
use takt_trace::walk::{self, pad_id};

use super::attributes::{
    AttributeKeyIndex, AttributeKeys, AttributeValues, SpanWithAttributes, ValueType,
    seconds_between,
};
use super::filter::Filter;
use super::names::SpanNameSanitizer;
use super::plan::{GeneratorOverrideReader, SpanWeightCalculator};
use crate::histogram::Observation;
use crate::labels;
use crate::series::{Metric, SeriesTable};

const INTRINSICS: [&str; 5] = [
    "service",
    "span_name",
    "span_kind",
    "status_code",
    "status_message",
];
/// The resource attributes from which the labels `job` and `instance` are built.
const IDENTITY: [&str; 3] = ["service.namespace", "service.name", "service.instance.id"];

#[derive(Debug)]
pub(super) struct SpanMetricsProcessor {
    /// The metrics that each span updates.
    metrics: Vec<Metric>,
    /// Sorted by label name.
    labels: Vec<(String, SpanLabelSource)>,
    pub(super) filter: Filter,
    multiplier: SpanWeightCalculator,
    target: Option<TargetInfo>,
    clustering: Option<SpanNameSanitizerSettings>,
}

/// The settings for replacing the variable parts of span names.
#[derive(Debug, Clone, Copy)]
struct SpanNameSanitizerSettings {
    service: AttributeKeyIndex,
    /// If true, names stay unchanged, and a metric counts the spans whose name would change.
    is_dry_run: bool,
}

/// Where the value of a label comes from.
#[derive(Debug, Clone)]
enum SpanLabelSource {
    Name,
    Kind,
    Status,
    Message,
    Resource(AttributeKeyIndex),
    Attribute(AttributeKeyIndex),
    /// `namespace/service`, or only the service if there is no namespace.
    Job(AttributeKeyIndex, AttributeKeyIndex),
    /// The non-empty values of the attributes, joined by the separator.
    Joined(Vec<AttributeKeyIndex>, String),
}

#[derive(Debug)]
struct TargetInfo {
    identity: Vec<(&'static str, SpanLabelSource)>,
    excluded: Vec<String>,
    reserved: Vec<String>,
}

#[derive(Debug)]
pub(super) struct HostInfoProcessor(Vec<(AttributeKeyIndex, String)>);

impl SpanMetricsProcessor {
    pub(super) fn new(
        mut metrics: Vec<Metric>,
        own: GeneratorOverrideReader<'_>,
        all: GeneratorOverrideReader<'_>,
        keys: &mut AttributeKeys,
    ) -> Result<Self, String> {
        let [namespace, service, instance] = IDENTITY.map(|name| keys.intern(name));
        let clustering = match all.text("span_name_sanitization") {
            "" => None,
            mode => Some(SpanNameSanitizerSettings {
                service,
                is_dry_run: mode == "dry_run",
            }),
        };
        let toggles: BTreeMap<String, bool> = own.json("intrinsic_dimensions")?;
        let sources = [
            SpanLabelSource::Resource(service),
            SpanLabelSource::Name,
            SpanLabelSource::Kind,
            SpanLabelSource::Status,
            SpanLabelSource::Message,
        ];
        let intrinsics = INTRINSICS.map(str::to_owned).into_iter().zip(sources);
        let mut labels: BTreeMap<String, SpanLabelSource> = intrinsics
            .filter(|(name, _)| {
                toggles
                    .get(name)
                    .copied()
                    .unwrap_or(name != "status_message")
            })
            .collect();
        let mut taken = own.reserved_labels(&INTRINSICS);
        let target = metrics.pop_if(|last| *last == Metric::TargetInfo).map(|_| {
            let mut identity = vec![("job", SpanLabelSource::Job(namespace, service))];
            identity.extend(
                own.flag("enable_instance_label")
                    .then_some(("instance", SpanLabelSource::Resource(instance))),
            );
            labels.extend(
                identity
                    .iter()
                    .map(|(name, source)| ((*name).to_owned(), source.clone())),
            );
            taken.extend(["job", "instance"].map(str::to_owned));
            let excluded = own.list("target_info_excluded_dimensions").chain(IDENTITY);
            TargetInfo {
                identity,
                excluded: excluded.map(str::to_owned).collect(),
                reserved: taken.clone(),
            }
        });
        let label =
            |name: &str| labels::sanitize_name(name, |it| taken.iter().any(|taken| taken == it));
        for name in own.list("dimensions") {
            labels.insert(label(name), SpanLabelSource::Attribute(keys.intern(name)));
        }
        for mapping in own.json::<Vec<DimensionMapping>>("dimension_mappings")? {
            let sources = keys.intern_all(mapping.source_labels.iter().map(String::as_str));
            let join = labels::sanitize_value(mapping.join.as_bytes()).into_owned();
            labels.insert(label(&mapping.name), SpanLabelSource::Joined(sources, join));
        }
        Ok(Self {
            metrics,
            labels: labels.into_iter().collect(),
            filter: own.compile_span_filter(keys)?,
            multiplier: own.span_weight_calculator(keys),
            target,
            clustering,
        })
    }

    /// Returns the parts of a span from which a label comes, or `None` if there is no such label.
    pub(super) fn subjects_of<'k>(
        &self,
        label: &str,
        keys: &'k AttributeKeys,
    ) -> Option<Vec<ValueSubject<'k>>> {
        let (_, source) = self.labels.iter().find(|(name, _)| name == label)?;
        Some(match source {
            SpanLabelSource::Name => vec![ValueSubject::Field("span:name")],
            SpanLabelSource::Message => vec![ValueSubject::Field("span:statusMessage")],
            SpanLabelSource::Kind | SpanLabelSource::Status => Vec::new(),
            SpanLabelSource::Resource(key) | SpanLabelSource::Attribute(key) => {
                vec![keys.subject(*key)]
            }
            SpanLabelSource::Job(namespace, service) => {
                vec![keys.subject(*namespace), keys.subject(*service)]
            }
            SpanLabelSource::Joined(parts, _) => parts.iter().map(|it| keys.subject(*it)).collect(),
        })
    }

    /// Counts a span, and returns false if the filter rejected it. Overwrites the buffer `scratch`.
    pub(super) fn process_span(
        &self,
        span: &SpanWithAttributes<'_, '_>,
        names: &mut SpanNameSanitizer,
        table: &mut SeriesTable,
        scratch: &mut String,
    ) -> bool {
        if !self.filter.accepts(span) {
            table.counters.filtered_spans.inc();
            return false;
        }
        let name = self.sanitized_name(span, names, table);
        let span = &SpanWithAttributes {
            name: &name,
            ..*span
        };
        scratch.clear();
        for (name, source) in &self.labels {
            if scratch.len() <= labels::MAX_BYTES {
                labels::push(scratch, name, &source.value(span));
            }
        }
        let weight = self.multiplier.weight(span);
        let mut updates = [(Metric::Calls, weight); 3];
        for (update, metric) in updates.iter_mut().zip(&self.metrics) {
            *update = match metric {
                Metric::Latency => (*metric, seconds_between(span.head.start, span.head.end)),
                Metric::Size => (*metric, span.bytes as f64),
                _ => (*metric, weight),
            };
        }
        let of = Observation {
            trace: TraceId(pad_id(span.head.trace_id)),
            weight,
            at: span.at,
        };
        table.record(scratch, &updates[..self.metrics.len()], of);
        true
    }

    #[inline]
    fn sanitized_name<'s>(
        &self,
        span: &SpanWithAttributes<'s, '_>,
        names: &mut SpanNameSanitizer,
        table: &SeriesTable,
    ) -> Cow<'s, str> {
        let Some(SpanNameSanitizerSettings {
            service,
            is_dry_run,
        }) = self.clustering
        else {
            return span.name.into();
        };
        let name = names.sanitize(span.resource.text(service), span.name);
        table.counters.sanitized.inc_by((name != span.name).into());
        if is_dry_run {
            span.name.into()
        } else {
            truncate_value(name)
        }
    }

    /// Records `traces_target_info` for the resource of `batch`, if that metric is enabled. `span` is a counted span of
    /// the batch.
    pub(super) fn record_target_info(
        &self,
        batch: &[u8],
        span: &SpanWithAttributes<'_, '_>,
        table: &mut SeriesTable,
        scratch: &mut String,
    ) {
        let Some(TargetInfo {
            identity,
            excluded,
            reserved,
        }) = &self.target
        else {
            return;
        };
        let identity = identity
            .iter()
            .map(|(name, source)| ((*name).to_owned(), source.value(span)));
        let mut all: BTreeMap<String, Cow<'_, str>> =
            identity.filter(|(_, value)| !value.is_empty()).collect();
        let (identities, mut bytes) = (all.len(), 0);
        for (key, encoded) in walk::resource_attributes(batch) {
            let key = labels::sanitize_value(key);
            if key.starts_with(|first: char| !first.is_ascii_digit())
                && !excluded.iter().any(|it| *it == key)
                && let Some(value) = span
                    .resource
                    .decode_value(encoded)
                    .filter(|it| !it.text.is_empty())
                && bytes <= labels::MAX_BYTES
            {
                let name = labels::sanitize_name(&key, |it| {
                    reserved.iter().any(|reserved| reserved == it)
                });
                bytes += name.len() + value.text.len();
                all.entry(name).or_insert(value.text);
            }
        }
        if identities > 0 && all.len() > identities {
            scratch.clear();
            all.iter()
                .for_each(|(name, value)| labels::push(scratch, name, value));
            table.record(
                scratch,
                &[(Metric::TargetInfo, 1.0)],
                gauge_observation(span.at),
            );
        }
    }
}

impl SpanLabelSource {
    #[inline]
    fn value<'s>(&self, span: &SpanWithAttributes<'s, '_>) -> Cow<'s, str> {
        match self {
            Self::Name => span.name.into(),
            Self::Kind => span.kind().into(),
            Self::Status => span.status().into(),
            Self::Message => labels::sanitize_value(span.head.message),
            Self::Resource(key) => span.resource.text(*key).into(),
            Self::Attribute(key) => span.attribute_text(*key).into(),
            Self::Job(namespace, service) => {
                match [namespace, service].map(|it| span.resource.text(*it)) {
                    ["", service] | [_, service @ ""] => service.into(),
                    both => truncate_value(both.join("/").into()),
                }
            }
            Self::Joined(keys, join) => {
                let mut joined = String::new();
                for text in keys.iter().map(|key| span.attribute_text(*key)) {
                    if !text.is_empty() && joined.len() < labels::MAX_VALUE_BYTES {
                        joined.extend([if joined.is_empty() { "" } else { join }, text]);
                    }
                }
                truncate_value(joined.into())
            }
        }
    }
}

impl HostInfoProcessor {
    pub(super) fn new(own: GeneratorOverrideReader<'_>, keys: &mut AttributeKeys) -> Self {
        let names = own.list("host_identifiers");
        Self(
            names
                .map(|name| (keys.intern(name), name.to_owned()))
                .collect(),
        )
    }

    pub(super) fn record_host_info(
        &self,
        resource: &AttributeValues<'_>,
        at: u64,
        table: &mut SeriesTable,
        scratch: &mut String,
    ) {
        let found = self.0.iter().find_map(|(key, source)| {
            let id = resource
                .get(*key)
                .filter(|it| it.kind == ValueType::String && !it.text.is_empty());
            Some((&id?.text, source))
        });
        if let Some((id, source)) = found {
            scratch.clear();
            labels::push(scratch, "grafana_host_id", id);
            labels::push(scratch, "host_source", source);
            table.record(scratch, &[(Metric::HostInfo, 1.0)], gauge_observation(at));
        }
    }
}

fn truncate_value(mut text: Cow<'_, str>) -> Cow<'_, str> {
    labels::truncate(&mut text, labels::MAX_VALUE_BYTES);
    text
}

/// Returns the [`Observation`] for updating a gauge at the time `at`. A gauge ignores its trace ID and weight.
fn gauge_observation(at: u64) -> Observation {
    Observation {
        trace: TraceId::default(),
        weight: 1.0,
        at,
    }
}
