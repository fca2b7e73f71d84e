//! The index sections that store the complete resource and scope tables, so that readers need only a row number per span.

use std::cell::Cell;

use takt_trace::{AttrTable, Dict, KeyColumn, NO_ROW, ResourceTable, ScopeTable, SparseColumn};

use crate::Error;
use crate::codec::{ByteReader, ByteWriter};

const UNKNOWN_ROW: &str = "an index entry refers to a row that the block does not have";

/// Encodes the resource table. Also returns the offsets that divide it into the parts that a scan
/// reads separately: the services, the list of keys, the values of each key, and the other fields.
pub(crate) fn encode_resources(table: &ResourceTable) -> (Vec<u8>, Vec<usize>) {
    let mut out = ByteWriter::default();
    put_dict(&mut out, &table.services);
    put_codes(&mut out, &table.service);
    let mut cuts = vec![out.0.len()];

    put_dict(&mut out, &table.attrs.keys);
    cuts.push(out.0.len());
    for column in &table.attrs.columns {
        put_key_column(&mut out, column);
        cuts.push(out.0.len());
    }

    put_sparse(&mut out, &table.dropped_attributes, put_u32);
    put_dict(&mut out, &table.schema_urls);
    put_sparse(&mut out, &table.schema_url, put_u32);
    (out.0, cuts)
}

pub(crate) fn decode_resources(bytes: &[u8]) -> Result<ResourceTable, Error> {
    let mut input = ByteReader::new("resources", bytes);
    let mut table = read_services(&mut input)?;
    table.attrs = read_attrs(&mut input, table.service.len())?;
    read_resource_details(input, &mut table)?;
    Ok(table)
}

/// Reads the first part of the resource table: the service of each resource.
pub(crate) fn read_services(input: &mut ByteReader<'_>) -> Result<ResourceTable, Error> {
    let services = read_dict(input)?;
    Ok(ResourceTable {
        service: read_codes(input, services.len())?,
        services,
        ..ResourceTable::default()
    })
}

/// Reads the last part of the resource table: the fields that follow the attributes.
pub(crate) fn read_resource_details(
    mut input: ByteReader<'_>,
    table: &mut ResourceTable,
) -> Result<(), Error> {
    let rows = table.service.len();
    table.dropped_attributes = read_sparse(&mut input, rows, ByteReader::read_varint32)?;
    table.schema_urls = read_dict(&mut input)?;
    table.schema_url = read_sparse_codes(&mut input, rows, &table.schema_urls)?;
    input.expect_end()
}

pub(crate) fn encode_scopes(table: &ScopeTable) -> Vec<u8> {
    let mut out = ByteWriter::default();
    put_dict(&mut out, &table.names);
    put_codes(&mut out, &table.name);
    put_dict(&mut out, &table.versions);
    put_codes(&mut out, &table.version);
    put_attrs(&mut out, &table.attrs);
    put_sparse(&mut out, &table.dropped_attributes, put_u32);
    put_dict(&mut out, &table.schema_urls);
    put_sparse(&mut out, &table.schema_url, put_u32);
    out.0
}

pub(crate) fn decode_scopes(bytes: &[u8]) -> Result<ScopeTable, Error> {
    let mut input = ByteReader::new("scopes", bytes);
    let names = read_dict(&mut input)?;
    let name = read_codes(&mut input, names.len())?;
    let versions = read_dict(&mut input)?;
    let version = read_codes(&mut input, versions.len())?;
    let rows = name.len();
    if version.len() != rows {
        return Err(input.corruption_error(
            "the number of instrumentation scope names does not match the number of scope versions",
        ));
    }
    let attrs = read_attrs(&mut input, rows)?;
    let dropped_attributes = read_sparse(&mut input, rows, ByteReader::read_varint32)?;
    let schema_urls = read_dict(&mut input)?;
    let schema_url = read_sparse_codes(&mut input, rows, &schema_urls)?;
    input.expect_end()?;
    Ok(ScopeTable {
        name,
        names,
        version,
        versions,
        attrs,
        dropped_attributes,
        schema_url,
        schema_urls,
    })
}

