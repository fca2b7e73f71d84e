//! Writes the Parquet pages of dictionary columns and of ID columns.
//!
//! The `parquet` crate is slow for both: it hashes dictionary values that already have a code, and reference-counts every ID.
//! The encodings are specified at <https://parquet.apache.org/docs/file-format/data-pages/encodings/>.

#![expect(
    clippy::cast_possible_truncation,
    reason = "rows are u32, and the texts of a column fit 31 bits"
)]

use std::io::Write;

use arrow_array::cast::AsArray as _;
use arrow_array::types::{UInt8Type, UInt32Type};
use arrow_array::{Array as _, ArrayRef, ArrowPrimitiveType, FixedSizeBinaryArray, PrimitiveArray};
use arrow_buffer::{ArrowNativeType as _, NullBuffer};
use bytes::Bytes;
use parquet::basic::{Compression, Encoding, EncodingMask, PageType};
use parquet::column::page::{CompressedPage, Page, PageWriteSpec, PageWriter as _};
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{ColumnChunkMetaData, OffsetIndexBuilder, PageEncodingStats};
use parquet::file::properties::WriterPropertiesPtr;
use parquet::file::writer::{SerializedPageWriter, SerializedRowGroupWriter, TrackedWrite};
use parquet::schema::types::ColumnDescPtr;
use zstd::bulk::Compressor;

use super::arrays::OutputColumn;
use super::encoding::PAGE_ROWS;
use crate::codec::ByteWriter;

/// Exclusive limit for `u32` values that are used directly as indexes into the lookup table of [`dictionary_pages`].
const MAX_DIRECT_CODE: usize = 1 << 20;

/// Writes columns of one file, with the encoding and the compression that the file's properties select.
pub(crate) struct ColumnChunkWriter {
    properties: WriterPropertiesPtr,
    zstd: Compressor<'static>,
}

impl ColumnChunkWriter {
    pub(crate) fn new(properties: WriterPropertiesPtr) -> Self {
        let zstd = Compressor::default();
        Self { properties, zstd }
    }

    /// Writes the next column of a row group and returns true. Returns false if the caller must write it with the `parquet` crate.
    pub(crate) fn try_append_column<W: Write + Send>(
        &mut self,
        group: &mut SerializedRowGroupWriter<'_, W>,
        column: &ColumnDescPtr,
        values: &OutputColumn<'_>,
    ) -> Result<bool> {
        let pages = match values {
            OutputColumn::Dictionary(codes, dict) => {
                let text = |code: usize, out: &mut ByteWriter| {
                    let text = dict.text(code as u32);
                    out.put_raw(&(text.len() as u32).to_le_bytes());
                    out.put_raw(text.as_bytes());
                };
                Some(dictionary_pages(column, codes, dict.len(), &text))
            }
            OutputColumn::Array(array) if self.properties.dictionary_enabled(column.path()) => {
                try_dictionary_pages(column, array)
            }
            OutputColumn::Array(array) => {
                let ids = array.as_fixed_size_binary_opt();
                ids.map(|ids| plain_pages(column, ids))
            }
        };
        let Some(pages) = pages else {
            return Ok(false);
        };
        let (bytes, close) = self.encode_chunk(column, pages)?;
        group.append_column(&bytes, close)?;
        Ok(true)
    }

