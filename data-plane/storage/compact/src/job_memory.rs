//! Estimates the memory of a job from metadata, as if the job kept all of its data in memory.

use std::sync::Arc;

use takt_block::BlockMeta;
use takt_block::partition::IndexPartition;
use takt_store::TenantBlocks;

use crate::index::IndexStep;
use crate::plan::rewrite_memory;

/// Memory for one posting of a partition that is merged: it is decoded, concatenated and sorted.
const BYTES_PER_POSTING: u64 = 48;

/// Returns the memory in bytes to rewrite or index `metas`, which are some of a tenant's `blocks`.
pub(crate) fn for_blocks(metas: &[Arc<BlockMeta>], blocks: &TenantBlocks) -> usize {
    let own = metas.iter().map(|meta| rewrite_memory(meta));
    own.fold(for_split_traces(blocks), usize::saturating_add)
}

/// Returns the memory in bytes for a step of the tenant that has `blocks`.
pub(crate) fn for_index_step(step: &IndexStep, blocks: &TenantBlocks) -> usize {
    match step {
        IndexStep::Remove(_) => 0,
        IndexStep::Index(metas) => for_blocks(metas, blocks),
        IndexStep::Merge(partitions) => {
            let own = partitions.iter().map(|partition| for_partition(partition));
            own.fold(for_split_traces(blocks), usize::saturating_add)
        }
        IndexStep::RebuildRollups(partition) => {
            let mut metas = blocks.metas.clone();
            metas.retain(|meta| partition.blocks.iter().any(|it| it.block == meta.block));
            for_blocks(&metas, blocks).saturating_add(for_partition(partition))
        }
    }
}

fn for_partition(partition: &IndexPartition) -> usize {
    let postings = partition.traces.postings + partition.values.postings;
    usize::try_from(postings * BYTES_PER_POSTING + partition.size).unwrap_or(usize::MAX)
}

/// Returns the memory to read the other parts of split traces, which can be in any row group.
fn for_split_traces(blocks: &TenantBlocks) -> usize {
    let row_group = |meta: &Arc<BlockMeta>| rewrite_memory(meta) / meta.groups.max(1) as usize;
    blocks.metas.iter().map(row_group).max().unwrap_or(0)
}
