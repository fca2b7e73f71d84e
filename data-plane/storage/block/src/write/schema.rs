//! Chooses the attribute columns of a striped block before its first stripe is written, because all stripes need the same columns.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use takt_trace::{AttrTable, Dict, KeyColumn, SpanColumns};

use crate::NativeBlock;
use crate::index::column_directory::{
    AttributeKey, AttributeScope, AttributeType, AttributeTypeUsage, ValueStorage, count_types,
};
use crate::index::values::RowWeights;

/// Maximum number of keys that are counted in each scope. Further keys go to the overflow column.
const MAX_KEYS: usize = 50_000;
/// A key gets its own column if it occurs in at least one row per `RARE_KEY_DIVISOR` rows, and in at least `RARE_KEY_ROWS` rows.
/// For rarer keys, the fixed cost of a column (about 600 bytes per row group) exceeds the savings.
const RARE_KEY_DIVISOR: u64 = 2_000;
const RARE_KEY_ROWS: u64 = 48;
/// Average value size above which a rare key still gets its own column, so that queries for other rare keys need not read its values.
const LONG_VALUE_BYTES: u64 = 1024;
/// Maximum number of attribute columns per scope. The rarest keys beyond this limit go to the overflow column.
const MAX_COLUMNS: usize = 512;

/// How often each attribute key and type occurs in the spans of a block that is about to be written.
#[derive(Debug, Clone, Default)]
pub struct AttributeKeyCounts {
    spans: u64,
    /// The keys of each [`AttributeScope`], in order of first occurrence. The columns keep the order in which attributes were sent.
    names: [Dict; 5],
    /// The usage of each key, indexed by [`AttributeScope`], the key's code in `names` and [`AttributeType`].
    usage: [Vec<[KeyUsage; 5]>; 5],
}

/// The number and the total length of the values of one key and type.
#[derive(Debug, Clone, Copy, Default)]
struct KeyUsage {
    count: u64,
    bytes: u64,
}

impl AttributeKeyCounts {
    /// Adds the attribute counts of a block or stripe, using only its index.
    pub fn add_block(&mut self, block: &NativeBlock) {
        self.spans += block.meta().takt.spans;
        for scope in AttributeScope::ALL {
            self.add(scope, block.keys(scope), block.value_size_estimator(scope));
        }
    }

    pub fn add_spans(&mut self, columns: &SpanColumns) {
        self.spans += columns.len() as u64;
        let weights = RowWeights::by_scope(columns);
        for (scope, weights) in AttributeScope::ALL.into_iter().zip(&weights) {
            let table = scope.attr_table(columns);
            let keys = Vec::from_iter(table.iter().map(|(name, column)| AttributeKey {
                name: name.to_owned(),
                types: count_types(column, weights),
            }));
            self.add(scope, &keys, |key, typed| {
                typed.kind.total_value_bytes(&table.columns[key], weights)
            });
        }
    }

    /// Adds the usage of `keys` to the counts of `scope`. `bytes` returns the total value length for an index into `keys` and a type.
    fn add(
        &mut self,
        scope: AttributeScope,
        keys: &[AttributeKey],
        bytes: impl Fn(usize, &AttributeTypeUsage) -> u64,
    ) {
        let (names, known) = (
            &mut self.names[scope as usize],
            &mut self.usage[scope as usize],
        );
        for (at, key) in keys.iter().enumerate().filter(|(_, key)| key.has_values()) {
            if names.len() < MAX_KEYS || names.find(key.name.as_bytes()).is_some() {
                let code = names.intern(key.name.as_bytes()) as usize;
                known.resize_with(names.len(), Default::default);
                let by_type = &mut known[code];
                for typed in &key.types {
                    let usage = &mut by_type[typed.kind as usize];
                    usage.count += typed.count;
                    usage.bytes = usage.bytes.saturating_add(bytes(at, typed));
                }
            }
        }
    }

    /// Returns the attribute keys and types of `scope` that get their own Parquet column. The overflow column stores the others.
    pub(super) fn keys_with_own_columns(&self, scope: AttributeScope) -> Vec<AttributeKey> {
        let usage = &self.usage[scope as usize];
        let total = match scope {
            AttributeScope::Span | AttributeScope::Resource | AttributeScope::Instrumentation => {
                self.spans
            }
            // A block's index does not count events and links, so use the count of the most frequent key as a lower limit.
            AttributeScope::Event | AttributeScope::Link => {
                let counts = usage.iter().flatten().map(|it| it.count);
                counts.max().unwrap_or(0)
            }
        };
        let threshold = RARE_KEY_ROWS
            .max(total / RARE_KEY_DIVISOR)
            .min(total.div_ceil(2));
        let mut columns = Vec::new();
        for (code, by_type) in (0..).zip(usage) {
            for (kind, KeyUsage { count, bytes }) in AttributeType::ALL.into_iter().zip(*by_type) {
                if count > 0 && (count >= threshold || bytes > count * LONG_VALUE_BYTES) {
                    columns.push((code, kind, count));
                }
            }
        }
        columns.sort_by_key(|(_, _, count)| Reverse(*count));
        let mut keys = BTreeMap::<u32, Vec<AttributeTypeUsage>>::new();
        for (code, kind, count) in columns.into_iter().take(MAX_COLUMNS) {
            let types = keys.entry(code).or_default();
            types.push(AttributeTypeUsage {
                kind,
                count,
                storage: ValueStorage::Column,
            });
        }
        let key = |(code, types)| AttributeKey {
            name: self.names[scope as usize].text(code).to_owned(),
            types,
        };
        keys.into_iter().map(key).collect()
    }
}

/// Moves the keys of `schema` to the front of `table`, and returns all keys. Keys and types not in `schema` use the overflow column.
pub(super) fn reorder_keys_to_schema(
    table: &mut AttrTable,
    schema: &[AttributeKey],
    weights: &RowWeights,
) -> Vec<AttributeKey> {
    let AttrTable { keys, columns } = std::mem::take(table);
    for key in schema {
        table.column_mut(&key.name);
    }
    for (code, column) in (0..).zip(columns) {
        *table.column_mut(keys.text(code)) = column;
    }
    let key = |(at, (name, column)): (usize, (&str, &KeyColumn))| {
        let mut rare = count_types(column, weights);
        let mut types = schema.get(at).map_or_else(Vec::new, |it| it.types.clone());
        for typed in &mut types {
            let found = rare.iter().position(|it| it.kind == typed.kind);
            typed.count = found.map_or(0, |at| rare.remove(at).count);
        }
        types.extend(rare.into_iter().map(|typed| AttributeTypeUsage {
            storage: ValueStorage::Overflow,
            ..typed
        }));
        let name = name.to_owned();
        AttributeKey { name, types }
    };
    table.iter().enumerate().map(key).collect()
}
