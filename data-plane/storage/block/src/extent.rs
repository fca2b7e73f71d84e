//! Extents: byte ranges of a stored object that are read separately, each with its own checksum.

use std::ops::Range;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::zstd_pool::with_decompressor;

/// Maximum decompressed size of an extent. Limits the memory that corrupt data can make a reader allocate.
const MAX_DECOMPRESSED: usize = 1 << 30;
const ZSTD_LEVEL: i32 = 3;

/// The byte range and CRC-32 of one part of a stored object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    pub offset: u64,
    pub length: u64,
    pub crc: u32,
}

impl Extent {
    /// Describes `bytes` that are stored at `offset`.
    #[must_use]
    pub fn from_bytes(offset: u64, bytes: &[u8]) -> Self {
        Self {
            offset,
            length: bytes.len() as u64,
            crc: crc32fast::hash(bytes),
        }
    }

    #[must_use]
    pub fn range(&self) -> Range<u64> {
        self.offset..self.offset.saturating_add(self.length)
    }

    /// Checks that `bytes` are the bytes that this extent describes.
    ///
    /// # Errors
    /// When their length or checksum does not match.
    pub fn verify_checksum(&self, bytes: &[u8]) -> Result<(), Error> {
        match Self::from_bytes(self.offset, bytes) == *self {
            true => Ok(()),
            false => Err(Error::Extent(self.offset)),
        }
    }
}

pub(crate) fn compress(raw: &[u8]) -> Vec<u8> {
    let compressed = zstd::bulk::Compressor::new(ZSTD_LEVEL).and_then(|mut zstd| {
        // A striped block's list of stripes has no `Extent`, so only zstd's checksum protects it.
        zstd.include_checksum(true)?;
        zstd.compress(raw)
    });
    compressed.expect("compressing into memory does not fail")
}

/// Compresses bytes that have few distinct values but no long repetitions. Decoding Huffman codes is much faster than short matches.
pub(crate) fn compress_symbols(raw: &[u8]) -> Vec<u8> {
    use zstd::zstd_safe::CParameter::{HashLog, MinMatch};
    let compressed = zstd::bulk::Compressor::new(1).and_then(|mut zstd| {
        zstd.set_parameter(MinMatch(7))?;
        zstd.set_parameter(HashLog(6))?;
        zstd.compress(raw)
    });
    compressed.expect("compressing into memory does not fail")
}

/// Decompresses consecutive zstd frames.
pub(crate) fn decompress(part: &'static str, stored: &[u8]) -> Result<Vec<u8>, Error> {
    let total_size = || {
        let mut rest = stored;
        let mut size = 0_usize;
        while !rest.is_empty() {
            let content = zstd::zstd_safe::get_frame_content_size(rest).ok()??;
            size = size.checked_add(usize::try_from(content).ok()?)?;
            rest = rest.get(zstd::zstd_safe::find_frame_compressed_size(rest).ok()?..)?;
        }
        Some(size).filter(|size| *size <= MAX_DECOMPRESSED)
    };

    total_size()
        .and_then(|size| with_decompressor(|zstd| zstd.decompress(stored, size)).ok())
        .ok_or_else(|| Error::corrupt_index(part, "it cannot be decompressed"))
}

/// Serialises a value as JSON in a zstd frame with a checksum.
pub fn to_compressed_json(value: &impl Serialize) -> Vec<u8> {
    compress(&serde_json::to_vec(value).expect("text and numbers serialise"))
}

pub(crate) fn from_compressed_json<T: DeserializeOwned>(
    part: &'static str,
    stored: &[u8],
) -> Result<T, Error> {
    serde_json::from_slice(&decompress(part, stored)?)
        .map_err(|_| Error::corrupt_index(part, "it is not the expected JSON"))
}