/// Encodes the `ends` section: for each span that does not end at `start + duration`, its row and the difference.
pub(crate) fn encode_end_time_corrections(ends_before: &SparseColumn<u64>) -> Vec<u8> {
    let mut out = ByteWriter::default();
    put_sparse(&mut out, ends_before, |out, nanos| out.put_varint(nanos));
    out.0
}

pub(crate) fn decode_end_time_corrections(
    bytes: &[u8],
    rows: u32,
) -> Result<SparseColumn<u64>, Error> {
    let mut input = ByteReader::new("ends", bytes);
    let ends_before = read_sparse(&mut input, rows as usize, ByteReader::read_varint)?;
    input.expect_end()?;
    Ok(ends_before)
}

pub(crate) fn put_dict(out: &mut ByteWriter, dict: &Dict) {
    out.put_usize(dict.len());
    for entry in dict.iter() {
        out.put_length_prefixed(entry);
    }
}

pub(crate) fn read_dict(input: &mut ByteReader<'_>) -> Result<Dict, Error> {
    let count = input.read_list_length(1)?;
    let mut dict = Dict::with_capacity(count);
    for code in 0..count {
        let entry = input.read_length_prefixed()?;
        if dict.intern(entry) as usize != code {
            return Err(input.corruption_error("a dictionary entry appears twice"));
        }
    }
    Ok(dict)
}

fn put_codes(out: &mut ByteWriter, codes: &[u32]) {
    out.put_usize(codes.len());
    put_varints(out, codes);
}

pub(super) fn put_varints(out: &mut ByteWriter, numbers: &[u32]) {
    for number in numbers {
        put_u32(out, *number);
    }
}

fn read_codes(input: &mut ByteReader<'_>, limit: usize) -> Result<Vec<u32>, Error> {
    let count = input.read_list_length(1)?;
    input.read_codes(count, limit)
}

fn put_attrs(out: &mut ByteWriter, table: &AttrTable) {
    put_dict(out, &table.keys);
    for column in &table.columns {
        put_key_column(out, column);
    }
}

pub(crate) fn put_key_column(out: &mut ByteWriter, column: &KeyColumn) {
    put_dict(out, &column.strings);
    put_sparse(out, &column.string, put_u32);
    put_sparse(out, &column.int, ByteWriter::put_zigzag);
    put_sparse(out, &column.float, |out, value| {
        out.put_raw(&value.to_le_bytes());
    });
    put_sparse(out, &column.bool, |out, value| out.put_byte(value.into()));
    put_dict(out, &column.others);
    put_sparse(out, &column.other, put_u32);
}

fn read_attrs(input: &mut ByteReader<'_>, rows: usize) -> Result<AttrTable, Error> {
    let keys = read_dict(input)?;
    let has_unknown_row = Cell::new(false);
    let position = |row: u32| {
        has_unknown_row.set(has_unknown_row.get() || row as usize >= rows);
        Some(row)
    };

    let columns = input.read_list(keys.len(), |input| read_key_column(input, &position))?;
    if has_unknown_row.get() {
        return Err(input.corruption_error(UNKNOWN_ROW));
    }
    Ok(AttrTable { keys, columns })
}

/// Reads the values of one attribute. `position` maps a stored row to a row of the result, or to
/// `None` if its value is not needed.
pub(crate) fn read_key_column(
    input: &mut ByteReader<'_>,
    position: &impl Fn(u32) -> Option<u32>,
) -> Result<KeyColumn, Error> {
    let (string, strings) = read_strings(input, position)?;
    let int = read_selected(input, position, ByteReader::read_zigzag)?;
    let float = read_selected(input, position, |it| {
        it.read_array().map(f64::from_le_bytes)
    })?;
    let bool = read_selected(input, position, |it| Ok(it.read_byte()? != 0))?;
    let (other, others) = read_strings(input, position)?;

    Ok(KeyColumn {
        string,
        strings,
        int,
        float,
        bool,
        other,
        others,
    })
}

