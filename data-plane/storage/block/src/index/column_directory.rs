//! The directory of a block's attribute keys: their types, their frequencies and where their values are stored.

use std::cmp::Reverse;

use takt_model::named;
use takt_trace::KeyColumn;

use super::values::RowWeights;
use crate::Error;
use crate::codec::{ByteReader, ByteWriter};

/// The kind of entity that an attribute is attached to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AttributeScope {
    Span,
    Resource,
    Instrumentation,
    Event,
    Link,
}

impl AttributeScope {
    pub const ALL: [Self; 5] = [
        Self::Span,
        Self::Resource,
        Self::Instrumentation,
        Self::Event,
        Self::Link,
    ];
}

named! {
    /// The type of an attribute value. A key with several types has a column for each; all but the first are named `key:type`.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum AttributeType {
        String => "string",
        Int => "int",
        Float => "double",
        Bool => "bool",
        /// Arrays, key-value lists, bytes and empty values.
        Other => "json",
    }
}

impl AttributeType {
    pub(crate) fn rows_with_values(self, column: &KeyColumn) -> &[u32] {
        match self {
            Self::String => &column.string.rows,
            Self::Int => &column.int.rows,
            Self::Float => &column.float.rows,
            Self::Bool => &column.bool.rows,
            Self::Other => &column.other.rows,
        }
    }

    /// Returns the total length of the column's values of this type, counting each row with its weight.
    /// Returns 0 for types of a fixed size.
    pub(crate) fn total_value_bytes(self, column: &KeyColumn, weights: &RowWeights) -> u64 {
        let (codes, values) = match self {
            Self::String => (&column.string, &column.strings),
            Self::Other => (&column.other, &column.others),
            Self::Int | Self::Float | Self::Bool => return 0,
        };
        let bytes =
            |(row, code): (u32, u32)| u64::from(weights.of(row)) * values.get(code).len() as u64;
        codes.iter().map(bytes).sum()
    }
}

/// An attribute key of one scope, with the value types that it has in the block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttributeKey {
    pub name: String,
    /// The value types that occur for this key, most frequent first.
    pub types: Vec<AttributeTypeUsage>,
}

impl AttributeKey {
    /// Whether the key has at least one value. A stripe also lists keys that occur only in other stripes of its block.
    #[must_use]
    pub fn has_values(&self) -> bool {
        self.types.iter().any(|typed| typed.count > 0)
    }
}

/// How often an attribute key has values of one type, and where those values are stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttributeTypeUsage {
    pub kind: AttributeType,
    /// Number of spans that have a value of this type. For event and link attributes, the number of events or links.
    pub count: u64,
    pub(crate) storage: ValueStorage,
}

