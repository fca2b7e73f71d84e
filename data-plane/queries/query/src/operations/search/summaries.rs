//! Loads the summary of each search result: the root, duration and services of the whole trace.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{FutureExt as _, TryStreamExt as _};
use takt_block::{BlockMeta, ScanRequest, TraceFilter};
use takt_engine::TraceHit;
use takt_model::{BlockFormat, TimeRange, TraceId, UnixNano};
use takt_trace::{Column, Projection, TraceSummary};

use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, buffered_in_order};
use crate::executor::context::RequestContext;
use crate::sources::gather;
use crate::sources::recent::{RecentSegment, SegmentLocation};
use crate::sources::row_group::read_trace_table;
use crate::sources::source_table::SpanSource;

/// Adds the missing summaries of `hits` to `summaries`, reading them from the sources in `places`.
pub(crate) async fn load_summaries(
    context: &RequestContext,
    places: &[SpanSource],
    hits: &[TraceHit],
    mut summaries: BTreeMap<TraceId, TraceSummary>,
    handle: &QueryHandle,
) -> Result<BTreeMap<TraceId, TraceSummary>, QueryError> {
    let lacks = |hit: &&TraceHit| !summaries.contains_key(&hit.trace);
    let hits: Vec<&TraceHit> = hits.iter().filter(lacks).collect();
    if hits.is_empty() {
        return Ok(summaries);
    }
    let ids: Arc<Vec<TraceId>> = Arc::new(hits.iter().map(|hit| hit.trace).collect());
    let near = TimeRange {
        start: UnixNano(hits.iter().map(|hit| hit.start).min().unwrap_or(0)),
        end: UnixNano(hits.iter().map(|hit| hit.end).max().unwrap_or(0)),
    };
    let mut stored = Vec::new();
    for segment_location in places {
        match segment_location {
            SpanSource::Live(live) if live.mask.is_some() => {
                let wanted = fingerprints(&ids);
                let mut traces = live.trace_fingerprints().to_vec();
                traces.retain(|trace| wanted.binary_search(trace).is_ok());
                traces.sort_unstable();
                let known = summaries_from_spans(context, segment_location, traces, &ids, handle);
                stored.push(known.boxed());
            }
            SpanSource::Live(RecentSegment {
                location: SegmentLocation::Remote(remote),
                ..
            }) => {
                let numbers = ids.iter().map(|id| TraceFilter::fingerprint(*id));
                stored.push(remote.summarize(numbers.collect(), handle).boxed());
            }
            SpanSource::Live(RecentSegment {
                location: SegmentLocation::Local(segment),
                ..
            }) => {
                let ids = Arc::clone(&ids);
                let known = context
                    .workers()
                    .run_on_segment(segment, handle, move |columns, _| {
                        let ordinals = ids.iter().filter_map(|id| columns.traces.find(*id));
                        Ok(ordinals
                            .map(|trace| columns.trace_summary(trace))
                            .collect::<Vec<_>>())
                    });
                merge_summaries(&mut summaries, known.await?);
            }
            SpanSource::Block(meta) => {
                if meta.overlaps(near) && ids.iter().any(|id| meta.may_contain(*id)) {
                    let known = summaries_from_block(context, meta, Arc::clone(&ids), handle);
                    stored.push(handle.job_tolerating_block_errors(meta.key(), known));
                }
            }
        }
    }
    let mut stored = buffered_in_order(stored, context.settings().concurrent_blocks);
    while let Some(known) = stored.try_next().await? {
        merge_summaries(&mut summaries, known);
    }
    Ok(summaries)
}

async fn summaries_from_block(
    context: &RequestContext,
    meta: &Arc<BlockMeta>,
    ids: Arc<Vec<TraceId>>,
    handle: &QueryHandle,
) -> Result<Vec<TraceSummary>, QueryError> {
    let is_native = meta.block_format() == BlockFormat::Native;
    if is_native && context.span_mask(&meta.tenant).is_none() {
        let table = read_trace_table(context, meta, handle).await?;
        let work = move |_: &QueryHandle| Ok(table.summaries(&table.find_all(&ids))?);
        return context.workers().run(handle, work).await;
    }

    let mut here = ids.to_vec();
    if !is_native {
        let opened = context.store().open_cached(meta).await?;
        here.retain(|id| opened.find(*id).is_some());
    }
    let source = SpanSource::Block(Arc::clone(meta));
    let known = summaries_from_spans(context, &source, fingerprints(&here), &here, handle);
    known.boxed().await
}

/// Computes the summaries of `ids` from the visible spans of the sorted `traces`. Tempo's formats
/// store no summaries, and those of a native block include hidden spans.
async fn summaries_from_spans(
    context: &RequestContext,
    source: &SpanSource,
    traces: Vec<TraceFingerprint>,
    ids: &[TraceId],
    handle: &QueryHandle,
) -> Result<Vec<TraceSummary>, QueryError> {
    if traces.is_empty() {
        return Ok(Vec::new());
    }
    let shown = Projection::only([
        Column::Resource,
        Column::Status,
        Column::Name,
        Column::Start,
    ]);
    let request = ScanRequest {
        has_whole_resources: false,
        ..ScanRequest::new(shown)
    };

    let parts = gather::read_from_source(context, source, traces, &request, None, handle).await?;
    let summary = |id: &TraceId| {
        parts
            .iter()
            .find_map(|part| Some(part.trace_summary(part.traces.find(*id)?)))
    };
    Ok(ids.iter().filter_map(summary).collect())
}

fn fingerprints(ids: &[TraceId]) -> Vec<TraceFingerprint> {
    let mut all = Vec::from_iter(ids.iter().map(|id| TraceFilter::fingerprint(*id)));
    all.sort_unstable();
    all
}

/// Adds `known` to `summaries`, and merges the summaries of the same trace from different sources.
fn merge_summaries(summaries: &mut BTreeMap<TraceId, TraceSummary>, known: Vec<TraceSummary>) {
    for summary in known {
        match summaries.get_mut(&summary.id) {
            Some(whole) => whole.merge(summary),
            None => drop(summaries.insert(summary.id, summary)),
        }
    }
}
