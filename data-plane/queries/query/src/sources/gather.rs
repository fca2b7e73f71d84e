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
use super::matching_parts::read_with_attributes_of_matches;
use super::recent;
use super::row_group::read_stored_traces;
use super::source_table::{SpanSource, SpanSourceId};
use super::split_traces::{CONCURRENT_SOURCES, SplitTraceSources, traces_by_source};
use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::{JobFuture, MemoryLease, QueryHandle, buffered_in_order};
use crate::executor::context::RequestContext;
use crate::plan::scan::SpanConditions;

/// Number of traces in a batch whose memory is not [estimated](divide_by_memory).
pub(crate) const BATCH: usize = 512;

/// Maximum number of traces that are read one by one from a row group of Tempo's, so that each is cached separately for later queries.
const MAX_SINGLE_READS: usize = 4;

/// Maximum estimated memory for the parts of one batch of traces.
const MAX_BATCH_BYTES: usize = 32 << 20;

/// Assumed number of spans in a part of a trace, if its source has no span count.
const DEFAULT_PART_SPANS: u64 = 16;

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

/// Sorts traces so that those with the same sources are adjacent. A batch then reads few sources.
pub(crate) fn sort_by_sources(traces: &mut [SplitTraceSources]) {
    for (_, sources) in traces.iter_mut() {
        sources.sort_unstable();
    }
    traces.sort_unstable_by(|one, other| one.1.cmp(&other.1).then(one.0.cmp(&other.0)));
}

/// Divides `traces` into batches that probably fit in memory if each span takes `span_bytes`. Each
/// batch decodes the pages of its sources again, so the batches are as large as possible.
pub(crate) fn divide_by_memory<'a>(
    context: &RequestContext,
    sources: &[SpanSource],
    traces: &'a [SplitTraceSources],
    span_bytes: usize,
) -> Vec<&'a [SplitTraceSources]> {
    let max_bytes = MAX_BATCH_BYTES.min(context.settings().query_memory_bytes / 8);
    let max_spans = (max_bytes / span_bytes) as u64;
    let part_spans = |id: &SpanSourceId| match &sources[*id as usize] {
        // Large traces are split more often than small ones.
        SpanSource::Block(meta) if meta.takt.spans > 0 => 2 * meta.takt.spans / meta.traces.max(1),
        SpanSource::Block(_) | SpanSource::Live(_) => DEFAULT_PART_SPANS,
    };

    let mut batches = Vec::new();
    let mut first = 0;
    let mut spans = 0;
    for (at, (_, ids)) in traces.iter().enumerate() {
        spans += ids.iter().map(part_spans).sum::<u64>();
        if spans >= max_spans || at + 1 == traces.len() {
            batches.push(&traces[first..=at]);
            first = at + 1;
            spans = 0;
        }
    }
    batches
}

/// Runs `job` on one batch after another, and returns the results in order. A batch that does not
/// fit in memory is halved.
///
/// # Errors
/// When a job fails for another reason, or a small batch does not fit either.
pub(crate) async fn run_batches<'a, T>(
    mut batches: Vec<&'a [SplitTraceSources]>,
    handle: &QueryHandle,
    job: &(dyn Fn(&'a [SplitTraceSources]) -> JobFuture<'a, T> + Sync),
) -> Result<Vec<T>, QueryError> {
    let mut results = Vec::new();
    batches.reverse();

    while let Some(batch) = batches.pop() {
        match handle.retry_for_memory(|| job(batch)).await {
            Ok(result) => results.push(result),
            Err(error) if can_halve(batch, &error) => {
                let (first, second) = batch.split_at(batch.len() / 2);
                batches.extend([second, first]);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(results)
}

fn can_halve(batch: &[SplitTraceSources], error: &QueryError) -> bool {
    if matches!(error, QueryError::QueryTooLarge(_)) {
        return batch.len() > 1;
    }
    // Each attempt waits for shared memory, so only a few are made.
    error.is_memory_shortage() && batch.len() > BATCH
}

/// Reads the parts of each trace from the sources that are listed with it.
pub(crate) async fn read_fragments(
    context: &RequestContext,
    places: &[SpanSource],
    traces: &[SplitTraceSources],
    request: &ScanRequest,
    handle: &QueryHandle,
) -> Result<TraceFragments, QueryError> {
    read_compared_fragments(context, places, traces, request, None, handle).await
}

/// Reads the parts of each trace. If `compared` is set, the spans that fail it may lack the
/// attributes that `request` does not name.
pub(crate) async fn read_compared_fragments(
    context: &RequestContext,
    places: &[SpanSource],
    traces: &[SplitTraceSources],
    request: &ScanRequest,
    compared: Option<&SpanConditions>,
    handle: &QueryHandle,
) -> Result<TraceFragments, QueryError> {
    let mut parts = TraceFragments {
        fragments: Vec::new(),
        sources: Vec::new(),
        lease: handle.new_memory_lease(),
    };
    // Read the sources in order of arrival, because deduplication keeps the first copy of a span.
    let mut by_place: Vec<(SpanSourceId, Vec<TraceFingerprint>)> =
        traces_by_source(traces).into_iter().rev().collect();
    by_place.sort_by_key(|(place, _)| match &places[*place as usize] {
        SpanSource::Live(_) => (true, None),
        SpanSource::Block(meta) => (false, Some(meta.arrival_sort_key())),
    });
    let each = by_place.into_iter().map(|(place, traces)| {
        let source = &places[place as usize];
        let read = read_from_source(context, source, traces, request, compared, handle);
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
    compared: Option<&SpanConditions>,
    handle: &QueryHandle,
) -> Result<Vec<SpanColumns>, QueryError> {
    let live = match place {
        SpanSource::Live(recent) => recent,
        SpanSource::Block(meta) => {
            let stored = match compared {
                Some(compared) if meta.block_format() == BlockFormat::Native => {
                    read_with_attributes_of_matches(
                        context, meta, &traces, request, compared, handle,
                    )
                    .boxed()
                }
                _ => read_from_block(context, meta, &traces, request, handle).boxed(),
            };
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
pub(crate) async fn read_from_block(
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
