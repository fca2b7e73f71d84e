//! The index section that lists distinct values and their counts per row group, for tag-value queries and pruning.
//!
//! If a key's values exceed the size limits, the section only marks the key as unlisted, and queries must read its column.

use std::ops::Range;
use std::sync::OnceLock;

use hashbrown::HashMap;
use takt_trace::{Dict, SpanColumns, SparseColumn, Value};

use super::column_directory::{AttributeScope, AttributeType, ColumnDirectory};
use crate::Error;
use crate::codec::{ByteReader, ByteWriter};

/// The name of this section in corruption errors.
const PART: &str = "values";
/// Maximum number of distinct values that are listed for one type of one key.
const MAX_VALUES: usize = 2_048;
/// Maximum total size of the distinct strings that are listed for one key.
const MAX_BYTES: usize = 64 << 10;

/// A built-in field of a span, event or scope, as opposed to an attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Intrinsic {
    Name,
    StatusMessage,
    /// The span kind. Like `Status`, it is listed as the integer value of the OTLP enum.
    Kind,
    Status,
    EventName,
    ScopeName,
    ScopeVersion,
}

impl Intrinsic {
    const ALL: [Self; 7] = [
        Self::Name,
        Self::StatusMessage,
        Self::Kind,
        Self::Status,
        Self::EventName,
        Self::ScopeName,
        Self::ScopeVersion,
    ];

    const fn value_type(self) -> AttributeType {
        match self {
            Self::Kind | Self::Status => AttributeType::Int,
            _ => AttributeType::String,
        }
    }
}

/// A distinct value, and the number of spans (or events or links) that have it in each row group.
#[derive(Debug, Clone, PartialEq)]
pub struct ValueOccurrences {
    pub value: Value,
    pub groups: Vec<u32>,
}

impl ValueOccurrences {
    #[must_use]
    pub fn total(&self) -> u64 {
        self.groups.iter().map(|count| u64::from(*count)).sum()
    }

    /// Whether this value occurs in the given row group.
    #[must_use]
    pub fn occurs_in_group(&self, group: usize) -> bool {
        self.groups.get(group).is_some_and(|count| *count > 0)
    }
}

/// How often each row of an attribute table counts. A resource or scope counts once for each of its spans, and other rows once.
pub(crate) struct RowWeights(Option<Vec<u32>>);

impl RowWeights {
    /// Returns the weights of each scope's table, indexed by [`AttributeScope`].
    pub(crate) fn by_scope(columns: &SpanColumns) -> [Self; 5] {
        let shared = |references: &[u32], rows: usize| {
            let mut counts = vec![0; rows];
            references.iter().for_each(|row| counts[*row as usize] += 1);
            Self(Some(counts))
        };
        AttributeScope::ALL.map(|scope| match scope {
            AttributeScope::Resource => shared(&columns.resource, columns.resources.service.len()),
            AttributeScope::Instrumentation => shared(&columns.scope, columns.scopes.name.len()),
            AttributeScope::Span | AttributeScope::Event | AttributeScope::Link => Self(None),
        })
    }

    pub(crate) fn of(&self, row: u32) -> u32 {
        self.0.as_ref().map_or(1, |counts| counts[row as usize])
    }
}

pub(crate) fn encode(
    columns: &SpanColumns,
    catalogue: &ColumnDirectory,
    rows: &[RowWeights; 5],
) -> Vec<u8> {
    let mut out = ByteWriter::default();
    for intrinsic in Intrinsic::ALL {
        put_intrinsic(&mut out, columns, intrinsic, rows);
    }
    for (scope, rows) in AttributeScope::ALL.into_iter().zip(rows) {
        let keys = catalogue.scope_keys(scope);
        for (key, column) in keys.iter().zip(&scope.attr_table(columns).columns) {
            for typed in &key.types {
                match typed.kind {
                    AttributeType::String => {
                        put_strings(&mut out, &column.strings, column.string.iter(), rows);
                    }
                    AttributeType::Int => {
                        put_numbers(&mut out, &column.int, rows, i64::to_le_bytes)
                    }
                    AttributeType::Float => {
                        put_numbers(&mut out, &column.float, rows, f64::to_le_bytes)
                    }
                    AttributeType::Bool => {
                        put_numbers(&mut out, &column.bool, rows, |v| [u8::from(v)])
                    }
                    AttributeType::Other => out.put_byte(0),
                }
            }
        }
    }
    out.0
}

