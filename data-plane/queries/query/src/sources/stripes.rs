//! Finds the stripes of blocks that a query has to read. A block without stripes is treated as a single stripe.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use futures::{FutureExt as _, TryStreamExt as _};
use takt_block::partition::{IndexPartition, IndexedBlock, PartitionId, SortedPostingRun};
use takt_block::{BlockKey, BlockMeta, StripeKey, TraceFilter};
use takt_model::{BlockFormat, BlockId, TenantId, TimeRange, TraceId};
use takt_store_reader::splits::TEMPO_MARGIN;
use takt_store_reader::{Error, IndexPartitions, StoreReader, TenantBlocks};

use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, buffered_in_order, join_in_order};

/// Maximum number of concurrent small reads (a few kilobytes each) from the store.
pub(crate) const SMALL_READS: usize = 256;
/// Maximum number of concurrent reads of trace filters, which can be a few megabytes each.
const FILTER_READS: usize = 8;
/// Approximate size of a trace filter per trace, including the sampling decisions.
const FILTER_PART_BYTES_PER_TRACE: u64 = 6;

/// Whether a block is native but too old to have a trace filter.
pub(crate) fn lacks_trace_filter(meta: &BlockMeta) -> bool {
    !meta.has_trace_filter() && meta.block_format() == BlockFormat::Native
}

/// Returns `time` with a margin on both sides. Unindexed blocks in that range are always searched for other parts of a trace.
pub(crate) fn widen_by_one_hour(time: TimeRange) -> TimeRange {
    time.widen(TEMPO_MARGIN)
}

/// The partitions of each tenant of a query.
#[derive(Debug, Clone, Default)]
pub(crate) struct IndexPartitionsByTenant(pub(crate) BTreeMap<TenantId, Arc<IndexPartitions>>);

impl IndexPartitionsByTenant {
    /// Returns the partitions except `ignored`, whose blocks then count as not indexed.
    pub(crate) fn without(&self, ignored: &[PartitionId]) -> Self {
        let mut others = self.clone();
        for partitions in others.0.values_mut().filter(|_| !ignored.is_empty()) {
            *partitions = Arc::new(partitions.without(ignored));
        }
        others
    }

    /// Returns the partition that indexes a block, and its entry for the block.
    pub(crate) fn find_block(
        &self,
        meta: &BlockMeta,
    ) -> Option<(&Arc<IndexPartition>, &IndexedBlock)> {
        self.0.get(&meta.tenant)?.find_for_block(meta.block)
    }
}

/// The result of listing stripes: those that were found, and the blocks whose listing failed.
#[derive(Debug)]
pub struct StripeListing {
    found: Vec<Arc<BlockMeta>>,
    failed: Vec<(BlockKey, Error)>,
}

impl StripeListing {
    /// Returns the stripes that were listed, and marks the query as partial for each block that failed.
    pub(crate) fn skip_failed_blocks(self, handle: &QueryHandle) -> Vec<Arc<BlockMeta>> {
        for (block, error) in self.failed {
            handle.record_skipped_block(block, error);
        }
        self.found
    }

    /// Returns the stripes if every block could be listed.
    ///
    /// # Errors
    /// When the stripes of a block could not be read.
    pub fn into_result(mut self) -> Result<Vec<Arc<BlockMeta>>, QueryError> {
        match self.failed.pop() {
            Some((_, error)) => Err(error.into()),
            None => Ok(self.found),
        }
    }
}

/// Lists the stripes of `blocks` that `keep` accepts, in block order. A block that `keep` rejects is skipped with all of its stripes.
pub async fn list_stripes(
    store: &StoreReader,
    blocks: &[Arc<BlockMeta>],
    keep: &(dyn Fn(&BlockMeta) -> bool + Sync),
) -> StripeListing {
    let blocks = Vec::from_iter(blocks.iter().filter(|meta| keep(meta)));
    let lists = blocks.iter().map(|meta| store.read_stripes(meta).boxed());
    let lists = join_in_order(lists.collect(), SMALL_READS).await;
    let (mut found, mut failed) = (Vec::new(), Vec::new());
    for (meta, list) in blocks.into_iter().zip(lists) {
        match list {
            Ok(all) => found.extend(all.iter().filter(|it| keep(it)).cloned()),
            Err(error) => failed.push((meta.key(), error)),
        }
    }
    StripeListing { found, failed }
}