    /// Returns the bytes of a column chunk, and its description for the footer.
    fn encode_chunk(
        &mut self,
        column: &ColumnDescPtr,
        pages: UncompressedPages,
    ) -> Result<(Bytes, ColumnCloseResult)> {
        let compression = self.properties.compression(column.path());
        if let Compression::ZSTD(level) = compression {
            self.zstd.set_compression_level(level.compression_level())?;
        }
        let capacity = pages.data.iter().map(|page| page.content.len() + 32).sum();
        let mut sink = TrackedWrite::new(Vec::with_capacity(capacity));
        let mut writer = SerializedPageWriter::new(&mut sink);
        let (mut stored_size, mut plain_size) = (0, 0);
        let mut write = |plain: Vec<u8>, page: &dyn Fn(Bytes) -> Page| -> Result<PageWriteSpec> {
            let length = plain.len();
            let stored = match compression {
                Compression::UNCOMPRESSED => plain,
                _ => self.zstd.compress(&plain)?,
            };
            let spec = writer.write_page(CompressedPage::new(page(stored.into()), length))?;
            stored_size += spec.compressed_size;
            plain_size += spec.uncompressed_size;
            Ok(spec)
        };
        let stats_of = |page_type, encoding, count| PageEncodingStats {
            page_type,
            encoding,
            count,
        };
        // The page encoding statistics tell readers that the dictionary contains all values of the column.
        let mut stats = Vec::new();
        let (mut encoding, mut data_offset) = (Encoding::PLAIN, 0);
        if let Some(DictionaryPage { count, content }) = pages.dictionary {
            let spec = write(content, &|buf| Page::DictionaryPage {
                buf,
                num_values: count,
                encoding: Encoding::PLAIN,
                is_sorted: false,
            })?;
            (encoding, data_offset) = (Encoding::RLE_DICTIONARY, spec.compressed_size);
            stats.push(stats_of(PageType::DICTIONARY_PAGE, Encoding::PLAIN, 1));
        }
        let count = checked_page_size(pages.data.len())?;
        stats.push(stats_of(PageType::DATA_PAGE, encoding, count));
        let (mut index, mut all_rows) = (OffsetIndexBuilder::new(), 0);
        for DataPage { rows, content } in pages.data {
            let spec = write(content, &|buf| Page::DataPage {
                buf,
                num_values: rows,
                encoding,
                def_level_encoding: Encoding::RLE,
                rep_level_encoding: Encoding::RLE,
                statistics: None,
            })?;
            all_rows += rows;
            index.append_row_count(i64::from(rows));
            index.append_offset_and_size(
                checked_page_size(spec.offset)?,
                checked_page_size(spec.compressed_size)?,
            );
        }
        let encodings = [Encoding::PLAIN, Encoding::RLE, encoding];
        let metadata = ColumnChunkMetaData::builder(column.clone())
            .set_compression(compression)
            .set_encodings_mask(EncodingMask::new_from_encodings(encodings.iter()))
            .set_page_encoding_stats(stats)
            .set_total_compressed_size(checked_page_size(stored_size)?)
            .set_total_uncompressed_size(checked_page_size(plain_size)?)
            .set_num_values(i64::from(all_rows))
            .set_dictionary_page_offset((data_offset > 0).then_some(0))
            .set_data_page_offset(checked_page_size(data_offset)?)
            .build()?;
        let close = ColumnCloseResult {
            bytes_written: stored_size as u64,
            rows_written: u64::from(all_rows),
            metadata,
            bloom_filter: None,
            column_index: None,
            offset_index: Some(index.build()),
        };
        Ok((sink.into_inner()?.into(), close))
    }
}

fn checked_page_size<T, U: TryFrom<T>>(size: T) -> Result<U> {
    U::try_from(size).map_err(|_| {
        ParquetError::General("a data page is larger than the Parquet format allows".to_owned())
    })
}

struct DataPage {
    rows: u32,
    content: Vec<u8>,
}

struct DictionaryPage {
    count: u32,
    content: Vec<u8>,
}

struct UncompressedPages {
    dictionary: Option<DictionaryPage>,
    data: Vec<DataPage>,
}

/// Splits a column of IDs into data pages with Parquet's `PLAIN` encoding.
fn plain_pages(column: &ColumnDescPtr, ids: &FixedSizeBinaryArray) -> UncompressedPages {
    let page = |from: usize| {
        let ids = ids.slice(from, PAGE_ROWS.min(ids.len() - from));
        let mut out = ByteWriter::default();
        if column.max_def_level() > 0 {
            put_definition_levels(ids.nulls(), ids.len(), &mut out);
        }
        match ids.nulls() {
            None => out.put_raw(ids.value_data()),
            Some(nulls) => {
                out.0.reserve_exact(ids.value_data().len());
                for row in nulls.valid_indices() {
                    out.put_raw(ids.value(row));
                }
            }
        }
        DataPage {
            rows: ids.len() as u32,
            content: out.0,
        }
    };
    UncompressedPages {
        dictionary: None,
        data: (0..ids.len()).step_by(PAGE_ROWS).map(page).collect(),
    }
}

/// Dictionary-encodes a column of small integers or trace IDs without hashing. Returns `None` for any other column.
fn try_dictionary_pages(column: &ColumnDescPtr, array: &ArrayRef) -> Option<UncompressedPages> {
    let number = |code: usize, out: &mut ByteWriter| out.put_raw(&(code as u32).to_le_bytes());
    if let Some(numbers) = array.as_primitive_opt::<UInt8Type>() {
        return Some(dictionary_pages(column, numbers, 1 << 8, &number));
    }
    if let Some(numbers) = array.as_primitive_opt::<UInt32Type>() {
        let max = numbers.values().iter().copied().max().unwrap_or(0) as usize;
        return (max < MAX_DIRECT_CODE)
            .then(|| dictionary_pages(column, numbers, max + 1, &number));
    }
    let ids = array.as_fixed_size_binary_opt()?;
    // The only dictionary-encoded IDs are trace IDs. A trace's rows are contiguous, so its first row serves as its code.
    let mut last = 0;
    let codes = (0..ids.len()).map(|row| {
        if ids.value(row) != ids.value(last as usize) {
            last = row as u32;
        }
        last
    });
    let codes: PrimitiveArray<UInt32Type> = codes.collect::<Vec<u32>>().into();
    let id = |code: usize, out: &mut ByteWriter| out.put_raw(ids.value(code));
    Some(dictionary_pages(column, &codes, ids.len(), &id))
}

