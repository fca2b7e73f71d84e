//! Makes spans look as if those that a label policy hides had never been sent (ADR 45).
//!
//! A [scan](super::row_group) of a native block never decodes hidden rows for a query, and only
//! corrects what the block has precomputed. Other sources are masked after they are loaded.

use std::sync::Arc;

use takt_block::{ScanRequest, ScannedSpans};
use takt_trace::reorder::{self, ParentResolver};
use takt_trace::{Column, NO_ROW, Projection, Segment, SpanColumns};

use super::recent::SegmentLocation;
use super::sampling_decisions::{ReadPurpose, strip_sampling_decisions};
use crate::base::error::QueryError;
use crate::base::work::{MemoryLease, QueryHandle};
use crate::executor::context::RequestContext;
use crate::plan::access_filter::SpanMask;

/// Adds the columns that [`visible_spans`] needs to `projection`.
pub(crate) fn with_mask_columns(projection: Projection, mask: &SpanMask) -> Projection {
    projection
        .union(mask.columns.projection.clone())
        .union(reorder::trace_table_columns())
        .union(Projection::only([Column::ParentId]))
}

/// Copies the visible spans of a live segment, or of a block in Tempo's formats.
pub(crate) fn visible_spans(
    spans: &SpanColumns,
    mask: &SpanMask,
    handle: &QueryHandle,
) -> Result<SpanColumns, QueryError> {
    let rows = Vec::from_iter(mask.visible_rows(spans, handle)?.iter());
    let mut visible = reorder::select_rows(spans, &rows);
    recompute_traces(&mut visible);
    strip_sampling_decisions(&mut visible, ReadPurpose::Evaluation);
    Ok(visible)
}

/// Computes the trace table from the visible spans.
///
/// A trace that ends far in the future is stored under its arrival time, and keeps that position.
fn recompute_traces(visible: &mut SpanColumns) {
    let stored_starts = visible.traces.start.clone();
    let stored_ends = visible.traces.end.clone();
    reorder::recompute_traces(visible);

    let traces = &mut visible.traces;
    let times = traces.start.iter_mut().zip(&mut traces.end);
    let stored = stored_starts.into_iter().zip(stored_ends);
    for ((start, end), (stored_start, stored_end)) in times.zip(stored) {
        if stored_end == 0 || *end <= stored_end {
            continue;
        }

        let duration = *end - *start;
        if *start > stored_end {
            *start = stored_start;
        }
        *end = stored_end.min(*start + duration);
    }
}

/// Replaces each of `fragments` by its [visible spans](visible_spans).
pub(super) async fn mask_fragments(
    context: &RequestContext,
    fragments: Vec<SpanColumns>,
    mask: Option<&Arc<SpanMask>>,
    handle: &QueryHandle,
) -> Result<Vec<SpanColumns>, QueryError> {
    let Some(mask) = mask.cloned() else {
        return Ok(fragments);
    };
    let work = move |handle: &QueryHandle| {
        let each = fragments.iter().map(|it| visible_spans(it, &mask, handle));
        each.collect::<Result<Vec<SpanColumns>, QueryError>>()
    };
    context.workers().run(handle, work).await
}

/// Returns the visible spans of a live segment, and the reservation of their memory. A segment of
/// another process is fetched whole.
pub(crate) async fn read_visible_segment(
    context: &RequestContext,
    location: &SegmentLocation,
    mask: &Arc<SpanMask>,
    handle: &QueryHandle,
) -> Result<(Segment, MemoryLease), QueryError> {
    let mut lease = handle.new_memory_lease();
    let all = match location {
        SegmentLocation::Local(segment) => segment.clone(),
        SegmentLocation::Remote(remote) => {
            let fetch = remote.fetch_spans(context, remote.traces.to_vec(), handle);
            let spans = fetch.await?;
            lease.resize(spans.memory())?;
            Segment::new(spans)
        }
    };

    let mask = Arc::clone(mask);
    let copy = move |spans: &SpanColumns, handle: &QueryHandle| visible_spans(spans, &mask, handle);
    let visible = context.workers().run_on_segment(&all, handle, copy).await?;
    lease.resize(visible.memory())?;
    Ok((Segment::new(visible), lease))
}

/// The values of scanned spans that a native block has precomputed from all spans of their traces.
#[derive(Debug, Clone, Copy)]
pub(super) struct DerivedValues {
    /// The times, roots and sizes of the traces.
    pub(super) trace_table: bool,
    /// The rows of the parents. A hidden span can share its ID with a visible one, as in Zipkin.
    pub(super) parents: bool,
}

impl DerivedValues {
    /// Returns a request for the columns from which the values are computed.
    pub(super) fn request(self) -> ScanRequest {
        let mut columns = Projection::only([Column::Start]);
        if self.trace_table {
            columns = columns.union(reorder::trace_table_columns());
        }
        if self.parents {
            let identity = [Column::SpanId, Column::ParentId, Column::Kind];
            columns = columns.union(Projection::only(identity));
        }
        ScanRequest::new(columns)
    }

    /// Corrects the values in `spans`. `visible` has all visible spans of some of their traces.
    pub(super) fn recompute(self, spans: &mut ScannedSpans, mut visible: ScannedSpans) {
        if self.trace_table {
            recompute_traces(&mut visible.columns);
            copy_trace_table(spans, &visible);
        }
        if self.parents {
            resolve_parents(spans, &visible);
        }
    }
}

fn copy_trace_table(spans: &mut ScannedSpans, visible: &ScannedSpans) {
    let source = &visible.columns.traces;
    let target = &mut spans.columns.traces;

    for (from, number) in visible.traces.iter().enumerate() {
        if let Ok(to) = spans.traces.binary_search(number) {
            target.start[to] = source.start[from];
            target.end[to] = source.end[from];
            target.bytes[to] = source.bytes[from];
            target.root[to] = translate(source.root[from], &visible.rows, &spans.rows);
        }
    }
}

fn resolve_parents(spans: &mut ScannedSpans, visible: &ScannedSpans) {
    let mut resolver = ParentResolver::new(&visible.columns);
    for trace in (0..).take(visible.traces.len()) {
        resolver.resolve_trace(trace);
    }

    for (child, parent) in (0..).zip(resolver.parent_rows()) {
        let child = translate(child, &visible.rows, &spans.rows);
        if child == NO_ROW {
            continue;
        }
        let parent = translate(*parent, &visible.rows, &spans.rows);
        spans.columns.parent[child as usize] = parent;
        // In clustered columns, the engine expects every parent before its children.
        spans.columns.clustered &= parent == NO_ROW || parent < child;
    }
}

/// Converts a position in the rows `from` to one in the rows `to`, or to [`NO_ROW`].
fn translate(position: u32, from: &[u32], to: &[u32]) -> u32 {
    let row = from.get(position as usize);
    let found = row.and_then(|row| to.binary_search(row).ok());
    found.and_then(|at| at.try_into().ok()).unwrap_or(NO_ROW)
}