/// Loads the missing trace filters of `stripes`, the newest first, up to about `max_bytes`. Returns two lists: the stripes that
/// need no further loading, and those whose filters exceeded the limit.
///
/// # Errors
/// When a filter cannot be read.
pub async fn load_trace_filters(
    store: &StoreReader,
    stripes: Vec<Arc<BlockMeta>>,
    max_bytes: usize,
) -> Result<(Vec<Arc<BlockMeta>>, Vec<Arc<BlockMeta>>), QueryError> {
    let mut omitted = Vec::from_iter(stripes.iter().filter(|it| it.takt.is_filter_omitted));
    omitted.sort_by_key(|meta| Reverse((meta.arrival_sort_key(), meta.stripe_id())));
    let mut bytes = 0;
    let beyond = omitted.into_iter().skip_while(|meta| {
        let fits = bytes <= max_bytes as u64;
        bytes += FILTER_PART_BYTES_PER_TRACE * meta.traces;
        fits
    });
    let beyond: HashSet<StripeKey> = beyond.map(|meta| meta.stripe_key()).collect();
    let fits = |meta: &Arc<BlockMeta>| beyond.is_empty() || !beyond.contains(&meta.stripe_key());
    let (mut stripes, left_out): (Vec<_>, Vec<_>) = stripes.into_iter().partition(fits);
    let omitted = stripes.iter_mut().filter(|it| it.takt.is_filter_omitted);
    let reads = omitted.map(|meta| {
        let read = async move {
            *meta = store.load_meta_with_filter(meta).await?;
            Ok(())
        };
        read.boxed()
    });
    buffered_in_order(reads.collect(), FILTER_READS)
        .try_collect::<()>()
        .await?;
    Ok((stripes, left_out))
}

/// Returns the stripes that may contain a trace, newest block first. Falls back to trace filters if a partition is unreadable.
pub(crate) async fn locate_trace(
    store: &StoreReader,
    tenant: &TenantId,
    blocks: &TenantBlocks,
    id: TraceId,
) -> StripeListing {
    let partitions = blocks.partitions.all();
    let lookups = partitions.iter().map(|partition| {
        let lookup = async move {
            let reader = store.partition_reader(tenant, partition);
            let hashes = [TraceFilter::hash(id)];
            reader
                .find_stripes(partition.traces, &hashes, SortedPostingRun::TRACE_BITS)
                .await
        };
        lookup.boxed()
    });
    let lookups = join_in_order(lookups.collect(), SMALL_READS).await;
    let (mut located, mut failed) = (HashMap::<BlockId, Vec<u32>>::new(), HashSet::new());
    for (partition, found) in partitions.iter().zip(lookups) {
        match found {
            Ok(found) => {
                for (_, stripe) in found {
                    located.entry(stripe.block).or_default().push(stripe.number);
                }
            }
            Err(_) => _ = failed.insert(partition.id),
        }
    }
    let is_searched = |block: BlockId| {
        let indexed = blocks.partitions.find_for_block(block);
        indexed.is_some_and(|(partition, _)| !failed.contains(&partition.id))
    };
    let candidates = Vec::from_iter(blocks.metas.iter().filter(|it| it.may_contain(id)).cloned());
    let keep = |meta: &BlockMeta| match (is_searched(meta.block), located.get(&meta.block)) {
        (false, _) => true,
        (true, None) => false,
        (true, Some(numbers)) => meta.is_striped() || numbers.contains(&meta.stripe_id().number),
    };
    let mut stripes = list_stripes(store, &candidates, &keep).await;
    let checks = std::mem::take(&mut stripes.found).into_iter().map(|meta| {
        let is_searched = is_searched(meta.block);
        let check = async move {
            // If the filter cannot be read, keep the stripe. Opening the stripe later reports any damage.
            let may_hold = |it: Arc<BlockMeta>| it.may_contain(id);
            let is_kept = is_searched
                || store
                    .load_meta_with_filter(&meta)
                    .await
                    .map_or(true, may_hold);
            is_kept.then_some(meta)
        };
        check.boxed()
    });
    let checks = join_in_order(checks.collect(), FILTER_READS).await;
    stripes.found = checks.into_iter().flatten().collect();
    stripes
}
