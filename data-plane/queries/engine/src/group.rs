//! Implements `by(…)`, which splits spansets by the dictionary-encoded value of an expression.

use std::borrow::Cow;
use std::collections::HashMap;
use std::hint::select_unpredictable;

use takt_trace::{KeyColumn, Value};
use takt_traceql::{Expr, Field, FieldKind, Intrinsic, Kind, Scope, Static, Status};

use crate::bitmap::Bitmap;
use crate::evaluator::ColumnEvaluator;
use crate::guard::EvalAborted;
use crate::leaf::index_range;
use crate::spansets::{SpansetAttribute, SpansetTable, ValuePerSpanset};
use crate::value::{FieldValue, to_result_value};

/// Splits each spanset into one spanset per value of `expr`. A missing value counts as a value.
pub(crate) fn group_by<'a>(
    search: &ColumnEvaluator<'a>,
    expr: &Expr,
    sets: &SpansetTable<'a>,
) -> Result<SpansetTable<'a>, EvalAborted> {
    let coded = dict_encode(search, expr, sets)?;
    let rows = sort_rows_by_spanset(search, sets)?;
    let guard = &search.guard;
    guard.reserve_items::<u32>(search.columns.len())?;
    guard.reserve_items::<(u32, u32)>(coded.values.len())?;
    let max = sets.rows.count() + 1;
    guard.reserve_items::<[u32; 4]>(max)?;
    let mut split = SpansetSplitter {
        set_of: vec![0; search.columns.len()],
        last_by_code: vec![(u32::MAX, 0); coded.values.len()],
        new_sets: vec![(0, 0); max],
        count: 0,
    };
    let (parents, codes) = (&*sets.set_of, &*coded.codes);
    match rows {
        None => guard.for_each_range(&sets.rows, |run| split.assign_rows(run, parents, codes))?,
        Some(rows) => guard.for_each_chunk(rows.len(), |piece| {
            split.assign_rows(rows[piece].iter().map(|row| *row as usize), parents, codes);
        })?,
    }
    let SpansetSplitter {
        set_of,
        new_sets,
        count,
        ..
    } = split;
    let (parents, codes): (Vec<u32>, Vec<u32>) = new_sets[..count as usize].iter().copied().unzip();
    let inherited = sets
        .attributes
        .iter()
        .map(|attribute| attribute.inherit_from_parents(&parents));
    let mut split = SpansetTable {
        rows: sets.rows.clone(),
        set_of: Cow::Owned(set_of),
        count: parents.len(),
        split: true,
        child_filters: sets.child_filters.clone(),
        attributes: inherited.collect::<Vec<SpansetAttribute>>(),
    };
    let values = coded.values;
    split.set_attribute(
        &format!("by({expr})"),
        ValuePerSpanset::Coded { codes, values },
    );
    Ok(split)
}

/// Assigns rows to new spansets. The rows must arrive grouped by their old spanset.
struct SpansetSplitter {
    set_of: Vec<u32>,
    /// For each code, the last old spanset that had the code, and the new spanset created for it.
    last_by_code: Vec<(u32, u32)>,
    /// The old spanset and the code of each new spanset.
    new_sets: Vec<(u32, u32)>,
    count: u32,
}

impl SpansetSplitter {
    fn assign_rows(&mut self, rows: impl Iterator<Item = usize>, parents: &[u32], codes: &[u32]) {
        let (set_of, met, made) = (
            &mut self.set_of[..],
            &mut self.last_by_code[..],
            &mut self.new_sets[..],
        );
        let mut next = self.count;
        for row in rows {
            let (parent, code) = (parents[row], codes[row]);
            // Always write the next entry, and keep it only if this row starts a new spanset. This
            // avoids a branch that the processor cannot predict.
            made[next as usize] = (parent, code);
            let met = &mut met[code as usize];
            let is_new = met.0 != parent;
            let set = select_unpredictable(is_new, next, met.1);
            (*met, set_of[row]) = ((parent, set), set);
            next += u32::from(is_new);
        }
        self.count = next;
    }
}

