//! Parses the header of a Parquet page, and decompresses its body.

use bytes::Bytes;

use crate::codec::ByteReader;
use crate::zstd_pool::with_decompressor;

/// A page may decompress to this many bytes, or to [`MAX_RATIO`] times its compressed size if that
/// is more.
const MIN_DECOMPRESSED_LIMIT: usize = 256 << 20;
const MAX_RATIO: usize = 1_000;

/// The compact Thrift header of a 32-bit integer whose field ID follows that of the last field.
const NEXT_INTEGER: u8 = 0x15;
/// The low bits of the compact Thrift header of a struct.
const STRUCT_TYPE: u8 = 0x0c;

/// The encodings of values that native blocks use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Encoding {
    Plain,
    Dictionary,
    Rle,
    Deltas,
    DeltaLengths,
    ByteStreamSplit,
}

/// A dictionary page, or a data page of version 1.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) encoding: Encoding,
    /// The number of levels in a data page: one for each row, and for each further list element.
    pub(super) slots: usize,
    pub(super) body: Bytes,
}

impl Page {
    /// Returns `None` if the header is malformed, or the body does not match it.
    pub(super) fn decode(stored: &Bytes, is_compressed: bool) -> Option<Self> {
        let mut header = ByteReader::new("page", stored);
        let _page_type = read_integer(&mut header)?;
        let size = read_integer(&mut header)?;
        let stored_size = read_integer(&mut header)?;

        // The headers of both types of page begin with the same two fields.
        let field = header.read_byte().ok()?;
        (field & 0x0f == STRUCT_TYPE).then_some(())?;
        let slots = read_integer(&mut header)?;
        let encoding = match read_integer(&mut header)? {
            0 => Encoding::Plain,
            2 | 8 => Encoding::Dictionary,
            3 => Encoding::Rle,
            5 => Encoding::Deltas,
            6 => Encoding::DeltaLengths,
            9 => Encoding::ByteStreamSplit,
            _ => return None,
        };

        let start = stored.len().checked_sub(stored_size)?;
        let body = if is_compressed {
            decompress(&stored[start..], size)?
        } else {
            stored.slice(start..)
        };

        (body.len() == size).then_some(Self {
            encoding,
            slots,
            body,
        })
    }
}

fn read_integer(header: &mut ByteReader<'_>) -> Option<usize> {
    (header.read_byte().ok()? == NEXT_INTEGER).then_some(())?;
    usize::try_from(header.read_zigzag().ok()?).ok()
}

fn decompress(stored: &[u8], size: usize) -> Option<Bytes> {
    if size > MIN_DECOMPRESSED_LIMIT.max(stored.len().saturating_mul(MAX_RATIO)) {
        return None;
    }

    let mut body = Vec::with_capacity(size);
    if size > 0 {
        with_decompressor(|zstd| zstd.decompress_to_buffer(stored, &mut body)).ok()?;
    }
    Some(body.into())
}
