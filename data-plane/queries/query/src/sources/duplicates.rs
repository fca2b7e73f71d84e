//! Finds the unindexed split traces that have duplicate spans (ADR 112). Index partitions list them
//! for indexed blocks.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use futures::FutureExt as _;
use takt_block::{ScanRequest, TraceFilter};
use takt_model::TenantId;
use takt_trace::span_groups::mix_bits;
use takt_trace::{Column, Projection, SpanColumns, reorder};

use super::gather;
use super::marks::can_mark;
use super::source_table::{SpanSource, SpanSourceId};
use super::split_traces::SplitTraceSources;
use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::QueryHandle;
use crate::executor::context::RequestContext;
use crate::executor::split_trace_cache::{HasDuplicates, StripeSet};

/// Estimated memory for a span whose ID is compared.
const SPAN_BYTES: usize = 24;

/// The columns in which spans are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ComparedColumns {
    SpanId,
    Identity,
}

/// Returns those of `traces` that may have duplicate spans.
///
/// # Errors
/// When the query is cancelled or runs out of memory.
pub(crate) async fn find_duplicated(
    context: &RequestContext,
    tenants: &[TenantId],
    sources: &[SpanSource],
    mut traces: Vec<SplitTraceSources>,
    handle: &QueryHandle,
) -> Result<Vec<SplitTraceSources>, QueryError> {
    gather::sort_by_sources(&mut traces);
    let (mut duplicated, unknown) = look_up(context, sources, &traces);
    if unknown.is_empty() {
        return Ok(duplicated);
    }

    // Equal IDs are rare, so the other columns are read only for the traces that have some. For a
    // trace that can be marked, the search for its marks does that.
    let candidates = compare(context, sources, &unknown, ComparedColumns::SpanId, handle);
    let candidates = candidates.boxed().await?;
    let (mut found, others): (Vec<_>, Vec<_>) = candidates
        .into_iter()
        .partition(|it| can_mark(context, sources, &it.1));
    let confirmed = compare(context, sources, &others, ComparedColumns::Identity, handle);
    let confirmed = confirmed.boxed().await?;
    found.extend(confirmed);

    // A comparison that has not seen all spans is valid only for this query.
    if context.has_full_access(tenants) && !handle.has_skipped_blocks() {
        remember(context, sources, &unknown, &found);
    }
    duplicated.extend(found);
    Ok(duplicated)
}

/// Returns the traces that the cache knows to have duplicates, and those that it does not know.
fn look_up(
    context: &RequestContext,
    sources: &[SpanSource],
    traces: &[SplitTraceSources],
) -> (Vec<SplitTraceSources>, Vec<SplitTraceSources>) {
    let cache = &context.executor().state().split_traces.verdicts;
    let mut duplicated = Vec::new();
    let mut unknown = Vec::new();

    for group in traces.chunk_by(|one, next| one.1 == next.1) {
        let known = stripe_set(sources, &group[0].1).and_then(|key| cache.get(&key));
        for trace in group {
            match known.as_ref().and_then(|it| it.get(&trace.0).copied()) {
                Some(true) => duplicated.push(trace.clone()),
                Some(false) => {}
                None => unknown.push(trace.clone()),
            }
        }
    }
    (duplicated, unknown)
}

fn remember(
    context: &RequestContext,
    sources: &[SpanSource],
    compared: &[SplitTraceSources],
    duplicated: &[SplitTraceSources],
) {
    let cache = &context.executor().state().split_traces.verdicts;
    let duplicated: HashSet<TraceFingerprint> = duplicated.iter().map(|it| it.0).collect();

    for group in compared.chunk_by(|one, next| one.1 == next.1) {
        if let Some(key) = stripe_set(sources, &group[0].1) {
            let mut known: HasDuplicates = cache
                .get(&key)
                .map_or_else(HashMap::new, Arc::unwrap_or_clone);
            known.extend(group.iter().map(|it| (it.0, duplicated.contains(&it.0))));
            cache.insert(key, Arc::new(known));
        }
    }
}

