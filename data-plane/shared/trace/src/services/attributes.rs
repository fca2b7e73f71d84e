//! The attributes that the service model reads, in OpenTelemetry's current and earlier semantic conventions.
//!
//! An attribute can have several keys. The model uses the first listed key that a span has.

use super::tokens::{INPUT_KEYS, MODEL_KEYS, OUTPUT_KEYS};
use crate::{AttrTable, Column, KeyColumn, Projection, SpanColumns, ValueRef};

pub const NAMESPACE: &str = "service.namespace";
/// The keys of a resource's environment, in order of preference.
pub const ENVIRONMENT: &[&str] = &["deployment.environment.name", "deployment.environment"];
pub(super) const VERSION: &[&str] = &["service.version"];
pub(super) const EXCEPTION_KEYS: [&str; 3] = [
    "exception.type",
    "exception.message",
    "exception.stacktrace",
];

/// Defines [`SpanAttributes`] and the list of its keys from one table.
macro_rules! span_attributes {
    ($($field:ident: $keys:expr,)+) => {
        /// The columns of the span attributes that the service model reads, with one field for each meaning, such as
        /// the HTTP status.
        pub(super) struct SpanAttributes<'a> {
            $(pub(super) $field: Attribute<'a>,)+
        }

        impl<'a> SpanAttributes<'a> {
            const KEYS: &'static [&'static [&'static str]] = &[$(&$keys),+];

            pub(super) fn new(spans: &'a SpanColumns) -> Self {
                Self { $($field: Attribute::new(&spans.attrs, &$keys),)+ }
            }
        }
    };
}

span_attributes! {
    peer_name: ["service.peer.name", "peer.service"],
    host: ["server.address", "net.peer.name", "peer.hostname"],
    port: ["server.port", "net.peer.port", "peer.port"],
    url: ["url.full", "http.url"],
    authority: ["http.host"],
    socket_address: ["network.peer.address", "net.sock.peer.addr", "net.peer.ip", "peer.ipv4", "upstream_address"],
    socket_port: ["network.peer.port", "net.sock.peer.port"],
    rpc_service: ["rpc.service"],
    rpc_method: ["rpc.method"],
    http_status: ["http.response.status_code", "http.status_code"],
    grpc_status: ["rpc.grpc.status_code", "rpc.response.status_code"],
    error_type: ["error.type"],
    database_system: ["db.system.name", "db.system"],
    database_name: ["db.namespace", "db.name", "db.redis.database_index"],
    database_operation: ["db.operation.name", "db.operation"],
    queue_system: ["messaging.system"],
    celery_action: ["celery.action"],
    destination: [
        "messaging.destination.template",
        "messaging.destination.name",
        "messaging.source.name",
        "messaging.destination",
        "message_bus.destination",
    ],
    is_temporary: ["messaging.destination.temporary", "messaging.source.temporary"],
    is_anonymous: ["messaging.destination.anonymous", "messaging.source.anonymous"],
    legacy_is_temporary: ["messaging.temp_destination"],
    routing_key: [
        "rabbitmq.destination.routing_key",
        "messaging.rabbitmq.destination.routing_key",
        "messaging.rabbitmq.routing_key",
    ],
    operation_type: ["messaging.operation.type"],
    operation_name: ["messaging.operation", "messaging.operation.name"],
    message_count: ["messaging.batch.message_count"],
    input_tokens: INPUT_KEYS,
    output_tokens: OUTPUT_KEYS,
    model: MODEL_KEYS,
}

/// Returns the columns that the service model needs.
#[must_use]
pub fn columns() -> Projection {
    let keys = SpanAttributes::KEYS.iter().copied().flatten();
    let intrinsics = [
        Column::SpanId,
        Column::ParentId,
        Column::Start,
        Column::Duration,
        Column::Name,
        Column::Kind,
        Column::Status,
        Column::Resource,
        Column::Scope,
        Column::Rest,
    ];
    Projection::only(
        keys.map(|key| Column::Attr((*key).to_owned()))
            .chain(intrinsics),
    )
}

/// Returns the additional columns needed to describe errors. Without these columns, errors are reported without their
/// messages.
#[must_use]
pub fn error_columns() -> Projection {
    let exception = EXCEPTION_KEYS.map(|key| Column::EventAttr(key.to_owned()));
    Projection::only(
        exception
            .into_iter()
            .chain([Column::Events, Column::StatusMessage]),
    )
}

/// One attribute that libraries report under different keys: the column of each key, in order of preference.
pub(super) struct Attribute<'a>(Vec<&'a KeyColumn>);

impl<'a> Attribute<'a> {
    pub(super) fn new(table: &'a AttrTable, keys: &[&str]) -> Self {
        Self(keys.iter().filter_map(|key| table.column(key)).collect())
    }

    /// Returns whether the table has no column for any of the attribute's keys.
    pub(super) fn has_no_columns(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the attribute's value at `row`, from the first key that has a non-empty string there.
    pub(super) fn text(&self, row: u32) -> Option<&'a str> {
        self.0.iter().find_map(|column| {
            let text = column.strings.text(column.string.get(row)?);
            (!text.is_empty()).then_some(text)
        })
    }

    /// Returns the attribute's value at `row`, from the first key that has a non-negative whole number there. Also
    /// accepts strings and floats, which Zipkin and some exporters send.
    pub(super) fn number(&self, row: u32) -> Option<u64> {
        self.0.iter().find_map(|column| match column.get(row)? {
            ValueRef::Int(number) => u64::try_from(number).ok(),
            ValueRef::Float(number) => number.to_string().parse().ok(),
            ValueRef::String(text) => text.parse().ok(),
            _ => None,
        })
    }

    pub(super) fn is_true(&self, row: u32) -> bool {
        let mut values = self.0.iter().filter_map(|column| column.get(row));
        values.any(|value| matches!(value, ValueRef::Bool(true) | ValueRef::String("true")))
    }
}
