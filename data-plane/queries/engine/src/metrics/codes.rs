//! Dictionary-encodes a field for grouping, so that each row has a small integer code.

use std::hash::BuildHasher as _;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use takt_model::{KINDS, STATUSES};
use takt_trace::{KeyColumn, SpanColumns, Value};
use takt_traceql::{Field, FieldKind, Intrinsic, Scope};

use super::accumulate::MetricsScan;
use super::partial::{cmp_values, value_heap_bytes};
use crate::EvalAborted;
use crate::leaf::index_range;
use crate::row::{read_scope_intrinsic, read_trace_intrinsic};
use crate::value::to_result_value;

/// Code of a row that has no value.
const NONE: u32 = 0;

pub(super) struct DictEncodedField<'a> {
    source: DictCodeSource<'a>,
    /// Exclusive upper bound of the codes.
    count: u32,
    /// Memory owned by `values`, in bytes.
    value_bytes: usize,
    values: Box<dyn Fn(u32) -> Option<Value> + 'a>,
}

enum DictCodeSource<'a> {
    Absent,
    /// A column of dictionary codes. A row's code is its value in the column plus one.
    Direct(&'a [u32]),
    /// Each row refers to a table entry through `refs`, and `codes` has the code of each entry.
    Table {
        refs: &'a [u32],
        codes: Vec<u32>,
    },
    /// A column of enumeration numbers, and the count of numbers that have a name. A row's code is
    /// its number plus one. A number without a name is treated as 0.
    Bytes(&'a [u8], u8),
    Rows(Vec<u32>),
}

impl<'a> DictEncodedField<'a> {
    /// Encodes `field` for all matching rows.
    pub(super) fn new(field: &Field, run: &MetricsScan<'a>) -> Result<Self, EvalAborted> {
        let search = run.evaluator;
        search
            .guard
            .reserve_scratch(search.columns.len() * size_of::<u32>())?;
        if field.parent {
            return Self::from_row_scan(field, run);
        }
        let columns = search.columns;
        match &field.kind {
            FieldKind::Attribute(Scope::Span, key) => Ok(match columns.attrs.column(key) {
                Some(column) => Self::from_column(column, columns.len()),
                None => Self::absent(),
            }),
            FieldKind::Attribute(Scope::Resource, key) => {
                let column = columns.resources.attrs.column(key);
                let count = columns.resources.service.len();
                Ok(Self::from_referenced_attribute(
                    &columns.resource,
                    column,
                    count,
                ))
            }
            FieldKind::Attribute(Scope::Instrumentation, key) => {
                let column = columns.scopes.attrs.column(key);
                Ok(Self::from_referenced_attribute(
                    &columns.scope,
                    column,
                    columns.scopes.name.len(),
                ))
            }
            FieldKind::Attribute(Scope::Any, key) => {
                Ok(Self::from_unscoped_attribute(columns, key))
            }
            FieldKind::Intrinsic(Intrinsic::Name) => Ok(Self {
                source: DictCodeSource::Direct(&columns.name),
                count: code_count(columns.names.len()),
                value_bytes: 0,
                values: Box::new(|code| Some(string_value(columns.names.text(code - 1)))),
            }),
            FieldKind::Intrinsic(Intrinsic::Kind) => {
                Ok(Self::from_byte_column(&columns.kind, &KINDS))
            }
            FieldKind::Intrinsic(Intrinsic::Status) => {
                Ok(Self::from_byte_column(&columns.status, &STATUSES))
            }
            FieldKind::Intrinsic(Intrinsic::StatusMessage) => {
                Ok(Self::from_status_messages(columns))
            }
            FieldKind::Intrinsic(Intrinsic::ChildCount) => Self::from_child_counts(run),
            FieldKind::Intrinsic(
                intrinsic @ (Intrinsic::TraceRootName
                | Intrinsic::TraceRootService
                | Intrinsic::TraceDuration
                | Intrinsic::TraceId),
            ) => Ok(Self::from_referenced_entries(
                &columns.trace,
                columns.traces.len(),
                |trace, add| {
                    read_trace_intrinsic(columns, *intrinsic, trace, &mut |value| {
                        add(to_result_value(value))
                    });
                },
            )),
            FieldKind::Intrinsic(
                intrinsic @ (Intrinsic::InstrumentationName | Intrinsic::InstrumentationVersion),
            ) => Ok(Self::from_referenced_entries(
                &columns.scope,
                columns.scopes.name.len(),
                |scope, add| {
                    add(to_result_value(read_scope_intrinsic(
                        columns, *intrinsic, scope,
                    )));
                },
            )),
            FieldKind::Attribute(Scope::Event | Scope::Link, _) | FieldKind::Intrinsic(_) => {
                Self::from_row_scan(field, run)
            }
        }
    }

    /// Returns the exclusive upper bound of the codes.
    pub(super) fn count(&self) -> u32 {
        self.count
    }

    pub(super) fn decode(&self, code: u32) -> Option<Value> {
        (code != NONE).then(|| (self.values)(code))?
    }

    /// Returns the memory used by the precomputed codes and values, in bytes.
    pub(super) fn memory(&self) -> usize {
        let codes = match &self.source {
            DictCodeSource::Absent | DictCodeSource::Direct(_) | DictCodeSource::Bytes(..) => 0,
            DictCodeSource::Table { codes, .. } | DictCodeSource::Rows(codes) => {
                codes.capacity() * size_of::<u32>()
            }
        };
        codes + self.value_bytes
    }

    /// Writes the codes of `rows` into `codes`, which must have the same length.
    pub(super) fn read_codes(&self, rows: &[u32], codes: &mut [u32]) {
        let rows = rows.iter().map(|row| *row as usize);
        let codes = codes.iter_mut().zip(rows);
        match &self.source {
            DictCodeSource::Absent => codes.for_each(|(code, _)| *code = NONE),
            DictCodeSource::Direct(refs) => codes.for_each(|(code, row)| *code = refs[row] + 1),
            DictCodeSource::Table { refs, codes: table } => {
                codes.for_each(|(code, row)| *code = table[refs[row] as usize]);
            }
            DictCodeSource::Bytes(bytes, bound) => codes.for_each(|(code, row)| {
                *code = u32::from(if bytes[row] < *bound { bytes[row] } else { 0 }) + 1;
            }),
            DictCodeSource::Rows(table) => codes.for_each(|(code, row)| *code = table[row]),
        }
    }

    /// Returns a field for which no row has a value.
    fn absent() -> Self {
        Self {
            source: DictCodeSource::Absent,
            count: 1,
            value_bytes: 0,
            values: Box::new(|_| None),
        }
    }

    /// Encodes a column of enumeration numbers, which are indexes into `names`.
    fn from_byte_column(bytes: &'a [u8], names: &'a [&str]) -> Self {
        Self {
            source: DictCodeSource::Bytes(bytes, u8::try_from(names.len()).unwrap_or(u8::MAX)),
            count: code_count(names.len()),
            value_bytes: 0,
            values: Box::new(|code| Some(string_value(names[code as usize - 1]))),
        }
    }

    fn from_column(column: &'a KeyColumn, rows: usize) -> Self {
        let (field, codes) = Self::with_codes(column, rows);
        Self {
            source: DictCodeSource::Rows(codes),
            ..field
        }
    }

    /// Returns the values of an attribute, and the code of each of its table's `rows` rows.
    fn with_codes(column: &'a KeyColumn, rows: usize) -> (Self, Vec<u32>) {
        let (sparse, others) = Self::from_sparse_column(column);
        let mut codes = vec![NONE; rows];
        for (row, code) in column
            .string
            .iter()
            .map(|(row, code)| (row, code + 1))
            .chain(others)
        {
            codes[row as usize] = code;
        }
        (sparse, codes)
    }

    /// Builds the dictionary of an attribute, but not the row codes that
    /// [`read_codes`](Self::read_codes) needs. A string's code is its code in the column plus one.
    /// Other values have higher codes, which are returned as (row, code) pairs.
    fn from_sparse_column(column: &'a KeyColumn) -> (Self, Vec<(u32, u32)>) {
        let texts = code_count(column.strings.len());
        let (mut others, mut rows) = (FieldValueInterner::default(), Vec::new());
        for_each_non_string(column, |row, value| {
            rows.push((row, texts - 1 + others.intern(value)))
        });
        let codes = Self {
            source: DictCodeSource::Absent,
            count: texts + code_count(others.values.len()) - 1,
            value_bytes: others.memory(),
            values: Box::new(move |code| {
                Some(if code < texts {
                    string_value(column.strings.text(code - 1))
                } else {
                    others.values[(code - texts) as usize].clone()
                })
            }),
        };
        (codes, rows)
    }

    /// Encodes status messages. A span without a message has the empty string.
    fn from_status_messages(columns: &'a SpanColumns) -> Self {
        let mut interner = FieldValueInterner::default();
        let mut codes = vec![interner.intern(string_value("")); columns.len()];
        for (row, code) in columns.status_message.iter() {
            codes[row as usize] = interner.intern(string_value(columns.messages.text(code)));
        }
        interner.into_encoded_field(DictCodeSource::Rows(codes))
    }

    fn from_child_counts(run: &MetricsScan<'a>) -> Result<Self, EvalAborted> {
        let mut codes = vec![NONE; run.evaluator.columns.len()];
        run.evaluator.guard.for_each(run.rows.iter(), |row| {
            let children = run.evaluator.reader.parent_lookup.child_count(row);
            codes[row as usize] =
                u32::try_from(children + 1).expect("there are fewer children than rows");
        })?;
        Ok(Self {
            count: codes.iter().max().map_or(1, |most| most + 1),
            source: DictCodeSource::Rows(codes),
            value_bytes: 0,
            values: Box::new(|code| Some(Value::Int(i64::from(code) - 1))),
        })
    }

    /// Encodes an attribute of a table that the rows refer to, such as the resources.
    fn from_referenced_attribute(
        refs: &'a [u32],
        column: Option<&'a KeyColumn>,
        entries: usize,
    ) -> Self {
        let Some(column) = column else {
            return Self::absent();
        };

        let (field, codes) = Self::with_codes(column, entries);
        Self {
            source: DictCodeSource::Table { refs, codes },
            ..field
        }
    }

    /// Encodes a field of a table that the rows refer to. `value` emits the value of one table
    /// entry.
    fn from_referenced_entries(
        refs: &'a [u32],
        entries: usize,
        value: impl Fn(u32, &mut dyn FnMut(Value)),
    ) -> Self {
        let mut interner = FieldValueInterner::default();
        let codes = index_range(entries)
            .map(|entry| {
                let mut code = NONE;
                value(entry, &mut |value| code = interner.intern(value));
                code
            })
            .collect();
        interner.into_encoded_field(DictCodeSource::Table { refs, codes })
    }

    /// Encodes an attribute without a scope, using the span's value or else the resource's.
    fn from_unscoped_attribute(columns: &'a SpanColumns, key: &str) -> Self {
        let mut interner = FieldValueInterner::default();
        let mut codes = match columns.resources.attrs.column(key) {
            None => vec![NONE; columns.len()],
            Some(column) => {
                let of_resource: Vec<u32> = index_range(columns.resources.service.len())
                    .map(|resource| match column.get(resource) {
                        Some(value) => interner.intern(value.to_owned()),
                        None => NONE,
                    })
                    .collect();
                let resources = columns.resource.iter();
                resources.map(|at| of_resource[*at as usize]).collect()
            }
        };
        if let Some(column) = columns.attrs.column(key) {
            let texts = column.strings.iter();
            let texts: Vec<u32> = texts
                .map(|bytes| {
                    interner.intern(string_value(std::str::from_utf8(bytes).unwrap_or_default()))
                })
                .collect();
            for (row, code) in column.string.iter() {
                codes[row as usize] = texts[code as usize];
            }
            for_each_non_string(column, |row, value| {
                codes[row as usize] = interner.intern(value);
            });
        }
        interner.into_encoded_field(DictCodeSource::Rows(codes))
    }

    /// Encodes any field by reading the first value of each matching row.
    fn from_row_scan(field: &Field, run: &MetricsScan<'a>) -> Result<Self, EvalAborted> {
        let search = run.evaluator;
        let mut interner = FieldValueInterner::default();
        let mut codes = vec![NONE; search.columns.len()];
        let mut known = 0;
        search.guard.try_for_each(run.rows.iter(), |row| {
            run.field_reader
                .read_value(search, field, row, &mut |value| {
                    codes[row as usize] = interner.intern(to_result_value(value));
                });
            if interner.values.len() < known + RESERVE_INTERVAL {
                return Ok(());
            }
            known = interner.values.len();
            let bytes = codes.len() * size_of::<u32>() + interner.memory();
            search.guard.reserve_scratch(bytes)
        })?;
        Ok(interner.into_encoded_field(DictCodeSource::Rows(codes)))
    }
}

fn for_each_non_string(column: &KeyColumn, mut visit: impl FnMut(u32, Value)) {
    for (row, number) in column.int.iter() {
        visit(row, Value::Int(number));
    }
    for (row, number) in column.float.iter() {
        visit(row, Value::Float(number));
    }
    for (row, flag) in column.bool.iter() {
        visit(row, Value::Bool(flag));
    }
    for (row, code) in column.other.iter() {
        visit(row, Value::Other(column.others.get(code).to_vec()));
    }
}

/// Number of new distinct values between two memory reservations.
const RESERVE_INTERVAL: usize = 4096;

/// Distinct values, numbered from 1.
#[derive(Default)]
struct FieldValueInterner {
    table: HashTable<u32>,
    values: Vec<Value>,
    /// Heap memory that the values own outside the vector, in bytes.
    texts: usize,
}

impl FieldValueInterner {
    fn intern(&mut self, value: Value) -> u32 {
        let same =
            |code: &u32| cmp_values(Some(&self.values[*code as usize - 1]), Some(&value)).is_eq();
        if let Some(code) = self.table.find(hash(&value), same) {
            return *code;
        }
        let hash_of_value = hash(&value);
        self.texts += value_heap_bytes(&value);
        self.values.push(value);
        let code = code_count(self.values.len()) - 1;
        let values = &self.values;
        self.table.insert_unique(hash_of_value, code, |code| {
            hash(&values[*code as usize - 1])
        });
        code
    }

    fn memory(&self) -> usize {
        let values = self.values.capacity() * size_of::<Value>();
        values + self.texts + self.table.allocation_size()
    }

    /// Combines the interned values with the rows' codes in `source`.
    fn into_encoded_field(self, source: DictCodeSource<'_>) -> DictEncodedField<'_> {
        DictEncodedField {
            source,
            count: code_count(self.values.len()),
            value_bytes: self.memory(),
            values: Box::new(move |code| self.values.get(code as usize - 1).cloned()),
        }
    }
}

pub(super) fn hash(value: &Value) -> u64 {
    const STATE: FixedState = FixedState::with_seed(0x7461_6b74);
    match value {
        Value::String(text) => STATE.hash_one(text),
        Value::Int(number) => STATE.hash_one(number),
        Value::Float(number) => STATE.hash_one(number.to_bits()),
        Value::Bool(flag) => STATE.hash_one(flag),
        Value::Other(bytes) => STATE.hash_one(bytes),
    }
}

fn string_value(text: &str) -> Value {
    Value::String(text.to_owned())
}

/// Returns the number of codes needed for `values` values, including code 0 for a missing value.
fn code_count(values: usize) -> u32 {
    u32::try_from(values + 1).expect("there are fewer values than rows, and rows are u32")
}
