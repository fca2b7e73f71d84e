//! `receivers`: where spans come in.

use std::net::SocketAddr;
use std::time::Duration;

use takt_model::ByteSize;
use takt_receive::{SenderKeys, Transport};

use super::inlets::{Asked, Inlets};
use super::{Cors, Tls};
use crate::config::fields::Fields;

#[derive(Debug, Clone)]
pub(crate) struct Receivers {
    pub(crate) grpc: SocketAddr,
    pub(crate) http: SocketAddr,
    pub(crate) traces_path: String,
    pub(crate) sender_keys: SenderKeys,
    pub(crate) max_request_bytes: ByteSize,
    pub(crate) max_decompressed_bytes: ByteSize,
    pub(crate) read_timeout: Duration,
    /// `None`: browsers let no page send spans.
    pub(crate) cors: Option<Cors>,
    /// `None`: spans can be read on the way.
    pub(crate) tls: Option<Tls>,
    pub(crate) inlets: Inlets,
}

impl Receivers {
    /// Each with its field.
    pub(crate) fn ports(&self) -> impl Iterator<Item = (Transport, &str, SocketAddr)> {
        let otlp = [
            (Transport::Grpc, "receivers.otlp.grpc.endpoint", self.grpc),
            (Transport::Http, "receivers.otlp.http.endpoint", self.http),
        ];
        let others = self.inlets.ports.iter();
        otlp.into_iter()
            .chain(others.map(|(transport, field, at)| (*transport, field.as_str(), *at)))
    }

    pub(super) fn read(fields: &mut Fields<'_, '_, '_>, asked: Asked) -> Self {
        fields.section("receivers", "Where spans come in.", |fields| {
            let otlp = fields.section("otlp", "The OpenTelemetry protocol.", |fields| {
                let max_request_bytes = fields.value(
                    "max_request_bytes",
                    "16MiB",
                    "Largest request as sent; a larger one is refused before it is read to its end.",
                );
                let max_decompressed_bytes = fields.value(
                    "max_decompressed_bytes",
                    "64MiB",
                    "Largest request once unpacked; what a compression bomb can cost.",
                );
                if max_decompressed_bytes < max_request_bytes {
                    fields.refuse(
                        "max_decompressed_bytes",
                        format!("`{max_decompressed_bytes}` is less than `max_request_bytes` ({max_request_bytes}), which a request that is not compressed may fill"),
                    );
                }
                let read_timeout = fields.value(
                    "read_timeout",
                    "30s",
                    "How long a client may take to send one request; what a slow or silent client can hold.",
                );
                let grpc = fields.section("grpc", "OTLP over gRPC.", |fields| endpoint(fields, "127.0.0.1:4317"));
                let (http, traces_path, cors) = fields.section("http", "OTLP over HTTP, protobuf and JSON.", |fields| {
                    (endpoint(fields, "127.0.0.1:4318"), traces_path(fields), Cors::read(fields, "Which pages may send the spans of browsers. By default none, as their origin is another."))
                });
                let tls = Tls::read(
                    fields,
                    "Encryption of what is sent to both ports.",
                    "Who signs the certificates of clients, PEM. `certificates` says which access policy each stands for.",
                );
                Self { grpc, http, traces_path, sender_keys: SenderKeys::default(), max_request_bytes, max_decompressed_bytes, read_timeout, cors, tls, inlets: Inlets::default() }
            });
            Self { inlets: Inlets::read(fields, asked), sender_keys: sender_keys(fields), ..otlp }
        })
    }
}

fn endpoint(fields: &mut Fields<'_, '_, '_>, default: &'static str) -> SocketAddr {
    fields.value(
        "endpoint",
        default,
        "Where to listen; the standard port, on loopback until you open it.",
    )
}

fn traces_path(fields: &mut Fields<'_, '_, '_>) -> String {
    let doc = "Where spans are posted; exporters add the default to their endpoint by themselves.";
    let path: String = fields.value("traces_url_path", "/v1/traces", doc);
    // As the Collector takes it.
    let path = format!("/{}", path.trim_start_matches('/'));
    if !path.parse().is_ok_and(|uri: http::Uri| uri.path() == path) {
        fields.refuse("traces_url_path", "expected a path such as `/v1/traces`");
    }
    path
}

fn sender_keys(fields: &mut Fields<'_, '_, '_>) -> SenderKeys {
    let doc = "Attributes that each resource gets, to tell who has sent it. They replace those of the same name, and are billed.";
    let keys = fields.section("stamp", doc, |fields| SenderKeys {
        user_agent: fields.optional("user_agent", "none", "The name of the one with the header `User-Agent`, such as `sender.user_agent`."),
        client_address: fields.optional("client_address", "none", "The name of the one with the IP address that the connection comes from, which may be a proxy's."),
    });
    if keys.user_agent.is_some() && keys.user_agent == keys.client_address {
        fields.refuse("stamp", "gives both the same name");
    }
    keys
}
