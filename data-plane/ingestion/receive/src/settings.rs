//! The settings and limits of the receivers.

use std::time::Duration;

use takt_http::{Acceptor, BrowserPolicy};
use takt_model::journal::DEFAULT_REQUEST_BYTES;
use tower_http::cors::CorsLayer;

use crate::{SenderAttributeKeys, Transport};

/// Settings of all receivers.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Whether each request names its tenant. Otherwise all spans belong to `single-tenant`.
    pub multitenancy: bool,
    /// Maximum size of a request as it is sent.
    pub max_request_bytes: usize,
    /// Maximum size of a request after decompression.
    pub max_decompressed_bytes: usize,
    /// Maximum total size of the requests that are being received or appended. Both the compressed and the decompressed
    /// bytes count.
    pub max_in_flight_bytes: usize,
    /// Maximum number of open connections to one receiver. Each may buffer up to 1 MiB of unread data, in addition to
    /// the bytes in flight.
    pub max_connections: usize,
    /// Number of threads that decompress and convert requests. Tenants share them fairly.
    pub conversion_threads: usize,
    /// Timeout for receiving one request, and for a TLS handshake.
    pub read_timeout: Duration,
    /// Age at which a client is told to reconnect, or `None` for no limit.
    pub max_connection_age: Option<Duration>,
    /// TLS for the OTLP receivers; Jaeger and Zipkin have their own fields. If `None`, connections are not encrypted.
    pub tls: Option<Acceptor>,
    pub jaeger_tls: Option<Acceptor>,
    pub zipkin_tls: Option<Acceptor>,
    /// Whether Zipkin tags that look like numbers or booleans are converted to those types.
    pub parse_string_tags: bool,
    /// The CORS policy for OTLP/HTTP. If `None`, browsers block requests from other origins.
    pub cors: Option<CorsLayer>,
    /// The web pages that may send spans. If `None`, the `Host` and `Origin` headers are not checked.
    pub browsers: Option<BrowserPolicy>,
    /// The URL path for OTLP/HTTP.
    pub traces_path: String,
    pub sender_keys: SenderAttributeKeys,
    /// The port of each receiver of this process, for errors that name the right URL.
    pub listen_ports: Vec<(Transport, u16)>,
}

/// Size of the in-flight budget as a multiple of the largest request. A request needs a little more than twice its size
/// while it is decompressed or converted, and one credential may use five eighths of the budget.
const IN_FLIGHT_FACTOR: usize = 4;

impl Default for Settings {
    fn default() -> Self {
        Self::for_request_size(DEFAULT_REQUEST_BYTES)
    }
}

impl Settings {
    /// Returns the default settings for requests of up to `bytes`, with an in-flight budget that fits such a request.
    #[must_use]
    pub fn for_request_size(bytes: usize) -> Self {
        Self {
            multitenancy: false,
            max_request_bytes: bytes,
            max_decompressed_bytes: bytes,
            max_in_flight_bytes: IN_FLIGHT_FACTOR.saturating_mul(bytes.max(DEFAULT_REQUEST_BYTES)),
            max_connections: 4096,
            conversion_threads: 4,
            read_timeout: Duration::from_secs(30),
            max_connection_age: Some(Duration::from_secs(60)),
            tls: None,
            jaeger_tls: None,
            zipkin_tls: None,
            parse_string_tags: false,
            cors: None,
            browsers: None,
            traces_path: crate::http::TRACES.to_owned(),
            sender_keys: SenderAttributeKeys::default(),
            listen_ports: Vec::new(),
        }
    }
}
