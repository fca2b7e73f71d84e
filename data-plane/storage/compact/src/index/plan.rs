//! Plans the next change to a tenant's index partitions: which to create, merge or remove.
//!
//! Four partitions of similar size are merged into one, until it is full. A lookup therefore reads a few small partitions, plus one
//! for every 30 to 130 million traces.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use takt_block::BlockMeta;
use takt_block::partition::{ComparisonCoverage, IndexPartition, PartitionId};
use takt_model::{BlockId, RollupAttributes, UnixNano};
use takt_store::TenantBlocks;

use crate::SizeLimits;
use crate::plan::{MergePolicy, last_arrival_time};

const MERGED_AT_ONCE: usize = 4;
/// Number of traces, as a multiple of [`SizeLimits::block_spans`], at which a partition is full and no longer merged.
const FULL_BLOCKS: u64 = 4;
const FULL_BYTES: u64 = 1 << 30;
/// Estimated size in bytes of one split trace in a partition's lists, assuming that the trace is in two blocks.
const SPLIT_TRACE_BYTES: u64 = 22;
/// A large partition is merged only if its blocks end at least this long before the newest block. Later blocks may still be merged.
const MIN_LARGE_MERGE_AGE: Duration = Duration::from_hours(1);
/// Age at which a partition is rewritten if it has entries of removed blocks, or no lists of split traces.
const MAX_STALE: Duration = Duration::from_hours(24);
/// Age at which a partition that has only followed its hints is compared with all other partitions.
const MAX_UNCOMPARED: Duration = Duration::from_hours(1);
/// Maximum number of blocks that one step indexes. Limits the step's duration, and the size of the partition's catalogue entry.
const MAX_BLOCKS: usize = 256;

/// One change to a tenant's partitions.
#[derive(Debug, Clone)]
pub enum IndexStep {
    /// Removes partitions that are outdated, or whose blocks are all gone.
    Remove(Vec<PartitionId>),
    /// Writes a new partition for blocks that are not indexed yet.
    Index(Vec<Arc<BlockMeta>>),
    /// Replaces one or more partitions by a new one.
    Merge(Vec<Arc<IndexPartition>>),
    /// Replaces a partition by one with new rollups for some of its blocks.
    RebuildRollups(Arc<IndexPartition>),
}

impl IndexStep {
    /// Returns a step that rewrites or removes a partition that may still refer to removed blocks, or `None` if there is none.
    pub(crate) fn for_removed_blocks(blocks: &TenantBlocks) -> Option<Self> {
        let active: BTreeSet<BlockId> = blocks.metas.iter().map(|meta| meta.block).collect();
        let is_stale = |partition: &&Arc<IndexPartition>| {
            blocks.partitions.live_blocks(partition).count() < partition.blocks.len()
                || (partition.splits.iter()).any(|lists| !active.contains(&lists.block))
        };
        plan_partition_removal(blocks).or_else(|| {
            let stale = blocks.partitions.all().iter().find(is_stale)?;
            Some(Self::Merge(vec![Arc::clone(stale)]))
        })
    }
}

/// Returns the most urgent index step for a tenant, or `None` if none is due. `candidates` are the blocks that may be indexed.
#[must_use]
pub fn next_step(
    blocks: &TenantBlocks,
    candidates: &[Arc<BlockMeta>],
    policy: &MergePolicy,
) -> Option<IndexStep> {
    plan_partition_removal(blocks)
        .or_else(|| plan_indexing(candidates, policy))
        .or_else(|| plan_partition_merge(blocks, policy))
        .or_else(|| plan_stale_partition_rewrite(blocks, policy.now))
}

/// Returns a step that rebuilds the newest outdated rollups, if there are any. It is less urgent than any [other step](next_step).
#[must_use]
pub fn plan_rollup_rebuild(
    blocks: &TenantBlocks,
    attributes: &RollupAttributes,
) -> Option<IndexStep> {
    plan_all_rollup_rebuilds(blocks, attributes).next()
}

