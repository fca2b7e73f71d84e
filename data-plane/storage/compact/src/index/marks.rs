//! Writes the marks of a new partition: the rows of the later copies of duplicate spans (ADR 112).

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use takt_block::partition::{
    IndexPartition, LocatedSpans, MarkedTrace, SplitTrace, decode_marks, encode_marks,
    find_later_copies,
};
use takt_block::{BlockMeta, Extent, RowSelector};
use takt_model::{BlockFormat, BlockId};
use takt_store::{Error, ObjectUpload, Store};
use takt_trace::{Projection, SpanColumns, reorder};

use super::compare::TRACES_AT_ONCE;
use crate::TenantCompactor;
use crate::split_traces::stripes_in_arrival_order;

/// Writes a mark list for each block in which one of `traces` has duplicates, and returns their
/// extents. Copies the marks of a trace from `replaced` if its stripes are unchanged.
pub(super) async fn write_marks(
    job: TenantCompactor<'_>,
    blocks: &HashMap<BlockId, Arc<BlockMeta>>,
    traces: &BTreeMap<u64, SplitTrace>,
    replaced: &[Arc<IndexPartition>],
    upload: &mut ObjectUpload,
) -> Result<BTreeMap<BlockId, Extent>, Error> {
    let store = job.catalogue.store().uncached();
    let mut marked = BTreeMap::<u64, MarkedTrace>::new();
    for partition in replaced {
        let reader = store.partition_reader(job.tenant, partition);
        let extents: Vec<Extent> = partition.splits.iter().filter_map(|it| it.marks).collect();
        for list in reader.read_extents(&extents).await? {
            for stored in decode_marks(&list).map_err(|source| reader.report_damage(source))? {
                if traces.get(&stored.trace.fingerprint) == Some(&stored.trace) {
                    marked.insert(stored.trace.fingerprint, stored);
                }
            }
        }
    }

    let mut unmarked = Vec::new();
    for trace in traces.values() {
        let is_native = |block: BlockId| blocks[&block].block_format() == BlockFormat::Native;
        if trace.has_duplicates
            && !marked.contains_key(&trace.fingerprint)
            && trace.stripes.iter().all(|it| is_native(it.block))
        {
            unmarked.push(trace.clone());
        }
    }
    unmarked.sort_by(|one: &SplitTrace, other| one.stripes.cmp(&other.stripes));

    for batch in unmarked.chunks(TRACES_AT_ONCE) {
        match Box::pin(mark_traces(&store, blocks, batch)).await {
            Ok(found) => marked.extend(found.into_iter().map(|it| (it.trace.fingerprint, it))),
            // An unreadable block must not keep the others from being indexed.
            Err(error) => {
                tracing::warn!(tenant = %job.tenant, %error, "cannot mark duplicate spans for the index; queries compare the spans instead");
            }
        }
    }

    let mut by_block = BTreeMap::<BlockId, Vec<&MarkedTrace>>::new();
    for trace in marked.values() {
        let own: BTreeSet<BlockId> = trace.trace.stripes.iter().map(|it| it.block).collect();
        for block in own {
            by_block.entry(block).or_default().push(trace);
        }
    }
    let mut extents = BTreeMap::new();
    for (block, traces) in by_block {
        extents.insert(block, upload.write(&encode_marks(&traces)).await?);
    }
    Ok(extents)
}

/// Compares the spans of `traces`, whose stripes must be in native blocks.
async fn mark_traces(
    store: &Store,
    blocks: &HashMap<BlockId, Arc<BlockMeta>>,
    traces: &[SplitTrace],
) -> Result<Vec<MarkedTrace>, Error> {
    let mut parts = Vec::new();
    for (stripe, fingerprints) in stripes_in_arrival_order(store, blocks, traces).await? {
        parts.extend(Box::pin(read_identities(store, &stripe, &fingerprints)).await?);
    }
    let mut copies = takt_kit::blocking(move || find_later_copies(&parts)).await;

    let mark = |trace: &SplitTrace| MarkedTrace {
        trace: trace.clone(),
        rows: copies.remove(&trace.fingerprint).unwrap_or_default(),
    };
    Ok(traces.iter().map(mark).collect())
}

/// Reads the identity columns of the traces with the sorted `fingerprints`.
async fn read_identities(
    store: &Store,
    stripe: &BlockMeta,
    fingerprints: &[u64],
) -> Result<Vec<LocatedSpans>, Error> {
    let identity = Projection::only(reorder::IDENTITY_COLUMNS);
    let opened = store.open_verified_uncached(stripe).await?;
    let mut by_group = BTreeMap::<usize, Vec<_>>::new();
    for (_, location) in opened.find_by_fingerprints(fingerprints) {
        by_group
            .entry(location.group)
            .or_default()
            .push(location.rows);
    }

    let mut parts = Vec::new();
    for (group, ranges) in by_group {
        let rows: Vec<u32> = ranges.iter().cloned().flatten().collect();
        let read = store.read_uncached(&opened, group, &identity, RowSelector::Ranges(ranges));
        let spans = read.await?;
        parts.push(LocatedSpans {
            stripe: stripe.stripe_id(),
            group: u32::try_from(group).expect("a stripe has few row groups"),
            rows,
            spans: SpanColumns::clone(&spans),
        });
    }
    Ok(parts)
}
