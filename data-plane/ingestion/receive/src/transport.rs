//! The transports over which spans arrive, and the formats of their requests.

use takt_formats::Format;
use takt_kit::ErrorCode;

use crate::error::{ReceiveError, is_rate_limit};

takt_model::named! {
    /// A way in which spans arrive: a port with its protocol, or a Kafka topic. Its name appears in metrics and logs.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Transport {
        /// OTLP over gRPC. `Http` is OTLP over HTTP.
        Grpc => "grpc",
        Http => "http",
        JaegerGrpc => "jaeger_grpc",
        JaegerHttp => "jaeger_thrift_http",
        JaegerCompact => "jaeger_thrift_compact",
        JaegerBinary => "jaeger_thrift_binary",
        Zipkin => "zipkin",
        Kafka => "kafka",
    }
}

impl Transport {
    /// Returns the name of this transport's section under `receivers` in the configuration.
    pub(crate) fn receiver_name(self) -> &'static str {
        match self {
            Self::Grpc | Self::Http => "otlp",
            Self::JaegerGrpc | Self::JaegerHttp | Self::JaegerCompact | Self::JaegerBinary => {
                "jaeger"
            }
            Self::Zipkin | Self::Kafka => self.name(),
        }
    }

    /// Returns whether this is a UDP transport, which a [`MessageReceiver`](crate::MessageReceiver) serves.
    #[must_use]
    pub fn is_udp(self) -> bool {
        matches!(self, Self::JaegerCompact | Self::JaegerBinary)
    }

    /// Returns whether to retry a message that was rejected with `error`. Only Kafka messages are retried, and not if
    /// the message itself is invalid, is too large or causes a panic. A message above a rate limit
    /// waits until an operator raises it.
    pub(crate) fn should_retry(self, error: &ReceiveError) -> bool {
        self == Self::Kafka && {
            let reject = error.to_api_error();
            reject.reason == "TENANT_INVALID"
                || is_rate_limit(reject.reason)
                || !matches!(reject.code, ErrorCode::Invalid | ErrorCode::Internal)
                    && reject.reason != "REQUEST_TOO_LARGE"
        }
    }

    /// Whether the port of this transport accepts requests of `other`. Each OTLP port accepts both OTLP protocols.
    pub(crate) fn port_accepts(self, other: Self) -> bool {
        let is_otlp = |transport: Self| matches!(transport, Self::Grpc | Self::Http);
        self == other || is_otlp(self) && is_otlp(other)
    }

    /// Name of the protocol in messages for users.
    pub(crate) fn protocol_name(self) -> &'static str {
        match self {
            Self::Grpc => "OTLP/gRPC",
            Self::Http => "OTLP/HTTP",
            Self::JaegerGrpc => "Jaeger gRPC",
            Self::JaegerHttp | Self::JaegerCompact | Self::JaegerBinary => "Jaeger Thrift",
            Self::Zipkin => "Zipkin",
            Self::Kafka => "Kafka",
        }
    }
}

/// The format of a request's body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyFormat {
    /// OTLP as protobuf. `Json` is OTLP as JSON.
    Protobuf,
    Json,
    Other(Format),
}
