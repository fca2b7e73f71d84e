//! Stores the decoded values of leaf columns in `SpanColumns`.

use std::collections::HashMap;

use serde_json::value::RawValue;
use takt_model::{SpanId, TraceId};
use takt_trace::{AttrTable, Dict, KeyColumn, SpanColumns, SparseColumn, Value};

use super::leaf::LeafValues;
use super::plan::{PlannedContent, PlannedKey, PlannedLeaf};
use super::values::ColumnValues;
use crate::index::column_directory::{AttributeScope, AttributeType};
use crate::json;
use crate::layout::ColumnSource;

/// A message that says why a column could not be decoded.
type Reason = &'static str;

const NO_VALUE: Reason = "a row refers to a value that does not exist";

/// The parents of spans as the file stores them.
#[derive(Debug, Default)]
pub(super) struct StoredParents {
    /// The position of each span's parent within its trace.
    pub(super) positions: SparseColumn<u32>,
    /// The spans whose `parent_span_id` is not null, in ascending order.
    pub(super) with_ids: Vec<u32>,
}

/// Stores decoded leaves in the matching fields of a `SpanColumns`.
pub(super) struct SpanFiller<'a> {
    out: &'a mut SpanColumns,
    /// The lists whose spans are already stored in `out`.
    known_lists: Vec<AttributeScope>,
    pub(super) parents: StoredParents,
}

impl<'a> SpanFiller<'a> {
    pub(super) fn new(out: &'a mut SpanColumns) -> Self {
        Self {
            out,
            known_lists: Vec::new(),
            parents: StoredParents::default(),
        }
    }

    /// Stores the values of one leaf. The order of the calls becomes that of the attribute keys,
    /// and the built-in leaves of events and links must precede their attributes.
    pub(super) fn fill_leaf(
        &mut self,
        leaf: &PlannedLeaf,
        decoded: LeafValues,
        rare_keys: &[PlannedKey],
    ) -> Result<(), Reason> {
        let rows = if leaf.is_in_list() {
            self.list_items(leaf, decoded.positions, &decoded.elements)?
        } else {
            decoded.positions
        };

        match &leaf.content {
            PlannedContent::Fixed(fixed) => self.fill_fixed(&fixed.source, rows, decoded.values),
            _ if rows.is_empty() => Ok(()),
            PlannedContent::Attribute(key, kind) => {
                let column = self.attr_table(leaf.scope).column_mut(key);
                fill_attribute(column, *kind, rows, decoded.values)
            }
            PlannedContent::Overflow => {
                let keys = rare_keys.iter().filter(|key| key.scope == leaf.scope);
                let objects = to_strings(rows, decoded.values)?;
                extract_rare_keys(keys, objects, self.attr_table(leaf.scope))
            }
        }
    }

    /// Returns the event or link that each value of a nullable leaf belongs to. Any other leaf has
    /// a value for each of them, so it defines their spans.
    fn list_items(
        &mut self,
        leaf: &PlannedLeaf,
        spans: Vec<u32>,
        elements: &[u32],
    ) -> Result<Vec<u32>, Reason> {
        const MISMATCH: Reason = "its events or links differ from those of the other columns";

        if leaf.is_nullable {
            let items = spans.iter().zip(elements);
            let items = items.map(|(span, element)| self.list_item(leaf.scope, *span, *element));
            return items.collect::<Option<_>>().ok_or(MISMATCH);
        }

        let owners = match leaf.scope {
            AttributeScope::Event => &mut self.out.events.span,
            _ => &mut self.out.links.span,
        };
        if !self.known_lists.contains(&leaf.scope) {
            self.known_lists.push(leaf.scope);
            *owners = spans;
        } else if *owners != spans {
            return Err(MISMATCH);
        }
        Ok(Vec::new())
    }

    /// Returns the row in the event or link table of the element with that number in `span`.
    pub(super) fn list_item(&self, scope: AttributeScope, span: u32, element: u32) -> Option<u32> {
        let owners = match scope {
            AttributeScope::Event => &self.out.events.span,
            _ => &self.out.links.span,
        };

        let item = owners.partition_point(|owner| *owner < span) + element as usize;
        (owners.get(item) == Some(&span)).then_some(())?;
        u32::try_from(item).ok()
    }

