//! Chooses the rollups that can answer a query, reads them with as few round trips as possible, and evaluates them.
//!
//! A query that can use rollups still scans this data:
//!
//! - Recent spans in memory, and blocks that are neither indexed nor merged.
//! - Duplicate spans, unless the index has a [correction](super::corrections) for them.
//! - Blocks whose rollups are outdated, lack the query's attributes, or have cells that are longer
//!   than its steps.
//! - The spans of the [cells that a step divides](super::divided_cells), or the stripes with such
//!   spans if that is cheaper.
//! - If it counts spans at their end, the spans that [may cross](super::divided_cells) the edge of its
//!   only step, or else the stripes with such spans.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use takt_block::partition::PartitionId;
use takt_block::rollup::{
    RollupReader, RollupSet, RollupTier, chunk_within, decode_service_summary,
};
use takt_block::{BlockKey, BlockMeta, Extent, StripeKey};
use takt_engine::metrics::{accumulate_rollup, filter_rollup_rows};
use takt_model::{TimeRange, UnixNano};
use takt_store_reader::{PartitionReader, StoreReader};
use takt_trace::rollup::{Rollup, round_up_minute};
use takt_trace::span_groups::MINUTE;
use takt_traceql::MetricsQuery;

use super::job::JobOutput;
use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, with_eval_context};
use crate::executor::context::RequestContext;
use crate::plan::QueryPlan;
use crate::plan::services::ServiceSpanCounter;
use crate::sources::stripes::IndexPartitionsByTenant;

/// A smaller rollup is read whole, because reading less would save too little to pay for another round trip.
const MIN_SELECTIVE_BYTES: u64 = 128 << 10;

/// A rollup as it is stored.
#[derive(Debug, Clone)]
pub(crate) struct EncodedRollup {
    /// All of the counts, only their head, or a service summary.
    counts: Bytes,
    /// If `counts` has only the head, the chunks that the query needs, by their offset.
    chunks: BTreeMap<u64, Bytes>,
    detail: Option<Bytes>,
    /// The sorted minutes of the [cells](super::divided_cells) that scans count instead.
    pub(super) omitted_minutes: Vec<u32>,
    /// The length of those cells in minutes.
    pub(super) omitted_length: u32,
    /// If set, scans count the cells outside these start times instead.
    pub(super) only_starts: Option<TimeRange>,
    /// The stripes from which the job [subtracts](super::skipped_traces) marked rows or skipped
    /// traces, with those traces in sorted order.
    pub(crate) skipped: Vec<(Arc<BlockMeta>, Arc<Vec<TraceFingerprint>>)>,
}

impl EncodedRollup {
    pub(super) fn new(counts: Bytes, detail: Option<Bytes>) -> Self {
        Self {
            counts,
            chunks: BTreeMap::new(),
            detail,
            omitted_minutes: Vec::new(),
            omitted_length: 1,
            only_starts: None,
            skipped: Vec::new(),
        }
    }

    /// Whether a span that starts at `start` is in an omitted cell.
    pub(super) fn omits(&self, start: u64) -> bool {
        let is_divided = u32::try_from(start.div_ceil(MINUTE)).is_ok_and(|minute| {
            let cell = round_up_minute(minute, self.omitted_length);
            self.omitted_minutes.binary_search(&cell).is_ok()
        });
        is_divided
            || self
                .only_starts
                .is_some_and(|it| !it.contains(UnixNano(start)))
    }

    pub(crate) fn size(&self) -> usize {
        let parts = self.chunks.values().chain(&self.detail);
        self.counts.len() + parts.map(Bytes::len).sum::<usize>()
    }

    /// Decodes what a service report needs from the rollup or the service summary of the block
    /// `meta`.
    pub(crate) fn decode_for_report(
        &self,
        counter: &ServiceSpanCounter,
        meta: &BlockMeta,
    ) -> Result<Rollup, takt_block::Error> {
        // A report reads any other rollup with its detail.
        let Some(detail) = &self.detail else {
            return decode_service_summary(
                &self.counts,
                |subject| counter.needs_subject(subject),
                |subject, minute| counter.merged_minute(subject, minute),
            );
        };
        let rollup = RollupReader::open(&self.counts)?.read_only_detail(detail)?;
        Ok(end_with_block(rollup, meta))
    }

