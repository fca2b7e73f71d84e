//! Writes each attribute to its dedicated column if the key and type match one, and otherwise to the generic attribute columns.

use takt_trace::encode::{RawAttributeValue, value_to_json};
use takt_trace::wire::{Field, ProtobufReader};

use crate::vparquet::schema::{AttributeSchema, RepeatedColumn};
use crate::vparquet::table::ShreddedTable;

/// An attribute value, classified by how vParquet stores it.
enum VparquetValue<'a> {
    One(RawAttributeValue<'a>),
    /// An array that is empty or whose elements all have the same scalar type.
    Array(Vec<RawAttributeValue<'a>>),
    /// A protobuf-encoded `AnyValue` that fits no typed column and is stored as JSON.
    Other(&'a [u8]),
}

impl<'a> VparquetValue<'a> {
    fn classify(cell: RawAttributeValue<'a>) -> Self {
        match cell {
            RawAttributeValue::Other(encoded) => {
                parse_uniform_array(encoded).map_or(Self::Other(encoded), Self::Array)
            }
            RawAttributeValue::String(_)
            | RawAttributeValue::Int(_)
            | RawAttributeValue::Float(_)
            | RawAttributeValue::Bool(_) => Self::One(cell),
        }
    }

    fn elements(&self) -> &[RawAttributeValue<'a>] {
        match self {
            Self::One(cell) => std::slice::from_ref(cell),
            Self::Array(cells) => cells,
            Self::Other(_) => &[],
        }
    }
}

/// Appends the attributes of one resource, scope, span, event or link. If `own_arrays` is true, dedicated columns accept arrays.
pub(super) fn push_attributes<'a>(
    table: &mut ShreddedTable<'_>,
    attrs: &AttributeSchema,
    own_arrays: bool,
    all: impl IntoIterator<Item = &'a (&'a [u8], RawAttributeValue<'a>)>,
) {
    let (mut generic, mut own) = (0, vec![0; attrs.dedicated.len()]);
    for (key, cell) in all {
        let value = VparquetValue::classify(*cell);
        let is_array = matches!(value, VparquetValue::Array(_));
        let position = attrs.dedicated.iter().position(|own| {
            let fits = match value.elements().first() {
                Some(RawAttributeValue::String(_)) => !own.is_int,
                Some(RawAttributeValue::Int(_)) => own.is_int,
                _ => false,
            };
            fits && (own_arrays || !is_array) && own.key.as_deref().map(str::as_bytes) == Some(key)
        });
        if let Some(at) = position {
            own[at] = value.elements().len();
            push_values(table, attrs.dedicated[at].values, value.elements());
            continue;
        }
        generic += 1;
        table.push_bytes(attrs.key, key);
        table.push_number(attrs.is_array, is_array);
        push_generic_value(table, attrs, &value);
    }
    table.push_item_count(attrs.list, generic);
    for (own, count) in attrs.dedicated.iter().zip(own) {
        table.push_item_count(own.values.list, count);
    }
}

fn push_generic_value(
    table: &mut ShreddedTable<'_>,
    attrs: &AttributeSchema,
    value: &VparquetValue<'_>,
) {
    let cells = value.elements();
    let used = match cells.first() {
        Some(RawAttributeValue::String(_)) => attrs.texts,
        Some(RawAttributeValue::Int(_)) => attrs.ints,
        Some(RawAttributeValue::Float(_)) => attrs.doubles,
        Some(RawAttributeValue::Bool(_)) => attrs.bools,
        Some(RawAttributeValue::Other(_)) | None => attrs.json,
    };
    for values in [attrs.texts, attrs.ints, attrs.doubles, attrs.bools] {
        let cells = if values.leaf == used.leaf { cells } else { &[] };
        table.push_item_count(values.list, cells.len());
        push_values(table, values, cells);
    }
    table.push_item_count(
        attrs.json.list,
        usize::from(matches!(value, VparquetValue::Other(_))),
    );
    if let VparquetValue::Other(encoded) = value {
        let json = value_to_json(encoded).expect("the decoder has checked each value");
        table.push_bytes(attrs.json.leaf, json.as_bytes());
    }
}

fn push_values(
    table: &mut ShreddedTable<'_>,
    values: RepeatedColumn,
    cells: &[RawAttributeValue<'_>],
) {
    for cell in cells {
        match *cell {
            RawAttributeValue::String(bytes) | RawAttributeValue::Other(bytes) => {
                table.push_bytes(values.leaf, bytes)
            }
            RawAttributeValue::Int(number) => {
                table.push_number(values.leaf, number.cast_unsigned())
            }
            RawAttributeValue::Float(number) => table.push_number(values.leaf, number.to_bits()),
            RawAttributeValue::Bool(flag) => table.push_number(values.leaf, flag),
        }
    }
}

/// Returns the elements of a protobuf-encoded `AnyValue` if it is an array whose elements all have the same scalar type.
fn parse_uniform_array(encoded: &[u8]) -> Option<Vec<RawAttributeValue<'_>>> {
    let (5, Field::Bytes(items)) = parse_single_field(encoded)? else {
        return None;
    };
    let (mut items, mut cells) = (ProtobufReader::new(items), Vec::new());
    while let Some((number, item)) = items.next().ok()? {
        cells.push(match parse_single_field(item.bytes(number).ok()?)? {
            (1, Field::Bytes(text)) => {
                RawAttributeValue::String(str::from_utf8(text).ok()?.as_bytes())
            }
            (2, Field::Varint(flag)) => RawAttributeValue::Bool(flag != 0),
            (3, Field::Varint(number)) => RawAttributeValue::Int(number.cast_signed()),
            (4, Field::Fixed64(bits)) => RawAttributeValue::Float(f64::from_bits(bits)),
            _ => return None,
        });
    }
    let mut types = cells.iter().map(std::mem::discriminant);
    let first = types.next();
    types.all(|other| Some(other) == first).then_some(cells)
}

fn parse_single_field(message: &[u8]) -> Option<(u32, Field<'_>)> {
    let mut fields = ProtobufReader::new(message);
    let first = fields.next().ok()??;
    fields.next().ok()?.is_none().then_some(first)
}
