//! The attributes that the service model reads, in OpenTelemetry's current and earlier semantic conventions.
//!
//! An attribute can have several keys. The model uses the first listed key that a span has.

use super::tokens::{INPUT_KEYS, MODEL_KEYS, OUTPUT_KEYS};
use crate::{AttrTable, Column, KeyColumn, Projection, SpanColumns, SparseColumn, ValueRef};

pub const NAMESPACE: &str = "service.namespace";
/// The keys of a resource's environment, in order of preference.
pub const ENVIRONMENT: &[&str] = &["deployment.environment.name", "deployment.environment"];
pub(super) const VERSION: &[&str] = &["service.version"];
pub(super) const EXCEPTION_KEYS: [&str; 3] = [
    "exception.type",
    "exception.message",
    "exception.stacktrace",
];

const PEER_NAME: [&str; 2] = ["service.peer.name", "peer.service"];
const HOST: [&str; 3] = ["server.address", "net.peer.name", "peer.hostname"];
const AUTHORITY: [&str; 1] = ["http.host"];
const SOCKET_ADDRESS: [&str; 5] = [
    "network.peer.address",
    "net.sock.peer.addr",
    "net.peer.ip",
    "peer.ipv4",
    "upstream_address",
];
const RPC_SERVICE: [&str; 1] = ["rpc.service"];
const DATABASE_NAME: [&str; 3] = ["db.namespace", "db.name", "db.redis.database_index"];
const DESTINATION: [&str; 5] = [
    "messaging.destination.template",
    "messaging.destination.name",
    "messaging.source.name",
    "messaging.destination",
    "message_bus.destination",
];
const ROUTING_KEY: [&str; 3] = [
    "rabbitmq.destination.routing_key",
    "messaging.rabbitmq.destination.routing_key",
    "messaging.rabbitmq.routing_key",
];

/// The keys from which a database gets its name.
pub const DATABASE_NAME_KEYS: &[&[&str]] = &[&DATABASE_NAME];
/// The keys from which a queue gets its name.
pub const QUEUE_NAME_KEYS: &[&[&str]] = &[&DESTINATION, &ROUTING_KEY];
/// The keys from which an external node gets its name, apart from those of URLs and IP addresses.
pub const EXTERNAL_NAME_KEYS: &[&[&str]] = &[&PEER_NAME, &RPC_SERVICE, &HOST, &AUTHORITY];
/// The further keys from which an external node can get an IP address as its name.
pub const IP_ADDRESS_KEYS: &[&[&str]] = &[&SOCKET_ADDRESS];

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
    peer_name: PEER_NAME,
    host: HOST,
    port: ["server.port", "net.peer.port", "peer.port"],
    url: ["url.full", "http.url"],
    authority: AUTHORITY,
    socket_address: SOCKET_ADDRESS,
    socket_port: ["network.peer.port", "net.sock.peer.port"],
    rpc_service: RPC_SERVICE,
    rpc_method: ["rpc.method"],
    http_status: ["http.response.status_code", "http.status_code"],
    grpc_status: ["rpc.grpc.status_code", "rpc.response.status_code", "grpc.status_code"],
    error_type: ["error.type"],
    is_error: ["error"],
    proxy_flags: ["response_flags"],
    sidecar_of: ["istio.canonical_service"],
    database_system: ["db.system.name", "db.system"],
    database_name: DATABASE_NAME,
    database_operation: ["db.operation.name", "db.operation"],
    queue_system: ["messaging.system"],
    celery_action: ["celery.action"],
    destination: DESTINATION,
    is_temporary: ["messaging.destination.temporary", "messaging.source.temporary"],
    is_anonymous: ["messaging.destination.anonymous", "messaging.source.anonymous"],
    legacy_is_temporary: ["messaging.temp_destination"],
    routing_key: ROUTING_KEY,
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
        Column::StatusMessage,
        Column::Events,
        Column::Resource,
        Column::Scope,
        Column::Rest,
    ];
    let [kind, message, _] = EXCEPTION_KEYS.map(|key| Column::EventAttr(key.to_owned()));
    Projection::only(
        keys.map(|key| Column::Attr((*key).to_owned()))
            .chain(intrinsics)
            .chain([kind, message]),
    )
}

