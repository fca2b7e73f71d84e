//! The `receivers` other than OTLP, and `forwarders`. Each is disabled until it has an address.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use http::HeaderMap;
use http::header::AUTHORIZATION;
use takt_formats::Format;
use takt_kafka::Connection;
use takt_model::{SecretUrl, TenantId};
use takt_receive::{BodyFormat, Destination, Transport};
use takt_sampling::SpanSelector;

use super::{ListenerTlsConfig, kafka, ruler};
use crate::config::fields::SectionReader;
use crate::config::value::words;

const CLIENT_CA_DOC: &str = "PEM file with the CA that verifies client certificates. `certificates` maps them to access policies.";

words!(BodyFormat, "`otlp_proto`, `otlp_json`, `jaeger_proto`, `jaeger_json`, `zipkin_proto`, `zipkin_json` or `zipkin_thrift`":
    BodyFormat::Protobuf => "otlp_proto", BodyFormat::Json => "otlp_json", BodyFormat::Other(Format::JaegerSpanProto) => "jaeger_proto", BodyFormat::Other(Format::JaegerSpanJson) => "jaeger_json",
    BodyFormat::Other(Format::ZipkinProto) => "zipkin_proto", BodyFormat::Other(Format::ZipkinJson) => "zipkin_json", BodyFormat::Other(Format::ZipkinV1Thrift) => "zipkin_thrift"; BodyFormat::Other(format) => format.name());

/// Settings of the Jaeger, Zipkin and Kafka receivers.
#[derive(Debug, Clone, Default)]
pub(crate) struct ExtraReceiversConfig {
    /// The enabled ports: transport, configuration key and listen address.
    pub(crate) ports: Vec<(Transport, String, SocketAddr)>,
    pub(crate) jaeger_tls: Option<ListenerTlsConfig>,
    pub(crate) zipkin_tls: Option<ListenerTlsConfig>,
    /// Tenant and authorization headers that apply to spans received over UDP.
    pub(crate) agent: HeaderMap,
    pub(crate) topic: Option<KafkaReceiverConfig>,
}

#[derive(Debug, Clone)]
pub(crate) struct KafkaReceiverConfig {
    pub(crate) connection: Connection,
    pub(crate) name: String,
    pub(crate) group: String,
    pub(crate) from_first: bool,
    pub(crate) form: BodyFormat,
    /// Tenant and authorization headers that apply to spans read from the topic.
    pub(crate) headers: HeaderMap,
}

/// Whether senders must supply a tenant and credentials.
#[derive(Debug, Clone, Copy)]
pub(super) struct SenderAuthRequirements {
    pub(super) tenant: bool,
    pub(super) credentials: bool,
}

impl ExtraReceiversConfig {
    pub(super) fn read(
        fields: &mut SectionReader<'_>,
        requirements: SenderAuthRequirements,
        settings: &mut takt_receive::Settings,
    ) -> Self {
        let mut receivers = Self::default();
        fields.section("jaeger", "Receivers for Jaeger clients and agents; see docs/sending.md. The limits in `receivers.otlp` apply here too.", |fields| receivers.read_jaeger(fields, requirements));
        fields.section("zipkin", "Receiver for Zipkin clients, at `/api/v2/spans` and `/api/v1/spans`.", |fields| {
            let endpoint = read_endpoint(fields, "Listen address. The usual port is 9411.");
            receivers.ports.extend(endpoint.map(|at| (Transport::Zipkin, "receivers.zipkin.endpoint".to_owned(), at)));
            settings.parse_string_tags = fields.value("parse_string_tags", settings.parse_string_tags, "Whether to convert tags that look like numbers or booleans to those types. Zipkin sends all tags as strings.");
            receivers.zipkin_tls = ListenerTlsConfig::read(fields, "TLS for the Zipkin port.", CLIENT_CA_DOC);
        });
        receivers.topic = fields.section(
            "kafka",
            "Receives spans from a Kafka topic that other systems write to. It is independent of `ingest.kafka`.",
            |fields| read_kafka_receiver(fields, requirements),
        );
        receivers
    }

