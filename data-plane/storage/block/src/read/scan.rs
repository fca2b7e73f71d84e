//! Reads span columns through a stripe's [scan index](ScanIndex).

use std::ops::Range;
use std::sync::Arc;

use takt_model::{SpanId, TraceId};
use takt_trace::{Column, NO_ROW, Projection, SpanColumns};

use super::columns::SpanColumnFiller;
use super::decompress::{decompress_page, page_body};
use super::dictionary::{DictionaryDecoder, ranges_in_page};
use super::projection::is_leaf_projected;
use super::values::ColumnValues;
use super::{FetchedRanges, times};
use crate::extent::decompress;
use crate::index::column_directory::AttributeScope;
use crate::index::tables;
use crate::layout::{ColumnSource, LeafColumn, LeafContent};
use crate::scan::{IDS_PER_CHUNK, StoredColumn, coarse};
use crate::{Error, Extent, ScanIndex};

/// The data that a scan needs from a stripe.
#[derive(Debug, Clone)]
pub struct ScanRequest {
    /// The columns to read. [`Column::Rest`] selects only the trace state.
    pub projection: Projection,
    /// Whether start times are compared only with whole seconds.
    pub is_start_coarse: bool,
    /// Whether only the power of two of each duration matters.
    pub is_duration_coarse: bool,
    /// Whether to read the trace IDs. Otherwise they are all zero.
    pub has_trace_ids: bool,
}

/// A planned read of a stripe. The caller fetches its extents and verifies their checksums, then [decodes](Self::decode) them.
#[derive(Debug)]
pub struct ScanRead {
    index: Arc<ScanIndex>,
    request: ScanRequest,
    rows: Vec<Range<u32>>,
    /// The number of each trace that has selected rows, and how many it has.
    traces: Vec<(u32, u32)>,
    /// The leaves to decode, with only the chunks that have selected rows.
    columns: Vec<(usize, StoredColumn)>,
}

impl ScanIndex {
    /// Number of rows in a page. Selecting fewer consecutive rows saves nothing.
    pub const PAGE_ROWS: usize = crate::write::PAGE_ROWS;

    /// The number of spans in the stripe.
    #[must_use]
    pub fn span_count(&self) -> u32 {
        self.rows
    }

