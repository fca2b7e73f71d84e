//! Writes the pages of a Parquet column chunk.
//!
//! The `parquet` crate is several times slower: it needs a level for every null, and hashes values that already have a code.

use std::borrow::Cow;
use std::ops::Range;

use bytes::Bytes;
use parquet::basic::{Compression, Encoding, EncodingMask, PageType, Type, ZstdLevel};
use parquet::column::page::{CompressedPage, Page, PageWriteSpec, PageWriter as _};
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{
    ColumnChunkMetaData, ColumnIndexBuilder, OffsetIndexBuilder, PageEncodingStats,
};
use parquet::file::statistics::Statistics;
use parquet::file::writer::{SerializedPageWriter, SerializedRowGroupWriter, TrackedWrite};
use parquet::schema::types::ColumnDescPtr;
use takt_trace::Dict;
use zstd::bulk::Compressor;

use super::dictionary::DictionaryValues;
use super::encoding::{put_byte_streams, put_deltas, put_rle_hybrid, put_with_length};
use super::levels::Levels;
use crate::codec::ByteWriter;

/// Number of rows per data page. Reading a single trace decompresses at least this many rows of each column.
pub(crate) const PAGE_ROWS: usize = 4_096;
/// A page of strings ends early, after the row that brings them to this size.
const PAGE_TEXT_BYTES: usize = 1 << 20;
const DICTIONARY_PAGE_ZSTD: i32 = 3;

/// The non-null values of a column chunk. The variant selects their Parquet encoding.
pub(super) enum Values<'a> {
    Dictionary(DictionaryValues<'a>),
    /// Concatenated IDs, and the length of each.
    Ids(Vec<u8>, usize),
    /// Times, or the bit patterns of floating-point numbers.
    Words(Cow<'a, [u64]>),
    Integers(&'a [i64]),
    /// Booleans, as 0 and 1.
    Booleans(Vec<u32>),
    /// Strings that rarely repeat, as codes and their dictionary.
    Texts(&'a [u32], &'a Dict),
}

impl Values<'_> {
    const fn encoding(&self) -> Encoding {
        match self {
            Self::Dictionary(_) => Encoding::RLE_DICTIONARY,
            Self::Ids(..) => Encoding::PLAIN,
            Self::Words(_) => Encoding::BYTE_STREAM_SPLIT,
            Self::Integers(_) => Encoding::DELTA_BINARY_PACKED,
            Self::Booleans(_) => Encoding::RLE,
            Self::Texts(..) => Encoding::DELTA_LENGTH_BYTE_ARRAY,
        }
    }

    /// Writes the values of one data page. `indexes` is a scratch buffer.
    fn put(&self, range: Range<usize>, indexes: &mut Vec<u32>, out: &mut ByteWriter) {
        match self {
            Self::Dictionary(values) => {
                let (codes, by_code) = (&values.codes[range], &values.indexes[..]);
                indexes.clear();
                match values.entries {
                    1 => indexes.resize(codes.len(), 0),
                    _ => indexes.extend(codes.iter().map(|code| by_code[*code as usize])),
                }
                let bits = indexes.iter().fold(0_u32, |bits, index| bits | index);
                let width = u32::BITS - bits.leading_zeros();
                out.put_varint(width.into());
                put_rle_hybrid(indexes, width, out);
            }
            Self::Ids(bytes, size) => out.put_raw(&bytes[range.start * size..range.end * size]),
            Self::Words(words) => put_byte_streams(&words[range], out),
            Self::Integers(numbers) => put_deltas(&numbers[range], out),
            Self::Booleans(bits) => {
                put_with_length(out, |out| put_rle_hybrid(&bits[range], 1, out));
            }
            Self::Texts(codes, dict) => {
                let texts = codes[range].iter().map(|code| dict.get(*code));
                let lengths = texts.clone().map(|text| text.len() as i64);
                put_deltas(&Vec::from_iter(lengths), out);
                texts.for_each(|text| out.put_raw(text));
            }
        }
    }
}

/// One leaf column of a row group, ready to be written.
pub(super) struct ColumnChunk<'a> {
    pub(super) rows: usize,
    pub(super) levels: Levels<'a>,
    pub(super) values: &'a Values<'a>,
    /// The zstd level of the data pages, or `None` for an uncompressed column.
    pub(super) zstd_level: Option<i32>,
}

