//! Arrow arrays of a row group back to span columns.

use std::collections::HashMap;
use std::ops::Range;

use arrow_array::cast::AsArray as _;
use arrow_array::types::{
    ArrowPrimitiveType, Float64Type, Int32Type, Int64Type, UInt8Type, UInt32Type, UInt64Type,
};
use arrow_array::{
    Array, ArrayRef, FixedSizeBinaryArray, ListArray, PrimitiveArray, RecordBatch, StructArray,
};
use arrow_schema::DataType;
use serde_json::value::RawValue;
use takt_model::{SpanId, TraceId};
use takt_trace::{AttrTable, Dict, NO_ROW, Projection, SpanColumns, Sparse, TraceTable, Value};

use super::needs::rare;
use crate::index::catalogue::{Catalogue, Scope, Type};
use crate::index::traces::Traces;
use crate::layout::{Held, Layout, Leaf, What};
use crate::{Error, text};

/// What needs no column: the trace table, and the trace of each of so many rows.
pub(crate) fn skeleton(traces: &Traces, wanted: &[Range<u32>], rows: usize) -> SpanColumns {
    let mut table = TraceTable::with_capacity(wanted.iter().map(Range::len).sum());
    let (mut trace, mut end) = (Vec::with_capacity(rows), 0);
    for some in wanted.iter().map(|it| it.start as usize..it.end as usize) {
        table.id.extend_from_slice(&traces.id[some.clone()]);
        table.start.extend_from_slice(&traces.start[some.clone()]);
        table.end.extend_from_slice(&traces.end[some.clone()]);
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

/// Where a batch goes to.
pub(crate) struct Target<'a> {
    pub(crate) out: &'a mut SpanColumns,
    pub(crate) group: usize,
    pub(crate) catalogue: &'a Catalogue,
    pub(crate) projection: &'a Projection,
}

impl Target<'_> {
    pub(crate) fn fill(
        mut self,
        layout: &Layout,
        leaves: &[usize],
        batch: &RecordBatch,
    ) -> Result<(), Error> {
        let events = list(batch, "events").map(child_rows);
        let links = list(batch, "links").map(child_rows);
        if let Some(rows) = events {
            self.out.events.span = rows;
        }
        if let Some(rows) = links {
            self.out.links.span = rows;
        }
        for at in leaves {
            let leaf = &layout.leaves[*at];
            let array = match leaf.list() {
                None => batch.column_by_name(&leaf.name),
                Some(name) => list(batch, name)
                    .and_then(|list| list.values().as_struct_opt())
                    .and_then(|children: &StructArray| children.column_by_name(&leaf.name)),
            };
            let Some(array) = array else {
                return Err(self.damaged(leaf, "it was not decoded"));
            };
            self.leaf(leaf, array)?;
        }
        Ok(())
    }

    fn damaged(&self, leaf: &Leaf, why: &'static str) -> Error {
        Error::Data {
            column: leaf.name.clone(),
            group: self.group,
            why,
        }
    }

    fn leaf(&mut self, leaf: &Leaf, array: &ArrayRef) -> Result<(), Error> {
        match leaf.what {
            What::Fixed(_, fixed) => self.fixed(leaf, &fixed.held, array),
            What::Attr(scope, key, kind) => self.attr(leaf, scope, key, kind, array),
            What::Overflow(scope) => self.overflow(leaf, scope, array),
        }
    }

    fn fixed(&mut self, leaf: &Leaf, held: &Held, array: &ArrayRef) -> Result<(), Error> {
        match held {
            // The index says these.
            Held::OfTrace | Held::OfScope(..) => {}
            Held::TraceIds(to) => *(to.of_mut)(self.out) = ids(array).map(TraceId).collect(),
            Held::SpanIds(to) => *(to.of_mut)(self.out) = ids(array).map(SpanId).collect(),
            Held::ParentIds => self.out.parent_id = ids(array).map(SpanId).collect(),
            Held::ParentRows => self.parents(leaf, array)?,
            Held::U8(to) => *(to.of_mut)(self.out) = dense::<UInt8Type>(array),
            Held::U64(to) => *(to.of_mut)(self.out) = dense::<UInt64Type>(array),
            Held::Rows(to, table) => {
                let rows = dense::<UInt32Type>(array);
                let length = (table.of)(self.out).len();
                if rows.iter().any(|row| *row as usize >= length) {
                    return Err(self.damaged(leaf, "a reference is outside its table"));
                }
                *(to.of_mut)(self.out) = rows;
            }
            Held::Numbers(to) => *(to.of_mut)(self.out) = sparse::<UInt32Type>(array),
            Held::Names(to, dict) => {
                let (codes, names) = texts(array);
                if codes.len() != array.len() {
                    return Err(self.damaged(leaf, "a name is missing"));
                }
                *(to.of_mut)(self.out) = codes.values;
                *(dict.of_mut)(self.out) = names;
            }
            Held::Texts(to, dict) => {
                (*(to.of_mut)(self.out), *(dict.of_mut)(self.out)) = texts(array);
            }
        }
        Ok(())
    }

    /// In-trace places to rows.
    fn parents(&mut self, leaf: &Leaf, array: &ArrayRef) -> Result<(), Error> {
        let places = array.as_primitive::<UInt32Type>();
        let traces = &self.out.traces;
        let mut parent = Vec::with_capacity(places.len());
        for (place, trace) in places.iter().zip(&self.out.trace) {
            let at = *trace as usize;
            match place {
                None => parent.push(NO_ROW),
                Some(place) if place < traces.spans[at] => {
                    parent.push(traces.last_row[at] + 1 - traces.spans[at] + place);
                }
                Some(_) => return Err(self.damaged(leaf, "a parent is outside its trace")),
            }
        }
        self.out.parent = parent;
        Ok(())
    }

    fn table(&mut self, scope: Scope) -> Option<&mut AttrTable> {
        match scope {
            Scope::Span => Some(&mut self.out.attrs),
            Scope::Event => Some(&mut self.out.events.attrs),
            Scope::Link => Some(&mut self.out.links.attrs),
            Scope::Resource | Scope::Instrumentation => None,
        }
    }

    fn attr(
        &mut self,
        leaf: &Leaf,
        scope: Scope,
        key: usize,
        kind: Type,
        array: &ArrayRef,
    ) -> Result<(), Error> {
        let catalogue = self.catalogue;
        let name = &catalogue.of(scope)[key].name;
        let messages = match kind {
            Type::Other => match messages(array) {
                Some(messages) => messages,
                None => return Err(self.damaged(leaf, "a value is not OTLP/JSON")),
            },
            _ => Default::default(),
        };
        if array.null_count() == array.len() {
            return Ok(());
        }
        let Some(table) = self.table(scope) else {
            return Ok(());
        };
        let column = table.column_mut(name);
        match kind {
            Type::String => (column.string, column.strings) = texts(array),
            Type::Int => column.int = sparse::<Int64Type>(array),
            Type::Float => column.float = sparse::<Float64Type>(array),
            Type::Bool => column.bool = flags(array),
            Type::Other => (column.other, column.others) = messages,
        }
        Ok(())
    }

    /// Rare keys: one object a row, of which only the named keys are taken.
    fn overflow(&mut self, leaf: &Leaf, scope: Scope, array: &ArrayRef) -> Result<(), Error> {
        let (codes, dict) = texts(array);
        let objects: Option<Vec<HashMap<String, &RawValue>>> = dict
            .iter()
            .map(|text| serde_json::from_slice(text).ok())
            .collect();
        let Some(objects) = objects else {
            return Err(self.damaged(leaf, "a row is not a JSON object"));
        };
        for key in rare(self.projection, self.catalogue, scope) {
            for (row, code) in codes.iter() {
                let Some(json) = objects[code as usize].get(&key.name) else {
                    continue;
                };
                let Some(value) = text::to_value(json) else {
                    return Err(self.damaged(leaf, "a value has no known form"));
                };
                if let Some(table) = self.table(scope) {
                    push(table.column_mut(&key.name), row, value);
                }
            }
        }
        Ok(())
    }
}

