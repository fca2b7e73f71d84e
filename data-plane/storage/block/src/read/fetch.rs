//! The byte ranges of an object that the caller has fetched.

use std::ops::Range;

use bytes::Bytes;

use crate::Error;

/// The bytes fetched from `data.parquet` or `index`. They must cover the ranges that a read needs.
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
