//! Opens a native block from its metadata, index and Parquet footer, and reads selected columns of its row groups.

mod check;
mod column_scan;
mod encodings;
mod fetch;
mod fill;
mod leaf;
mod lookups;
mod opened;
mod page;
mod passing_codes;
pub(crate) mod plan;
mod request;
mod rle;
pub(crate) mod rows;
mod tables;
mod values;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parquet::file::metadata::ParquetMetaData;
use takt_model::{TimeRange, TraceId};
use takt_trace::{ResourceTable, ScopeTable, SparseColumn};

use self::plan::BlockTables;
use crate::index::column_directory::ColumnDirectory;
use crate::index::extra_fields::ExtraFields;
use crate::index::groups::{self, RowGroupMeta};
use crate::index::tables::{decode_end_time_corrections, decode_resources, decode_scopes};
use crate::index::traces::BlockTraceTable;
use crate::index::values::DistinctValues;
use crate::index::{IndexFile, IndexSection};
use crate::layout::ColumnLayout;
use crate::meta::BlockMeta;
use crate::{Error, pages};
pub use column_scan::{ColumnScan, ScannedSpans};
pub use fetch::FetchedRanges;
pub use plan::ScanRead;
pub use request::{ScanRequest, ScanRows, TraceDetail};
pub use rows::TraceBounds;

/// An open native block: the parsed index and Parquet footer. The caller fetches the data pages.
#[derive(Debug)]
pub struct NativeBlock {
    meta: BlockMeta,
    index: IndexFile,
    groups: Vec<RowGroupMeta>,
    /// The first trace number and first row of each row group, followed by the total numbers of traces and rows.
    group_starts: Vec<(u32, u32)>,
    bounds: Vec<Arc<TraceBounds>>,
    tables: Arc<BlockTables>,
    catalogue: ColumnDirectory,
    layout: ColumnLayout,
    parquet: ParquetMetaData,
    values: OnceLock<DistinctValues>,
}

/// The position of a trace within a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceLocation {
    /// The trace's number, which is its zero-based position among the block's traces.
    pub trace: u32,
    pub group: usize,
    /// The trace's rows, relative to the start of the row group.
    pub rows: Range<u32>,
}

impl NativeBlock {
    /// Opens a block from its metadata, its `index` object and the bytes of [`BlockMeta::parquet_metadata_range`].
    ///
    /// # Errors
    /// When the three inputs do not match each other, are damaged, or have an unsupported version.
    pub fn parse(meta: BlockMeta, index: &Bytes, footer: &Bytes) -> Result<Self, Error> {
        let index_file = IndexFile::parse(index)?;
        check::check_index_and_footer(&meta, &index_file, footer)?;
        let unpack = |section| index_file.decompress_section(section);
        let groups = groups::decode(&unpack(IndexSection::Groups)?)?;
        let traces = BlockTraceTable::decode(&unpack(IndexSection::Traces)?)?;
        let resources = decode_resources(&unpack(IndexSection::Resources)?)?;
        let scopes = decode_scopes(&unpack(IndexSection::Scopes)?)?;
        let ends_before = if index_file.has_section(IndexSection::Ends) {
            decode_end_time_corrections(&unpack(IndexSection::Ends)?, traces.row_count())?
        } else {
            SparseColumn::default()
        };
        let extra_fields = if index_file.has_section(IndexSection::ExtraFields) {
            let bytes = unpack(IndexSection::ExtraFields)?;
            ExtraFields::decode(&bytes, traces.row_count(), resources.service.len())?
        } else {
            ExtraFields::default()
        };

        let catalogue = ColumnDirectory::decode(&unpack(IndexSection::Catalogue)?)?;
        let layout = ColumnLayout::new(&catalogue, index_file.header.version);
        let parquet = pages::parse_footer(footer, meta.size)?;
        check::check_row_groups(&groups, &traces, &parquet, &layout, &meta)?;
        check::check_footer(&parquet, &layout, &meta)?;

        let group_starts = row_group_start_positions(&groups);
        let bounds = group_starts.windows(2).map(|ends| {
            let (first_trace, first_row) = ends[0];
            let rows = traces.first[first_trace as usize..=ends[1].0 as usize].iter();
            let rows = rows.map(|row| row - first_row).collect();
            Arc::new(TraceBounds::new(first_trace, rows))
        });

        Ok(Self {
            bounds: bounds.collect(),
            group_starts,
            meta,
            index: index_file,
            groups,
            tables: Arc::new(BlockTables {
                traces: Arc::new(traces),
                resources,
                scopes,
                ends_before,
                extra_fields,
            }),
            catalogue,
            layout,
            parquet,
            values: OnceLock::new(),
        })
    }

