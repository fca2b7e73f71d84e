//! The index section that describes each row group: row and trace counts, times for pruning, and page checksums.

use takt_model::{TimeRange, UnixNano};

use crate::Error;
use crate::codec::{ByteReader, ByteWriter};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RowGroupMeta {
    pub(crate) rows: u32,
    pub(crate) traces: u32,
    /// The earliest start of the row group's spans and traces; `end` is the latest end. Both are in Unix nanoseconds.
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) duration_max: u64,
    /// For each leaf column, the dictionary page (if any) and the data pages, in file order.
    pub(crate) pages: Vec<Vec<PageInfo>>,
}

/// The metadata that the index stores for one Parquet page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PageInfo {
    /// The CRC-32 of the page, including its header.
    pub(crate) crc: u32,
    /// Whether the page has at least one non-null value. False for dictionary pages.
    pub(crate) has_values: bool,
}

impl RowGroupMeta {
    pub(crate) fn time_range(&self) -> TimeRange {
        TimeRange {
            start: UnixNano(self.start),
            end: UnixNano(self.end),
        }
    }
}

/// Encodes the section of a stripe, which has one row group. Only blocks before version 3 list several.
pub(crate) fn encode(group: &RowGroupMeta) -> Vec<u8> {
    let mut out = ByteWriter::default();
    out.put_usize(1);
    out.put_varint(u64::from(group.rows));
    out.put_varint(u64::from(group.traces));
    out.put_varint(group.start);
    out.put_varint(group.end);
    out.put_varint(group.duration_max);
    out.put_usize(group.pages.len());
    for pages in &group.pages {
        out.put_usize(pages.len());
        for page in pages {
            out.put_byte(u8::from(page.has_values));
        }
        for page in pages {
            out.put_raw(&page.crc.to_le_bytes());
        }
    }
    out.0
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Vec<RowGroupMeta>, Error> {
    let mut input = ByteReader::new("groups", bytes);
    let count = input.read_list_length(6)?;
    let groups = input.read_list(count, read_group)?;
    input.expect_end()?;
    Ok(groups)
}

fn read_group(input: &mut ByteReader<'_>) -> Result<RowGroupMeta, Error> {
    Ok(RowGroupMeta {
        rows: input.read_varint32()?,
        traces: input.read_varint32()?,
        start: input.read_varint()?,
        end: input.read_varint()?,
        duration_max: input.read_varint()?,
        pages: read_pages(input)?,
    })
}

fn read_pages(input: &mut ByteReader<'_>) -> Result<Vec<Vec<PageInfo>>, Error> {
    let columns = input.read_list_length(1)?;
    input.read_list(columns, |input| {
        let pages = input.read_list_length(5)?;
        let infos = input.read_raw(pages)?.iter().map(|values| {
            Ok(PageInfo {
                crc: u32::from_le_bytes(input.read_array()?),
                has_values: *values != 0,
            })
        });
        infos.collect()
    })
}
