//! `receivers`: the endpoints that receive spans.

use std::net::SocketAddr;
use std::time::Duration;

use takt_model::ByteSize;
use takt_receive::{SenderAttributeKeys, Settings, Transport};

use super::extra_receivers::{ExtraReceiversConfig, SenderAuthRequirements};
use super::{CorsConfig, ListenerTlsConfig};
use crate::config::fields::SectionReader;

#[derive(Debug, Clone)]
pub(crate) struct ReceiversConfig {
    pub(crate) grpc: SocketAddr,
    pub(crate) http: SocketAddr,
    /// The settings of all receivers, without those that need the rest of the process.
    pub(crate) settings: Settings,
    /// CORS settings, or `None` if browsers may not send spans from other origins.
    pub(crate) cors: Option<CorsConfig>,
    /// TLS settings of the OTLP ports, or `None` if they are unencrypted.
    pub(crate) tls: Option<ListenerTlsConfig>,
    pub(crate) extra: ExtraReceiversConfig,
}

impl ReceiversConfig {
    /// Returns the transport, configuration key and listen address of every enabled receiver port.
    pub(crate) fn ports(&self) -> impl Iterator<Item = (Transport, &str, SocketAddr)> {
        let otlp = [
            (Transport::Grpc, "receivers.otlp.grpc.endpoint", self.grpc),
            (Transport::Http, "receivers.otlp.http.endpoint", self.http),
        ];
        let others = self.extra.ports.iter();
        otlp.into_iter()
            .chain(others.map(|(transport, field, at)| (*transport, field.as_str(), *at)))
    }

    pub(super) fn read(
        fields: &mut SectionReader<'_>,
        requirements: SenderAuthRequirements,
    ) -> Self {
        let defaults = Settings::default();
        fields.section("receivers", "The endpoints that receive spans.", |fields| {
            let mut receivers = fields.section("otlp", "The OpenTelemetry protocol.", |fields| {
                let max_decompressed_bytes: ByteSize = fields.value(
                    "max_decompressed_bytes",
                    ByteSize(defaults.max_decompressed_bytes as u64),
                    "Maximum size of a request after decompression. It protects against compression bombs. The receivers use up to four times this size, and at least 256MiB, for requests in flight.",
                );
                let max_request_bytes = fields.value_or(
                    "max_request_bytes",
                    max_decompressed_bytes,
                    "`max_decompressed_bytes`",
                    "Maximum size of a request before decompression. A larger request is rejected without being read to the end.",
                );
                if max_decompressed_bytes < max_request_bytes {
                    fields.reject_field(
                        "max_decompressed_bytes",
                        format!("`{max_decompressed_bytes}` must be at least `max_request_bytes` ({max_request_bytes}), which is the size that an uncompressed request can reach"),
                    );
                }
                let read_timeout = fields.value(
                    "read_timeout",
                    defaults.read_timeout,
                    "Maximum time for a client to send one request. It limits how long a slow or stalled client ties up resources.",
                );
                let max_connections = fields.positive_value(
                    "max_connections",
                    defaults.max_connections,
                    "Maximum number of open connections to each receiver port, including those of Jaeger and Zipkin. All receivers together use at most half of the process's limit on open files.",
                );
                let max_connection_age: Duration = fields.value(
                    "max_connection_age",
                    defaults.max_connection_age.unwrap_or_default(),
                    "In a cluster, the age at which a sender is told to reconnect, so that a load balancer can move it to another process. Requests in flight still finish. It applies to all receiver ports, and is randomly shortened by up to a quarter. 0 disables the limit.",
                );
                let grpc = fields.section("grpc", "OTLP over gRPC.", |fields| read_endpoint(fields, "127.0.0.1:4317"));
                let (http, traces_path, cors) = fields.section("http", "OTLP over HTTP, protobuf and JSON.", |fields| {
                    (read_endpoint(fields, "127.0.0.1:4318"), read_traces_path(fields, defaults.traces_path), CorsConfig::read(fields, "Which web origins may send spans from a browser (CORS). By default, none may."))
                });
                let tls = ListenerTlsConfig::read(
                    fields,
                    "TLS for both OTLP ports.",
                    "PEM file with the CA that verifies client certificates. `certificates` maps them to access policies.",
                );
                let settings = Settings {
                    max_request_bytes: max_request_bytes.as_usize(),
                    read_timeout,
                    max_connections,
                    max_connection_age: (!max_connection_age.is_zero()).then_some(max_connection_age),
                    traces_path,
                    ..Settings::for_request_size(max_decompressed_bytes.as_usize())
                };
                Self { grpc, http, settings, cors, tls, extra: ExtraReceiversConfig::default() }
            });
            receivers.extra = ExtraReceiversConfig::read(fields, requirements, &mut receivers.settings);
            receivers.settings.sender_keys = read_sender_attribute_keys(fields);
            receivers
        })
    }
}

fn read_endpoint(fields: &mut SectionReader<'_>, default: &'static str) -> SocketAddr {
    fields.value(
        "endpoint",
        default,
        "Listen address. The default is the standard OTLP port on localhost.",
    )
}

fn read_traces_path(fields: &mut SectionReader<'_>, default: String) -> String {
    let doc = "URL path that accepts spans. OTLP exporters add `/v1/traces` to their endpoint automatically, so a different path must also be set in the exporters.";
    let path: String = fields.value("traces_url_path", default, doc);
    // The leading slash is optional, as in the OpenTelemetry Collector.
    let path = format!("/{}", path.trim_start_matches('/'));
    if !path.parse().is_ok_and(|uri: http::Uri| uri.path() == path) {
        fields.reject_field("traces_url_path", "expected a path such as `/v1/traces`");
    }
    path
}

fn read_sender_attribute_keys(fields: &mut SectionReader<'_>) -> SenderAttributeKeys {
    let doc = "Resource attributes that Takt adds to identify the sender. They replace existing attributes with the same name and count towards billed usage.";
    let keys = fields.section("stamp", doc, |fields| SenderAttributeKeys {
        user_agent: fields.optional_value("user_agent", "none", "Name of the attribute that receives the `User-Agent` header, such as `sender.user_agent`."),
        client_address: fields.optional_value("client_address", "none", "Name of the attribute that receives the client's IP address. Behind a proxy, this is the proxy's address."),
    });
    if keys.user_agent.is_some() && keys.user_agent == keys.client_address {
        fields.reject_field(
            "stamp",
            "`user_agent` and `client_address` must use different attribute names",
        );
    }
    keys
}