impl ColumnChunk<'_> {
    /// Returns the rows of the data page that begins at the row `first`.
    fn page_rows(&self, first: usize) -> Range<usize> {
        let rows = first..self.rows.min(first + PAGE_ROWS);
        let Values::Texts(codes, dict) = self.values else {
            return rows;
        };
        let mut bytes = 0;
        let last = self.levels.values_in(rows.clone()).find(|value| {
            bytes += dict.get(codes[*value]).len();
            bytes >= PAGE_TEXT_BYTES
        });
        last.map_or(rows, |last| first..self.levels.row_of(last) + 1)
    }
}

/// Writes the column chunks of a row group with one zstd context.
#[derive(Default)]
pub(super) struct ColumnChunkWriter {
    zstd: Compressor<'static>,
    /// The uncompressed body of the current data page, and its dictionary indexes.
    page: ByteWriter,
    indexes: Vec<u32>,
}

impl ColumnChunkWriter {
    /// Writes the next column of `group`. Returns for each page whether it is a data page with at least one value.
    pub(super) fn append(
        &mut self,
        group: &mut SerializedRowGroupWriter<'_, Vec<u8>>,
        column: &ColumnDescPtr,
        chunk: &ColumnChunk<'_>,
    ) -> Result<Vec<bool>> {
        let mut sink = TrackedWrite::new(Vec::new());
        let mut writer = SerializedPageWriter::new(&mut sink);
        let (mut pages, mut has_values) = (Vec::new(), Vec::new());
        if let Values::Dictionary(values) = chunk.values {
            let level = chunk.zstd_level.map(|_| DICTIONARY_PAGE_ZSTD);
            let page = Page::DictionaryPage {
                buf: compress(&mut self.zstd, level, &values.page)?,
                num_values: values.entries,
                encoding: Encoding::PLAIN,
                is_sorted: false,
            };
            pages.push(writer.write_page(CompressedPage::new(page, values.page.len()))?);
            has_values.push(false);
        }
        let (mut index, mut first) = (OffsetIndexBuilder::new(), 0);
        while first < chunk.rows {
            let rows = chunk.page_rows(first);
            first = rows.end;
            index.append_row_count(checked_size(rows.len())?);
            let values = chunk.levels.values_in(rows.clone());
            has_values.push(!values.is_empty());
            self.page.0.clear();
            let slots = chunk.levels.put(rows, &mut self.page);
            chunk.values.put(values, &mut self.indexes, &mut self.page);
            // Version 1 pages compress their levels along with the values. Version 2 pages would cost a bit per span and sparse column.
            let page = Page::DataPage {
                buf: compress(&mut self.zstd, chunk.zstd_level, &self.page.0)?,
                num_values: checked_size(slots)?,
                encoding: chunk.values.encoding(),
                def_level_encoding: Encoding::RLE,
                rep_level_encoding: Encoding::RLE,
                statistics: None,
            };
            let page = writer.write_page(CompressedPage::new(page, self.page.0.len()))?;
            let (offset, size) = (page.offset, page.compressed_size);
            index.append_offset_and_size(checked_size(offset)?, checked_size(size)?);
            pages.push(page);
        }
        let mut close = describe_chunk(column, chunk, &pages)?;
        close.offset_index = Some(index.build());
        group.append_column(&Bytes::from(sink.into_inner()?), close)?;
        Ok(has_values)
    }
}

fn compress(zstd: &mut Compressor<'_>, level: Option<i32>, page: &[u8]) -> Result<Bytes> {
    // A page header stores sizes in 31 bits.
    checked_size::<_, i32>(page.len())?;
    let Some(level) = level else {
        return Ok(Bytes::copy_from_slice(page));
    };
    zstd.set_compression_level(level)?;
    Ok(zstd.compress(page)?.into())
}

