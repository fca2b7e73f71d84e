//! Writes the corrections of a new partition, with which a service report counts split traces without reading their spans (ADR 111).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use takt_block::partition::{IndexPartition, SplitTrace, SplitTraceLists};
use takt_block::rollup::{RollupSet, SplitTraceCorrection};
use takt_block::{BlockMeta, Extent};
use takt_model::BlockId;
use takt_store::{Error, ObjectUpload};
use takt_trace::rollup::{Rollup, RollupLayout, RollupMerger};
use takt_trace::{SpanColumns, reorder, services};

use crate::TenantCompactor;
use crate::split_traces::read_parts_within;

/// A block whose split traces form more groups gets no corrections, which limits the size of the catalogue.
const MAX_GROUPS_PER_BLOCK: usize = 8;
/// A group may have one in this many of its blocks' traces, which limits the CPU time of counting them twice more.
const TRACES_PER_SPLIT_TRACE: u64 = 32;
/// A group may always have this many traces.
const SMALL_GROUP_TRACES: u64 = 64;
/// Maximum number of traces in a group.
const MAX_GROUP_TRACES: u64 = 16_384;
/// Maximum memory for the spans of a group. Joining them takes up to three times as much.
const MAX_GROUP_BYTES: usize = 64 << 20;

/// Writes a correction for each *group* of `traces` that have parts in the same blocks. Copies it from `replaced` if the group
/// is unchanged. Returns the extents of each block's corrections.
pub(super) async fn write_corrections(
    job: TenantCompactor<'_>,
    blocks: &HashMap<BlockId, Arc<BlockMeta>>,
    traces: &BTreeMap<u64, SplitTrace>,
    replaced: &[Arc<IndexPartition>],
    upload: &mut ObjectUpload,
) -> Result<BTreeMap<BlockId, Vec<Extent>>, Error> {
    let store = job.catalogue.store().uncached();
    let (mut groups, mut written) = (choose_groups(blocks, traces), Vec::new());
    for partition in replaced {
        let reader = store.partition_reader(job.tenant, partition);
        for extent in SplitTraceLists::correction_extents(&partition.splits) {
            let bytes = reader.read_extents(&[extent]).await?.swap_remove(0);
            let stored = SplitTraceCorrection::parse(&bytes);
            let stored = stored.map_err(|source| reader.report_damage(source))?;
            let group = stored.traces.first().map(blocks_of).unwrap_or_default();
            if groups.get(&group) == Some(&stored.traces) {
                groups.remove(&group);
                written.push((group, upload.write(&bytes).await?));
            }
        }
    }
    let set = RollupSet::new(job.rollup_attributes().keys());
    let attributes = Vec::from_iter(set.attributes().map(str::to_owned));
    let projection = services::columns().union(services::error_columns());
    for (group, traces) in groups {
        let read = read_parts_within(&store, blocks, &traces, &projection, MAX_GROUP_BYTES);
        let parts = match Box::pin(read).await {
            Ok(Some(parts)) => parts,
            Ok(None) => continue,
            // An unreadable block must not keep the others from being indexed.
            Err(error) => {
                tracing::warn!(tenant = %job.tenant, %error, "cannot read split traces for the index; service reports read their spans instead");
                continue;
            }
        };
        let attributes = attributes.clone();
        let encode = move || encode_correction(&traces, &parts, &attributes);
        if let Some(bytes) = takt_kit::blocking(encode).await {
            written.push((group, upload.write(&bytes).await?));
        }
    }
    let mut by_block = BTreeMap::<BlockId, Vec<Extent>>::new();
    for (group, extent) in written {
        for block in group {
            by_block.entry(block).or_default().push(extent);
        }
    }
    Ok(by_block)
}

/// Groups the traces by their blocks, and returns the groups that are within the limits.
fn choose_groups(
    blocks: &HashMap<BlockId, Arc<BlockMeta>>,
    traces: &BTreeMap<u64, SplitTrace>,
) -> BTreeMap<Vec<BlockId>, Vec<SplitTrace>> {
    let mut groups = BTreeMap::<Vec<BlockId>, Vec<&SplitTrace>>::new();
    for trace in traces.values() {
        groups.entry(blocks_of(trace)).or_default().push(trace);
    }
    let mut group_counts = HashMap::<BlockId, usize>::new();
    for block in groups.keys().flatten() {
        *group_counts.entry(*block).or_default() += 1;
    }
    groups.retain(|group, traces| {
        let all: u64 = group.iter().map(|it| blocks[it].traces).sum();
        let max = (all / TRACES_PER_SPLIT_TRACE).clamp(SMALL_GROUP_TRACES, MAX_GROUP_TRACES);
        let has_few_groups = |block: &BlockId| group_counts[block] <= MAX_GROUPS_PER_BLOCK;
        max >= traces.len() as u64 && group.iter().all(has_few_groups)
    });
    let groups = groups.into_iter();
    groups
        .map(|(group, traces)| (group, Vec::from_iter(traces.into_iter().cloned())))
        .collect()
}

fn blocks_of(trace: &SplitTrace) -> Vec<BlockId> {
    let mut blocks = Vec::from_iter(trace.stripes.iter().map(|it| it.block));
    blocks.dedup();
    blocks
}

/// Counts the parts separately and joined. Returns `None` if a rollup cannot count their spans.
fn encode_correction(
    traces: &[SplitTrace],
    parts: &[SpanColumns],
    attributes: &[String],
) -> Option<Vec<u8>> {
    let count = |spans: &SpanColumns| Rollup::from_spans(spans, attributes, usize::MAX);
    let mut separate = RollupMerger::new(RollupLayout {
        minutes: 1,
        attributes: attributes.to_vec(),
    });
    for part in parts {
        separate.add(&count(part)?);
    }
    let whole = count(&reorder::dedup_spans(reorder::join(parts)))?;
    SplitTraceCorrection::encode(traces, separate.sum(), &whole)
}