    fn read_jaeger(
        &mut self,
        fields: &mut SectionReader<'_>,
        requirements: SenderAuthRequirements,
    ) {
        self.agent = read_fixed_auth_headers(fields);
        for (name, transport, doc) in [
            (
                "grpc",
                Transport::JaegerGrpc,
                "Receiver for Jaeger's gRPC protocol (`PostSpans`); the usual port is 14250.",
            ),
            (
                "thrift_http",
                Transport::JaegerHttp,
                "Receiver for Jaeger Thrift over HTTP at `/api/traces`; the usual port is 14268.",
            ),
            (
                "thrift_compact",
                Transport::JaegerCompact,
                "Compact Thrift over UDP (the Jaeger agent protocol); the usual port is 6831.",
            ),
            (
                "thrift_binary",
                Transport::JaegerBinary,
                "Binary Thrift over UDP (the Jaeger agent protocol); the usual port is 6832.",
            ),
        ] {
            let endpoint =
                fields.section(name, doc, |fields| read_endpoint(fields, "Listen address."));
            self.ports.extend(
                endpoint.map(|at| (transport, format!("receivers.jaeger.{name}.endpoint"), at)),
            );
        }
        if self.ports.iter().any(|(transport, ..)| transport.is_udp()) {
            check_fixed_auth_headers(fields, &self.agent, requirements);
        }
        self.jaeger_tls = ListenerTlsConfig::read(
            fields,
            "TLS for the Jaeger gRPC and HTTP ports. UDP is not encrypted.",
            CLIENT_CA_DOC,
        );
    }
}

/// Reads a receiver's listen address. Rejects an empty section: Tempo would enable the receiver on a default port, but
/// Takt has no default address.
fn read_endpoint(fields: &mut SectionReader<'_>, doc: &'static str) -> Option<SocketAddr> {
    if fields.is_empty_section() {
        fields.reject_field(
            "endpoint",
            "has no default; set a listen address, or remove the section",
        );
    }
    fields.optional_value("endpoint", "off", doc)
}

fn read_kafka_receiver(
    fields: &mut SectionReader<'_>,
    requirements: SenderAuthRequirements,
) -> Option<KafkaReceiverConfig> {
    let brokers = fields.optional_value(
        "brokers",
        "off",
        "Bootstrap brokers, such as `kafka-1:9092,kafka-2:9092`.",
    );
    let name = fields.value("topic", "otlp_spans", "Topic to read spans from.");
    let form = fields.value(
        "encoding",
        "otlp_proto",
        "Message encoding. The names are those of the OpenTelemetry Collector.",
    );
    let group = fields.value(
        "group_id",
        "takt-receiver",
        "Consumer group in which distributors share the topic's partitions.",
    );
    let first: String = fields.value(
        "initial_offset",
        "latest",
        "Where a new consumer group starts reading: `latest` or `earliest`.",
    );
    if !["latest", "earliest"].contains(&first.as_str()) {
        fields.reject_field("initial_offset", "expected `latest` or `earliest`");
    }
    let (headers, client_id) = (
        read_fixed_auth_headers(fields),
        kafka::read_client_id(fields),
    );
    let connection = kafka::read_connection(fields, ("brokers", brokers), client_id)?;
    check_fixed_auth_headers(fields, &headers, requirements);
    Some(KafkaReceiverConfig {
        connection,
        name,
        group,
        from_first: first == "earliest",
        form,
        headers,
    })
}

/// Reads the fields `tenant` and `authorization`, and returns them as HTTP headers. The UDP and Kafka receivers use
/// these headers, because their senders cannot send any.
fn read_fixed_auth_headers(fields: &mut SectionReader<'_>) -> HeaderMap {
    let tenant: Option<TenantId> = fields.optional_value(
        "tenant",
        "none",
        "Tenant for spans that arrive over UDP or from Kafka, when multi-tenancy is enabled.",
    );
    let tenant = tenant
        .and_then(|it| it.as_str().parse().ok())
        .map(|it| (http::HeaderName::from_static("x-scope-orgid"), it));
    let authorization =
        ruler::read_authorization(fields, "authorization").map(|it| (AUTHORIZATION, it));
    tenant.into_iter().chain(authorization).collect()
}

