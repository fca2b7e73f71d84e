//! Writes the corrections of a new partition, with which a service report counts split traces without reading their spans (ADR 111).

use std::cmp::Reverse;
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

/// Limits the size of the catalogue. A block of a busy tenant covers only minutes, so its long
/// traces have parts in many combinations of its neighbours.
const MAX_GROUPS_PER_BLOCK: usize = 32;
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
    for partition in replaced.iter().filter(|it| !it.has_outdated_corrections()) {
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

    groups.retain(|group, traces| {
        let all: u64 = group.iter().map(|it| blocks[it].traces).sum();
        let max = (all / TRACES_PER_SPLIT_TRACE).clamp(SMALL_GROUP_TRACES, MAX_GROUP_TRACES);
        max >= traces.len() as u64
    });
    keep_largest_groups(&mut groups);

    let groups = groups.into_iter();
    groups
        .map(|(group, traces)| (group, Vec::from_iter(traces.into_iter().cloned())))
        .collect()
}

/// Removes the smallest groups of the blocks that are in too many. A query reads their traces.
fn keep_largest_groups<T>(groups: &mut BTreeMap<Vec<BlockId>, Vec<T>>) {
    let mut largest_first = Vec::from_iter(std::mem::take(groups));
    largest_first.sort_by_key(|(_, traces)| Reverse(traces.len()));

    let mut counts = HashMap::<BlockId, usize>::new();
    for (group, traces) in largest_first {
        let is_full = |block: &BlockId| counts.get(block) == Some(&MAX_GROUPS_PER_BLOCK);
        if group.iter().any(is_full) {
            continue;
        }

        for block in &group {
            *counts.entry(*block).or_default() += 1;
        }
        groups.insert(group, traces);
    }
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

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_block_in_too_many_groups_keeps_the_largest() {
        let block = |number: usize| BlockId(Uuid::from_u128(number as u128));
        let with_first = |other: usize| (vec![block(0), block(other)], vec![(); other]);
        let mut groups = BTreeMap::from_iter((1..=MAX_GROUPS_PER_BLOCK + 2).map(with_first));
        groups.insert(vec![block(1), block(2)], vec![()]);

        let mut expected = groups.clone();
        expected.remove(&with_first(1).0);
        expected.remove(&with_first(2).0);
        keep_largest_groups(&mut groups);
        assert_eq!(groups, expected);
    }
}
