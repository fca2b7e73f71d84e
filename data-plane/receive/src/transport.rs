//! The ways that spans come by, and the forms that they come in.

use takt_formats::Format;
use takt_kit::Code;

use crate::refusal::Refusal;

takt_model::named! {
    /// A port with its protocol, or a topic. Its name appears in metrics and logs.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Transport {
        /// Of OTLP, like the next.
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
    /// The section of the configuration that it is in.
    pub(crate) fn receiver(self) -> &'static str {
        match self {
            Self::Grpc | Self::Http => "otlp",
            Self::JaegerGrpc | Self::JaegerHttp | Self::JaegerCompact | Self::JaegerBinary => {
                "jaeger"
            }
            Self::Zipkin | Self::Kafka => self.name(),
        }
    }

    /// Then it is served by an [`Inlet`](crate::Inlet).
    #[must_use]
    pub fn is_udp(self) -> bool {
        matches!(self, Self::JaegerCompact | Self::JaegerBinary)
    }

    /// Otherwise no bound on connections limits how many requests come at once.
    pub(crate) fn has_connections(self) -> bool {
        !self.is_udp() && self != Self::Kafka
    }

    /// Whether a request that is refused so stays where it is, to be tried again: in a topic, unless the fault is in the message.
    pub(crate) fn keeps(self, refusal: &Refusal) -> bool {
        self == Self::Kafka && {
            let reject = refusal.reject();
            reject.reason == "TENANT_INVALID"
                || reject.code != Code::Invalid && reject.reason != "REQUEST_TOO_LARGE"
        }
    }

    /// Whether the port of this transport accepts requests of `other`. Each OTLP port accepts both OTLP protocols.
    pub(crate) fn serves(self, other: Self) -> bool {
        let is_otlp = |transport: Self| matches!(transport, Self::Grpc | Self::Http);
        self == other || is_otlp(self) && is_otlp(other)
    }

    /// Name of the protocol in messages for users.
    pub(crate) fn protocol(self) -> &'static str {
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

/// How a request is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// Of OTLP, like the next.
    Protobuf,
    Json,
    Other(Format),
}
