//! A common interface for reading native and vParquet blocks.

use std::ops::Range;

use takt_model::TraceId;
use takt_trace::{Projection, SpanColumns};

use crate::{BlockMeta, Error, FetchedRanges, NativeBlock, TraceFilter, TraceLocation, vparquet};

/// An open block of any format, read in *groups* of whole traces: native row groups, or equal slices of a vParquet block's traces.
#[derive(Debug)]
pub enum BlockReader {
    Native(Box<NativeBlock>),
    Vparquet(Box<vparquet::VparquetBlock>),
}

/// Selects the rows to read from a row group.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum RowSelector {
    All,
    /// Ascending row ranges that cover whole traces. For vParquet blocks, the traces between the ranges are read too.
    Ranges(Vec<Range<u32>>),
}

/// Evaluates the same expression for either variant of `BlockReader`.
macro_rules! either {
    ($reader:expr, $opened:ident => $call:expr) => {
        match $reader {
            BlockReader::Native($opened) => $call,
            BlockReader::Vparquet($opened) => $call,
        }
    };
}

impl BlockReader {
    /// Returns the reader of a native block, which has an index of keys, values and traces. Returns `None` for a vParquet block.
    #[must_use]
    pub fn as_native(&self) -> Option<&NativeBlock> {
        match self {
            Self::Native(opened) => Some(opened),
            Self::Vparquet(_) => None,
        }
    }

    #[must_use]
    pub fn meta(&self) -> &BlockMeta {
        either!(self, opened => opened.meta())
    }

    /// Estimates the memory in bytes that the open block uses, for the cache's size limit.
    #[must_use]
    pub fn memory(&self) -> usize {
        either!(self, opened => opened.memory())
    }

    /// Returns the path and the compressed size in bytes of each column of `data.parquet`.
    #[must_use]
    pub fn column_bytes(&self) -> Vec<(String, u64)> {
        let parquet = either!(self, opened => opened.parquet());
        let columns = parquet.file_metadata().schema_descr().columns().iter();
        let bytes = |at| {
            parquet
                .row_groups()
                .iter()
                .map(move |group| group.column(at).compressed_size().unsigned_abs())
        };
        columns
            .enumerate()
            .map(|(at, column)| (column.path().string(), bytes(at).sum()))
            .collect()
    }

    /// Returns the number of row groups, which is at most [`BlockMeta::max_row_group_count`].
    #[must_use]
    pub fn group_count(&self) -> usize {
        either!(self, opened => opened.group_count())
    }

    #[must_use]
    pub fn group_span_count(&self, group: usize) -> u32 {
        either!(self, opened => opened.group_span_count(group))
    }

    /// The number of spans.
    #[must_use]
    pub fn span_count(&self) -> u64 {
        (0..self.group_count())
            .map(|group| u64::from(self.group_span_count(group)))
            .sum()
    }

    /// Returns the range of trace numbers that a row group contains.
    #[must_use]
    pub fn row_group_trace_range(&self, group: usize) -> Range<u32> {
        either!(self, opened => opened.row_group_trace_range(group))
    }

    /// Returns the IDs of all traces, indexed by trace number.
    #[must_use]
    pub fn trace_ids(&self) -> &[TraceId] {
        either!(self, opened => opened.trace_ids())
    }

    /// Returns the start time of each trace in Unix nanoseconds, indexed by trace number.
    #[must_use]
    pub fn trace_starts(&self) -> &[u64] {
        either!(self, opened => opened.trace_starts())
    }

    #[must_use]
    pub fn find(&self, id: TraceId) -> Option<TraceLocation> {
        either!(self, opened => opened.find(id))
    }

    /// Returns the ID and location of each trace whose [fingerprint](TraceFilter::fingerprint) is in the sorted slice `numbers`.
    #[must_use]
    pub fn find_by_fingerprints(&self, numbers: &[u64]) -> Vec<(TraceId, TraceLocation)> {
        let ids = (0..).zip(self.trace_ids());
        let found = ids.filter(|(_, id)| {
            numbers
                .binary_search(&TraceFilter::fingerprint(**id))
                .is_ok()
        });
        found
            .map(|(trace, id)| (*id, either!(self, opened => opened.locate(trace))))
            .collect()
    }

    /// Returns the byte ranges of `data.parquet` that [`BlockReader::decode`] needs, sorted and with adjacent ranges merged.
    ///
    /// # Errors
    /// When there is no such group.
    pub fn byte_ranges(
        &self,
        group: usize,
        projection: &Projection,
        rows: &RowSelector,
    ) -> Result<Vec<Range<u64>>, Error> {
        either!(self, opened => opened.byte_ranges(group, projection, rows))
    }

    /// Decodes the selected rows of a row group. In the result, only the columns in `projection` and the traces' IDs and times are valid.
    ///
    /// # Errors
    /// When the group does not exist, `rows` does not cover whole [traces](Self::find), or bytes are missing or damaged.
    pub fn decode(
        &self,
        group: usize,
        projection: &Projection,
        rows: &RowSelector,
        bytes: &FetchedRanges,
    ) -> Result<SpanColumns, Error> {
        either!(self, opened => opened.decode(group, projection, rows, bytes))
    }
}