/// Returns `None` if one of the sources is a live segment.
pub(super) fn stripe_set(sources: &[SpanSource], ids: &[SpanSourceId]) -> Option<StripeSet> {
    let mut stripes = Vec::new();
    for id in ids {
        let SpanSource::Block(meta) = &sources[*id as usize] else {
            return None;
        };
        stripes.push((meta.stripe_key(), meta.size));
    }
    stripes.sort_unstable();
    Some(stripes)
}

/// Returns those of `traces` in which two spans are equal in `columns`.
async fn compare(
    context: &RequestContext,
    sources: &[SpanSource],
    traces: &[SplitTraceSources],
    columns: ComparedColumns,
    handle: &QueryHandle,
) -> Result<Vec<SplitTraceSources>, QueryError> {
    let batches = gather::divide_by_memory(context, sources, traces, SPAN_BYTES);
    let job = |batch| compare_batch(context, sources, batch, columns, handle).boxed();
    let found = gather::run_batches(batches, handle, &job).await?;

    let found: HashSet<TraceFingerprint> = found.into_iter().flatten().collect();
    let mut traces = traces.to_vec();
    traces.retain(|(trace, _)| found.contains(trace));
    Ok(traces)
}

async fn compare_batch(
    context: &RequestContext,
    sources: &[SpanSource],
    traces: &[SplitTraceSources],
    columns: ComparedColumns,
    handle: &QueryHandle,
) -> Result<Vec<TraceFingerprint>, QueryError> {
    let request = ScanRequest::new(match columns {
        ComparedColumns::SpanId => Projection::only([Column::SpanId]),
        ComparedColumns::Identity => Projection::only(reorder::IDENTITY_COLUMNS),
    });
    let mut parts = gather::read_fragments(context, sources, traces, &request, handle).await?;
    let spans: usize = parts.fragments.iter().map(SpanColumns::len).sum();
    let bytes = parts.memory() + spans * size_of::<u64>();
    parts.lease.resize(bytes)?;

    let find = move |_: &QueryHandle| {
        let found = traces_with_equal_spans(&parts.fragments, columns);
        drop(parts.lease);
        Ok(found)
    };
    context.workers().run(handle, find).await
}

/// Compares hashes. A collision only makes the query examine a trace without need.
fn traces_with_equal_spans(
    parts: &[SpanColumns],
    columns: ComparedColumns,
) -> Vec<TraceFingerprint> {
    let mut hashes = Vec::with_capacity(parts.iter().map(SpanColumns::len).sum());
    for part in parts {
        for_each_span_hash(part, columns, |_, hash| hashes.push(hash));
    }
    hashes.sort_unstable();

    let pairs = hashes.windows(2).filter(|pair| pair[0] == pair[1]);
    let repeated: Vec<u64> = pairs.map(|pair| pair[0]).collect();
    let mut found = Vec::new();
    if !repeated.is_empty() {
        for part in parts {
            for_each_span_hash(part, columns, |trace, hash| {
                if found.last() != Some(&trace) && repeated.binary_search(&hash).is_ok() {
                    found.push(trace);
                }
            });
        }
    }
    found
}

/// Calls `visit` with the trace of each span, and a hash of that trace and of the span's `columns`.
fn for_each_span_hash(
    spans: &SpanColumns,
    columns: ComparedColumns,
    mut visit: impl FnMut(TraceFingerprint, u64),
) {
    let ids = spans.traces.id.iter();
    let traces: Vec<TraceFingerprint> = ids.map(|id| TraceFilter::fingerprint(*id)).collect();

    for (row, ordinal) in spans.trace.iter().enumerate() {
        let trace = traces[*ordinal as usize];
        let mut hash = mix_bits(trace) ^ u64::from_le_bytes(spans.span_id[row].0);
        if columns == ComparedColumns::Identity {
            let kind = u64::from(spans.kind[row]);
            for field in [kind, spans.start[row], spans.duration[row]] {
                hash = mix_bits(hash) ^ field;
            }
        }
        visit(trace, hash);
    }
}
