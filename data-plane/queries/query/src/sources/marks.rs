//! Finds the rows of duplicate spans, which scans leave out and rollups subtract (ADR 112). The
//! index stores them for indexed blocks. For other stripes, the query compares the spans.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use futures::future::join_all;
use futures::{FutureExt as _, TryStreamExt as _};
use takt_block::partition::{
    LocatedSpans, MarkedTrace, PartitionId, SpanRow, StripeId, decode_marks, find_later_copies,
};
use takt_block::{BlockMeta, BlockTraceTable, Extent, ScanRequest};
use takt_model::BlockFormat;
use takt_store_reader::PartitionReader;
use takt_trace::{Projection, reorder};

use super::duplicates::stripe_set;
use super::gather;
use super::row_group::read_stored_traces;
use super::source_table::{SpanSource, SpanSourceId};
use super::split_traces::{CONCURRENT_SOURCES, SplitTraceSources, traces_by_source};
use super::stripes::IndexPartitionsByTenant;
use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, buffered_in_order};
use crate::executor::context::RequestContext;
use crate::executor::split_trace_cache::TraceMarks;

/// Estimated memory for the columns of a compared span.
const COLUMN_BYTES: usize = 48;
/// Estimated memory for a span in the hash table of a comparison.
const TABLE_BYTES: usize = 96;

/// Whether marks can leave out the duplicates of a trace with parts in the sources `ids`.
///
/// They cannot under a label policy, which may hide the first copy of a span and show another.
pub(crate) fn can_mark(
    context: &RequestContext,
    sources: &[SpanSource],
    ids: &[SpanSourceId],
) -> bool {
    // Two tenants can have copies of one block, which a mark cannot tell apart.
    let mut stripes = HashSet::new();
    ids.iter().all(|id| {
        stripe_of(sources, *id).is_some_and(|meta| {
            meta.block_format() == BlockFormat::Native
                && context.span_mask(&meta.tenant).is_none()
                && stripes.insert(meta.stripe_id())
        })
    })
}

fn stripe_of(sources: &[SpanSource], id: SpanSourceId) -> Option<&Arc<BlockMeta>> {
    match &sources[id as usize] {
        SpanSource::Block(meta) => Some(meta),
        SpanSource::Live(_) => None,
    }
}

/// Reads the mark lists of `blocks`. Unreadable lists are omitted.
pub(crate) async fn read_stored_marks(
    context: &RequestContext,
    partitions: &IndexPartitionsByTenant,
    blocks: &[Arc<BlockMeta>],
) -> Vec<MarkedTrace> {
    let mut requests = BTreeMap::<PartitionId, (PartitionReader<'_>, Vec<Extent>)>::new();
    for meta in blocks {
        if context.span_mask(&meta.tenant).is_none()
            && let Some(of_tenant) = partitions.0.get(&meta.tenant)
        {
            for (partition, lists) in of_tenant.split_trace_lists(meta.block) {
                if let Some(extent) = lists.marks {
                    let reader = context.store().partition_reader(&meta.tenant, partition);
                    let (_, all) = requests.entry(partition.id).or_insert((reader, Vec::new()));
                    all.push(extent);
                }
            }
        }
    }

    let mut reads = Vec::new();
    for (reader, extents) in requests.into_values() {
        reads.push(read_from_partition(reader, extents));
    }
    let mut traces = Vec::new();
    for read in join_all(reads).await {
        match read {
            Ok(read) => traces.extend(read),
            // The reader has already logged damage, once for each partition.
            Err(takt_store_reader::Error::Partition { .. }) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot read the marks of duplicate spans; comparing the spans instead");
            }
        }
    }
    traces
}

async fn read_from_partition(
    reader: PartitionReader<'_>,
    extents: Vec<Extent>,
) -> Result<Vec<MarkedTrace>, takt_store_reader::Error> {
    let mut traces = Vec::new();
    for list in reader.read_extents_cached(&extents).await? {
        let decoded = decode_marks(&list);
        traces.extend(decoded.map_err(|source| reader.report_damage(source))?);
    }
    Ok(traces)
}

/// Returns the marks of each of `traces`, which must pass [`can_mark`]. Uses the `stored` marks of
/// the traces that are still in exactly the listed stripes.
///
/// # Errors
/// When the query is cancelled or runs out of memory.
pub(crate) async fn find_marks(
    context: &RequestContext,
    sources: &[SpanSource],
    mut traces: Vec<SplitTraceSources>,
    stored: Vec<MarkedTrace>,
    handle: &QueryHandle,
) -> Result<TraceMarks, QueryError> {
    gather::sort_by_sources(&mut traces);
    let (mut marks, unknown) = look_up(context, sources, traces, stored);

    let batches = gather::divide_by_memory(context, sources, &unknown, COLUMN_BYTES + TABLE_BYTES);
    let job = |batch| compare_batch(context, sources, batch, handle).boxed();
    for found in gather::run_batches(batches, handle, &job).await? {
        marks.extend(found);
    }
    for (trace, _) in &unknown {
        marks.entry(*trace).or_default();
    }

    // A comparison that has not seen all spans is valid only for this query.
    if !handle.has_skipped_blocks() {
        remember(context, sources, &unknown, &marks);
    }
    Ok(marks)
}