    #[expect(clippy::cast_possible_truncation, reason = "the column has that type")]
    fn fill_fixed(
        &mut self,
        source: &ColumnSource,
        rows: Vec<u32>,
        values: ColumnValues,
    ) -> Result<(), Reason> {
        let out = &mut *self.out;
        let to_u32 = |values: ColumnValues| values.into_numbers::<4, _>(|bits| bits as u32);

        match source {
            // The index provides the trace IDs and the scopes' names and versions.
            ColumnSource::OfTrace | ColumnSource::OfScope(..) => {}
            ColumnSource::TraceIds(to) => {
                *(to.of_mut)(out) = values.into_ids(TraceId).ok_or(NO_VALUE)?;
            }
            ColumnSource::SpanIds(to) => {
                *(to.of_mut)(out) = values.into_ids(SpanId).ok_or(NO_VALUE)?;
            }
            ColumnSource::ParentIds => {
                out.parent_id = vec![SpanId::default(); out.len()];
                for (row, id) in rows.iter().zip(values.into_ids(SpanId).ok_or(NO_VALUE)?) {
                    out.parent_id[*row as usize] = id;
                }
                self.parents.with_ids = rows;
            }
            ColumnSource::ParentRows => self.parents.positions = to_sparse(rows, to_u32(values))?,
            ColumnSource::U8(to) => {
                let bytes = values.into_numbers::<4, _>(|bits| bits as u8);
                *(to.of_mut)(out) = bytes.ok_or(NO_VALUE)?;
            }
            ColumnSource::U64(to) => {
                *(to.of_mut)(out) = values.into_numbers::<8, _>(|bits| bits).ok_or(NO_VALUE)?;
            }
            ColumnSource::Rows(to, table) => {
                let references = to_u32(values).ok_or(NO_VALUE)?;
                let max = references.iter().copied().max();
                if max.is_some_and(|max| max as usize >= (table.of)(out).len()) {
                    return Err("a row refers to an entry that is missing from the block's index");
                }
                *(to.of_mut)(out) = references;
            }
            ColumnSource::Numbers(to) => *(to.of_mut)(out) = to_sparse(rows, to_u32(values))?,
            ColumnSource::Names(to, dict) => {
                let (codes, names) = values.into_strings().ok_or(NO_VALUE)?;
                *(to.of_mut)(out) = codes;
                *(dict.of_mut)(out) = names;
            }
            ColumnSource::Texts(to, dict) => {
                let (codes, texts) = to_strings(rows, values)?;
                *(to.of_mut)(out) = codes;
                *(dict.of_mut)(out) = texts;
            }
        }
        Ok(())
    }

    /// Adds the types of an attribute that have no column of their own.
    pub(super) fn add_rare_values(&mut self, scope: AttributeScope, key: &str, rare: KeyColumn) {
        if rare.is_empty() {
            return;
        }

        let column = self.attr_table(scope).column_mut(key);
        if !rare.string.is_empty() {
            column.string = rare.string;
            column.strings = rare.strings;
        }
        if !rare.int.is_empty() {
            column.int = rare.int;
        }
        if !rare.float.is_empty() {
            column.float = rare.float;
        }
        if !rare.bool.is_empty() {
            column.bool = rare.bool;
        }
        if !rare.other.is_empty() {
            column.other = rare.other;
            column.others = rare.others;
        }
    }

    fn attr_table(&mut self, scope: AttributeScope) -> &mut AttrTable {
        match scope {
            AttributeScope::Span => &mut self.out.attrs,
            AttributeScope::Resource => &mut self.out.resources.attrs,
            AttributeScope::Instrumentation => &mut self.out.scopes.attrs,
            AttributeScope::Event => &mut self.out.events.attrs,
            AttributeScope::Link => &mut self.out.links.attrs,
        }
    }
}

