//! Plans which bytes a scan reads through a stripe's [scan index](ScanIndex).

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use takt_trace::{Column, Projection};

use super::projection::is_leaf_projected;
use crate::index::column_directory::AttributeScope;
use crate::layout::{ColumnSource, LeafColumn, LeafContent};
use crate::scan::{IDS_PER_CHUNK, StoredColumn};
use crate::write::PAGE_ROWS;
use crate::{Error, Extent, ScanIndex};

/// The data that a scan needs from a stripe.
#[derive(Debug, Clone)]
pub struct ScanRequest {
    /// The columns to read. [`Column::Rest`] selects only the trace state.
    pub projection: Projection,
    /// The resource attributes to read, if `projection` has [`Column::Resource`].
    pub resource_keys: BTreeSet<String>,
    /// Whether start times are compared only with whole seconds.
    pub is_start_coarse: bool,
    /// Whether only the power of two of each duration matters.
    pub is_duration_coarse: bool,
    pub traces: TraceDetail,
}

/// How much a scan must know about the traces of its spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TraceDetail {
    /// Nothing: all spans may seem to be in one trace.
    None,
    /// Which trace each span is in. The traces' IDs are all zero.
    Numbers,
    Ids,
}

/// A planned read of a stripe. The caller fetches its extents and verifies their checksums, then [scans](crate::ColumnScan) them.
#[derive(Debug)]
pub struct ScanRead {
    pub(super) index: Arc<ScanIndex>,
    pub(super) request: ScanRequest,
    /// The ascending rows to read, or `None` for all.
    pub(super) rows: Option<Vec<u32>>,
    pub(super) columns: Vec<PlannedColumn>,
}

/// The pages of one leaf column, as byte ranges of the stripe.
#[derive(Debug)]
pub(super) struct PlannedColumn {
    pub(super) leaf: usize,
    pub(super) is_compressed: bool,
    pub(super) dictionary: Option<Range<u64>>,
    /// All data pages. Each but the last has [`PAGE_ROWS`] rows.
    pub(super) pages: Vec<Range<u64>>,
    /// The chunks that have rows to read.
    extents: Vec<Extent>,
}

impl PlannedColumn {
    /// Returns `None` if the column's pages have other sizes than those of [`Self::pages`].
    fn new(leaf: usize, stored: &StoredColumn, rows: Option<&[u32]>) -> Option<Self> {
        let (mut dictionary, mut pages, mut extents) = (None, Vec::new(), Vec::new());
        let has_rows = |page: &Range<u32>| {
            rows.is_none_or(|rows| {
                rows.get(rows.partition_point(|row| *row < page.start))
                    .is_some_and(|row| page.contains(row))
            })
        };
        for chunk in &stored.chunks {
            let mut end = chunk.extent.offset;
            for (size, page) in &chunk.pages {
                let bytes = end..end.saturating_add((*size).into());
                end = bytes.end;
                if page.is_empty() {
                    dictionary = Some(bytes);
                } else if page.start as usize == pages.len() * PAGE_ROWS && page.len() <= PAGE_ROWS
                {
                    pages.push(bytes);
                } else {
                    return None;
                }
            }
            extents.extend(
                chunk
                    .pages
                    .iter()
                    .any(|(_, page)| has_rows(page))
                    .then_some(chunk.extent),
            );
        }
        Some(Self {
            leaf,
            is_compressed: stored.is_compressed,
            dictionary,
            pages,
            extents,
        })
    }
}

impl ScanIndex {
    /// Number of rows in a page. Selecting fewer consecutive rows saves no bytes.
    pub const PAGE_ROWS: usize = PAGE_ROWS;

    /// Whether all columns describe the spans themselves. Otherwise no stripe can be scanned.
    #[must_use]
    pub fn supports(projection: &Projection) -> bool {
        matches!(projection, Projection::Only(columns) if columns.iter().all(is_span_column))
    }