/// Returns a step for each partition with outdated rollups, the one with the newest of them first.
pub(crate) fn plan_all_rollup_rebuilds<'a>(
    blocks: &'a TenantBlocks,
    attributes: &'a RollupAttributes,
) -> impl Iterator<Item = IndexStep> {
    let mut seen = BTreeSet::new();
    blocks_with_outdated_rollups(blocks, attributes)
        .filter(move |(_, partition)| seen.insert(partition.id))
        .map(|(_, partition)| IndexStep::RebuildRollups(Arc::clone(partition)))
}

/// Returns the blocks whose rollups have an earlier format or revision, or predate one of
/// `attributes`, newest first, with their partitions.
pub(super) fn blocks_with_outdated_rollups<'a>(
    blocks: &'a TenantBlocks,
    attributes: &'a RollupAttributes,
) -> impl Iterator<Item = (&'a Arc<BlockMeta>, &'a Arc<IndexPartition>)> {
    blocks.metas.iter().filter_map(|meta| {
        let (partition, indexed) = blocks.partitions.find_for_block(meta.block)?;
        // Queries use no rollup of a block whose metadata lacks the range of start times.
        let lacks_attribute = meta.takt.starts.is_some()
            && (indexed.rollups.as_ref()).is_some_and(|it| it.predates_any(attributes.keys()));
        (indexed.has_outdated_rollups() || lacks_attribute).then_some((meta, partition))
    })
}

/// Returns a step that removes the empty and the outdated partitions, if there are any.
pub(crate) fn plan_partition_removal(blocks: &TenantBlocks) -> Option<IndexStep> {
    let all = blocks.partitions.all().iter();
    let empty = all.filter(|it| blocks.partitions.live_blocks(it).next().is_none());
    let mut unused: Vec<PartitionId> = empty.map(|partition| partition.id).collect();
    unused.extend(blocks.partitions.outdated());
    (!unused.is_empty()).then_some(IndexStep::Remove(unused))
}

fn plan_indexing(candidates: &[Arc<BlockMeta>], policy: &MergePolicy) -> Option<IndexStep> {
    let sizes = &policy.sizes;
    let traces = |metas: &[Arc<BlockMeta>]| metas.iter().map(|meta| meta.traces).sum::<u64>();
    let is_due =
        |meta: &Arc<BlockMeta>| policy.now.since(last_arrival_time(meta)) >= policy.quiet_period;
    if traces(candidates) < sizes.max_stripe_traces() && !candidates.iter().any(is_due) {
        return None;
    }
    // `candidates` is sorted newest first. Index those first, because most queries read recent data.
    let (mut chosen, mut total) = (Vec::new(), 0);
    for meta in candidates.iter().take(MAX_BLOCKS) {
        if total >= sizes.block_spans / 4 {
            break;
        }
        total += meta.traces;
        chosen.push(Arc::clone(meta));
    }
    Some(IndexStep::Index(chosen))
}

pub(super) fn is_partition_full(traces: u64, sizes: &SizeLimits) -> bool {
    traces >= FULL_BLOCKS * sizes.block_spans
}

/// Whether a partition is due for a full check for split traces, which looks up each of its traces in all other partitions.
pub(super) fn is_due_for_full_comparison(partition: &IndexPartition, now: UnixNano) -> bool {
    let age = now.since(partition.created_at());
    match partition.compared {
        ComparisonCoverage::All => false,
        ComparisonCoverage::Overlapping => age >= MAX_UNCOMPARED,
        ComparisonCoverage::Nothing => age >= MAX_STALE,
    }
}

/// Returns the most urgent merge of partitions, if one is due.
pub(crate) fn plan_partition_merge(
    blocks: &TenantBlocks,
    policy: &MergePolicy,
) -> Option<IndexStep> {
    // Any merge of a partition that is due makes a full comparison, so the largest one comes first.
    plan_full_comparison(blocks, policy).or_else(|| plan_merge_by_size(blocks, &policy.sizes))
}

