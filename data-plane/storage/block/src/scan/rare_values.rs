//! Copies the values of a rare attribute out of the overflow column, so that a query for one key
//! does not read and parse the values of all others.

use takt_trace::{Dict, KeyColumn, SparseColumn};

use crate::Error;
use crate::codec::{ByteReader, ByteWriter};
use crate::index::column_directory::{AttributeKey, AttributeType, ValueStorage};
use crate::index::tables;

const PART: &str = "rare attribute";

/// Encodes those values of `key` that have no column of their own. For an attribute of events or
/// links, `owners` has the span of each.
pub(super) fn encode(key: &AttributeKey, column: &KeyColumn, owners: Option<&[u32]>) -> Vec<u8> {
    let mut rare = KeyColumn::default();
    let types = key.types.iter();
    for typed in types.filter(|typed| typed.storage == ValueStorage::Overflow) {
        match typed.kind {
            AttributeType::String => {
                (rare.string, rare.strings) = copy_strings(&column.string, &column.strings);
            }
            AttributeType::Int => rare.int = column.int.clone(),
            AttributeType::Float => rare.float = column.float.clone(),
            AttributeType::Bool => rare.bool = column.bool.clone(),
            AttributeType::Other => {
                (rare.other, rare.others) = copy_strings(&column.other, &column.others);
            }
        }
    }

    let mut out = ByteWriter::default();
    if let Some(owners) = owners {
        put_elements(&mut rare, owners, &mut out);
    }
    tables::put_key_column(&mut out, &rare);
    out.0
}

fn copy_strings(codes: &SparseColumn<u32>, dict: &Dict) -> (SparseColumn<u32>, Dict) {
    let mut codes = codes.clone();
    let dict = dict.recode(&mut codes.values);
    (codes, dict)
}

/// Lists the events or links that have a value, each as its span and its number within that span.
/// Renumbers the rows of `column` to refer to this list.
#[expect(clippy::cast_possible_truncation, reason = "rows are u32")]
fn put_elements(column: &mut KeyColumn, owners: &[u32], out: &mut ByteWriter) {
    let by_type = [
        &mut column.string.rows,
        &mut column.int.rows,
        &mut column.float.rows,
        &mut column.bool.rows,
        &mut column.other.rows,
    ];
    let mut items = Vec::from_iter(by_type.iter().flat_map(|rows| rows.iter().copied()));
    items.sort_unstable();

    out.put_usize(items.len());
    let mut previous = 0;
    for item in &items {
        let span = owners[*item as usize];
        let first = owners.partition_point(|owner| *owner < span);
        out.put_varint((span - previous).into());
        out.put_usize(*item as usize - first);
        previous = span;
    }

    for row in by_type.into_iter().flatten() {
        *row = items.partition_point(|item| *item < *row) as u32;
    }
}

/// Decodes the rare values of a span attribute. `position` maps a row of the stripe to a row of the
/// result, or to `None` if its value is not needed.
pub(crate) fn decode(
    bytes: &[u8],
    position: impl Fn(u32) -> Option<u32>,
) -> Result<KeyColumn, Error> {
    let mut input = ByteReader::new(PART, bytes);
    let column = tables::read_key_column(&mut input, &position)?;
    input.expect_end()?;
    Ok(column)
}

/// Decodes the rare values of an attribute of events or links. `position` maps a row of the stripe
/// and the number of an element within it to an event or link of the result.
pub(crate) fn decode_in_list(
    bytes: &[u8],
    position: impl Fn(u32, u32) -> Option<u32>,
) -> Result<KeyColumn, Error> {
    let mut input = ByteReader::new(PART, bytes);
    let count = input.read_list_length(2)?;

    let mut span = 0_u32;
    let items = input.read_list(count, |input| {
        span = span.saturating_add(input.read_varint32()?);
        Ok(position(span, input.read_varint32()?))
    })?;
    if !items.iter().flatten().is_sorted_by(|one, next| one < next) {
        return Err(input.corruption_error("its events or links are out of order"));
    }

    let position = |item: u32| *items.get(item as usize)?;
    decode(input.read_raw(input.remaining())?, position)
}