/// Returns the rows sorted by spanset, or `None` if they are already grouped by spanset.
fn sort_rows_by_spanset(
    search: &ColumnEvaluator<'_>,
    sets: &SpansetTable<'_>,
) -> Result<Option<Vec<u32>>, EvalAborted> {
    if search.columns.clustered && !sets.split {
        return Ok(None);
    }
    let guard = &search.guard;
    guard.reserve_items::<u32>(sets.rows.count() + sets.count)?;
    // A counting sort: `next` has the position of each spanset's next row.
    let mut next = vec![0_u32; sets.count + 1];
    guard.for_each(sets.rows.iter(), |row| {
        next[sets.set_of[row as usize] as usize + 1] += 1;
    })?;
    for set in 1..next.len() {
        next[set] += next[set - 1];
    }
    let mut rows = vec![0; sets.rows.count()];
    guard.for_each(sets.rows.iter(), |row| {
        let next = &mut next[sets.set_of[row as usize] as usize];
        rows[*next as usize] = row;
        *next += 1;
    })?;
    Ok(Some(rows))
}

/// The dictionary-encoded values of an expression. Only the codes of rows in a spanset are valid.
struct DictEncodedColumn<'a> {
    codes: Cow<'a, [u32]>,
    values: Vec<Value>,
}

fn dict_encode<'a>(
    search: &ColumnEvaluator<'a>,
    expr: &Expr,
    sets: &SpansetTable<'a>,
) -> Result<DictEncodedColumn<'a>, EvalAborted> {
    let (columns, rows) = (search.columns, &sets.rows);
    match expr {
        Expr::Field(Field {
            parent: false,
            kind,
        }) => match kind {
            FieldKind::Intrinsic(Intrinsic::Name) => {
                let names = index_range(columns.names.len()).map(|code| columns.names.text(code));
                Ok(DictEncodedColumn {
                    codes: Cow::Borrowed(&columns.name),
                    values: names.map(|name| Value::String(name.to_owned())).collect(),
                })
            }
            FieldKind::Intrinsic(Intrinsic::Status) => {
                encode_byte_column(search, &columns.status, rows, |code| {
                    FieldValue::Status(Status::from_otlp(code))
                })
            }
            FieldKind::Intrinsic(Intrinsic::Kind) => {
                encode_byte_column(search, &columns.kind, rows, |code| {
                    FieldValue::Kind(Kind::from_otlp(code))
                })
            }
            FieldKind::Attribute(Scope::Resource, key) => {
                let column = columns.resources.attrs.column(key);
                let entries = columns.resources.service.len();
                encode_referenced_attribute(search, column, (&columns.resource, entries), rows)
            }
            FieldKind::Attribute(Scope::Instrumentation, key) => {
                let column = columns.scopes.attrs.column(key);
                let entries = columns.scopes.name.len();
                encode_referenced_attribute(search, column, (&columns.scope, entries), rows)
            }
            _ => encode_row_by_row(search, expr, sets),
        },
        expr => encode_row_by_row(search, expr, sets),
    }
}

/// Encodes a column of one-byte enumeration numbers, which `of` converts to values.
fn encode_byte_column<'a>(
    search: &ColumnEvaluator<'a>,
    column: &[u8],
    rows: &Bitmap,
    of: impl Fn(u8) -> FieldValue<'static>,
) -> Result<DictEncodedColumn<'a>, EvalAborted> {
    let mut interned = ValueInterner::default();
    let mut code_of = Vec::with_capacity(256);
    for number in 0..=u8::MAX {
        code_of.push(interned.intern(Some(of(number))));
    }
    map_to_codes(search, rows, interned, column, |number| {
        code_of[usize::from(number)]
    })
}

/// Encodes an attribute of a table that the rows refer to, such as the resources.
fn encode_referenced_attribute<'a>(
    search: &ColumnEvaluator<'a>,
    column: Option<&KeyColumn>,
    (references, entries): (&[u32], usize),
    rows: &Bitmap,
) -> Result<DictEncodedColumn<'a>, EvalAborted> {
    let mut interned = ValueInterner::default();
    let code_of: Vec<u32> = index_range(entries)
        .map(|entry| interned.intern(column.and_then(|c| c.get(entry)).map(FieldValue::from)))
        .collect();
    map_to_codes(search, rows, interned, references, |entry| {
        code_of[entry as usize]
    })
}