/// Merges the partitions that have only followed their hints, once the oldest is due. They then
/// share one full comparison, which reads all of the tenant's trace IDs (ADR 132).
fn plan_full_comparison(blocks: &TenantBlocks, policy: &MergePolicy) -> Option<IndexStep> {
    let mut uncompared = blocks.partitions.all().to_vec();
    uncompared.retain(|it| it.compared == ComparisonCoverage::Overlapping);
    uncompared.sort_by_key(|it| it.id);
    if !is_due_for_full_comparison(uncompared.first()?, policy.now) {
        return None;
    }

    let sizes = &policy.sizes;
    let max_bytes = MERGED_AT_ONCE as u64 * FULL_BYTES;
    let max_splits = (sizes.max_split_traces() / 2) as u64;
    let mut chosen = Vec::new();
    let (mut traces, mut bytes, mut splits) = (0, 0, 0);
    for partition in uncompared {
        bytes += partition.size;
        splits += estimate_split_traces(&partition);
        let fits = !is_partition_full(traces, sizes) && bytes <= max_bytes && splits <= max_splits;
        if !fits && !chosen.is_empty() {
            break;
        }
        let live = blocks.partitions.live_blocks(&partition);
        traces += live.map(|it| it.traces).sum::<u64>();
        chosen.push(partition);
    }
    Some(IndexStep::Merge(chosen))
}

fn estimate_split_traces(partition: &IndexPartition) -> u64 {
    let bytes: u64 = partition.splits.iter().map(|it| it.all.length).sum();
    bytes / SPLIT_TRACE_BYTES
}

fn plan_merge_by_size(blocks: &TenantBlocks, sizes: &SizeLimits) -> Option<IndexStep> {
    let ends = blocks.metas.iter().map(|meta| (meta.block, meta.end));
    let ends: HashMap<BlockId, UnixNano> = ends.collect();
    let settled = blocks.metas.first()?.end.minus(MIN_LARGE_MERGE_AGE);
    let mut tiers = BTreeMap::<u32, Vec<(UnixNano, &Arc<IndexPartition>)>>::new();
    for partition in blocks.partitions.all() {
        let live = || blocks.partitions.live_blocks(partition);
        let traces: u64 = live().map(|it| it.traces).sum();
        let end = live().map(|it| ends[&it.block]).max().unwrap_or_default();
        let max_splits = (sizes.max_split_traces() / MERGED_AT_ONCE / 2) as u64;
        let is_mergeable = !is_partition_full(traces, sizes)
            && partition.size < FULL_BYTES
            && partition.compared != ComparisonCoverage::Nothing
            && estimate_split_traces(partition) <= max_splits
            && (traces < sizes.block_spans / 8 || end <= settled);
        if is_mergeable {
            let units = traces / (sizes.target_stripe_spans() / 2);
            let tier = units.max(1).ilog(MERGED_AT_ONCE as u64);
            tiers.entry(tier).or_default().push((end, partition));
        }
    }
    let mut tier = tiers.into_values().find(|it| it.len() >= MERGED_AT_ONCE)?;
    tier.sort_by_key(|(end, partition)| (*end, partition.id));
    let oldest = tier.into_iter().take(MERGED_AT_ONCE);
    Some(IndexStep::Merge(
        oldest.map(|(_, it)| Arc::clone(it)).collect(),
    ))
}

fn plan_stale_partition_rewrite(blocks: &TenantBlocks, now: UnixNano) -> Option<IndexStep> {
    let active: BTreeSet<BlockId> = blocks.metas.iter().map(|meta| meta.block).collect();
    let is_due = |partition: &&Arc<IndexPartition>| {
        let all: u64 = partition.blocks.iter().map(|it| it.traces).sum();
        let live = blocks.partitions.live_blocks(partition);
        let live: u64 = live.map(|it| it.traces).sum();
        // A correction also contains names and error messages from the blocks of other partitions.
        let has_stale_correction = (partition.splits.iter())
            .any(|lists| !lists.corrections.is_empty() && !active.contains(&lists.block));
        let is_stale =
            (live < all || has_stale_correction) && now.since(partition.created_at()) >= MAX_STALE;
        2 * live < all || is_stale || is_due_for_full_comparison(partition, now)
    };
    let due = blocks.partitions.all().iter().find(is_due)?;
    Some(IndexStep::Merge(vec![Arc::clone(due)]))
}