/// Returns the description of a column chunk for the footer, without its offset index.
fn describe_chunk(
    column: &ColumnDescPtr,
    chunk: &ColumnChunk<'_>,
    pages: &[PageWriteSpec],
) -> Result<ColumnCloseResult> {
    let has_dictionary = matches!(chunk.values, Values::Dictionary(_));
    let data = &pages[usize::from(has_dictionary)..];
    let count_pages = |page_type, encoding, count| PageEncodingStats {
        page_type,
        encoding,
        count,
    };
    // The page encoding statistics tell readers that the dictionary contains all values of the column.
    let dictionary = count_pages(PageType::DICTIONARY_PAGE, Encoding::PLAIN, 1);
    let mut stats = Vec::from_iter(has_dictionary.then_some(dictionary));
    let (encoding, count) = (chunk.values.encoding(), checked_size(data.len())?);
    stats.push(count_pages(PageType::DATA_PAGE, encoding, count));
    let encodings = stats.iter().map(|it| &it.encoding).chain([&Encoding::RLE]);
    let stored_size: usize = pages.iter().map(|page| page.compressed_size).sum();
    let plain_size: usize = pages.iter().map(|page| page.uncompressed_size).sum();
    let mut metadata = ColumnChunkMetaData::builder(column.clone())
        .set_compression(match chunk.zstd_level {
            // The footer does not store the level.
            Some(_) => Compression::ZSTD(ZstdLevel::default()),
            None => Compression::UNCOMPRESSED,
        })
        .set_encodings_mask(EncodingMask::new_from_encodings(encodings))
        .set_page_encoding_stats(stats)
        .set_total_compressed_size(checked_size(stored_size)?)
        .set_total_uncompressed_size(checked_size(plain_size)?)
        .set_num_values(data.iter().map(|page| i64::from(page.num_values)).sum())
        .set_dictionary_page_offset(has_dictionary.then_some(0))
        .set_data_page_offset(checked_size(data.first().map_or(0, |page| page.offset))?);
    let mut column_index = None;
    // Only start times and durations have statistics. They are the only such columns with a value in every row.
    if let Values::Words(times) = chunk.values
        && column.max_def_level() == 0
    {
        let (statistics, index) = time_statistics(times);
        metadata = metadata.set_statistics(statistics);
        column_index = Some(index.build()?);
    }
    Ok(ColumnCloseResult {
        bytes_written: stored_size as u64,
        rows_written: chunk.rows as u64,
        metadata: metadata.build()?,
        bloom_filter: None,
        column_index,
        offset_index: None,
    })
}

/// Returns the minimum and maximum of a column of unsigned integers without nulls, and those of each page.
fn time_statistics(times: &[u64]) -> (Statistics, ColumnIndexBuilder) {
    let mut index = ColumnIndexBuilder::new(Type::INT64);
    let (mut all_min, mut all_max) = (u64::MAX, 0);
    for page in times.chunks(PAGE_ROWS) {
        let widen = |(min, max): (u64, u64), time: &u64| (min.min(*time), max.max(*time));
        let (min, max) = page.iter().fold((u64::MAX, 0), widen);
        let bytes = |time: u64| time.to_le_bytes().to_vec();
        index.append(false, bytes(min), bytes(max), 0, None);
        (all_min, all_max) = (all_min.min(min), all_max.max(max));
    }
    let (min, max) = (Some(all_min.cast_signed()), Some(all_max.cast_signed()));
    (Statistics::int64(min, max, None, Some(0), false), index)
}

fn checked_size<T, U: TryFrom<T>>(size: T) -> Result<U> {
    U::try_from(size).map_err(|_| {
        ParquetError::General("a data page is larger than the Parquet format allows".to_owned())
    })
}

#[cfg(test)]
mod tests;
