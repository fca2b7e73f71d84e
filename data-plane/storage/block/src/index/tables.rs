//! The index sections that store the complete resource and scope tables, so that readers need only a row number per span.

use takt_trace::{AttrTable, Dict, KeyColumn, ResourceTable, ScopeTable, SparseColumn};

use crate::Error;
use crate::codec::{ByteReader, ByteWriter};

pub(crate) fn encode_resources(table: &ResourceTable) -> Vec<u8> {
    let mut out = ByteWriter::default();
    put_dict(&mut out, &table.services);
    put_codes(&mut out, &table.service);
    put_attrs(&mut out, &table.attrs);
    put_sparse(&mut out, &table.dropped_attributes, put_u32);
    put_dict(&mut out, &table.schema_urls);
    put_sparse(&mut out, &table.schema_url, put_u32);
    out.0
}

/// Decodes the resource table with those attributes whose keys are `wanted`.
pub(crate) fn decode_resources(
    bytes: &[u8],
    wanted: impl Fn(&[u8]) -> bool,
) -> Result<ResourceTable, Error> {
    let mut input = ByteReader::new("resources", bytes);
    let services = read_dict(&mut input)?;
    let service = read_codes(&mut input, services.len())?;
    let rows = service.len();
    let attrs = read_attrs(&mut input, rows, wanted)?;
    let dropped_attributes = read_sparse(&mut input, rows, ByteReader::read_varint32)?;
    let schema_urls = read_dict(&mut input)?;
    let schema_url = read_sparse_codes(&mut input, rows, &schema_urls)?;
    input.expect_end()?;
    Ok(ResourceTable {
        service,
        services,
        attrs,
        dropped_attributes,
        schema_url,
        schema_urls,
    })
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
    let attrs = read_attrs(&mut input, rows, |_| true)?;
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
        put_dict(out, &column.strings);
        put_sparse(out, &column.string, put_u32);
        put_sparse(out, &column.int, |out, value| out.put_zigzag(value));
        put_sparse(out, &column.float, |out, value| {
            out.put_raw(&value.to_le_bytes());
        });
        put_sparse(out, &column.bool, |out, value| {
            out.put_byte(u8::from(value))
        });
        put_dict(out, &column.others);
        put_sparse(out, &column.other, put_u32);
    }
}

fn read_attrs(
    input: &mut ByteReader<'_>,
    rows: usize,
    wanted: impl Fn(&[u8]) -> bool,
) -> Result<AttrTable, Error> {
    let (mut keys, mut columns) = (Dict::default(), Vec::new());
    for key in read_dict(input)?.iter() {
        if wanted(key) {
            keys.push(key);
            columns.push(read_column(input, rows)?);
        } else {
            skip_column(input)?;
        }
    }
    Ok(AttrTable { keys, columns })
}

/// Passes over what [`read_column`] reads.
fn skip_column(input: &mut ByteReader<'_>) -> Result<(), Error> {
    let skip_dict = |input: &mut ByteReader<'_>| {
        (0..input.read_list_length(1)?).try_for_each(|_| input.read_length_prefixed().map(drop))
    };
    // The values of a sparse column are varints, unless they have a `size`.
    let skip_sparse = |input: &mut ByteReader<'_>, size: Option<usize>| {
        let count = input.read_list_length(2)?;
        input.skip_varints(count)?;
        match size {
            Some(size) => input.read_raw(count * size).map(drop),
            None => input.skip_varints(count),
        }
    };
    skip_dict(input)?;
    for size in [None, None, Some(size_of::<f64>()), Some(1)] {
        skip_sparse(input, size)?;
    }
    skip_dict(input)?;
    skip_sparse(input, None)
}

fn read_column(input: &mut ByteReader<'_>, rows: usize) -> Result<KeyColumn, Error> {
    let strings = read_dict(input)?;
    let string = read_sparse_codes(input, rows, &strings)?;
    let int = read_sparse(input, rows, ByteReader::read_zigzag)?;
    let float = read_sparse(input, rows, |input| {
        Ok(f64::from_le_bytes(input.read_array()?))
    })?;
    let bool = read_sparse(input, rows, |input| Ok(input.read_byte()? != 0))?;
    let others = read_dict(input)?;
    let other = read_sparse_codes(input, rows, &others)?;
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

fn put_u32(out: &mut ByteWriter, value: u32) {
    out.put_varint(u64::from(value));
}

/// Writes a sparse column: its length, the delta-encoded row numbers, then the values.
fn put_sparse<T: Copy>(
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
    let count = input.read_list_length(2)?;
    let mut at = Vec::with_capacity(count);
    let mut next = 0_u32;
    for _ in 0..count {
        let row = next
            .checked_add(input.read_varint32()?)
            .filter(|row| (*row as usize) < rows)
            .ok_or_else(|| {
                input
                    .corruption_error("an index entry refers to a row that the block does not have")
            })?;
        at.push(row);
        next = row + 1;
    }
    let values = input.read_list(count, take)?;
    Ok(SparseColumn { rows: at, values })
}

fn read_sparse_codes(
    input: &mut ByteReader<'_>,
    rows: usize,
    dict: &Dict,
) -> Result<SparseColumn<u32>, Error> {
    let sparse = read_sparse(input, rows, ByteReader::read_varint32)?;
    input.check_codes(&sparse.values, dict.len())?;
    Ok(sparse)
}