/// Builds the dictionary page and the data pages of a column chunk. Renumbers `codes`, which are below `limit`, in order of first use.
/// `put` writes the value of an input code in Parquet's `PLAIN` encoding.
fn dictionary_pages<T: ArrowPrimitiveType>(
    column: &ColumnDescPtr,
    codes: &PrimitiveArray<T>,
    limit: usize,
    put: &dyn Fn(usize, &mut ByteWriter),
) -> UncompressedPages {
    const UNUSED: u32 = u32::MAX;
    let (mut renumbered, mut count, mut distinct) = (vec![UNUSED; limit], 0, ByteWriter::default());
    let mut renumber = |code: usize| {
        let number = &mut renumbered[code];
        if *number == UNUSED {
            *number = count;
            count += 1;
            put(code, &mut distinct);
        }
        *number
    };
    let mut used = Vec::with_capacity(PAGE_ROWS);
    let page = |from: usize| {
        let codes = codes.slice(from, PAGE_ROWS.min(codes.len() - from));
        let mut out = ByteWriter::default();
        if column.max_def_level() > 0 {
            put_definition_levels(codes.nulls(), codes.len(), &mut out);
        }
        used.clear();
        let values = codes.values();
        match codes.nulls() {
            None => used.extend(values.iter().map(|code| renumber(code.as_usize()))),
            Some(nulls) => {
                let rows = nulls.valid_indices();
                used.extend(rows.map(|row| renumber(values[row].as_usize())));
            }
        }
        let max = used.iter().copied().max().unwrap_or(0);
        let width = u32::BITS - max.leading_zeros();
        out.put_byte(width as u8);
        put_rle_hybrid(&used, width, &mut out);
        DataPage {
            rows: codes.len() as u32,
            content: out.0,
        }
    };
    let data = (0..codes.len()).step_by(PAGE_ROWS).map(page).collect();
    let dictionary = Some(DictionaryPage {
        count,
        content: distinct.0,
    });
    UncompressedPages { dictionary, data }
}

/// Writes the one-bit definition levels that mark which of `rows` rows are non-null.
fn put_definition_levels(nulls: Option<&NullBuffer>, rows: usize, out: &mut ByteWriter) {
    let mut levels = ByteWriter::default();
    match nulls.filter(|nulls| nulls.null_count() > 0) {
        Some(nulls) if nulls.null_count() < rows => {
            // Arrow's validity bitmap already has the layout of a bit-packed Parquet run.
            let bytes = rows.div_ceil(8);
            levels.put_usize(bytes << 1 | 1);
            levels.put_raw(&nulls.inner().sliced()[..bytes]);
        }
        all_or_none => {
            levels.put_usize(rows << 1);
            levels.put_byte(u8::from(all_or_none.is_none()));
        }
    }
    out.put_raw(&(levels.0.len() as u32).to_le_bytes());
    out.put_raw(&levels.0);
}

/// Writes integers of `width` bits in Parquet's hybrid encoding: runs of eight or more as RLE, and the rest bit-packed.
fn put_rle_hybrid(numbers: &[u32], width: u32, out: &mut ByteWriter) {
    let (mut packed, mut at) = (0, 0);
    while at < numbers.len() {
        let number = numbers[at];
        let run = numbers[at..]
            .iter()
            .take_while(|other| **other == number)
            .count();
        // Bit-packed values come in groups of eight, so the pending ones take `fill` values from this run to complete a group.
        let fill = (at - packed).next_multiple_of(8) - (at - packed);
        at += run;
        if run >= fill + 8 {
            let begin = at - run + fill;
            put_bit_packed(&numbers[packed..begin], width, out);
            out.put_usize((run - fill) << 1);
            out.put_raw(&number.to_le_bytes()[..width.div_ceil(8) as usize]);
            packed = at;
        }
    }
    put_bit_packed(&numbers[packed..], width, out);
}

fn put_bit_packed(numbers: &[u32], width: u32, out: &mut ByteWriter) {
    if numbers.is_empty() {
        return;
    }
    let groups = numbers.len().div_ceil(8);
    out.put_usize(groups << 1 | 1);
    let end = out.0.len() + groups * width as usize;
    let (mut bits, mut length) = (0_u64, 0);
    for number in numbers {
        bits |= u64::from(*number) << length;
        length += width;
        if length >= 32 {
            out.put_raw(&(bits as u32).to_le_bytes());
            bits >>= 32;
            length -= 32;
        }
    }
    out.put_raw(&bits.to_le_bytes()[..length.div_ceil(8) as usize]);
    out.0.resize(end, 0);
}
