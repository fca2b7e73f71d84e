//! Converts the decoded Parquet columns of a row group to `SpanColumns`.

use std::collections::HashMap;
use std::ops::Range;

use arrow_array::cast::AsArray as _;
use arrow_array::types::{Float64Type, Int64Type, UInt8Type, UInt32Type, UInt64Type};
use arrow_array::{Array as _, ArrayRef, ListArray, RecordBatch};
use serde_json::value::RawValue;
use takt_model::{SpanId, TraceId};
use takt_trace::{
    AttrTable, Dict, NO_ROW, Projection, SpanColumns, SparseColumn, TraceTable, Value,
};

use super::projection::projected_rare_keys;
use super::values::ColumnValues;
use crate::index::column_directory::{AttributeScope, AttributeType, ColumnDirectory};
use crate::index::traces::TraceRows;
use crate::json;
use crate::layout::{ColumnSource, LeafColumn, LeafContent};

/// Creates `SpanColumns` for the traces in `selection` from the index alone: the trace table and the trace of each row.
pub(crate) fn columns_from_trace_index(
    traces: &TraceRows,
    selection: &[Range<u32>],
    rows: usize,
) -> SpanColumns {
    let mut table = TraceTable::with_capacity(selection.iter().map(Range::len).sum());
    let (mut trace, mut end) = (Vec::with_capacity(rows), 0);
    for some in selection
        .iter()
        .map(|it| it.start as usize..it.end as usize)
    {
        table.id.extend_from_slice(&traces.id[some.clone()]);
        table
            .start
            .extend_from_slice(&traces.table.start[some.clone()]);
        table.end.extend_from_slice(&traces.table.end[some.clone()]);
        table.bytes.extend_from_slice(&traces.bytes[some.clone()]);
        for at in some {
            let (first, spans) = (end, traces.first[at + 1] - traces.first[at]);
            end += spans;
            let ordinal = u32::try_from(table.spans.len()).unwrap_or(NO_ROW);
            trace.resize(end as usize, ordinal);
            table.spans.push(spans);
            table
                .last_row
                .push(if spans == 0 { NO_ROW } else { end - 1 });
            table.root.push(first.saturating_add(traces.root[at]));
        }
    }
    SpanColumns {
        traces: table,
        trace,
        clustered: true,
        ..SpanColumns::default()
    }
}

/// Stores decoded Parquet columns in the matching fields of a `SpanColumns`.
pub(super) struct SpanColumnFiller<'a> {
    pub(super) out: &'a mut SpanColumns,
    pub(super) catalogue: &'a ColumnDirectory,
    pub(super) projection: &'a Projection,
    /// The rows whose `parent_span_id` is not null, in ascending order.
    pub(super) stored_parents: &'a mut Vec<u32>,
}

/// A message that says why a column could not be decoded.
type DecodeFailureReason = &'static str;

const NO_VALUE: DecodeFailureReason = "a row refers to a value that does not exist";

/// Returns the Arrow array of a leaf column in `batch`, which may be nested in the `events` or `links` list.
pub(super) fn leaf_array<'a>(batch: &'a RecordBatch, leaf: &LeafColumn) -> Option<&'a ArrayRef> {
    let Some(name) = leaf.parent_list() else {
        return batch.column_by_name(&leaf.name);
    };
    let children = list_column(batch, name)?.values().as_struct_opt()?;
    children.column_by_name(&leaf.name)
}