/// Returns the marks that are stored or cached, and the traces that have none.
fn look_up(
    context: &RequestContext,
    sources: &[SpanSource],
    traces: Vec<SplitTraceSources>,
    stored: Vec<MarkedTrace>,
) -> (TraceMarks, Vec<SplitTraceSources>) {
    let cache = &context.executor().state().split_traces.marks;
    let mut listed = HashMap::new();
    for MarkedTrace { trace, rows } in stored {
        listed.insert((trace.fingerprint, trace.stripes), rows);
    }

    let mut marks = TraceMarks::new();
    let mut unknown = Vec::new();
    for (trace, ids) in traces {
        let stripes = ids.iter().filter_map(|id| stripe_of(sources, *id));
        let mut stripes: Vec<StripeId> = stripes.map(|meta| meta.stripe_id()).collect();
        stripes.sort_unstable();

        let rows = listed.remove(&(trace, stripes)).or_else(|| {
            let cached = cache.get(&stripe_set(sources, &ids)?)?;
            cached.get(&trace).cloned()
        });
        if let Some(rows) = rows {
            marks.insert(trace, rows);
        } else {
            unknown.push((trace, ids));
        }
    }
    (marks, unknown)
}

fn remember(
    context: &RequestContext,
    sources: &[SpanSource],
    compared: &[SplitTraceSources],
    marks: &TraceMarks,
) {
    let cache = &context.executor().state().split_traces.marks;

    for group in compared.chunk_by(|one, next| one.1 == next.1) {
        if let Some(key) = stripe_set(sources, &group[0].1) {
            let mut known: TraceMarks = cache
                .get(&key)
                .map_or_else(HashMap::new, Arc::unwrap_or_clone);
            known.extend(group.iter().map(|it| (it.0, marks[&it.0].clone())));
            cache.insert(key, Arc::new(known));
        }
    }
}

async fn compare_batch(
    context: &RequestContext,
    sources: &[SpanSource],
    traces: &[SplitTraceSources],
    handle: &QueryHandle,
) -> Result<BTreeMap<TraceFingerprint, Vec<SpanRow>>, QueryError> {
    let mut stripes = Vec::new();
    for (id, traces) in traces_by_source(traces) {
        stripes.extend(stripe_of(sources, id).map(|stripe| (stripe, traces)));
    }
    stripes.sort_by_key(|(stripe, _)| (stripe.arrival_sort_key(), stripe.stripe_id()));

    let mut reads = Vec::new();
    for (stripe, traces) in stripes {
        let read = read_identities(context, stripe, traces, handle);
        reads.push(handle.job_tolerating_block_errors(stripe.key(), read));
    }

    let mut lease = handle.new_memory_lease();
    let mut bytes = 0;
    let mut parts = Vec::new();
    let mut reads = buffered_in_order(reads, CONCURRENT_SOURCES);
    while let Some(read) = reads.try_next().await? {
        for part in read {
            bytes += part.spans.memory() + part.rows.len() * TABLE_BYTES;
            parts.push(part);
        }
        lease.resize(bytes)?;
    }

    let find = move |_: &QueryHandle| {
        let copies = find_later_copies(&parts);
        drop(lease);
        Ok(copies)
    };
    context.workers().run(handle, find).await
}

/// Reads the identity columns of the sorted `traces`.
async fn read_identities(
    context: &RequestContext,
    stripe: &Arc<BlockMeta>,
    traces: Vec<TraceFingerprint>,
    handle: &QueryHandle,
) -> Result<Vec<LocatedSpans>, QueryError> {
    let request = ScanRequest::new(Projection::only(reorder::IDENTITY_COLUMNS));
    let select = |table: &BlockTraceTable| table.find_by_fingerprints(&traces);
    let read = read_stored_traces(context, stripe, select, &request, handle).await?;

    let mut parts = Vec::new();
    for (spans, (group, rows)) in read.fragments.into_iter().zip(read.rows) {
        parts.push(LocatedSpans {
            stripe: stripe.stripe_id(),
            group,
            rows,
            spans,
        });
    }
    Ok(parts)
}

/// Returns the rows of the sorted `marks` that are in one row group.
pub(crate) fn marked_rows(marks: &[SpanRow], stripe: StripeId, group: u32) -> Vec<u32> {
    let first = marks.partition_point(|it| (it.stripe, it.group) < (stripe, group));
    let end = marks.partition_point(|it| (it.stripe, it.group) <= (stripe, group));
    marks[first..end].iter().map(|it| it.row).collect()
}
