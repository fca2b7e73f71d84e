//! Assembles split traces from all their sources.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use futures::future::try_join_all;
use futures::{FutureExt as _, TryFutureExt as _, TryStreamExt as _};
use takt_block::{BlockMeta, BlockTraceTable, RowSelector, ScanRequest};
use takt_model::BlockFormat;
use takt_trace::{Projection, SpanColumns, reorder};

use super::columns::trace_ordinals;
use super::mask::{mask_fragments, with_mask_columns};
use super::recent;
use super::row_group::read_stored_traces;
use super::source_table::{SpanSource, SpanSourceId};
use super::split_traces::SplitTraceSources;
use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::{MemoryLease, QueryHandle, buffered_in_order};
use crate::executor::context::RequestContext;

/// Number of split traces that one job assembles.
pub(crate) const BATCH: usize = 512;

/// Maximum number of traces that are read one by one from a row group of Tempo's, so that each is cached separately for later queries.
const MAX_SINGLE_READS: usize = 4;

/// Number of sources read concurrently. Each may hold a row group in memory.
const CONCURRENT_SOURCES: usize = 4;

/// The parts of a set of traces, as read from several sources.
pub(crate) struct TraceFragments {
    pub(crate) fragments: Vec<SpanColumns>,
    /// The source of each fragment.
    pub(crate) sources: Vec<SpanSourceId>,
    pub(crate) lease: MemoryLease,
}

impl TraceFragments {
    /// Returns the size of the columns that were read.
    pub(crate) fn memory(&self) -> usize {
        self.fragments.iter().map(SpanColumns::memory).sum()
    }

    /// Merges the spans of all sources, and removes duplicates.
    pub(crate) fn merge_deduplicated(&self) -> SpanColumns {
        reorder::dedup_spans(reorder::join(&self.fragments))
    }
}

/// Reads the parts of each trace from the sources that are listed with it.
pub(crate) async fn read_fragments(
    context: &RequestContext,
    places: &[SpanSource],
    traces: &[SplitTraceSources],
    request: &ScanRequest,
    handle: &QueryHandle,
) -> Result<TraceFragments, QueryError> {
    let mut by_place = BTreeMap::<SpanSourceId, Vec<TraceFingerprint>>::new();
    for (trace, places) in traces {
        for place in places {
            by_place.entry(*place).or_default().push(*trace);
        }
    }
    let mut parts = TraceFragments {
        fragments: Vec::new(),
        sources: Vec::new(),
        lease: handle.new_memory_lease(),
    };
    // Read the sources in order of arrival, because deduplication keeps the first copy of a span.
    let mut by_place: Vec<(SpanSourceId, Vec<TraceFingerprint>)> =
        by_place.into_iter().rev().collect();
    by_place.sort_by_key(|(place, _)| match &places[*place as usize] {
        SpanSource::Live(_) => (true, None),
        SpanSource::Block(meta) => (false, Some(meta.arrival_sort_key())),
    });
    let each = by_place.into_iter().map(|(place, mut traces)| {
        traces.sort_unstable();
        let read = read_from_source(context, &places[place as usize], traces, request, handle);
        read.map_ok(move |read| (place, read)).boxed()
    });
    let mut each = buffered_in_order(each.collect(), CONCURRENT_SOURCES);
    while let Some((source, fragments)) = each.try_next().await? {
        parts.fragments.extend(fragments);
        parts.sources.resize(parts.fragments.len(), source);
        let bytes = parts.memory();
        parts.lease.resize(bytes)?;
    }
    Ok(parts)
}

/// Reads the visible spans of the sorted `traces` from one source.
pub(crate) async fn read_from_source(
    context: &RequestContext,
    place: &SpanSource,
    traces: Vec<TraceFingerprint>,
    request: &ScanRequest,
    handle: &QueryHandle,
) -> Result<Vec<SpanColumns>, QueryError> {
    let live = match place {
        SpanSource::Live(recent) => recent,
        SpanSource::Block(meta) => {
            let stored = read_from_block(context, meta, &traces, request, handle);
            return handle.job_tolerating_block_errors(meta.key(), stored).await;
        }
    };
    let spans = match &live.location {
        recent::SegmentLocation::Remote(remote) => {
            remote.fetch_spans(context, traces, handle).await?
        }
        recent::SegmentLocation::Local(segment) => {
            let select = move |all: &SpanColumns, _: &QueryHandle| Ok(select_traces(all, &traces));
            let selected = context.workers().run_on_segment(segment, handle, select);
            selected.await?
        }
    };
    mask_fragments(context, vec![spans], live.mask.as_ref(), handle).await
}

fn select_traces(columns: &SpanColumns, traces: &[TraceFingerprint]) -> SpanColumns {
    reorder::select_traces(columns, &trace_ordinals(columns, traces))
}

/// Reads the visible spans of `traces` from a block.
async fn read_from_block(
    context: &RequestContext,
    meta: &Arc<BlockMeta>,
    traces: &[TraceFingerprint],
    request: &ScanRequest,
    handle: &QueryHandle,
) -> Result<Vec<SpanColumns>, QueryError> {
    if meta.block_format() != BlockFormat::Native {
        let mask = context.span_mask(&meta.tenant);
        let mut projection = request.projection.clone();
        if let Some(mask) = mask {
            projection = with_mask_columns(projection, mask);
        }
        let read = read_from_tempo_block(context, meta, traces, &projection, handle);
        let fragments = read.boxed().await?;
        return mask_fragments(context, fragments, mask, handle).await;
    }

    let select = |table: &BlockTraceTable| table.find_by_fingerprints(traces);
    let read = read_stored_traces(context, meta, select, request, handle);
    Ok(read.await?.fragments)
}

async fn read_from_tempo_block(
    context: &RequestContext,
    meta: &Arc<BlockMeta>,
    traces: &[TraceFingerprint],
    projection: &Projection,
    handle: &QueryHandle,
) -> Result<Vec<SpanColumns>, QueryError> {
    let store = context.store();
    let opened = store.open_cached(meta).await?;
    let mut by_group = BTreeMap::<usize, Vec<Range<u32>>>::new();
    for (_, located) in opened.find_by_fingerprints(traces) {
        by_group
            .entry(located.group)
            .or_default()
            .push(located.rows);
    }
    let mut fragments = Vec::new();
    let read = |group, rows| {
        let worker = |decode| context.workers().spawn(handle, decode);
        store.read_columns(&opened, group, projection, rows, worker)
    };
    for (group, each) in by_group {
        if each.len() <= MAX_SINGLE_READS {
            let each: Vec<_> = each
                .into_iter()
                .map(|rows| read(group, RowSelector::Ranges(vec![rows])))
                .collect();
            let each = try_join_all(each).await?;
            fragments.extend(each.into_iter().map(Arc::unwrap_or_clone));
        } else {
            let all = read(group, RowSelector::All).await?;
            fragments.push(select_traces(&all, traces));
        }
    }
    Ok(fragments)
}