    /// Computes a metrics query from the rollup of the block or stripe `meta`.
    pub(super) fn evaluate(
        &self,
        plan: &QueryPlan,
        meta: &BlockMeta,
        handle: &QueryHandle,
    ) -> Result<JobOutput, QueryError> {
        let reader = RollupReader::open(&self.counts)?.with_histograms(plan.has_buckets());
        let is_matching = matching_series(&reader, plan, handle)?;
        let (rollup, mut lease) = (
            self.read_series(reader, meta, is_matching)?,
            handle.new_memory_lease(),
        );
        lease.resize(rollup.memory())?;
        let partials = with_eval_context(TimeRange::ALL, None, handle, |scope| {
            plan.metrics_plans()
                .iter()
                .map(|plan| accumulate_rollup(&rollup, plan, scope))
                .collect()
        })?;
        Ok(JobOutput::from_rollup(partials, self, meta))
    }

    fn read_series(
        &self,
        reader: RollupReader,
        meta: &BlockMeta,
        is_wanted: impl Fn(u32) -> bool,
    ) -> Result<Rollup, takt_block::Error> {
        let chunk = |extent: Extent| match self.chunks.get(&extent.offset) {
            Some(bytes) => Some(&bytes[..]),
            None => chunk_within(&self.counts, extent),
        };
        let mut rollup = reader.read_series(is_wanted, chunk, self.detail.as_deref())?;
        rollup
            .cells
            .retain(|(key, _)| !self.omits(key.minute_end()));
        Ok(end_with_block(rollup, meta))
    }
}

/// Shortens the last cells of a rollup to the minute in which the last span of its block or stripe starts.
fn end_with_block(mut rollup: Rollup, meta: &BlockMeta) -> Rollup {
    let last_minute = meta.takt.starts.map(|it| it.end.0.div_ceil(MINUTE));
    if let Some(Ok(last)) = last_minute.map(u32::try_from) {
        rollup.end_at(last);
    }
    rollup
}

/// Returns a test of whether a series of the rollup passes the filters of any of the query's metrics plans.
fn matching_series(
    reader: &RollupReader,
    plan: &QueryPlan,
    handle: &QueryHandle,
) -> Result<impl Fn(u32) -> bool + use<>, QueryError> {
    let series = reader.series_rows();
    let matching: Vec<_> = with_eval_context(TimeRange::ALL, None, handle, |scope| {
        plan.metrics_plans()
            .iter()
            .map(|plan| filter_rollup_rows(&series, plan, scope))
            .collect()
    })?;
    Ok(move |at| matching.iter().any(|it| it.contains(at)))
}

/// Whether to read the head of a rollup first, and then only the chunks that match the query's filters.
fn is_read_selectively(tier: &RollupTier, plan: &QueryPlan) -> bool {
    let has_filter = |query: &&MetricsQuery| {
        let mut has_field = false;
        takt_engine::for_each_field(&query.pipeline, &mut |_| has_field = true);
        has_field
    };
    tier.detail.is_none()
        && tier.counts.length - tier.head().length.min(tier.counts.length) > MIN_SELECTIVE_BYTES
        && matches!(plan, QueryPlan::Metrics(metrics) if metrics.queries().iter().all(has_filter))
}

/// Whether the query covers so little of a block's time that the rollups of its stripes are smaller than `tier`, which is one of
/// the block's `rollups`.
fn are_stripes_cheaper(
    tier: &RollupTier,
    rollups: &RollupSet,
    meta: &BlockMeta,
    plan: &QueryPlan,
) -> bool {
    /// A minute takes about this many times as much space in stripes, because several of them have cells for it.
    const OVERHEAD: u128 = 4;
    /// A smaller rollup costs less than reading the list of stripes first.
    const MIN_BYTES: u64 = 256 << 10;
    let window = plan.window();
    let overlap = meta.end.min(window.end).since(meta.start.max(window.start));
    // The stripes have the attributes of the block's largest rollup.
    let largest = rollups.tiers.iter().map(|it| it.counts.length).max();
    let in_stripes = OVERHEAD * u128::from(largest.unwrap_or(0)) * overlap.as_millis();
    plan.service_counter().is_none()
        && (tier.minutes, tier.detail) == (1, None)
        && tier.counts.length > MIN_BYTES
        && !is_read_selectively(tier, plan)
        && in_stripes < u128::from(tier.counts.length) * meta.end.since(meta.start).as_millis()
}