/// Not `KeyColumn::push`: the other types of the key are in columns of their own and filled already.
fn push(column: &mut takt_trace::KeyColumn, row: u32, value: Value) {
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

fn list<'a>(batch: &'a RecordBatch, name: &str) -> Option<&'a ListArray> {
    batch.column_by_name(name)?.as_list_opt()
}

/// The row of each child.
fn child_rows(list: &ListArray) -> Vec<u32> {
    let mut rows = Vec::with_capacity(list.values().len());
    for (row, ends) in (0_u32..).zip(list.value_offsets().windows(2)) {
        let count = usize::try_from(ends[1] - ends[0]).unwrap_or(0);
        rows.extend(std::iter::repeat_n(row, count));
    }
    rows
}

/// Early blocks have 2^64 less the difference where a span ends before it starts.
pub(super) fn split_durations(out: &mut SpanColumns) {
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

fn dense<T: ArrowPrimitiveType>(array: &ArrayRef) -> Vec<T::Native> {
    array.as_primitive::<T>().values().to_vec()
}

/// Zeros where there is none.
fn ids<const N: usize>(array: &ArrayRef) -> impl Iterator<Item = [u8; N]> + '_ {
    let array: &FixedSizeBinaryArray = array.as_fixed_size_binary();
    let some = |at: usize| array.value(at).try_into().unwrap_or([0; N]);
    (0..array.len()).map(move |at| if array.is_null(at) { [0; N] } else { some(at) })
}

