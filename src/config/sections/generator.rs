//! `metrics_generator`: resources and destinations for the metrics generated from spans. Each tenant's overrides select
//! which metrics are generated.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use takt_generator::remote_write::{Endpoint, Version};
use takt_generator::{Settings, TENANT_LABEL, is_usable_label_name};
use takt_model::ByteSize;

use super::{MultitenancyConfig, ServerConfig, ruler};
use crate::config::fields::SectionReader;

/// Label names that generated series already use, and that configured labels therefore cannot have.
const RESERVED_LABELS: [&str; 13] = [
    "service",
    "span_name",
    "span_kind",
    "status_code",
    "status_message",
    "job",
    "instance",
    "client",
    "server",
    "connection_type",
    "virtual_node",
    "grafana_host_id",
    "host_source",
];
const MIN_INTERVAL: Duration = Duration::from_millis(250);
const MIN_QUEUE_BYTES: ByteSize = ByteSize(1 << 20);

#[derive(Debug, Clone)]
pub(crate) struct GeneratorConfig {
    pub(crate) settings: Settings,
    /// Value of the `__metrics_gen_instance` label in a standalone process.
    pub(crate) instance: String,
    pub(crate) consumer_group: String,
    pub(crate) queue_bytes: ByteSize,
    /// Remote write endpoints, each with the path of its CA file, which has not been read yet.
    pub(crate) endpoints: Vec<(Endpoint, Option<PathBuf>)>,
}

pub(super) fn read_section(
    fields: &mut SectionReader<'_>,
    server: &ServerConfig,
    multitenancy: &MultitenancyConfig,
    kafka: Option<&takt_kafka::Settings>,
) -> GeneratorConfig {
    let doc = "Span metrics and service graphs, for tenants with the `metrics_generator.processors` override. See docs/generator.md.";
    fields.section("metrics_generator", doc, |fields| {
        let max_memory: ByteSize = fields.value_or("max_memory", server.memory_divided_by(16), "a 16th of `server.max_memory`", "Memory for all series and for service graph spans that wait for their client or server counterpart. One tenant can use about half of the memory that other tenants do not use. Above that limit, the tenant's new series are combined into overflow series with the label `metric_overflow`.");
        let host = fields.context().host.clone().unwrap_or_else(|| "takt".to_owned());
        let instance = fields.value_or("instance_id", host, "the host name", "Value of the `__metrics_gen_instance` label on a single process. In a cluster, the label names the journal or partition instead.");
        let consumer_group: String = fields.value("consumer_group", "takt-metrics-generator", "Kafka consumer group in which the generator commits its offsets.");
        if kafka.is_some_and(|kafka| kafka.consumer_group == consumer_group) {
            fields.reject_field("consumer_group", "must differ from `ingest.kafka.consumer_group`, which the block builders use");
        }
        let mut settings = fields.section("registry", "Settings that apply to all generated series.", |fields| read_series_registry_settings(fields, multitenancy));
        settings.max_bytes = max_memory.as_usize();
        settings.edge_wait = fields.section("processor", "", |fields| {
            fields.section("service_graphs", "", |fields| fields.value("wait", settings.edge_wait, "How long the service graph waits for the server span that matches a client span, or the reverse."))
        });
        let (queue_bytes, endpoints) = fields.section("storage", "Remote write destinations for samples. The series can be scraped even if there is no destination.", |fields| {
            let bytes: ByteSize = fields.value("max_bytes", "4GiB", "Disk space under `journal.dir` for samples queued while a destination is unavailable. When it is full, the oldest samples are dropped.");
            if bytes < MIN_QUEUE_BYTES {
                fields.reject_field("max_bytes", format!("expected at least `{MIN_QUEUE_BYTES}`"));
            }
            let doc = "A Prometheus remote write destination, under a name of your choice. The tenant is sent in `X-Scope-OrgID`.";
            (bytes, fields.named_sections("remote_write", doc, read_remote_write))
        });
        let endpoints = endpoints.into_values().flatten().collect();
        GeneratorConfig { settings, instance, consumer_group, queue_bytes, endpoints }
    })
}