fn fill_attribute(
    column: &mut KeyColumn,
    kind: AttributeType,
    rows: Vec<u32>,
    values: ColumnValues,
) -> Result<(), Reason> {
    match kind {
        AttributeType::String => (column.string, column.strings) = to_strings(rows, values)?,
        AttributeType::Int => {
            column.int = to_sparse(rows, values.into_numbers::<8, _>(u64::cast_signed))?;
        }
        AttributeType::Float => {
            column.float = to_sparse(rows, values.into_numbers::<8, _>(f64::from_bits))?;
        }
        AttributeType::Bool => column.bool = to_sparse(rows, values.into_bools())?,
        AttributeType::Other => (column.other, column.others) = to_any_values(rows, values)?,
    }
    Ok(())
}

/// Extracts `keys` from the overflow column, which stores one JSON object per row.
fn extract_rare_keys<'k>(
    keys: impl Iterator<Item = &'k PlannedKey>,
    (codes, texts): (SparseColumn<u32>, Dict),
    table: &mut AttrTable,
) -> Result<(), Reason> {
    let mut columns = Vec::from_iter(keys.map(|key| (key.name.as_str(), Vec::new())));
    let numbers = columns
        .iter()
        .enumerate()
        .map(|(at, (name, _))| (*name, at));
    let numbers = HashMap::<&str, usize>::from_iter(numbers);

    for (row, code) in codes.iter() {
        let object = serde_json::from_slice::<HashMap<String, &RawValue>>(texts.get(code));
        for (name, text) in object.map_err(|_| "a row is not a JSON object")? {
            if let Some(at) = numbers.get(name.as_str()) {
                let value =
                    json::json_to_attribute(text).ok_or("a value has an unknown encoding")?;
                columns[*at].1.push((row, value));
            }
        }
    }

    for (name, values) in columns.into_iter().filter(|it| !it.1.is_empty()) {
        let column = table.column_mut(name);
        for (row, value) in values {
            push_value(column, row, value);
        }
    }
    Ok(())
}

/// Appends a value to the column of its type. Does not use `KeyColumn::push`, because other types
/// of the key may be filled already.
fn push_value(column: &mut KeyColumn, row: u32, value: Value) {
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

/// Repairs the durations of spans that end before they start, which early blocks stored as wrapped
/// negative numbers.
pub(super) fn fix_negative_durations(out: &mut SpanColumns) {
    let bits = out.duration.iter().fold(0, |bits, nanos| bits | nanos);
    if bits.cast_signed() >= 0 {
        return;
    }

    for (row, nanos) in (0..).zip(&mut out.duration) {
        if nanos.cast_signed() < 0 {
            out.ends_before.push(row, nanos.wrapping_neg());
            *nanos = 0;
        }
    }
}

fn to_sparse<T>(rows: Vec<u32>, values: Option<Vec<T>>) -> Result<SparseColumn<T>, Reason> {
    let values = values.ok_or(NO_VALUE)?;
    Ok(SparseColumn { rows, values })
}

fn to_strings(rows: Vec<u32>, values: ColumnValues) -> Result<(SparseColumn<u32>, Dict), Reason> {
    let (values, dict) = values.into_strings().ok_or(NO_VALUE)?;
    Ok((SparseColumn { rows, values }, dict))
}

/// Converts a column of OTLP/JSON text to dictionary-encoded protobuf `AnyValue` messages.
fn to_any_values(
    rows: Vec<u32>,
    values: ColumnValues,
) -> Result<(SparseColumn<u32>, Dict), Reason> {
    let (mut codes, texts) = to_strings(rows, values)?;

    let mut messages = Dict::default();
    let mut recoded = Vec::with_capacity(texts.len());
    for code in (0..).take(texts.len()) {
        let message = json::text_to_any_value(texts.text(code));
        recoded.push(messages.intern(&message.ok_or("a value is not OTLP/JSON")?));
    }

    for code in &mut codes.values {
        *code = recoded[*code as usize];
    }
    Ok((codes, messages))
}