fn put_intrinsic(
    out: &mut ByteWriter,
    columns: &SpanColumns,
    intrinsic: Intrinsic,
    [spans, _, scopes, events, _]: &[RowWeights; 5],
) {
    let (events_, scopes_) = (&columns.events, &columns.scopes);
    let dense = |codes: &[u32]| (0_u32..).zip(codes.to_vec());
    match intrinsic {
        Intrinsic::Name => put_strings(out, &columns.names, dense(&columns.name), spans),
        Intrinsic::StatusMessage => {
            put_strings(out, &columns.messages, columns.status_message.iter(), spans);
        }
        Intrinsic::Kind => put_u8_values(out, &columns.kind),
        Intrinsic::Status => put_u8_values(out, &columns.status),
        Intrinsic::EventName => put_strings(out, &events_.names, dense(&events_.name), events),
        Intrinsic::ScopeName => put_strings(out, &scopes_.names, dense(&scopes_.name), scopes),
        Intrinsic::ScopeVersion => {
            put_strings(out, &scopes_.versions, dense(&scopes_.version), scopes);
        }
    }
}

fn put_strings(
    out: &mut ByteWriter,
    dict: &Dict,
    values: impl Iterator<Item = (u32, u32)>,
    rows: &RowWeights,
) {
    let mut counts = vec![0_u32; dict.len()];
    values.for_each(|(row, code)| counts[code as usize] += rows.of(row));
    let used = Vec::from_iter(dict.iter().zip(counts).filter(|(_, count)| *count > 0));
    let bytes: usize = used.iter().map(|(value, _)| value.len()).sum();
    if used.len() > MAX_VALUES || bytes > MAX_BYTES {
        return out.put_byte(0);
    }
    put_value_counts(out, &used, ByteWriter::put_length_prefixed);
}

/// Writes the distinct values of a fixed-size type, in order of first occurrence, and their counts.
fn put_numbers<T: Copy, const N: usize>(
    out: &mut ByteWriter,
    values: &SparseColumn<T>,
    rows: &RowWeights,
    bytes: impl Fn(T) -> [u8; N],
) {
    let mut positions: HashMap<[u8; N], usize> = HashMap::new();
    let mut used: Vec<([u8; N], u32)> = Vec::new();
    for (row, value) in values.iter() {
        let value = bytes(value);
        let at = *positions.entry(value).or_insert_with(|| {
            used.push((value, 0));
            used.len() - 1
        });
        if at == MAX_VALUES {
            return out.put_byte(0);
        }
        used[at].1 += rows.of(row);
    }
    put_value_counts(out, &used, ByteWriter::put_raw);
}

/// Writes the distinct values of a `u8` span column as 64-bit integers, in the format of [`put_numbers`].
fn put_u8_values(out: &mut ByteWriter, numbers: &[u8]) {
    let mut counts = [0_u32; 256];
    numbers.iter().for_each(|it| counts[usize::from(*it)] += 1);
    let counted = (0..).map(i64::to_le_bytes).zip(counts);
    let used = Vec::from_iter(counted.filter(|(_, count)| *count > 0));
    put_value_counts(out, &used, ByteWriter::put_raw);
}

fn put_value_counts(
    out: &mut ByteWriter,
    used: &[(impl AsRef<[u8]>, u32)],
    put_value: fn(&mut ByteWriter, &[u8]),
) {
    out.put_byte(1);
    out.put_usize(used.len());
    for (value, _) in used {
        put_value(out, value.as_ref());
    }
    for (_, count) in used {
        out.put_varint(u64::from(*count));
    }
}

/// The lists of distinct values that the index stores for attribute keys and intrinsics.
/// Each list is decoded on first use, because a decoded list takes many times its encoded size.
#[derive(Debug)]
pub(crate) struct DistinctValues {
    bytes: Vec<u8>,
    groups: usize,
    intrinsics: Vec<LazyValueList>,
    /// The value lists of attributes, indexed by scope, key and type in the order of the column directory.
    attrs: [Vec<Vec<LazyValueList>>; 5],
}

#[derive(Debug)]
struct LazyValueList {
    bytes: Range<usize>,
    kind: AttributeType,
    values: OnceLock<Option<Vec<ValueOccurrences>>>,
}

impl DistinctValues {
    pub(crate) fn decode(
        bytes: Vec<u8>,
        catalogue: &ColumnDirectory,
        groups: usize,
    ) -> Result<Self, Error> {
        let mut input = ByteReader::new(PART, &bytes);
        let mut list = |kind| {
            let start = bytes.len() - input.remaining();
            skip_value_counts(&mut input, kind, groups)?;
            Ok::<_, Error>(LazyValueList {
                bytes: start..bytes.len() - input.remaining(),
                kind,
                values: OnceLock::new(),
            })
        };
        let intrinsics = Intrinsic::ALL.map(Intrinsic::value_type).into_iter();
        let intrinsics = intrinsics.map(&mut list).collect::<Result<_, _>>()?;
        let mut attrs: [Vec<_>; 5] = Default::default();
        for (lists, keys) in attrs.iter_mut().zip(&catalogue.keys) {
            for key in keys {
                let types = key.types.iter().map(|typed| list(typed.kind));
                lists.push(types.collect::<Result<_, _>>()?);
            }
        }
        input.expect_end()?;
        Ok(Self {
            groups,
            intrinsics,
            attrs,
            bytes,
        })
    }