/// Returns the additional columns needed to describe errors. Without these columns, errors are
/// reported without their causes and frames.
#[must_use]
pub fn error_columns() -> Projection {
    Projection::only(EXCEPTION_KEYS.map(|key| Column::EventAttr(key.to_owned())))
}

/// A sparse column with an index that finds the value of a row without a search.
struct IndexedColumn<'a, T> {
    values: &'a [T],
    /// For each 64 rows, a bit for each row that has a value, and the position of the first of these values.
    words: Vec<(u64, usize)>,
}

impl<'a, T: Copy> IndexedColumn<'a, T> {
    fn new(column: &'a SparseColumn<T>) -> Self {
        let length = column.rows.last().map_or(0, |row| *row as usize / 64 + 1);
        let mut words = vec![(0_u64, 0); length];
        for (position, &row) in column.rows.iter().enumerate().rev() {
            let word = &mut words[row as usize / 64];
            *word = (word.0 | (1_u64 << (row % 64)), position);
        }
        Self {
            values: &column.values,
            words,
        }
    }

    #[inline]
    fn get(&self, row: u32) -> Option<T> {
        let (bits, first) = *self.words.get(row as usize / 64)?;
        let bit = 1_u64 << (row % 64);
        (bits & bit != 0).then(|| self.values[first + (bits & (bit - 1)).count_ones() as usize])
    }
}

/// The values of one attribute key, with indexes of its strings and integers.
struct IndexedKey<'a> {
    column: &'a KeyColumn,
    string: IndexedColumn<'a, u32>,
    int: IndexedColumn<'a, i64>,
}

impl<'a> IndexedKey<'a> {
    #[inline]
    fn text(&self, row: u32) -> Option<&'a str> {
        Some(self.column.strings.text(self.string.get(row)?))
    }
}

/// One attribute that libraries report under different keys: the column of each key, in order of preference.
pub(super) struct Attribute<'a>(Vec<IndexedKey<'a>>);

impl<'a> Attribute<'a> {
    pub(super) fn new(table: &'a AttrTable, keys: &[&str]) -> Self {
        let columns = keys.iter().filter_map(|key| table.column(key));
        Self(Vec::from_iter(columns.map(|column| IndexedKey {
            column,
            string: IndexedColumn::new(&column.string),
            int: IndexedColumn::new(&column.int),
        })))
    }

    /// Returns whether the table has no column for any of the attribute's keys.
    pub(super) fn has_no_columns(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the attribute's value at `row`, from the first key that has a non-empty string there.
    #[inline]
    pub(super) fn text(&self, row: u32) -> Option<&'a str> {
        let mut keys = self.0.iter();
        keys.find_map(|key| key.text(row).filter(|text| !text.is_empty()))
    }

    /// Returns the attribute's value at `row`, from the first key that has a non-negative whole number there. Also
    /// accepts strings and floats, which Zipkin and some exporters send.
    pub(super) fn number(&self, row: u32) -> Option<u64> {
        self.0.iter().find_map(|key| {
            if let Some(number) = key.int.get(row) {
                return u64::try_from(number).ok();
            }
            match key.text(row) {
                Some(text) => text.parse().ok(),
                None => key.column.float.get(row)?.to_string().parse().ok(),
            }
        })
    }

    pub(super) fn is_true(&self, row: u32) -> bool {
        let mut values = self.0.iter().filter_map(|key| key.column.get(row));
        values.any(|value| matches!(value, ValueRef::Bool(true) | ValueRef::String("true")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_indexed_column_has_the_values_of_its_sparse_column() {
        let mut column = SparseColumn::default();
        for row in [0, 1, 5, 63, 64, 127, 300, 301, 383] {
            column.push(row, row + 1000);
            let indexed = IndexedColumn::new(&column);
            assert!((0..500).all(|row| indexed.get(row) == column.get(row)));
        }
    }
}
