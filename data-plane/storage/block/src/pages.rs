//! Locates the pages of `data.parquet` from its footer and page index.

use std::ops::Range;

use bytes::Bytes;
use parquet::file::metadata::{
    ColumnChunkMetaData, PageIndexPolicy, ParquetMetaData, ParquetMetaDataReader,
};

use crate::Error;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PageLocation {
    pub(crate) bytes: Range<u64>,
    /// The rows that the page covers, relative to the row group. A dictionary page covers all rows.
    pub(crate) rows: Range<u32>,
    pub(crate) dictionary: bool,
}

/// Parses the footer and page index from `tail`, the last bytes of a Parquet file of `size` bytes.
pub(crate) fn parse_footer(tail: &Bytes, size: u64) -> Result<ParquetMetaData, Error> {
    let mut reader = ParquetMetaDataReader::new()
        .with_column_index_policy(PageIndexPolicy::Skip)
        .with_offset_index_policy(PageIndexPolicy::Required);
    reader
        .try_parse_sized(tail, size)
        .map_err(Error::FooterDecode)?;
    reader.finish().map_err(Error::FooterDecode)
}

/// Returns the file offset at which the page index begins. A reader needs all bytes from there to the end of the file.
pub(crate) fn page_index_start(footer: &ParquetMetaData) -> Option<u64> {
    footer
        .row_groups()
        .iter()
        .flat_map(|group| group.columns())
        .flat_map(|column| [column.offset_index_offset(), column.column_index_offset()])
        .flatten()
        .min()
        .and_then(|offset| u64::try_from(offset).ok())
}

/// Returns the offset at which the offset index begins, in a file of `size` bytes. The column index precedes it.
pub(crate) fn offset_index_start(footer: &ParquetMetaData, size: u64) -> Result<u64, Error> {
    let columns = footer.row_groups().iter().flat_map(|it| it.columns());
    let start = columns
        .map(ColumnChunkMetaData::offset_index_offset)
        .min()
        .flatten();
    let start = start.and_then(|start| u64::try_from(start).ok());
    let start = start.filter(|start| *start < size);
    start.ok_or(Error::Footer("a column has no page index"))
}

/// Returns the pages of one column chunk in file order, starting with the dictionary page, if any.
/// Fails unless the pages are in order, cover every row once, and end before `data_end`.
pub(crate) fn locate_pages(
    footer: &ParquetMetaData,
    data_end: u64,
    group: usize,
    leaf: usize,
) -> Result<Vec<PageLocation>, Error> {
    let index = footer.page_index();
    let locations = index
        .and_then(|index| index.page_locations(group, leaf))
        .filter(|locations| !locations.is_empty())
        .ok_or(Error::Footer("a column has no page index"))?;
    let rows = checked_row_number(footer.row_group(group).num_rows())?;
    let chunk = column_chunk_range(footer.row_group(group).column(leaf), data_end)?;
    let mut pages = Vec::with_capacity(locations.len() + 1);
    let mut end = chunk.start;
    let first = checked_offset(locations[0].offset)?;
    if first > chunk.start {
        i32::try_from(first - chunk.start)
            .map_err(|_| Error::Footer("a dictionary's size does not fit in 31 bits"))?;
        pages.push(PageLocation {
            bytes: chunk.start..first,
            rows: 0..rows,
            dictionary: true,
        });
        end = first;
    }
    let mut next_row = 0;
    for (at, location) in locations.iter().enumerate() {
        let begin = checked_offset(location.offset)?;
        let size = u64::try_from(location.compressed_page_size)
            .map_err(|_| Error::Footer("a Parquet page has a negative size"))?;
        if begin < end {
            return Err(Error::Footer("a Parquet page overlaps the previous page"));
        }
        end = begin.saturating_add(size);
        if end > chunk.end {
            return Err(Error::Footer(
                "a Parquet page extends past the end of its column",
            ));
        }
        let first = checked_row_number(location.first_row_index)?;
        let last = match locations.get(at + 1) {
            Some(next) => checked_row_number(next.first_row_index)?,
            None => rows,
        };
        if first != next_row || first >= last {
            return Err(Error::Footer(
                "the row numbers of the Parquet pages are out of order",
            ));
        }
        next_row = last;
        pages.push(PageLocation {
            bytes: begin..end,
            rows: first..last,
            dictionary: false,
        });
    }
    Ok(pages)
}

/// Returns the validated byte range of a column chunk. The `parquet` crate's equivalent panics on negative numbers.
pub(crate) fn column_chunk_range(
    column: &ColumnChunkMetaData,
    data_end: u64,
) -> Result<Range<u64>, Error> {
    let start = column
        .dictionary_page_offset()
        .unwrap_or_else(|| column.data_page_offset());
    let start = checked_offset(start)?;
    let end = start.saturating_add(checked_offset(column.compressed_size())?);
    if end > data_end {
        return Err(Error::Footer("a column extends past the end of the data"));
    }
    if column.num_values() < 0 {
        return Err(Error::Footer("a column has a negative number of values"));
    }
    Ok(start..end)
}

/// Sorts byte ranges and merges those that overlap or are at most `max_gap` bytes apart.
#[must_use]
pub fn coalesce_ranges(mut ranges: Vec<Range<u64>>, max_gap: u64) -> Vec<Range<u64>> {
    ranges.sort_unstable_by_key(|range| range.start);
    ranges.dedup_by(|next, range| {
        let joins = range.end.saturating_add(max_gap) >= next.start;
        if joins {
            range.end = range.end.max(next.end);
        }
        joins
    });
    ranges
}

fn checked_row_number(number: i64) -> Result<u32, Error> {
    u32::try_from(number).map_err(|_| Error::Footer("a row number does not fit 32 bits"))
}

fn checked_offset(number: i64) -> Result<u64, Error> {
    u64::try_from(number).map_err(|_| Error::Footer("a Parquet offset or size is negative"))
}