    pub(crate) fn intrinsic_values(
        &self,
        intrinsic: Intrinsic,
    ) -> Result<Option<&[ValueOccurrences]>, Error> {
        self.get_or_decode(&self.intrinsics[intrinsic as usize])
    }

    /// Returns the distinct values of a key, as one list per value type. A list is `None` if the index does not store it.
    pub(crate) fn attribute_values(
        &self,
        scope: AttributeScope,
        key: usize,
    ) -> impl Iterator<Item = Result<Option<&[ValueOccurrences]>, Error>> {
        let lists = self.attrs[scope as usize][key].iter();
        lists.map(|list| self.get_or_decode(list))
    }

    /// Returns the total bytes of all occurrences of a key's strings, or `None` if they are unlisted. Does not cache the list.
    pub(crate) fn total_string_bytes(&self, scope: AttributeScope, key: usize) -> Option<u64> {
        let mut lists = self.attrs[scope as usize][key].iter();
        let list = lists.find(|list| list.kind == AttributeType::String)?;
        let mut input = ByteReader::new(PART, &self.bytes[list.bytes.clone()]);
        let values = read_value_counts(&mut input, list.kind, self.groups).ok()??;
        let bytes = values.iter().map(|counted| match &counted.value {
            Value::String(text) => counted.total().saturating_mul(text.len() as u64),
            _ => 0,
        });
        Some(bytes.fold(0, u64::saturating_add))
    }

    fn get_or_decode<'a>(
        &self,
        list: &'a LazyValueList,
    ) -> Result<Option<&'a [ValueOccurrences]>, Error> {
        if let Some(values) = list.values.get() {
            return Ok(values.as_deref());
        }
        let mut input = ByteReader::new(PART, &self.bytes[list.bytes.clone()]);
        let values = read_value_counts(&mut input, list.kind, self.groups)?;
        Ok(list.values.get_or_init(|| values).as_deref())
    }
}

/// Reads the header of a value list. Returns the number of values, or `None` if the index does not store them.
fn read_value_list_length(
    input: &mut ByteReader<'_>,
    groups: usize,
) -> Result<Option<usize>, Error> {
    match input.read_byte()? {
        0 => Ok(None),
        1 => input.read_list_length(1 + groups).map(Some),
        _ => Err(input.corruption_error("a list of values has an unknown encoding")),
    }
}

fn skip_value_counts(
    input: &mut ByteReader<'_>,
    kind: AttributeType,
    groups: usize,
) -> Result<(), Error> {
    let count = read_value_list_length(input, groups)?.unwrap_or(0);
    for _ in 0..count {
        match kind {
            AttributeType::String | AttributeType::Other => input.read_length_prefixed()?,
            AttributeType::Int | AttributeType::Float => input.read_raw(8)?,
            AttributeType::Bool => input.read_raw(1)?,
        };
    }
    for _ in 0..count * groups {
        input.read_varint32()?;
    }
    Ok(())
}

fn read_value_counts(
    input: &mut ByteReader<'_>,
    kind: AttributeType,
    groups: usize,
) -> Result<Option<Vec<ValueOccurrences>>, Error> {
    let Some(count) = read_value_list_length(input, groups)? else {
        return Ok(None);
    };
    let values = (0..count).map(|_| read_value(input, kind));
    let values = values.collect::<Result<Vec<_>, _>>()?.into_iter();
    let counted = values.map(|value| {
        let groups = input.read_list(groups, ByteReader::read_varint32)?;
        Ok(ValueOccurrences { value, groups })
    });
    counted.collect::<Result<_, _>>().map(Some)
}

fn read_value(input: &mut ByteReader<'_>, kind: AttributeType) -> Result<Value, Error> {
    Ok(match kind {
        AttributeType::String => Value::String(input.read_str()?.to_owned()),
        AttributeType::Int => Value::Int(i64::from_le_bytes(input.read_array()?)),
        AttributeType::Float => Value::Float(f64::from_le_bytes(input.read_array()?)),
        AttributeType::Bool => Value::Bool(input.read_byte()? != 0),
        AttributeType::Other => Value::Other(input.read_length_prefixed()?.to_vec()),
    })
}