impl SpanColumnFiller<'_> {
    /// Records the row of the span that owns each event and link in `batch`.
    pub(super) fn fill_owning_span_rows(&mut self, batch: &RecordBatch) {
        let rows = |name| {
            list_column(batch, name)
                .map(parent_row_per_element)
                .unwrap_or_default()
        };
        (self.out.events.span, self.out.links.span) = (rows("events"), rows("links"));
    }

    /// Stores the values of one leaf column. Call it for the leaves in file order, which determines the order of attribute keys.
    pub(super) fn fill_leaf(
        &mut self,
        leaf: &LeafColumn,
        values: ColumnValues<'_>,
    ) -> Result<(), DecodeFailureReason> {
        match leaf.content {
            LeafContent::Fixed(_, fixed) => self.fill_fixed_column(&fixed.source, values),
            LeafContent::Attr(..) if values.is_empty() => Ok(()),
            LeafContent::Attr(scope, key, kind) => self.fill_attribute(scope, key, kind, values),
            LeafContent::Overflow(scope) => self.fill_rare_attributes(scope, values),
        }
    }

    fn fill_fixed_column(
        &mut self,
        source: &ColumnSource,
        mut values: ColumnValues<'_>,
    ) -> Result<(), DecodeFailureReason> {
        let out = &mut *self.out;
        let numbers =
            |values: ColumnValues<'_>| values.into_numbers::<UInt32Type, _>(u32::from_le_bytes);
        match source {
            // The index provides the trace IDs and the scopes' names and versions.
            ColumnSource::OfTrace | ColumnSource::OfScope(..) => {}
            ColumnSource::TraceIds(to) => {
                *(to.of_mut)(out) = values.into_ids(TraceId).ok_or(NO_VALUE)?
            }
            ColumnSource::SpanIds(to) => {
                *(to.of_mut)(out) = values.into_ids(SpanId).ok_or(NO_VALUE)?
            }
            ColumnSource::ParentIds => {
                *self.stored_parents = values.take_rows();
                out.parent_id = values.into_ids(SpanId).ok_or(NO_VALUE)?;
            }
            ColumnSource::ParentRows => {
                out.parent = to_parent_rows(out, &to_sparse(values, numbers)?)?
            }
            ColumnSource::U8(to) => {
                let bytes = values.into_numbers::<UInt8Type, 4>(|bytes| bytes[0]);
                *(to.of_mut)(out) = bytes.ok_or(NO_VALUE)?;
            }
            ColumnSource::U64(to) => {
                let numbers = values.into_numbers::<UInt64Type, _>(u64::from_le_bytes);
                *(to.of_mut)(out) = numbers.ok_or(NO_VALUE)?;
            }
            ColumnSource::Rows(to, table) => {
                let rows = numbers(values).ok_or(NO_VALUE)?;
                let max = rows.iter().copied().max();
                if max.is_some_and(|max| max as usize >= (table.of)(out).len()) {
                    return Err("a row refers to an entry that is missing from the block's index");
                }
                *(to.of_mut)(out) = rows;
            }
            ColumnSource::Numbers(to) => *(to.of_mut)(out) = to_sparse(values, numbers)?,
            ColumnSource::Names(to, dict) => {
                let (codes, names) = values.into_strings().ok_or(NO_VALUE)?;
                *(to.of_mut)(out) = codes;
                *(dict.of_mut)(out) = names;
            }
            ColumnSource::Texts(to, dict) => {
                (*(to.of_mut)(out), *(dict.of_mut)(out)) = to_sparse_strings(values)?
            }
        }
        Ok(())
    }

    fn attr_table(&mut self, scope: AttributeScope) -> Option<&mut AttrTable> {
        match scope {
            AttributeScope::Span => Some(&mut self.out.attrs),
            AttributeScope::Event => Some(&mut self.out.events.attrs),
            AttributeScope::Link => Some(&mut self.out.links.attrs),
            AttributeScope::Resource | AttributeScope::Instrumentation => None,
        }
    }

    fn fill_attribute(
        &mut self,
        scope: AttributeScope,
        key: usize,
        kind: AttributeType,
        values: ColumnValues<'_>,
    ) -> Result<(), DecodeFailureReason> {
        let name = &self.catalogue.scope_keys(scope)[key].name;
        let Some(table) = self.attr_table(scope) else {
            return Ok(());
        };
        let column = table.column_mut(name);
        match kind {
            AttributeType::String => (column.string, column.strings) = to_sparse_strings(values)?,
            AttributeType::Int => {
                column.int = to_sparse(values, |it| {
                    it.into_numbers::<Int64Type, _>(i64::from_le_bytes)
                })?;
            }
            AttributeType::Float => {
                column.float = to_sparse(values, |it| {
                    it.into_numbers::<Float64Type, _>(f64::from_le_bytes)
                })?;
            }
            AttributeType::Bool => column.bool = to_sparse(values, ColumnValues::into_bools)?,
            AttributeType::Other => (column.other, column.others) = json_to_any_values(values)?,
        }
        Ok(())
    }

    /// Extracts the projected keys from the overflow column, which stores rare attributes as one JSON object per row.
    fn fill_rare_attributes(
        &mut self,
        scope: AttributeScope,
        values: ColumnValues<'_>,
    ) -> Result<(), DecodeFailureReason> {
        let (codes, dict) = to_sparse_strings(values)?;
        let objects: Option<Vec<HashMap<String, &RawValue>>> = dict
            .iter()
            .map(|text| serde_json::from_slice(text).ok())
            .collect();
        let objects = objects.ok_or("a row is not a JSON object")?;
        for key in projected_rare_keys(self.projection, self.catalogue, scope) {
            for (row, code) in codes.iter() {
                let Some(json) = objects[code as usize].get(&key.name) else {
                    continue;
                };
                let value =
                    json::json_to_attribute(json).ok_or("a value has an unknown encoding")?;
                if let Some(table) = self.attr_table(scope) {
                    push_value(table.column_mut(&key.name), row, value);
                }
            }
        }
        Ok(())
    }
}