fn read_series_registry_settings(
    fields: &mut SectionReader<'_>,
    multitenancy: &MultitenancyConfig,
) -> Settings {
    let defaults = Settings::default();
    let settings = Settings {
        collection_interval: fields.value("collection_interval", defaults.collection_interval, "How often the metrics generator produces samples and saves its progress."),
        stale_duration: fields.value("stale_duration", defaults.stale_duration, "How long a series can go without a matching span before it is removed."),
        external_labels: read_external_labels(fields),
        tenant_label: fields.optional_value("inject_tenant_id_as", "`takt_tenant` with multi-tenancy, otherwise none", "Name of the label that has the tenant ID in every generated series. With multi-tenancy, the series of recording rules also get this label.")
            .or_else(|| multitenancy.enabled.then(|| TENANT_LABEL.to_owned())),
        ..defaults
    };
    if settings.collection_interval < MIN_INTERVAL {
        fields.reject_field("collection_interval", "expected at least `250ms`");
    }
    if settings.stale_duration < settings.collection_interval * 2 {
        fields.reject_field(
            "stale_duration",
            "expected at least twice `collection_interval`",
        );
    }
    let external = settings
        .external_labels
        .keys()
        .map(|it| ("external_labels", it, false));
    let of_tenant = settings.tenant_label.iter().map(|it| {
        (
            "inject_tenant_id_as",
            it,
            settings.external_labels.contains_key(it),
        )
    });
    for (field, label, is_twice) in external.chain(of_tenant) {
        if !is_usable_label_name(label) || RESERVED_LABELS.contains(&label.as_str()) || is_twice {
            fields.reject_field(
                field,
                format!(
                    "label name `{label}` is reserved, already used or invalid; use letters, digits and `_`, and do not start with a digit"
                ),
            );
        }
    }
    settings
}

fn read_external_labels(fields: &mut SectionReader<'_>) -> BTreeMap<String, String> {
    let text = fields.raw_text(
        "external_labels",
        "{}",
        "JSON",
        "Labels added to every series, such as `{ cluster: eu-1 }`.",
    );
    serde_json::from_str(&text).unwrap_or_else(|_| {
        fields.reject_field(
            "external_labels",
            "expected a map of label names to strings, such as `{ cluster: eu-1, shard: \"7\" }`",
        );
        BTreeMap::new()
    })
}

fn read_remote_write(
    name: &str,
    fields: &mut SectionReader<'_>,
) -> Option<(Endpoint, Option<PathBuf>)> {
    let url = fields.optional_value(
        "url",
        "none; required",
        "Remote write URL, such as `http://prometheus:9090/api/v1/write`.",
    );
    let message: String = fields.value(
        "protobuf_message",
        "prometheus.WriteRequest",
        "Protocol version: `prometheus.WriteRequest` for remote write 1.0, or `io.prometheus.write.v2.Request` for 2.0.",
    );
    let version = match message.as_str() {
        "prometheus.WriteRequest" => Version::One,
        "io.prometheus.write.v2.Request" => Version::Two,
        _ => {
            fields.reject_field(
                "protobuf_message",
                "expected `prometheus.WriteRequest` or `io.prometheus.write.v2.Request`",
            );
            Version::One
        }
    };
    let authorization = ruler::read_authorization(fields, "authorization");
    let ca_file = fields.optional_value(
        "ca_file",
        "the system's CA certificates",
        "PEM file with the CA that verifies the destination's certificate.",
    );
    let timeout: Duration = fields.positive_value(
        "remote_timeout",
        "30s",
        "Timeout for one request. A request that times out is retried.",
    );
    if url.is_none() {
        fields.reject_field(
            "url",
            "is required; set the remote write URL to send samples to",
        );
    }
    // Read this last, or the reference page would list the endpoint's own fields under `tenants`.
    let of_tenants = fields.named_sections(
        "tenants",
        "A tenant that has its own credentials for this destination.",
        |_, fields| ruler::read_authorization(fields, "authorization"),
    );
    let of_tenants = of_tenants
        .into_iter()
        .filter_map(|(tenant, it)| Some((tenant, it?)));
    Some((
        Endpoint {
            name: name.to_owned(),
            url: url?,
            version,
            authorization,
            tenant_authorization: of_tenants.collect(),
            timeout,
        },
        ca_file,
    ))
}
