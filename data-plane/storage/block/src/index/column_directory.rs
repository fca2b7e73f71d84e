//! The directory of a block's attribute keys: their types, their frequencies and where their values are stored.

use std::cmp::Reverse;

use takt_model::named;
use takt_trace::{AttrTable, KeyColumn, SpanColumns};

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

    /// Whether readers decode the scope's attributes from Parquet columns, and not from a table in
    /// the index.
    pub(crate) fn has_own_columns(self) -> bool {
        matches!(self, Self::Span | Self::Event | Self::Link)
    }

    pub(crate) fn attr_table(self, columns: &SpanColumns) -> &AttrTable {
        match self {
            Self::Span => &columns.attrs,
            Self::Resource => &columns.resources.attrs,
            Self::Instrumentation => &columns.scopes.attrs,
            Self::Event => &columns.events.attrs,
            Self::Link => &columns.links.attrs,
        }
    }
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
    /// Returns the number of values of one type.
    pub(crate) fn count_of(&self, kind: AttributeType) -> u64 {
        let usage = self.types.iter().find(|typed| typed.kind == kind);
        usage.map_or(0, |typed| typed.count)
    }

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
            *keys = input.read_list(count, read_key)?;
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
    let types = input.read_list(count, |input| {
        let byte = input.read_byte()?;
        let (kind, storage) = match (AttributeType::ALL.get(usize::from(byte & 0x0f)), byte >> 4) {
            (Some(kind), 0) => (*kind, ValueStorage::Column),
            (Some(kind), 1) => (*kind, ValueStorage::Overflow),
            _ => return Err(input.corruption_error("a column has an unknown type")),
        };
        Ok(AttributeTypeUsage {
            kind,
            count: input.read_varint()?,
            storage,
        })
    })?;
    Ok(AttributeKey { name, types })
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