    #[must_use]
    pub fn meta(&self) -> &BlockMeta {
        &self.meta
    }

    pub(crate) fn parquet(&self) -> &ParquetMetaData {
        &self.parquet
    }

    /// Estimates the memory in bytes that the open block uses, for the cache's size limit.
    #[must_use]
    pub fn memory(&self) -> usize {
        let pages: usize = self.groups.iter().flat_map(|group| &group.pages).count();
        let schema = self.layout.leaves.len();
        let bounds: usize = self.bounds.iter().map(|it| it.memory()).sum();
        self.tables.traces.memory()
            + self.tables.resources.attrs.memory()
            + self.tables.scopes.attrs.memory()
            + self.tables.ends_before.memory()
            + self.tables.extra_fields.memory()
            + bounds
            + usize::try_from(self.meta.takt.index_size).unwrap_or(usize::MAX)
            + self.parquet.memory_size()
            + self.index.decompressed_size(IndexSection::Values)
            + 64 * pages
            + 400 * schema
    }

    /// The number of row groups.
    #[must_use]
    pub fn group_count(&self) -> usize {
        self.groups.len()
    }

    /// The number of spans in a row group.
    #[must_use]
    pub fn group_span_count(&self, group: usize) -> u32 {
        self.groups.get(group).map_or(0, |group| group.rows)
    }

    /// Returns the time range that covers the spans and traces of a row group.
    #[must_use]
    pub fn group_time_range(&self, group: usize) -> TimeRange {
        self.groups
            .get(group)
            .map_or(TimeRange::ALL, RowGroupMeta::time_range)
    }

    /// Returns the rows of each trace of a row group.
    ///
    /// # Panics
    /// When the block has no such row group.
    #[must_use]
    pub fn trace_bounds(&self, group: usize) -> &Arc<TraceBounds> {
        &self.bounds[group]
    }

    #[must_use]
    pub fn trace_table(&self) -> &Arc<BlockTraceTable> {
        &self.tables.traces
    }

    /// Returns the IDs of all traces, indexed by trace number.
    #[must_use]
    pub fn trace_ids(&self) -> &[TraceId] {
        self.tables.traces.ids()
    }

    /// Returns the start time of each trace in Unix nanoseconds, indexed by trace number.
    #[must_use]
    pub fn trace_starts(&self) -> &[u64] {
        &self.tables.traces.start
    }

    #[must_use]
    pub fn find(&self, id: TraceId) -> Option<TraceLocation> {
        self.tables.traces.find(id).map(|trace| self.locate(trace))
    }

    /// Returns the row group and the rows of the trace with this number.
    ///
    /// # Panics
    /// When the block has no such trace.
    #[must_use]
    pub fn locate(&self, trace: u32) -> TraceLocation {
        let group = self.group_starts.partition_point(|first| first.0 <= trace) - 1;
        TraceLocation {
            trace,
            group,
            rows: self.bounds[group].rows(trace),
        }
    }

    /// Returns the range of trace numbers that a row group contains.
    #[must_use]
    pub fn row_group_trace_range(&self, group: usize) -> Range<u32> {
        let ends = self.group_starts.get(group..group + 2);
        ends.map_or(0..0, |ends| ends[0].0..ends[1].0)
    }

    #[must_use]
    pub fn resources(&self) -> &ResourceTable {
        &self.tables.resources
    }

    #[must_use]
    pub fn scopes(&self) -> &ScopeTable {
        &self.tables.scopes
    }
}

fn row_group_start_positions(groups: &[RowGroupMeta]) -> Vec<(u32, u32)> {
    let mut firsts = vec![(0, 0)];
    for group in groups {
        let (trace, row) = firsts[firsts.len() - 1];
        firsts.push((trace + group.traces, row + group.rows));
    }
    firsts
}
