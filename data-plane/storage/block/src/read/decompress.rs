//! Decompresses Parquet pages before they reach the Parquet decoder.
//!
//! The decoder would create zstd contexts for every column, which took half the time of a point read.
//! The decoder gets metadata that declares no compression, and pages with their original header and a decompressed body.

use std::io::Cursor;

use bytes::Bytes;
use parquet::basic::Compression;
use parquet::file::metadata::ParquetMetaData;

use crate::Error;
use crate::codec::ByteReader;
use crate::zstd_pool::with_decompressor;

/// Marks all columns in `footer` as uncompressed. Also returns which ones are really compressed, by row group and column.
pub(crate) fn strip_compression_codecs(
    footer: ParquetMetaData,
) -> Result<(ParquetMetaData, Vec<Vec<bool>>), Error> {
    let mut builder = footer.into_builder();
    let mut packed = Vec::new();
    let mut groups = Vec::new();
    for group in builder.take_row_groups() {
        let mut columns = Vec::with_capacity(group.num_columns());
        let mut plain = Vec::with_capacity(group.num_columns());
        for column in group.columns() {
            columns.push(match column.compression() {
                Compression::UNCOMPRESSED => false,
                Compression::ZSTD(_) => true,
                _ => return Err(Error::Footer("a column has an unknown compression")),
            });
            let column = column.clone().into_builder();
            let column = column.set_compression(Compression::UNCOMPRESSED).build();
            plain.push(column.map_err(Error::FooterDecode)?);
        }
        packed.push(columns);
        let group = group.into_builder().set_column_metadata(plain).build();
        groups.push(group.map_err(Error::FooterDecode)?);
    }
    Ok((builder.set_row_groups(groups).build(), packed))
}

/// A page may decompress to this many bytes, or to [`MAX_RATIO`] times its compressed size if that is more.
const MIN_DECOMPRESSED_LIMIT: usize = 256 << 20;
const MAX_RATIO: usize = 1_000;

/// Returns the page, with its body decompressed if `packed` is true. Returns `None` if the body does not match the page header.
pub(crate) fn decompress_page(page: Bytes, packed: bool) -> Option<Bytes> {
    let (raw, stored) = parse_page_sizes(&page)?;
    let header = page.len().checked_sub(stored)?;
    if !packed {
        return (raw == stored).then_some(page);
    }
    if raw > MIN_DECOMPRESSED_LIMIT.max(stored.saturating_mul(MAX_RATIO)) {
        return None;
    }
    let mut out = Vec::with_capacity(header + raw);
    out.extend_from_slice(&page[..header]);
    if raw == 0 {
        return Some(out.into());
    }
    let mut cursor = Cursor::new(out);
    cursor.set_position(header as u64);
    let written = with_decompressor(|zstd| zstd.decompress_to_buffer(&page[header..], &mut cursor));
    (written.ok()? == raw).then(|| cursor.into_inner().into())
}

/// Returns the body of a decompressed page, without its header.
pub(crate) fn page_body(page: &Bytes) -> Option<Bytes> {
    Some(page.slice(page.len().checked_sub(parse_page_sizes(page)?.0)?..))
}

/// Returns the uncompressed and compressed size of a page's body. The page header is a compact Thrift struct
/// whose first three fields are 32-bit integers: type, uncompressed size and compressed size.
fn parse_page_sizes(page: &[u8]) -> Option<(usize, usize)> {
    let mut input = ByteReader::new("page", page);
    let mut field = || {
        // 0x15 is the Thrift field header for "next field ID, type i32". The value is zigzag-encoded.
        input.read_byte().ok().filter(|header| *header == 0x15)?;
        usize::try_from(input.read_varint().ok()? >> 1).ok()
    };
    let (_page_type, raw, stored) = (field()?, field()?, field()?);
    Some((raw, stored))
}