    /// Plans a read of all rows, or of the ascending `rows`. Returns `None` if a scan cannot read one of the columns.
    ///
    /// # Errors
    /// When the scan index is damaged.
    pub fn plan(
        self: &Arc<Self>,
        request: &ScanRequest,
        rows: Option<Vec<u32>>,
    ) -> Result<Option<ScanRead>, Error> {
        if !Self::supports(&request.projection) {
            return Ok(None);
        }
        let request = ScanRequest {
            is_start_coarse: request.is_start_coarse && request.projection.has(&Column::Start),
            is_duration_coarse: request.is_duration_coarse
                && request.projection.has(&Column::Duration),
            ..request.clone()
        };
        let mut columns = Vec::new();
        for (at, _) in (0..)
            .zip(&self.layout.leaves)
            .filter(|(_, leaf)| self.is_needed(leaf, &request))
        {
            let stored = self.column(at)?;
            match stored.and_then(|it| PlannedColumn::new(at, &it, rows.as_deref())) {
                Some(column) => columns.push(column),
                None => return Ok(None),
            }
        }
        Ok(Some(ScanRead {
            index: Arc::clone(self),
            request,
            rows,
            columns,
        }))
    }

    /// Returns the number of rows in which an attribute's leaf has a value, or the number of all rows for another leaf.
    pub(super) fn value_count(&self, leaf: &LeafColumn) -> u64 {
        let LeafContent::Attr(scope, key, kind) = leaf.content else {
            return self.rows.into();
        };
        let mut types = self.catalogue.scope_keys(scope)[key].types.iter();
        types.find(|it| it.kind == kind).map_or(0, |it| it.count)
    }

    fn is_needed(&self, leaf: &LeafColumn, request: &ScanRequest) -> bool {
        let has_wanted_values = match leaf.content {
            LeafContent::Fixed(scope, fixed) => match fixed.part_of {
                [Column::Start] => !request.is_start_coarse,
                [Column::Duration] => !request.is_duration_coarse,
                [Column::Rest] => {
                    scope == AttributeScope::Span && matches!(fixed.source, ColumnSource::Texts(..))
                }
                _ => true,
            },
            LeafContent::Attr(scope, ..) => {
                scope == AttributeScope::Span && self.value_count(leaf) > 0
            }
            LeafContent::Overflow(scope) => scope == AttributeScope::Span,
        };
        has_wanted_values && is_leaf_projected(leaf.content, &request.projection, &self.catalogue)
    }
}

/// Whether a column describes the span itself, and not its parent, events or links.
fn is_span_column(column: &Column) -> bool {
    match column {
        Column::SpanId
        | Column::Start
        | Column::Duration
        | Column::Name
        | Column::Kind
        | Column::Status
        | Column::StatusMessage
        | Column::Resource
        | Column::Scope
        | Column::Attr(_)
        | Column::Attrs
        | Column::Rest => true,
        Column::ParentId
        | Column::IsRoot
        | Column::Parent
        | Column::Events
        | Column::EventAttr(_)
        | Column::EventAttrs
        | Column::Links
        | Column::LinkAttr(_)
        | Column::LinkAttrs => false,
    }
}

impl ScanRead {
    /// The number of spans to read.
    #[must_use]
    pub fn span_count(&self) -> usize {
        self.rows
            .as_ref()
            .map_or(self.index.rows as usize, Vec::len)
    }

    /// Returns the parts to fetch from the block's `index` object.
    #[must_use]
    pub fn index_extents(&self) -> Vec<Extent> {
        let (parts, request) = (&self.index.parts, &self.request);
        let mut extents = match (request.traces == TraceDetail::Ids, &self.rows) {
            (false, _) => Vec::new(),
            (true, None) => parts.trace_ids.clone(),
            (true, Some(rows)) => {
                let traces = self.index.traces_with(rows).into_iter();
                traces
                    .map(|(trace, _)| parts.trace_ids[trace as usize / IDS_PER_CHUNK])
                    .collect()
            }
        };
        extents.dedup();
        let fixed = [
            (request.projection.has(&Column::Resource), parts.resources),
            (request.projection.has(&Column::Scope), parts.scopes),
            (request.is_duration_coarse, parts.coarse_durations),
            (request.is_start_coarse, parts.coarse_starts),
        ];
        extents.extend(
            fixed
                .into_iter()
                .filter_map(|(is_needed, extent)| is_needed.then_some(extent)),
        );
        extents
    }

    /// Returns the parts to fetch from `data.parquet`. Their offsets are relative to the stripe.
    #[must_use]
    pub fn data_extents(&self) -> Vec<Extent> {
        self.columns
            .iter()
            .flat_map(|column| &column.extents)
            .copied()
            .collect()
    }
}
