//! Builds the columns that store JSON text: the overflow column for rare keys, and columns of non-scalar attribute values.

use serde_json::Value as Json;
use takt_trace::{AttrTable, Dict, KeyColumn, SpanColumns, SparseColumn, ValueRef};

use crate::index::column_directory::{AttributeKey, AttributeType, ColumnDirectory, ValueStorage};
use crate::json;
use crate::layout::{ColumnLayout, LeafContent};

/// A sparse, dictionary-encoded column of JSON text.
#[derive(Debug, Default)]
pub(crate) struct JsonColumn {
    pub(crate) codes: SparseColumn<u32>,
    pub(crate) dict: Dict,
}

/// Builds the JSON text for each leaf of `layout`. The entry is `None` for leaves that do not store JSON.
pub(crate) fn build_json_columns(
    columns: &SpanColumns,
    catalogue: &ColumnDirectory,
    layout: &ColumnLayout,
) -> Vec<Option<JsonColumn>> {
    let of = |content| match content {
        LeafContent::Attr(scope, key, AttributeType::Other) => Some(encode_complex_values(
            &scope.attr_table(columns).columns[key],
        )),
        LeafContent::Overflow(scope) => Some(encode_rare_keys(
            scope.attr_table(columns),
            catalogue.scope_keys(scope),
        )),
        LeafContent::Fixed(..) | LeafContent::Attr(..) => None,
    };
    layout.leaves.iter().map(|leaf| of(leaf.content)).collect()
}

fn encode_complex_values(column: &KeyColumn) -> JsonColumn {
    let mut dict = Dict::default();
    let codes: Vec<u32> = column
        .others
        .iter()
        .map(|message| dict.intern(json::any_value_to_text(message).as_bytes()))
        .collect();
    let values = column.other.values.iter();
    JsonColumn {
        codes: SparseColumn {
            rows: column.other.rows.clone(),
            values: values.map(|code| codes[*code as usize]).collect(),
        },
        dict,
    }
}

/// Builds the overflow column, with one JSON object for each row that has a rare key.
fn encode_rare_keys(table: &AttrTable, keys: &[AttributeKey]) -> JsonColumn {
    let mut cells: Vec<(u32, usize, AttributeType)> = Vec::new();
    for (at, key) in keys.iter().enumerate() {
        for typed in &key.types {
            if typed.storage == ValueStorage::Overflow {
                let rows = typed.kind.rows_with_values(&table.columns[at]);
                cells.extend(rows.iter().map(|row| (*row, at, typed.kind)));
            }
        }
    }
    cells.sort_unstable();
    let mut texts = JsonColumn::default();
    for row in cells.chunk_by(|a, b| a.0 == b.0) {
        let mut object = String::from('{');
        for (row, key, kind) in row {
            if let Some(value) = typed_value(&table.columns[*key], *row, *kind) {
                if object.len() > 1 {
                    object.push(',');
                }
                object.push_str(&Json::from(keys[*key].name.as_str()).to_string());
                object.push(':');
                object.push_str(&json::attribute_to_json(value));
            }
        }
        object.push('}');
        let code = texts.dict.intern(object.as_bytes());
        texts.codes.push(row[0].0, code);
    }
    texts
}

fn typed_value(column: &KeyColumn, row: u32, kind: AttributeType) -> Option<ValueRef<'_>> {
    match kind {
        AttributeType::String => {
            let code = column.string.get(row)?;
            Some(ValueRef::String(column.strings.text(code)))
        }
        AttributeType::Int => column.int.get(row).map(ValueRef::Int),
        AttributeType::Float => column.float.get(row).map(ValueRef::Float),
        AttributeType::Bool => column.bool.get(row).map(ValueRef::Bool),
        AttributeType::Other => {
            let code = column.other.get(row)?;
            Some(ValueRef::Other(column.others.get(code)))
        }
    }
}
