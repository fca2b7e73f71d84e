//! Containers for the byte ranges that the caller fetched from `data.parquet`, and for the pages verified from them.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::ops::Range;

use bytes::Bytes;
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::reader::{ChunkReader, Length};

use crate::Error;

/// The bytes fetched from `data.parquet`. They must cover the ranges that [`crate::NativeBlock::byte_ranges`] returned.
#[derive(Debug, Clone, Default)]
pub struct FetchedRanges {
    /// The file offset and bytes of each fetched range, sorted by offset.
    parts: Vec<(u64, Bytes)>,
}

impl FetchedRanges {
    /// Pairs ranges with their bytes.
    #[must_use]
    pub fn new(ranges: &[Range<u64>], bytes: impl IntoIterator<Item = Bytes>) -> Self {
        let mut parts: Vec<(u64, Bytes)> =
            ranges.iter().map(|range| range.start).zip(bytes).collect();
        parts.sort_unstable_by_key(|part| part.0);
        Self { parts }
    }

    /// Wraps the complete contents of `data.parquet`.
    #[must_use]
    pub fn from_whole_file(data: Bytes) -> Self {
        Self {
            parts: vec![(0, data)],
        }
    }

    pub(crate) fn get(&self, range: &Range<u64>) -> Result<Bytes, Error> {
        let missing = || Error::NotFetched {
            start: range.start,
            end: range.end,
        };
        let before = self.parts.partition_point(|part| part.0 <= range.start);
        let (offset, bytes) = &self.parts[before.checked_sub(1).ok_or_else(missing)?];
        let inside = |at: u64| usize::try_from(at - offset).unwrap_or(usize::MAX);
        let (start, end) = (inside(range.start), inside(range.end));
        match start <= end && end <= bytes.len() {
            true => Ok(bytes.slice(start..end)),
            false => Err(missing()),
        }
    }
}

/// Decompressed pages with verified checksums. They are the only input that the Parquet decoder gets.
#[derive(Debug)]
pub(super) struct VerifiedPages {
    pub(super) file_size: u64,
    /// The bytes of each page, by file offset.
    pub(super) pages: BTreeMap<u64, Bytes>,
}

impl Length for VerifiedPages {
    fn len(&self) -> u64 {
        self.file_size
    }
}

impl ChunkReader for VerifiedPages {
    type T = Cursor<Bytes>;

    fn get_read(&self, start: u64) -> ParquetResult<Self::T> {
        self.get_bytes(start, 0).map(Cursor::new)
    }

    /// Returns the whole decompressed page at `start`. Ignores the requested length, which is the page's compressed size.
    fn get_bytes(&self, start: u64, _length: usize) -> ParquetResult<Bytes> {
        self.pages.get(&start).cloned().ok_or_else(|| {
            ParquetError::EOF(format!("no Parquet page at offset {start} was fetched"))
        })
    }
}