    /// Plans a read of the ascending ranges `rows`, which may cut traces. Returns `None` if a scan cannot read one of the columns.
    ///
    /// # Errors
    /// When the scan index is damaged.
    pub fn plan(
        self: &Arc<Self>,
        request: &ScanRequest,
        rows: Vec<Range<u32>>,
    ) -> Result<Option<ScanRead>, Error> {
        let Projection::Only(requested) = &request.projection else {
            return Ok(None);
        };
        if !requested.iter().all(is_span_column) {
            return Ok(None);
        }
        // The coarse columns can only be read as a whole.
        let is_all = rows.iter().map(Range::len).sum::<usize>() == self.rows as usize;
        let request = ScanRequest {
            is_start_coarse: request.is_start_coarse
                && is_all
                && requested.contains(&Column::Start),
            is_duration_coarse: request.is_duration_coarse
                && is_all
                && requested.contains(&Column::Duration),
            ..request.clone()
        };
        let mut columns = Vec::new();
        for (at, _) in (0..)
            .zip(&self.layout.leaves)
            .filter(|(_, leaf)| self.is_needed(leaf, &request))
        {
            let Some(mut column) = self.column(at)? else {
                return Ok(None);
            };
            column.chunks.retain(|chunk| {
                chunk
                    .pages
                    .iter()
                    .any(|(_, page)| ranges_in_page(page, &rows).next().is_some())
            });
            columns.push((at, column));
        }
        let (index, traces) = (Arc::clone(self), self.traces_in(&rows));
        Ok(Some(ScanRead {
            index,
            request,
            rows,
            traces,
            columns,
        }))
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
            LeafContent::Attr(scope, key, kind) => {
                let mut types = self.catalogue.scope_keys(scope)[key].types.iter();
                scope == AttributeScope::Span && types.any(|it| it.kind == kind && it.count > 0)
            }
            LeafContent::Overflow(scope) => scope == AttributeScope::Span,
        };
        has_wanted_values && is_leaf_projected(leaf.content, &request.projection, &self.catalogue)
    }

    fn traces_in(&self, rows: &[Range<u32>]) -> Vec<(u32, u32)> {
        let sizes = self
            .trace_sizes
            .iter()
            .flat_map(|(spans, traces)| std::iter::repeat_n(*spans, *traces as usize));
        let (mut traces, mut end) = (Vec::new(), 0);
        for (trace, spans) in (0..).zip(sizes) {
            end += spans;
            let selected: u32 = ranges_in_page(&(end - spans..end), rows)
                .map(|it| it.end - it.start)
                .sum();
            traces.extend((selected > 0).then_some((trace, selected)));
        }
        traces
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
    /// The number of selected spans.
    #[must_use]
    pub fn span_count(&self) -> usize {
        self.rows.iter().map(Range::len).sum()
    }

    /// Returns the parts to fetch from the block's `index` object.
    #[must_use]
    pub fn index_extents(&self) -> Vec<Extent> {
        let (parts, request) = (&self.index.parts, &self.request);
        let fixed = [
            (request.projection.has(&Column::Resource), parts.resources),
            (request.projection.has(&Column::Scope), parts.scopes),
            (request.is_duration_coarse, parts.coarse_durations),
            (request.is_start_coarse, parts.coarse_starts),
        ];
        let fixed = fixed
            .into_iter()
            .filter_map(|(is_needed, extent)| is_needed.then_some(extent));
        self.id_chunks()
            .map(|(extent, _)| extent)
            .chain(fixed)
            .collect()
    }

    /// Returns the parts to fetch from `data.parquet`. Their offsets are relative to the stripe.
    #[must_use]
    pub fn data_extents(&self) -> Vec<Extent> {
        let chunks = self.columns.iter().flat_map(|(_, column)| &column.chunks);
        chunks.map(|chunk| chunk.extent).collect()
    }

    /// Returns each chunk of trace IDs that the read needs, with its selected traces.
    fn id_chunks(&self) -> impl Iterator<Item = (Extent, &[(u32, u32)])> {
        let chunk = |trace: &(u32, u32)| trace.0 as usize / IDS_PER_CHUNK;
        let traces = if self.request.has_trace_ids {
            &self.traces[..]
        } else {
            &[]
        };
        let chunks = traces.chunk_by(move |one, next| chunk(one) == chunk(next));
        chunks.map(move |traces| (self.index.parts.trace_ids[chunk(&traces[0])], traces))
    }

    /// Decodes the selected rows. The result's trace table has only IDs and rows: no times, sizes or roots.
    ///
    /// # Errors
    /// When bytes are missing or damaged.
    pub fn decode(
        &self,
        index: &FetchedRanges,
        data: &FetchedRanges,
    ) -> Result<SpanColumns, Error> {
        let (parts, request) = (&self.index.parts, &self.request);
        let part = |name, extent: Extent| decompress(name, &index.get(&extent.range())?);
        let mut out = self.columns_with_trace_rows();
        for (extent, traces) in self.id_chunks() {
            let ids = part("traces", extent)?;
            for (trace, _) in traces {
                let id = ids.as_chunks().0.get(*trace as usize % IDS_PER_CHUNK);
                out.traces.id.push(TraceId(
                    *id.ok_or_else(|| Error::corrupt_index("traces", "an ID is missing"))?,
                ));
            }
        }
        out.traces.id.resize(self.traces.len(), TraceId::default());
        if request.projection.has(&Column::Resource) {
            out.resources = tables::decode_resources(&part("resources", parts.resources)?)?;
        }
        if request.projection.has(&Column::Scope) {
            out.scopes = tables::decode_scopes(&part("scopes", parts.scopes)?)?;
        }
        if request.is_start_coarse {
            out.start =
                coarse::decode_starts(&part("coarse starts", parts.coarse_starts)?, out.len())?;
        }
        if request.is_duration_coarse {
            let powers = part("coarse durations", parts.coarse_durations)?;
            out.duration = coarse::decode_durations(&powers, out.len())?;
        }
        for (at, column) in &self.columns {
            let leaf = &self.index.layout.leaves[*at];
            self.decode_column(leaf, column, data, &mut out)
                .ok_or_else(|| Error::Data {
                    column: leaf.name.clone(),
                    group: 0,
                    why: "a page cannot be decoded",
                })?;
        }
        Ok(out)
    }

    fn columns_with_trace_rows(&self) -> SpanColumns {
        let mut out = SpanColumns {
            clustered: true,
            ..SpanColumns::default()
        };
        out.trace.reserve_exact(self.span_count());
        let mut end = 0;
        for (ordinal, (_, spans)) in (0..).zip(&self.traces) {
            end += spans;
            out.trace.resize(end as usize, ordinal);
            out.traces.last_row.push(end - 1);
        }
        out.traces.spans = self.traces.iter().map(|(_, spans)| *spans).collect();
        out.traces.root = vec![NO_ROW; self.traces.len()];
        out
    }

    fn decode_column(
        &self,
        leaf: &LeafColumn,
        column: &StoredColumn,
        data: &FetchedRanges,
        out: &mut SpanColumns,
    ) -> Option<()> {
        let source = match leaf.content {
            LeafContent::Fixed(_, fixed) => Some(&fixed.source),
            LeafContent::Attr(..) | LeafContent::Overflow(_) => None,
        };
        let count = out.len();
        match source {
            Some(ColumnSource::U64(field)) => {
                let values = (field.of_mut)(out);
                values.reserve_exact(count);
                self.for_each_page(column, data, |rows, page| {
                    times::decode_page(&page, rows, &self.rows, values)
                })
            }
            Some(ColumnSource::SpanIds(field)) => self.for_each_page(column, data, |rows, page| {
                for some in ranges_in_page(rows, &self.rows) {
                    let ids = page
                        .as_chunks()
                        .0
                        .get(some.start as usize..some.end as usize)?;
                    (field.of_mut)(out).extend(ids.iter().copied().map(SpanId));
                }
                Some(())
            }),
            _ => {
                let mut coded = DictionaryDecoder::new(leaf.nullable, count);
                self.for_each_page(column, data, |rows, page| match rows.is_empty() {
                    true => coded.set_dictionary(page),
                    false => coded.decode_page(&page, rows, &self.rows),
                })?;
                let mut filler = SpanColumnFiller {
                    out,
                    catalogue: &self.index.catalogue,
                    projection: &self.request.projection,
                    stored_parents: &mut Vec::new(),
                };
                filler.fill_leaf(leaf, ColumnValues::Dictionary(coded)).ok()
            }
        }
    }

    /// Calls `visit` with the rows and the decompressed body of the dictionary page, and of each page with selected rows.
    fn for_each_page(
        &self,
        column: &StoredColumn,
        data: &FetchedRanges,
        mut visit: impl FnMut(&Range<u32>, bytes::Bytes) -> Option<()>,
    ) -> Option<()> {
        for chunk in &column.chunks {
            let mut rest = data.get(&chunk.extent.range()).ok()?;
            for (bytes, rows) in &chunk.pages {
                let page = rest.split_to((*bytes as usize).min(rest.len()));
                if rows.is_empty() || ranges_in_page(rows, &self.rows).next().is_some() {
                    visit(
                        rows,
                        page_body(&decompress_page(page, column.is_compressed)?)?,
                    )?;
                }
            }
        }
        Some(())
    }
}
