//! The columns of the attributes that the service model reads.
//!
//! An attribute can have several keys, which [`semconv`] lists. The model uses the first one that a span has.

use takt_model::semconv::{self, RpcStatus};

use crate::{AttrTable, Column, KeyColumn, Projection, SpanColumns, SparseColumn, ValueRef};

pub(super) const EXCEPTION_KEYS: [&str; 3] = [
    semconv::EXCEPTION_TYPE,
    semconv::EXCEPTION_MESSAGE,
    semconv::EXCEPTION_STACKTRACE,
];

/// The keys from which a database gets its name.
pub const DATABASE_NAME_KEYS: &[&[&str]] = &[&semconv::DB_NAME, &semconv::REDIS_DATABASE];
/// The keys from which a queue gets its name.
pub const QUEUE_NAME_KEYS: &[&[&str]] = &[&semconv::DESTINATION, &semconv::ROUTING_KEY];
/// The keys from which an external node gets its name, apart from those of URLs and IP addresses.
pub const EXTERNAL_NAME_KEYS: &[&[&str]] = &[
    &semconv::CALLED_SERVICE,
    &semconv::RPC_SERVICE,
    &semconv::RPC_METHOD,
    &semconv::SERVER_ADDRESS,
    &semconv::HTTP_HOST,
];
/// The further keys from which an external node can get an IP address as its name.
pub const IP_ADDRESS_KEYS: &[&[&str]] = &[&semconv::SOCKET_ADDRESS];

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
    peer_name: semconv::CALLED_SERVICE,
    host: semconv::SERVER_ADDRESS,
    port: semconv::SERVER_PORT,
    url: semconv::URL,
    authority: semconv::HTTP_HOST,
    socket_address: semconv::SOCKET_ADDRESS,
    socket_port: semconv::SOCKET_PORT,
    rpc_system: semconv::RPC_SYSTEM,
    rpc_service: semconv::RPC_SERVICE,
    rpc_method: semconv::RPC_METHOD,
    rpc_status_code: semconv::RPC_STATUS,
    http_status: semconv::HTTP_STATUS,
    http_status_text: semconv::HTTP_STATUS_TEXT,
    error_type: [semconv::ERROR_TYPE],
    is_error: semconv::IS_ERROR,
    proxy_flags: semconv::ENVOY_RESPONSE_FLAGS,
    sidecar_of: semconv::ISTIO_SERVICE,
    database_system: semconv::DB_SYSTEM,
    database_name: semconv::DB_NAME,
    redis_database: semconv::REDIS_DATABASE,
    database_operation: semconv::DB_OPERATION,
    queue_system: semconv::MESSAGING_SYSTEM,
    celery_action: semconv::CELERY_ACTION,
    destination: semconv::DESTINATION,
    is_temporary: semconv::IS_TEMPORARY_DESTINATION,
    is_anonymous: semconv::IS_ANONYMOUS_DESTINATION,
    legacy_is_temporary: semconv::LEGACY_IS_TEMPORARY_DESTINATION,
    routing_key: semconv::ROUTING_KEY,
    operation_type: semconv::MESSAGING_OPERATION_TYPE,
    operation_name: semconv::MESSAGING_OPERATION,
    message_count: semconv::MESSAGE_COUNT,
    input_tokens: semconv::INPUT_TOKENS,
    output_tokens: semconv::OUTPUT_TOKENS,
    model: semconv::LLM_MODEL,
}

impl SpanAttributes<'_> {
    /// Returns the status of the remote call at `row`, if the span reports one.
    pub(super) fn rpc_status(&self, row: u32) -> Option<RpcStatus> {
        let system = || self.rpc_system.text(row);
        self.rpc_status_code.0.iter().find_map(|key| {
            match key.text(row).filter(|text| !text.is_empty()) {
                Some(text) => Some(RpcStatus::from_text(text, system())),
                None => Some(RpcStatus::from_number(key.integer(row)?, system())),
            }
        })
    }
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

    /// Returns the whole number at `row`. Also accepts strings and floats, which Zipkin and some exporters send.
    #[inline]
    fn integer(&self, row: u32) -> Option<i64> {
        self.int.get(row).or_else(|| match self.text(row) {
            Some(text) => text.parse().ok(),
            None => self.column.float.get(row)?.to_string().parse().ok(),
        })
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

    /// Returns the attribute's value at `row`, from the first key that has a non-negative whole number there.
    pub(super) fn number(&self, row: u32) -> Option<u64> {
        let mut keys = self.0.iter();
        keys.find_map(|key| u64::try_from(key.integer(row)?).ok())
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
