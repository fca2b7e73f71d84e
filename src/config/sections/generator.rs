//! `metrics_generator`: where series made from spans go. Which ones are made is decided for each tenant, by overrides.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use takt_generator::remote_write::{Endpoint, Version};
use takt_generator::{Settings, is_free_label};
use takt_model::ByteSize;

use super::{Server, ruler};
use crate::config::fields::Fields;

/// Those that series have of their own.
const TAKEN: [&str; 13] = [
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
const LEAST_INTERVAL: Duration = Duration::from_millis(250);
const LEAST_QUEUE: ByteSize = ByteSize(1 << 20);

#[derive(Debug, Clone)]
pub(crate) struct Generator {
    pub(crate) settings: Settings,
    /// Of a process that is alone.
    pub(crate) instance: String,
    pub(crate) consumer_group: String,
    pub(crate) queue_bytes: ByteSize,
    /// Each with the file of its authorities, which are not read yet.
    pub(crate) endpoints: Vec<(Endpoint, Option<PathBuf>)>,
}

pub(super) fn read(
    fields: &mut Fields<'_, '_, '_>,
    server: &Server,
    of_builders: Option<&str>,
) -> Generator {
    let doc = "Span metrics and service graphs, for tenants with the override `metrics_generator.processors`; see docs/generator.md.";
    fields.section("metrics_generator", doc, |fields| {
        let max_memory: ByteSize = fields.value_or("max_memory", server.share(16), "a 16th of `server.max_memory`", "For all series, and halves of calls that wait. One tenant gets about half of what the others leave; more is counted under `metric_overflow`.");
        let host = fields.surroundings().host.clone().unwrap_or_else(|| "takt".to_owned());
        let instance = fields.value_or("instance_id", host, "the name of the machine", "The label `__metrics_gen_instance` of a process that is alone. In a cluster that is the journal or the partition.");
        let consumer_group: String = fields.value("consumer_group", "takt-metrics-generator", "Under which it is committed in Kafka what is counted.");
        if of_builders == Some(&consumer_group) {
            fields.refuse("consumer_group", "is `ingest.kafka.consumer_group`, which says what is in blocks; give another");
        }
        let mut settings = fields.section("registry", "What all series have.", registry);
        settings.max_bytes = max_memory.as_usize();
        settings.edge_wait = fields.section("processor", "", |fields| {
            fields.section("service_graphs", "", |fields| fields.value("wait", "10s", "How long the span of a client or a server waits for the other."))
        });
        let (queue_bytes, endpoints) = fields.section("storage", "Where samples are sent. Without any place they can be scraped all the same.", |fields| {
            let bytes: ByteSize = fields.value("max_bytes", "4GiB", "What may wait under `journal.dir` for receivers that are away; then the oldest samples go.");
            if bytes < LEAST_QUEUE {
                fields.refuse("max_bytes", format!("expected at least `{LEAST_QUEUE}`"));
            }
            let doc = "Who takes samples by Prometheus' remote write, under a name of your choice. The tenant is in `X-Scope-OrgID`.";
            (bytes, fields.named_sections("remote_write", doc, endpoint))
        });
        let endpoints = endpoints.into_values().flatten().collect();
        Generator { settings, instance, consumer_group, queue_bytes, endpoints }
    })
}

fn registry(fields: &mut Fields<'_, '_, '_>) -> Settings {
    let settings = Settings {
        collection_interval: fields.value("collection_interval", "15s", "Between two samples, and between two checkpoints."),
        stale_duration: fields.value("stale_duration", "15m", "A series that no span has counted in for so long ends."),
        external_labels: external_labels(fields),
        tenant_label: fields.optional("inject_tenant_id_as", "none", "A label with the tenant, for a receiver that keeps all in one place, as Prometheus does."),
        ..Settings::default()
    };
    if settings.collection_interval < LEAST_INTERVAL {
        fields.refuse("collection_interval", "expected at least `250ms`");
    }
    if settings.stale_duration < settings.collection_interval * 2 {
        fields.refuse(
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
        if !is_free_label(label) || TAKEN.contains(&label.as_str()) || is_twice {
            fields.refuse(
                field,
                format!(
                    "`{label}` is taken, or is no label: letters, digits and `_`, not a digit first"
                ),
            );
        }
    }
    settings
}

fn external_labels(fields: &mut Fields<'_, '_, '_>) -> BTreeMap<String, String> {
    let text = fields.text(
        "external_labels",
        "{}",
        "JSON",
        "Labels of every series, such as `{ cluster: eu-1 }`.",
    );
    serde_json::from_str(&text).unwrap_or_else(|_| {
        fields.refuse(
            "external_labels",
            "expected names and texts, such as `{ cluster: eu-1, shard: \"7\" }`",
        );
        BTreeMap::new()
    })
}

fn endpoint(name: &str, fields: &mut Fields<'_, '_, '_>) -> Option<(Endpoint, Option<PathBuf>)> {
    let url = fields.optional(
        "url",
        "must be given",
        "Such as `http://prometheus:9090/api/v1/write`.",
    );
    let message: String = fields.value(
        "protobuf_message",
        "prometheus.WriteRequest",
        "Or `io.prometheus.write.v2.Request`, for remote write 2.0.",
    );
    let version = match message.as_str() {
        "prometheus.WriteRequest" => Version::One,
        "io.prometheus.write.v2.Request" => Version::Two,
        _ => {
            fields.refuse(
                "protobuf_message",
                "expected `prometheus.WriteRequest` or `io.prometheus.write.v2.Request`",
            );
            Version::One
        }
    };
    let authorization = ruler::authorization(fields, "authorization");
    let ca_file = fields.optional(
        "ca_file",
        "those of the system",
        "PEM of the authority that signed the receiver's certificate.",
    );
    let timeout: Duration = fields.value(
        "remote_timeout",
        "30s",
        "How long one request may take; then it is tried again.",
    );
    if timeout.is_zero() {
        fields.refuse("remote_timeout", "expected more than `0`");
    }
    if url.is_none() {
        fields.refuse("url", "says where samples are sent; give it");
    }
    // Last, or the reference would list the endpoint's own fields under a tenant.
    let of_tenants = fields.named_sections(
        "tenants",
        "A tenant with a key of its own at this receiver.",
        |_, fields| ruler::authorization(fields, "authorization"),
    );
    let of_tenants = of_tenants
        .into_iter()
        .filter_map(|(tenant, it)| Some((tenant, it?)));
    let (name, authorities) = (name.to_owned(), Vec::new());
    Some((
        Endpoint {
            name,
            url: url?,
            version,
            authorization,
            of_tenants: of_tenants.collect(),
            authorities,
            timeout,
        },
        ca_file,
    ))
}