/// Reads a dictionary and a sparse column of its codes. Keeps only the entries that are needed.
fn read_strings(
    input: &mut ByteReader<'_>,
    position: &impl Fn(u32) -> Option<u32>,
) -> Result<(SparseColumn<u32>, Dict), Error> {
    let count = input.read_list_length(1)?;
    let entries = input.read_list(count, ByteReader::read_length_prefixed)?;
    let rows = read_rows(input, usize::MAX)?;
    let values = input.read_codes(rows.len(), count)?;
    let mut codes = select(SparseColumn { rows, values }, position);

    let mut dict = Dict::default();
    let mut renamed = vec![NO_ROW; count];
    for code in &mut codes.values {
        let new = &mut renamed[*code as usize];
        if *new == NO_ROW {
            *new = dict.push(entries[*code as usize]);
        }
        *code = *new;
    }
    Ok((codes, dict))
}

fn read_selected<'a, T: Copy>(
    input: &mut ByteReader<'a>,
    position: &impl Fn(u32) -> Option<u32>,
    take: impl Fn(&mut ByteReader<'a>) -> Result<T, Error>,
) -> Result<SparseColumn<T>, Error> {
    Ok(select(read_sparse(input, usize::MAX, take)?, position))
}

fn select<T: Copy>(
    mut column: SparseColumn<T>,
    position: &impl Fn(u32) -> Option<u32>,
) -> SparseColumn<T> {
    let mut kept = 0;
    for at in 0..column.len() {
        if let Some(position) = position(column.rows[at]) {
            column.rows[kept] = position;
            column.values[kept] = column.values[at];
            kept += 1;
        }
    }
    column.rows.truncate(kept);
    column.values.truncate(kept);
    column
}

pub(super) fn put_u32(out: &mut ByteWriter, value: u32) {
    out.put_varint(u64::from(value));
}

/// Writes a sparse column: its length, the delta-encoded row numbers, then the values.
pub(super) fn put_sparse<T: Copy>(
    out: &mut ByteWriter,
    sparse: &SparseColumn<T>,
    put: impl Fn(&mut ByteWriter, T),
) {
    out.put_usize(sparse.len());
    let mut next = 0;
    for row in &sparse.rows {
        out.put_varint(u64::from(row - next));
        next = row + 1;
    }
    for value in &sparse.values {
        put(out, *value);
    }
}

fn read_sparse<'a, T>(
    input: &mut ByteReader<'a>,
    rows: usize,
    take: impl Fn(&mut ByteReader<'a>) -> Result<T, Error>,
) -> Result<SparseColumn<T>, Error> {
    let rows = read_rows(input, rows)?;
    let values = input.read_list(rows.len(), take)?;
    Ok(SparseColumn { rows, values })
}

/// Reads the rows of a sparse column, which must be below `limit`.
#[expect(clippy::cast_possible_truncation, reason = "the last row is checked")]
fn read_rows(input: &mut ByteReader<'_>, limit: usize) -> Result<Vec<u32>, Error> {
    let count = input.read_list_length(2)?;
    let mut rows = input.read_varints32(count)?;

    let mut next = 0_u64;
    for row in &mut rows {
        next += u64::from(*row);
        *row = next as u32;
        next += 1;
    }
    if next > limit.min(NO_ROW as usize) as u64 {
        return Err(input.corruption_error(UNKNOWN_ROW));
    }
    Ok(rows)
}

pub(super) fn read_sparse_codes(
    input: &mut ByteReader<'_>,
    rows: usize,
    dict: &Dict,
) -> Result<SparseColumn<u32>, Error> {
    let sparse = read_sparse(input, rows, ByteReader::read_varint32)?;
    input.check_codes(&sparse.values, dict.len())?;
    Ok(sparse)
}
