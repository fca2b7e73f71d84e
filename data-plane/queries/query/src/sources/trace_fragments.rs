//! Reads the parts of one trace from live segments and blocks.

use std::sync::Arc;

use futures::TryStreamExt as _;
use takt_block::{BlockMeta, BlockTraceTable, RowSelector, ScanRequest};
use takt_model::{BlockFormat, BlockId, TimeRange, TraceId, UnixNano};
use takt_trace::filter::TRACE_TOO_LARGE;
use takt_trace::{Projection, SpanColumns};

use super::QuerySources;
use super::columns::EXPANSION;
use super::row_group::read_stored_traces;
use super::stripes::{lacks_trace_filter, widen_by_one_hour};
use crate::base::error::QueryError;
use crate::base::request::TraceLookupRequest;
use crate::base::work::{MemoryLease, QueryHandle, buffered_in_order};
use crate::executor::context::RequestContext;

/// A lookup reads the bloom filters of Tempo's blocks that are far from its time range if there are at most this many blocks.
const MAX_DISTANT_TEMPO_BLOCKS: usize = 64;

/// The part of a trace that one source has.
pub(crate) struct TraceFragment {
    pub(crate) columns: Arc<SpanColumns>,
    /// The trace's rows in `columns`, sorted by start time.
    pub(crate) rows: Vec<u32>,
    pub(crate) times: TimeRange,
    pub(crate) bytes_read: u64,
    /// The arrival order of the fragment's block. `None` for a live segment or another cell.
    pub(crate) arrival: Option<(Option<UnixNano>, BlockId)>,
    /// Reserves memory for the columns and their encoded form.
    _lease: MemoryLease,
}

impl TraceFragment {
    /// Returns whether an earlier release has marked the trace as exceeding its size limit.
    pub(crate) fn is_marked_too_large(&self) -> bool {
        let marks = self.columns.attrs.column(TRACE_TOO_LARGE);
        marks.is_some_and(|marks| self.rows.iter().any(|row| marks.get(*row).is_some()))
    }

    /// Returns the fragment of trace `id`, or `None` if `columns` do not have that trace.
    fn new(
        columns: Arc<SpanColumns>,
        id: TraceId,
        bytes_read: u64,
        block: Option<&BlockMeta>,
        mut lease: MemoryLease,
    ) -> Result<Option<Self>, QueryError> {
        let Some(trace) = columns.traces.find(id) else {
            return Ok(None);
        };
        lease.resize(2 * columns.memory())?;
        let mut rows: Vec<u32> = columns.trace_rows(trace).collect();
        rows.sort_by_key(|row| (columns.start[*row as usize], *row));
        let times = TimeRange {
            start: UnixNano(columns.traces.start[trace as usize]),
            end: UnixNano(columns.traces.end[trace as usize]),
        };
        Ok(Some(Self {
            columns,
            rows,
            times,
            bytes_read,
            arrival: block.map(BlockMeta::arrival_sort_key),
            _lease: lease,
        }))
    }
}

/// Returns the fragments in the order in which their spans arrived. Of several copies of a span, callers keep the first, so
/// that a client cannot replace a stored span by sending another with the same key.
pub(crate) fn oldest_first(fragments: &mut [TraceFragment]) -> Vec<&mut TraceFragment> {
    let mut sorted: Vec<&mut TraceFragment> = fragments.iter_mut().rev().collect();
    sorted.sort_by_key(|fragment| (fragment.arrival.is_none(), fragment.arrival));
    sorted
}