/// Where the values of one type of a key are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ValueStorage {
    Column,
    Overflow,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ColumnEncoding {
    Plain,
    /// All data pages contain dictionary codes; none falls back to plain encoding.
    Dictionary,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ColumnDirectory {
    /// The attribute keys of each scope, indexed by [`AttributeScope`].
    pub(crate) keys: [Vec<AttributeKey>; 5],
    /// The encoding of each leaf column, in file order. Empty until the writer has chosen the encodings.
    pub(crate) codings: Vec<ColumnEncoding>,
}

impl ColumnDirectory {
    pub(crate) fn scope_keys(&self, scope: AttributeScope) -> &[AttributeKey] {
        &self.keys[scope as usize]
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = ByteWriter::default();
        for keys in &self.keys {
            out.put_usize(keys.len());
            for key in keys {
                out.put_length_prefixed(key.name.as_bytes());
                out.put_usize(key.types.len());
                for typed in &key.types {
                    out.put_byte(typed.kind as u8 | (typed.storage as u8) << 4);
                    out.put_varint(typed.count);
                }
            }
        }
        out.put_usize(self.codings.len());
        for coding in &self.codings {
            out.put_byte(*coding as u8);
        }
        out.0
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let mut input = ByteReader::new("catalogue", bytes);
        let mut this = Self::default();
        for keys in &mut this.keys {
            let count = input.read_list_length(2)?;
            for _ in 0..count {
                keys.push(read_key(&mut input)?);
            }
        }
        let codings = input.read_list_length(1)?;
        for _ in 0..codings {
            this.codings.push(match input.read_byte()? {
                0 => ColumnEncoding::Plain,
                1 => ColumnEncoding::Dictionary,
                _ => return Err(input.corruption_error("a column has an unknown encoding")),
            });
        }
        input.expect_end()?;
        Ok(this)
    }
}

fn read_key(input: &mut ByteReader<'_>) -> Result<AttributeKey, Error> {
    let name = input.read_str()?.to_owned();
    let count = input.read_list_length(2)?;
    let types = (0..count)
        .map(|_| {
            let byte = input.read_byte()?;
            let kind = AttributeType::ALL.get(usize::from(byte & 0x0f));
            let storage = match byte >> 4 {
                0 => Some(ValueStorage::Column),
                1 => Some(ValueStorage::Overflow),
                _ => None,
            };
            match (kind, storage) {
                (Some(kind), Some(storage)) => Ok(AttributeTypeUsage {
                    kind: *kind,
                    count: input.read_varint()?,
                    storage,
                }),
                _ => Err(input.corruption_error("a column has an unknown type")),
            }
        })
        .collect::<Result<_, _>>()?;
    Ok(AttributeKey { name, types })
}

/// A key gets its own column if it occurs in at least one row per `RARE_KEY_DIVISOR` rows, and in at least `RARE_KEY_ROWS` rows.
/// For rarer keys, the fixed cost of a column (about 600 bytes per row group) exceeds the savings.
const RARE_KEY_DIVISOR: u64 = 2_000;
const RARE_KEY_ROWS: u64 = 48;
/// Average value size above which a rare key still gets its own column, so that queries for other rare keys need not read its values.
const LONG_VALUE_BYTES: u64 = 1024;
/// Maximum number of attribute columns per scope. The rarest keys beyond this limit go to the overflow column.
const MAX_COLUMNS: usize = 512;

/// Assigns the rare keys of a scope with `total` rows to the overflow column, which stores them together as JSON.
/// `bytes` returns the total length of a key's values, counting every occurrence.
pub(crate) fn demote_rare_keys(
    keys: &mut [AttributeKey],
    total: u64,
    bytes: impl Fn(&str, AttributeType) -> u64,
) {
    let threshold = RARE_KEY_ROWS
        .max(total / RARE_KEY_DIVISOR)
        .min(total.div_ceil(2));
    for key in keys.iter_mut() {
        for typed in key.types.iter_mut().filter(|typed| typed.count < threshold) {
            if bytes(&key.name, typed.kind) <= typed.count * LONG_VALUE_BYTES {
                typed.storage = ValueStorage::Overflow;
            }
        }
    }
    let types = keys.iter_mut().flat_map(|key| &mut key.types);
    let mut columns = Vec::from_iter(types.filter(|typed| typed.storage == ValueStorage::Column));
    columns.sort_by_key(|typed| Reverse(typed.count));
    for typed in columns.into_iter().skip(MAX_COLUMNS) {
        typed.storage = ValueStorage::Overflow;
    }
}

/// Returns the types that occur in `column`, most frequent first.
pub(crate) fn count_types(column: &KeyColumn, weights: &RowWeights) -> Vec<AttributeTypeUsage> {
    let usage = |kind: AttributeType| {
        let rows = kind.rows_with_values(column).iter();
        AttributeTypeUsage {
            kind,
            count: rows.map(|row| u64::from(weights.of(*row))).sum(),
            storage: ValueStorage::Column,
        }
    };
    let mut types = Vec::from(AttributeType::ALL.map(usage));
    types.retain(|typed| typed.count > 0);
    types.sort_by_key(|typed| Reverse(typed.count));
    types
}