/// Encodes any expression by evaluating it for each row and using its first value.
fn encode_row_by_row<'a>(
    search: &ColumnEvaluator<'a>,
    expr: &Expr,
    sets: &SpansetTable<'a>,
) -> Result<DictEncodedColumn<'a>, EvalAborted> {
    let rows = &sets.rows;
    search.guard.reserve_items::<u32>(rows.len())?;
    let mut interned = ValueInterner::default();
    let mut codes = vec![0; rows.len()];
    search.guard.try_for_each(rows.iter(), |row| {
        let known = interned.values.len();
        let mut code = None;
        let at = search.first_matching_cursor(&sets.child_filters, row);
        search.reader.eval_expr(expr, at, &mut |value| {
            if code.is_none() {
                code = Some(interned.intern(Some(value)));
            }
        });
        codes[row as usize] = code.unwrap_or_else(|| interned.intern(None));
        if interned.values.len() > known {
            search.guard.reserve_bytes(interned.last_value_bytes())?;
        }
        Ok(())
    })?;
    Ok(DictEncodedColumn {
        codes: Cow::Owned(codes),
        values: interned.values,
    })
}

fn map_to_codes<'a, T: Copy>(
    search: &ColumnEvaluator<'a>,
    rows: &Bitmap,
    interned: ValueInterner,
    column: &[T],
    code_of: impl Fn(T) -> u32,
) -> Result<DictEncodedColumn<'a>, EvalAborted> {
    search.guard.reserve_items::<u32>(rows.len())?;
    let mut codes = vec![0; rows.len()];
    search.guard.for_each_range(rows, |run| {
        for (code, value) in codes[run.clone()].iter_mut().zip(&column[run]) {
            *code = code_of(*value);
        }
    })?;
    Ok(DictEncodedColumn {
        codes: Cow::Owned(codes),
        values: interned.values,
    })
}

/// Assigns a code to each distinct value, and stores the value in the form used in results.
#[derive(Default)]
struct ValueInterner {
    known: HashMap<Option<InternKey>, u32>,
    values: Vec<Value>,
}

/// The identity of a value. Values of different types are distinct, even if they are numerically
/// equal or look the same in a result.
#[derive(PartialEq, Eq, Hash)]
enum InternKey {
    Number(i64),
    Float(u64),
    Text(String),
    Bool(bool),
    Nanos(i64),
    Status(u8),
    Kind(u8),
    Other(Vec<u8>),
}

impl ValueInterner {
    fn intern(&mut self, value: Option<FieldValue<'_>>) -> u32 {
        let key = value.map(|value| match value {
            FieldValue::Int(number) => InternKey::Number(number),
            FieldValue::Float(number) => InternKey::Float(number.to_bits()),
            FieldValue::Str(text) => InternKey::Text(text.to_owned()),
            FieldValue::Bool(flag) => InternKey::Bool(flag),
            FieldValue::Duration(nanos) => InternKey::Nanos(nanos),
            FieldValue::Status(status) => InternKey::Status(status as u8),
            FieldValue::Kind(kind) => InternKey::Kind(kind as u8),
            FieldValue::Other(bytes) => InternKey::Other(bytes.to_vec()),
        });
        let next = u32::try_from(self.values.len()).expect("rows are u32 by construction");
        *self.known.entry(key).or_insert_with(|| {
            let nil = || Value::String(Static::Nil.to_string());
            self.values.push(value.map_or_else(nil, to_result_value));
            next
        })
    }

    /// Estimates the memory used by the most recently added value, both in `values` and as a key.
    fn last_value_bytes(&self) -> usize {
        let text = match self.values.last() {
            Some(Value::String(text)) => text.len(),
            Some(Value::Other(bytes)) => bytes.len(),
            Some(Value::Int(_) | Value::Float(_) | Value::Bool(_)) | None => 0,
        };
        2 * (text + size_of::<Value>() + size_of::<u32>())
    }
}