/// Reads all parts of a trace, with at least the columns of `projection`. The flag is false if skipped blocks may have more.
pub(crate) async fn read_fragments(
    context: &RequestContext,
    request: &TraceLookupRequest,
    sources: &QuerySources,
    projection: &Projection,
    handle: &QueryHandle,
) -> Result<(Vec<TraceFragment>, bool), QueryError> {
    let (id, window) = (request.id, request.window.range());
    let mut fragments = Vec::new();
    for segment in &sources.fetch_segments(context, handle).await? {
        let live = move |columns: &SpanColumns, handle: &QueryHandle| {
            copy_live_fragment(columns, id, handle)
        };
        fragments.extend(
            context
                .workers()
                .run_on_segment(segment, handle, live)
                .await?,
        );
    }
    // A block without a trace filter or partition (an early block, or Tempo's) costs requests even if it lacks the trace.
    let is_opened = |meta: &&Arc<BlockMeta>| {
        let is_located = meta.has_trace_filter() || sources.partitions.find_block(meta).is_some();
        is_located || meta.overlaps(widen_by_one_hour(window))
    };
    let (mut opened, mut left): (Vec<&Arc<BlockMeta>>, Vec<_>) =
        sources.blocks.iter().partition(is_opened);
    if left.len() <= MAX_DISTANT_TEMPO_BLOCKS {
        opened.extend(left.extract_if(.., |meta| !lacks_trace_filter(meta)));
    }
    let stored = opened.into_iter().map(|meta| {
        let fragment = read_block_fragment(context, meta, id, projection, handle);
        handle.job_tolerating_block_errors(meta.key(), fragment)
    });
    let stored = stored.collect();
    let mut stored = buffered_in_order(stored, context.settings().concurrent_blocks);
    while let Some(fragment) = stored.try_next().await? {
        fragments.extend(fragment);
    }
    Ok((fragments, left.is_empty()))
}

/// Finds a trace in a block's index, and reads only its rows.
pub(crate) async fn read_block_fragment(
    context: &RequestContext,
    meta: &Arc<BlockMeta>,
    id: TraceId,
    projection: &Projection,
    handle: &QueryHandle,
) -> Result<Option<TraceFragment>, QueryError> {
    if !context.store().may_contain(meta, id).await? {
        return Ok(None);
    }

    let mut lease = handle.new_memory_lease();
    let found = if meta.block_format() == BlockFormat::Native {
        let request = ScanRequest::new(projection.clone());
        let select = |table: &BlockTraceTable| table.find_all(&[id]);
        let mut found = read_stored_traces(context, meta, select, &request, handle).await?;
        let columns = found.fragments.pop().map(Arc::new);
        columns.map(|columns| (columns, found.fetched_bytes))
    } else {
        read_tempo_trace(context, meta, id, projection, handle, &mut lease).await?
    };
    let Some((columns, bytes_read)) = found else {
        return Ok(None);
    };

    let fragment = TraceFragment::new(columns, id, bytes_read, Some(meta.as_ref()), lease)?;
    if fragment.is_none() {
        return Err(QueryError::Unreadable(format!(
            "block `{}` has trace {id} in its index but not in its rows",
            meta.block
        )));
    }
    Ok(fragment)
}

/// Returns spans of a block in Tempo's formats that include a trace, and the bytes that were read.
async fn read_tempo_trace(
    context: &RequestContext,
    meta: &BlockMeta,
    id: TraceId,
    projection: &Projection,
    handle: &QueryHandle,
    lease: &mut MemoryLease,
) -> Result<Option<(Arc<SpanColumns>, u64)>, QueryError> {
    let store = context.store();
    let opened = store.open_cached(meta).await?;
    let Some(location) = opened.find(id) else {
        return Ok(None);
    };

    let rows = RowSelector::Ranges(vec![location.rows]);
    let ranges = opened.byte_ranges(location.group, projection, &rows)?;
    let bytes: u64 = ranges.iter().map(|range| range.end - range.start).sum();
    let fetched = usize::try_from(bytes).unwrap_or(usize::MAX);
    lease.resize(fetched.saturating_mul(EXPANSION))?;

    let worker = |decode| context.workers().spawn(handle, decode);
    let columns = store.read_columns(&opened, location.group, projection, rows, worker);
    Ok(Some((columns.await?, bytes)))
}

/// Copies a trace out of in-memory columns, so that encoding it does not hold on to the whole segment.
pub(crate) fn copy_live_fragment(
    columns: &SpanColumns,
    id: TraceId,
    handle: &QueryHandle,
) -> Result<Option<TraceFragment>, QueryError> {
    let Some(trace) = columns.traces.find(id) else {
        return Ok(None);
    };
    let bytes_read = columns.traces.bytes[trace as usize];
    let columns = Arc::new(takt_trace::reorder::select_traces(columns, &[trace]));
    TraceFragment::new(columns, id, bytes_read, None, handle.new_memory_lease())
}
