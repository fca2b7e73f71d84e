//! Reads the rollups of a batch of blocks, with as few round trips as possible.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use takt_block::partition::{IndexPartition, IndexedBlock, PartitionId};
use takt_block::{BlockKey, BlockMeta, Extent, StripeKey};
use takt_store_reader::StoreReader;
use takt_store_reader::splits::SplitScope;
use takt_trace::rollup::Rollup;

use crate::stripes::IndexPartitionsByTenant;

/// A rollup as it is stored.
#[derive(Debug, Clone)]
pub(crate) struct EncodedRollup {
    counts: Bytes,
    detail: Option<Bytes>,
}

impl EncodedRollup {
    pub(crate) fn size(&self) -> usize {
        self.counts.len() + self.detail.as_ref().map_or(0, Bytes::len)
    }

    pub(crate) fn decode(&self) -> Result<Rollup, takt_block::Error> {
        match &self.detail {
            Some(detail) => takt_block::rollup::decode_with_detail(&self.counts, detail),
            None => takt_block::rollup::decode(&self.counts),
        }
    }
}

/// Estimates the memory that a block's rollup and split-trace lists take once they are read.
pub(super) fn estimate_prefetch_memory(
    meta: &BlockMeta,
    partitions: &IndexPartitionsByTenant,
    scope: SplitScope,
) -> u64 {
    /// A decoded split trace takes this many times its stored size.
    const GROWTH: u64 = 16;
    let Some(of_tenant) = partitions.0.get(&meta.tenant) else {
        return 0;
    };
    let lists = of_tenant.split_trace_lists(meta.block);
    let lists = lists.filter_map(|(_, lists)| scope.list_extent(lists));
    let rollup = partitions
        .find_block(meta)
        .and_then(|(_, indexed)| indexed.rollup);
    let rollup = rollup.filter(|_| scope == SplitScope::Duplicated);
    GROWTH * lists.map(|it| it.length).sum::<u64>() + rollup.map_or(0, |it| it.length)
}

/// Reads the block-level rollups of `blocks`. Unreadable rollups are omitted.
pub(crate) async fn read_block_rollups(
    store: &StoreReader,
    blocks: &[Arc<BlockMeta>],
    partitions: &IndexPartitionsByTenant,
    with_detail: bool,
) -> HashMap<BlockKey, EncodedRollup> {
    let (counts, mut details) = futures::join!(
        read_rollup_parts(store, blocks, partitions, |indexed| indexed.rollup),
        read_rollup_parts(store, blocks, partitions, |indexed| indexed
            .rollup_detail
            .filter(|_| with_detail)),
    );
    let rollups = counts.into_iter().filter_map(|(block, counts)| {
        let detail = details.remove(&block);
        (detail.is_some() == with_detail).then_some((block, EncodedRollup { counts, detail }))
    });
    rollups.collect()
}

/// Reads one part of each block's rollup from the block's partition.
async fn read_rollup_parts(
    store: &StoreReader,
    blocks: &[Arc<BlockMeta>],
    partitions: &IndexPartitionsByTenant,
    part: impl Fn(&IndexedBlock) -> Option<Extent>,
) -> HashMap<BlockKey, Bytes> {
    let mut requests = BTreeMap::<PartitionId, (&IndexPartition, Vec<(BlockKey, Extent)>)>::new();
    for meta in blocks {
        if let Some((partition, indexed)) = partitions.find_block(meta)
            && let Some(extent) = part(indexed)
        {
            let (_, parts) = requests
                .entry(partition.id)
                .or_insert((partition, Vec::new()));
            parts.push((meta.key(), extent));
        }
    }
    let mut reads = Vec::new();
    for (partition, parts) in requests.into_values() {
        reads.push(async move {
            let (blocks, extents): (Vec<BlockKey>, Vec<Extent>) = parts.into_iter().unzip();
            let reader = store.partition_reader(&blocks[0].0, partition);
            let bytes = reader.read_extents_cached(&extents).await;
            blocks.into_iter().zip(bytes.unwrap_or_default())
        });
    }
    join_all(reads).await.into_iter().flatten().collect()
}

/// Reads the rollups of `stripes`, which must be grouped by block. Unreadable rollups are omitted.
pub(super) async fn read_stripe_rollups(
    store: &StoreReader,
    stripes: &[Arc<BlockMeta>],
) -> HashMap<StripeKey, EncodedRollup> {
    let mut reads = Vec::new();
    for of_block in stripes.chunk_by(|one, next| one.key() == next.key()) {
        let extent =
            |meta: &Arc<BlockMeta>| Some((meta.stripe_key(), meta.takt.stripe.as_ref()?.rollup?));
        let (keys, extents): (Vec<_>, Vec<_>) = of_block.iter().filter_map(extent).unzip();
        reads.push(async move {
            let parts = store.read_extents_cached(&of_block[0], &extents).await;
            let rollups = parts.unwrap_or_default().into_iter();
            let rollups = rollups.map(|counts| EncodedRollup {
                counts,
                detail: None,
            });
            keys.into_iter().zip(rollups)
        });
    }
    join_all(reads).await.into_iter().flatten().collect()
}