/// Returns the rollups that have all that the query needs, in any resolution. For a service report,
/// they have their detail and only the head of their counts.
pub(super) fn usable_tiers(rollups: &RollupSet, plan: &QueryPlan) -> Vec<RollupTier> {
    let QueryPlan::Metrics(metrics) = plan else {
        return Vec::new();
    };
    let counter = plan.service_counter();
    let attributes = match counter {
        _ if metrics.is_restricted => None,
        Some(counter) => counter.rollup_attributes(),
        None => metrics.rollup_attributes(),
    };
    let Some(attributes) = attributes else {
        return Vec::new();
    };

    let needs_detail = counter.is_some();
    let mut usable = Vec::new();
    for mut tier in rollups.tiers_with(&attributes).copied() {
        tier.detail = tier.detail.filter(|_| needs_detail);
        if counter.is_some() {
            tier.counts = tier.head();
        }
        if tier.detail.is_some() == needs_detail {
            usable.push(tier);
        }
    }
    if attributes.is_empty() && counter.is_some_and(ServiceSpanCounter::can_use_summary) {
        usable.extend(rollups.service_summary().copied());
    }
    usable
}

/// Returns the smallest rollup of a block or stripe that can answer the query.
fn choose_rollup(rollups: &RollupSet, meta: &BlockMeta, plan: &QueryPlan) -> Option<RollupTier> {
    let is_fine_enough = |tier: &RollupTier| plan.can_use_rollups(tier.minutes, meta);
    let usable = usable_tiers(rollups, plan).into_iter();
    usable.filter(is_fine_enough).min_by_key(stored_size)
}

pub(super) fn stored_size(tier: &RollupTier) -> u64 {
    tier.counts.length + tier.detail.map_or(0, |it| it.length)
}

/// Returns the rollup of a whole block that can answer the query.
pub(super) fn choose_block_rollup(
    meta: &BlockMeta,
    partitions: &IndexPartitionsByTenant,
    plan: &QueryPlan,
) -> Option<RollupTier> {
    let (_, indexed) = partitions.find_block(meta)?;
    let rollups = indexed.rollups.as_ref()?;
    let tier = choose_rollup(rollups, meta, plan)?;
    (!are_stripes_cheaper(&tier, rollups, meta, plan)).then_some(tier)
}

/// Returns the rollup of a stripe if it can answer the query. Such a rollup has no detail.
pub(super) fn choose_stripe_rollup(meta: &BlockMeta, plan: &QueryPlan) -> Option<RollupTier> {
    choose_rollup(meta.takt.stripe.as_ref()?.rollups.as_ref()?, meta, plan)
}

/// Reads the block-level rollups of `blocks` that can answer the query. Unreadable rollups are omitted.
pub(crate) async fn read_block_rollups(
    context: &RequestContext,
    handle: &QueryHandle,
    blocks: &[Arc<BlockMeta>],
    partitions: &IndexPartitionsByTenant,
    plan: &Arc<QueryPlan>,
) -> HashMap<BlockKey, EncodedRollup> {
    let mut chosen = Vec::new();
    for meta in blocks {
        if let Some(tier) = choose_block_rollup(meta, partitions, plan) {
            chosen.push((Arc::clone(meta), tier));
        }
    }
    read_chosen_rollups(context, handle, &chosen, partitions, plan).await
}