/// Converts the position of each span's parent within its trace to a row number in `out`.
fn to_parent_rows(
    out: &SpanColumns,
    positions: &SparseColumn<u32>,
) -> Result<Vec<u32>, DecodeFailureReason> {
    let (traces, mut parent) = (&out.traces, vec![NO_ROW; out.len()]);
    for (row, position) in positions.iter() {
        let at = out.trace[row as usize] as usize;
        if position >= traces.spans[at] {
            return Err("a span's parent refers to a row outside its trace");
        }
        parent[row as usize] = traces.last_row[at] + 1 - traces.spans[at] + position;
    }
    Ok(parent)
}

/// Appends a value to the column of its type. Does not use `KeyColumn::push`, because other types of the key may be filled already.
fn push_value(column: &mut takt_trace::KeyColumn, row: u32, value: Value) {
    match value {
        Value::String(text) => {
            let code = column.strings.intern(text.as_bytes());
            column.string.push(row, code);
        }
        Value::Int(number) => column.int.push(row, number),
        Value::Float(number) => column.float.push(row, number),
        Value::Bool(flag) => column.bool.push(row, flag),
        Value::Other(message) => {
            let code = column.others.intern(&message);
            column.other.push(row, code);
        }
    }
}

fn list_column<'a>(batch: &'a RecordBatch, name: &str) -> Option<&'a ListArray> {
    batch.column_by_name(name)?.as_list_opt()
}

/// Returns, for each element of a list array, the row that contains it.
fn parent_row_per_element(list: &ListArray) -> Vec<u32> {
    let mut rows = Vec::with_capacity(list.values().len());
    for (row, ends) in (0_u32..).zip(list.value_offsets().windows(2)) {
        let count = usize::try_from(ends[1] - ends[0]).unwrap_or(0);
        rows.extend(std::iter::repeat_n(row, count));
    }
    rows
}

/// Repairs the durations of spans that end before they start, which early blocks stored as wrapped negative numbers.
pub(super) fn fix_negative_durations(out: &mut SpanColumns) {
    let bits = out.duration.iter().fold(0, |bits, nanos| bits | nanos);
    if bits.cast_signed() < 0 {
        for (row, nanos) in (0..).zip(&mut out.duration) {
            if nanos.cast_signed() < 0 {
                out.ends_before.push(row, nanos.wrapping_neg());
                *nanos = 0;
            }
        }
    }
}

/// Converts the values with `convert`, and pairs them with their rows.
fn to_sparse<'a, T>(
    mut values: ColumnValues<'a>,
    convert: impl FnOnce(ColumnValues<'a>) -> Option<Vec<T>>,
) -> Result<SparseColumn<T>, DecodeFailureReason> {
    Ok(SparseColumn {
        rows: values.take_rows(),
        values: convert(values).ok_or(NO_VALUE)?,
    })
}

fn to_sparse_strings(
    mut values: ColumnValues<'_>,
) -> Result<(SparseColumn<u32>, Dict), DecodeFailureReason> {
    let rows = values.take_rows();
    let (values, dict) = values.into_strings().ok_or(NO_VALUE)?;
    Ok((SparseColumn { rows, values }, dict))
}

/// Converts a column of OTLP/JSON text to dictionary-encoded protobuf `AnyValue` messages.
fn json_to_any_values(
    values: ColumnValues<'_>,
) -> Result<(SparseColumn<u32>, Dict), DecodeFailureReason> {
    let (mut codes, jsons) = to_sparse_strings(values)?;
    let mut others = Dict::default();
    let recoded: Option<Vec<u32>> = (0_u32..)
        .zip(jsons.iter())
        .map(|(code, _)| Some(others.intern(&json::text_to_any_value(jsons.text(code))?)))
        .collect();
    let recoded = recoded.ok_or("a value is not OTLP/JSON")?;
    for code in &mut codes.values {
        *code = recoded[*code as usize];
    }
    Ok((codes, others))
}