fn check_fixed_auth_headers(
    fields: &mut SectionReader<'_>,
    headers: &HeaderMap,
    requirements: SenderAuthRequirements,
) {
    if requirements.credentials && !headers.contains_key(AUTHORIZATION) {
        fields.reject_field("authorization", "is required when `auth` is `required`, because this receiver's spans carry no credentials; set it to `Bearer TOKEN`, using a token with the `traces:write` scope");
    } else if requirements.tenant
        && !requirements.credentials
        && !headers.contains_key("x-scope-orgid")
    {
        fields.reject_field(
            "tenant",
            "is required when multi-tenancy is enabled, because this receiver's spans carry no tenant",
        );
    }
}

/// Forwarders by name, each with the path of its CA file, which has not been read yet.
pub(crate) type ForwarderConfigs = BTreeMap<String, (Destination, Option<PathBuf>)>;

pub(super) fn read_forwarders(fields: &mut SectionReader<'_>) -> ForwarderConfigs {
    let doc = "An external OTLP endpoint, under a name of your choice. It receives copies of the spans of tenants whose `forwarders` override lists that name. See docs/sending.md.";
    let all = fields.named_sections("forwarders", doc, |_, fields| {
        let endpoint: Option<SecretUrl> = fields.optional_value("endpoint", "none; required", "URL of the endpoint, such as `http://collector:4317` or `https://…`.");
        let protocol: String = fields.value("protocol", "grpc", "OTLP transport: `grpc` or `http`.");
        if !["grpc", "http"].contains(&protocol.as_str()) {
            fields.reject_field("protocol", "expected `grpc` or `http`");
        }
        let authorization = ruler::read_authorization(fields, "authorization");
        let ca_file = fields.optional_value("ca_file", "the system's CA certificates", "PEM file with the CA that verifies the endpoint's certificate.");
        let only = read_span_selector(fields, ("only", "A single TraceQL filter, such as `{ status = error }`. Only matching spans are forwarded."), SpanSelector::from_traceql);
        let except = read_span_selector(fields, ("except", "An OTTL condition, as in Tempo's `filter.traces.span`. Matching spans are not forwarded."), SpanSelector::from_ottl);
        if endpoint.is_none() {
            fields.reject_field("endpoint", "is required; set the URL to forward spans to");
        }
        if endpoint.as_ref().is_some_and(|url| url.reveal().path().ends_with("/v1/traces")) {
            fields.reject_field("endpoint", "must not end with `/v1/traces`; `protocol: http` appends that path automatically");
        }
        let selectors = only.map(|it| (it, true)).into_iter().chain(except.map(|it| (it, false))).collect();
        let is_grpc = protocol == "grpc";
        Some((Destination { endpoint: endpoint?, is_grpc, authorization, selectors }, ca_file))
    });
    all.into_iter()
        .filter_map(|(name, it)| Some((name, it?)))
        .collect()
}

fn read_span_selector(
    fields: &mut SectionReader<'_>,
    (name, doc): (&'static str, &'static str),
    read: fn(&str) -> Result<SpanSelector, String>,
) -> Option<Arc<SpanSelector>> {
    let text: String = fields.optional_value(name, "none", doc)?;
    read(&text)
        .map_err(|reason| fields.reject_field(name, reason))
        .ok()
        .map(Arc::new)
}

pub(super) fn check_forwarders(
    fields: &mut SectionReader<'_>,
    forwarders: &ForwarderConfigs,
    overrides: &takt_model::Limits,
) {
    if let Some(name) = overrides
        .forwarders
        .iter()
        .find(|it| !forwarders.contains_key(*it))
    {
        fields.reject_field(
            "overrides",
            format!("refers to the forwarder `{name}`, which is not in `forwarders`"),
        );
    }
}