/// Reads one rollup for each of the `chosen` blocks. Unreadable rollups are omitted.
pub(super) async fn read_chosen_rollups(
    context: &RequestContext,
    handle: &QueryHandle,
    chosen: &[(Arc<BlockMeta>, RollupTier)],
    partitions: &IndexPartitionsByTenant,
    plan: &Arc<QueryPlan>,
) -> HashMap<BlockKey, EncodedRollup> {
    let mut requests =
        BTreeMap::<PartitionId, (PartitionReader<'_>, Vec<(BlockKey, RollupTier)>)>::new();
    for (meta, tier) in chosen {
        if let Some((partition, _)) = partitions.find_block(meta) {
            let reader = context.store().partition_reader(&meta.tenant, partition);
            let (_, tiers) = requests.entry(partition.id).or_insert((reader, Vec::new()));
            tiers.push((meta.key(), *tier));
        }
    }
    let mut reads = Vec::new();
    for (reader, tiers) in requests.into_values() {
        reads.push(read_from_partition(context, handle, reader, tiers, plan));
    }
    join_all(reads)
        .await
        .into_iter()
        .flatten()
        .flatten()
        .collect()
}

async fn read_from_partition(
    context: &RequestContext,
    handle: &QueryHandle,
    reader: PartitionReader<'_>,
    tiers: Vec<(BlockKey, RollupTier)>,
    plan: &Arc<QueryPlan>,
) -> Option<Vec<(BlockKey, EncodedRollup)>> {
    let first_parts = |(_, tier): &(BlockKey, RollupTier)| match is_read_selectively(tier, plan) {
        true => [Some(tier.head()), None],
        false => [Some(tier.counts), tier.detail],
    };
    let extents = Vec::from_iter(tiers.iter().flat_map(first_parts).flatten());
    let mut parts = read_parts(reader, &extents).await?.into_iter();
    let (mut rollups, mut chunks) = (Vec::new(), Vec::new());
    for (block, tier) in tiers {
        let rollup = EncodedRollup::new(parts.next()?, tier.detail.and_then(|_| parts.next()));
        if is_read_selectively(&tier, plan) {
            let (head, plan, id) = (rollup.counts.clone(), Arc::clone(plan), block.clone());
            let select = move |handle: &QueryHandle| {
                let reader = RollupReader::open(&head).inspect_err(|error| {
                    tracing::warn!(block = ?id, %error, "cannot decode a rollup; reading the block's stripes instead");
                })?;
                let reader = reader.with_histograms(plan.has_buckets());
                Ok(reader.chunks_with(matching_series(&reader, &plan, handle)?))
            };
            let Ok(selected) = context.workers().run(handle, select).await else {
                continue;
            };
            for chunk in selected {
                let offset = tier.counts.offset.saturating_add(chunk.offset);
                chunks.push(((rollups.len(), chunk.offset), Extent { offset, ..chunk }));
            }
        }
        rollups.push((block, rollup));
    }
    let (owners, extents): (Vec<_>, Vec<_>) = chunks.into_iter().unzip();
    if !extents.is_empty() {
        for ((at, offset), bytes) in owners.into_iter().zip(read_parts(reader, &extents).await?) {
            rollups[at].1.chunks.insert(offset, bytes);
        }
    }
    Some(rollups)
}

async fn read_parts(reader: PartitionReader<'_>, extents: &[Extent]) -> Option<Vec<Bytes>> {
    let parts = reader.read_extents_cached(extents).await;
    // The reader has already logged damage, once for each partition.
    if let Err(error) = &parts
        && !matches!(error, takt_store_reader::Error::Partition { .. })
    {
        tracing::warn!(%error, "cannot read the rollups of an index partition; reading its blocks instead");
    }
    parts.ok()
}

/// Reads the rollups of `stripes` that can answer the query. `stripes` must be grouped by block. Unreadable rollups are omitted.
pub(super) async fn read_stripe_rollups(
    store: &StoreReader,
    stripes: &[Arc<BlockMeta>],
    plan: &QueryPlan,
) -> HashMap<StripeKey, EncodedRollup> {
    let mut reads = Vec::new();
    for of_block in stripes.chunk_by(|one, next| one.key() == next.key()) {
        let extent = |meta: &Arc<BlockMeta>| {
            let tier = choose_stripe_rollup(meta, plan)?;
            Some((meta.stripe_key(), tier.counts))
        };
        let (keys, extents): (Vec<_>, Vec<_>) = of_block.iter().filter_map(extent).unzip();
        if extents.is_empty() {
            continue;
        }
        reads.push(async move {
            let parts = store.read_extents_cached(&of_block[0], &extents).await;
            let rollups = parts.unwrap_or_default().into_iter();
            let rollups = rollups.map(|counts| EncodedRollup::new(counts, None));
            keys.into_iter().zip(rollups)
        });
    }
    join_all(reads).await.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use takt_block::Extent;
    use takt_block::rollup::RollupSet;

    use super::usable_tiers;
    use crate::base::settings::Settings;
    use crate::plan::compile_without_exemplars;
    use crate::plan::services::{
        ReportContent, ServiceReportQuery, ServiceSelection, build_count_query,
    };

    #[test]
    fn no_report_is_counted_from_the_rollups_of_an_earlier_revision() {
        let extent = Extent::from_bytes(0, b"");
        let tier =
            json!({"minutes": 1, "attributes": 0, "head": 0, "counts": extent, "detail": extent});
        for (content, revision, expected) in [
            (ReportContent::Totals, 1, 0),
            (ReportContent::Timeline, 1, 0),
            (ReportContent::Failures, 1, 0),
            (ReportContent::Timeline, u32::MAX, 1),
        ] {
            let set = json!({"version": 3, "revision": revision, "tiers": [tier]});
            let set: RollupSet = serde_json::from_value(set).unwrap();
            let request = ServiceReportQuery {
                selection: &ServiceSelection::default(),
                filter: None,
                previous_start: 60,
                start: 60,
                end: 120,
                step: 1,
                content,
                crowded_services: &[],
            };
            let query = build_count_query(request).unwrap();
            let plan = compile_without_exemplars(&Settings::default(), &query, request.interval());
            let tiers = usable_tiers(&set, &plan.unwrap());
            assert_eq!(tiers.len(), expected, "{content:?} {revision}");
        }
    }
}