fn sparse<T: ArrowPrimitiveType>(array: &ArrayRef) -> Sparse<T::Native> {
    let array: &PrimitiveArray<T> = array.as_primitive();
    let rows = present(array);
    let values = match array.null_count() {
        0 => array.values().to_vec(),
        _ => rows.iter().map(|row| array.value(*row as usize)).collect(),
    };
    Sparse { rows, values }
}

fn flags(array: &ArrayRef) -> Sparse<bool> {
    let array = array.as_boolean();
    let rows = present(array);
    let values = rows.iter().map(|row| array.value(*row as usize)).collect();
    Sparse { rows, values }
}

/// The rows that have a value.
fn present(array: &dyn Array) -> Vec<u32> {
    #[expect(
        clippy::cast_possible_truncation,
        reason = "a row group has fewer than 2^32 rows"
    )]
    match array.nulls() {
        Some(nulls) if nulls.null_count() > 0 => {
            nulls.valid_indices().map(|row| row as u32).collect()
        }
        _ => (0..array.len() as u32).collect(),
    }
}

/// Codes of the values that occur. A dictionary page holds those of the whole row group, each once.
fn texts(array: &ArrayRef) -> (Sparse<u32>, Dict) {
    let rows = present(array);
    let mut dict = Dict::default();
    let values = match array.data_type() {
        DataType::Dictionary(..) => {
            let array = array.as_dictionary::<Int32Type>();
            let (keys, texts) = (array.keys().values(), array.values().as_string::<i32>());
            let mut codes = vec![NO_ROW; texts.len()];
            let code_of = |row: &u32| {
                let key = keys[*row as usize];
                let at = usize::try_from(key).unwrap_or(usize::MAX);
                if codes[at] == NO_ROW {
                    codes[at] = dict.push(texts.value(at).as_bytes());
                }
                codes[at]
            };
            rows.iter().map(code_of).collect()
        }
        _ => {
            let texts = array.as_string_view();
            rows.iter()
                .map(|row| dict.intern(texts.value(*row as usize).as_bytes()))
                .collect()
        }
    };
    (Sparse { rows, values }, dict)
}

/// OTLP/JSON back to messages.
fn messages(array: &ArrayRef) -> Option<(Sparse<u32>, Dict)> {
    let (codes, jsons) = texts(array);
    let mut others = Dict::default();
    let recoded: Vec<u32> = (0_u32..)
        .zip(jsons.iter())
        .map(|(code, _)| Some(others.intern(&text::to_message(jsons.text(code))?)))
        .collect::<Option<_>>()?;
    let values = codes.values.iter();
    let values = values.map(|code| recoded[*code as usize]).collect();
    Some((
        Sparse {
            rows: codes.rows,
            values,
        },
        others,
    ))
}
