//! Chooses the rollups that can answer a query, reads them with as few round trips as possible, and evaluates them.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use takt_block::partition::{IndexPartition, PartitionId};
use takt_block::rollup::{RollupReader, RollupSet, RollupTier};
use takt_block::{BlockKey, BlockMeta, Extent, StripeKey};
use takt_engine::metrics::{accumulate_rollup, filter_rollup_rows};
use takt_model::TimeRange;
use takt_store_reader::StoreReader;
use takt_trace::rollup::Rollup;
use takt_trace::span_groups::MINUTE;

use super::job::{JobOutput, with_eval_context};
use crate::error::QueryError;
use crate::plan::QueryPlan;
use crate::stripes::IndexPartitionsByTenant;
use crate::work::QueryHandle;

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

    /// Decodes the whole rollup of the block or stripe `meta`.
    pub(crate) fn decode(&self, meta: &BlockMeta) -> Result<Rollup, takt_block::Error> {
        read_series(self.open()?, meta, |_| true)
    }

    fn open(&self) -> Result<RollupReader, takt_block::Error> {
        RollupReader::open(&self.counts, self.detail.as_deref())
    }

    /// Computes a metrics query from the rollup of the block or stripe `meta`.
    pub(super) fn evaluate(
        &self,
        plan: &QueryPlan,
        meta: &BlockMeta,
        handle: &QueryHandle,
    ) -> Result<JobOutput, QueryError> {
        let (plans, reader, mut lease) = (
            plan.metrics_plans(),
            self.open()?,
            handle.new_memory_lease(),
        );
        let series = reader.series_rows();
        lease.resize(reader.memory() + series.memory())?;
        let matching: Vec<_> = with_eval_context(TimeRange::ALL, None, handle, |scope| {
            plans
                .iter()
                .map(|plan| filter_rollup_rows(&series, plan, scope))
                .collect()
        })?;
        let rollup = read_series(reader, meta, |at| matching.iter().any(|it| it.contains(at)))?;
        lease.resize(rollup.memory())?;
        let partials = with_eval_context(TimeRange::ALL, None, handle, |scope| {
            plans
                .iter()
                .map(|plan| accumulate_rollup(&rollup, plan, scope))
                .collect()
        })?;
        Ok(JobOutput::from_rollup(partials, self, meta))
    }
}

fn read_series(
    reader: RollupReader,
    meta: &BlockMeta,
    is_wanted: impl Fn(u32) -> bool,
) -> Result<Rollup, takt_block::Error> {
    let mut rollup = reader.read_series(is_wanted)?;
    let last_minute = meta.takt.starts.map(|it| it.end.0.div_ceil(MINUTE));
    if let Some(Ok(last)) = last_minute.map(u32::try_from) {
        rollup.end_at(last);
    }
    Ok(rollup)
}

/// Returns the smallest rollup of a block or stripe that can answer the query. It has a detail only if the query needs that.
fn choose_rollup(rollups: &RollupSet, meta: &BlockMeta, plan: &QueryPlan) -> Option<RollupTier> {
    let (QueryPlan::Metrics(metrics), Some(starts)) = (plan, meta.takt.starts) else {
        return None;
    };
    let (attributes, needs_detail) = match &metrics.services {
        _ if metrics.access_filter.is_some() => return None,
        Some(_) if !rollups.has_service_activity() => return None,
        Some(counter) => (counter.rollup_attributes()?, true),
        None => (metrics.rollup_attributes()?, plan.uses_fine_buckets()),
    };
    let is_fine_enough = |minutes: u32| match &metrics.services {
        Some(counter) => counter.can_use_rollups(minutes, starts),
        None => metrics
            .plans
            .iter()
            .all(|it| it.can_use_rollups(minutes, starts)),
    };
    let usable = rollups
        .tiers_with(&attributes)
        .copied()
        .filter_map(|mut tier| {
            tier.detail = tier.detail.filter(|_| needs_detail);
            (tier.detail.is_some() == needs_detail && is_fine_enough(tier.minutes)).then_some(tier)
        });
    usable.min_by_key(stored_size)
}

pub(super) fn stored_size(tier: &RollupTier) -> u64 {
    tier.counts.length + tier.detail.map_or(0, |it| it.length)
}

/// Returns the rollup of a whole block that can answer the query, and the partition that contains it.
pub(super) fn choose_block_rollup<'a>(
    meta: &BlockMeta,
    partitions: &'a IndexPartitionsByTenant,
    plan: &QueryPlan,
) -> Option<(&'a IndexPartition, RollupTier)> {
    let (partition, indexed) = partitions.find_block(meta)?;
    Some((
        partition,
        choose_rollup(&indexed.rollups.as_set(), meta, plan)?,
    ))
}

/// Reads the block-level rollups of `blocks` that can answer the query. Unreadable rollups are omitted.
pub(crate) async fn read_block_rollups(
    store: &StoreReader,
    blocks: &[Arc<BlockMeta>],
    partitions: &IndexPartitionsByTenant,
    plan: &QueryPlan,
) -> HashMap<BlockKey, EncodedRollup> {
    let mut requests =
        BTreeMap::<PartitionId, (&IndexPartition, Vec<(BlockKey, RollupTier)>)>::new();
    for meta in blocks {
        if let Some((partition, tier)) = choose_block_rollup(meta, partitions, plan) {
            let (_, tiers) = requests
                .entry(partition.id)
                .or_insert((partition, Vec::new()));
            tiers.push((meta.key(), tier));
        }
    }
    let mut reads = Vec::new();
    for (partition, tiers) in requests.into_values() {
        reads.push(async move {
            let parts = tiers
                .iter()
                .flat_map(|(_, it)| [Some(it.counts), it.detail]);
            let extents: Vec<Extent> = parts.flatten().collect();
            let tenant = tiers[0].0.0.clone();
            let reader = store.partition_reader(&tenant, partition);
            let mut parts = reader
                .read_extents_cached(&extents)
                .await
                .unwrap_or_default()
                .into_iter();
            tiers.into_iter().map_while(move |(block, tier)| {
                let counts = parts.next()?;
                let detail = tier.detail.and_then(|_| parts.next());
                Some((block, EncodedRollup { counts, detail }))
            })
        });
    }
    join_all(reads).await.into_iter().flatten().collect()
}

/// Reads the rollups of `stripes` that can answer the query. `stripes` must be grouped by block. Unreadable rollups are omitted.
pub(super) async fn read_stripe_rollups(
    store: &StoreReader,
    stripes: &[Arc<BlockMeta>],
    plan: &QueryPlan,
) -> HashMap<StripeKey, EncodedRollup> {
    let mut reads = Vec::new();
    for of_block in stripes.chunk_by(|one, next| one.key() == next.key()) {
        // The rollup of a stripe has no detail.
        let extent = |meta: &Arc<BlockMeta>| {
            let tier = choose_rollup(&meta.takt.stripe.as_ref()?.rollups.as_set(), meta, plan)?;
            Some((meta.stripe_key(), tier.counts))
        };
        let (keys, extents): (Vec<_>, Vec<_>) = of_block.iter().filter_map(extent).unzip();
        if extents.is_empty() {
            continue;
        }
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
