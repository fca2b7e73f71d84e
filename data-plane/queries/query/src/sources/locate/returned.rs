//! Looks up the traces that a search returns in the index, to find the parts that the split search
//! has missed, such as a distant second root (ADR 132).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::FutureExt as _;
use takt_block::partition::{ComparisonCoverage, IndexPartition, SortedPostingRun, StripeId};
use takt_block::{BlockMeta, TraceFilter};
use takt_model::{TimeRange, TraceId, UnixNano};
use takt_store_reader::IndexPartitions;
use takt_trace::TraceSummary;

use super::SplitTraceLocator;
use crate::base::TraceFingerprint;
use crate::base::work::join_in_order;
use crate::sources::source_table::SpanSourceId;
use crate::sources::split_traces::{SplitTraceSources, SplitTraceTracker};
use crate::sources::stripes::SMALL_READS;

/// Maximum number of index buckets, of about 2 KB each, that one round of lookups reads.
const MAX_BUCKETS: usize = 2 * SMALL_READS;

const TOO_MANY_LOOKUPS: &str = "some returned traces may lack parts that are more than five minutes apart: there are too many to look up in the index, so lower `limit`";

/// A returned trace that is looked up by ID.
#[derive(Debug, Clone, Copy)]
struct ReturnedTrace {
    id: TraceId,
    /// Whether the trace may have a part in data that was compared only by its hints. Its other parts can then be in any partition.
    is_uncompared: bool,
}

/// The hashes to look up in one partition.
struct PartitionLookup<'a> {
    partition: &'a IndexPartition,
    hashes: Vec<u64>,
}

impl SplitTraceLocator {
    /// Returns all sources of the `returned` traces that have more sources than `known` has evaluated.
    /// Returns none if there are too many traces to look up.
    pub(crate) async fn find_missed_parts(
        &mut self,
        returned: &BTreeMap<TraceId, TraceSummary>,
        known: &SplitTraceTracker,
    ) -> Vec<SplitTraceSources> {
        let Some(index) = self.index.as_ref().map(|it| Arc::clone(&it.1)) else {
            return Vec::new();
        };
        let traces = self.traces_to_look_up(&index, returned);
        if bucket_count(&plan_lookups(&index, &traces)) > MAX_BUCKETS {
            return Vec::new();
        }
        let mut found = Box::pin(self.look_up(&traces)).await;
        // A trace that turns out to have a part in uncompared data must also be looked up in the other partitions.
        let mut again = traces.clone();
        again
            .retain(|it| !it.is_uncompared && found.contains_key(&TraceFilter::fingerprint(it.id)));
        for trace in &mut again {
            trace.is_uncompared = true;
        }
        let more = Box::pin(self.look_up(&again)).await;
        found.extend(more);
        self.report_unreadable_partitions();
        let mut missed = Vec::new();
        for trace in traces {
            let fingerprint = TraceFilter::fingerprint(trace.id);
            let new = self.new_sources_of(trace.id);
            let stripes = Vec::from_iter(found.remove(&fingerprint).unwrap_or_default());
            if new.len() + stripes.len() > known.source_count(fingerprint) {
                missed.push((fingerprint, new, stripes));
            }
        }
        Box::pin(self.add_sources(missed)).await
    }

    /// Describes the returned traces. Returns none if all of the tenant's data was compared in full.
    fn traces_to_look_up(
        &self,
        index: &IndexPartitions,
        returned: &BTreeMap<TraceId, TraceSummary>,
    ) -> Vec<ReturnedTrace> {
        let is_uncompared = |meta: &&Arc<BlockMeta>| {
            let partition = index.find_for_block(meta.block);
            partition.is_some_and(|it| it.0.compared == ComparisonCoverage::Overlapping)
        };
        let uncompared = Vec::from_iter(self.blocks.values().filter(is_uncompared));
        if uncompared.is_empty() && !self.relies_on_hints {
            return Vec::new();
        }
        let describe = |trace: &TraceSummary| {
            let time = TimeRange {
                start: UnixNano(trace.start),
                end: UnixNano(trace.end),
            };
            ReturnedTrace {
                id: trace.id,
                is_uncompared: !self.new_sources_of(trace.id).is_empty()
                    || uncompared.iter().any(|meta| meta.overlaps(time)),
            }
        };
        returned.values().map(describe).collect()
    }

    /// Returns the live segments and unindexed stripes that have a part of a trace.
    fn new_sources_of(&self, trace: TraceId) -> Vec<SpanSourceId> {
        let sources = self.new_filters.iter().filter(|it| it.1.may_contain(trace));
        sources.map(|it| it.0).collect()
    }

    /// Returns the indexed stripes of `traces`. If that would take too many requests, marks the result as partial instead.
    async fn look_up(
        &mut self,
        traces: &[ReturnedTrace],
    ) -> BTreeMap<TraceFingerprint, BTreeSet<StripeId>> {
        let mut found = BTreeMap::<TraceFingerprint, BTreeSet<StripeId>>::new();
        let Some((tenant, index)) = &self.index else {
            return found;
        };
        let (store, lookups) = (self.context.store(), plan_lookups(index, traces));
        let buckets = bucket_count(&lookups);
        if buckets > MAX_BUCKETS {
            self.handle.mark_partial(TOO_MANY_LOOKUPS.to_owned());
            return found;
        }
        let concurrency = lookups.len() * SMALL_READS / buckets.max(1);
        let mut reads = Vec::new();
        for PartitionLookup { partition, hashes } in lookups {
            let read = async move {
                let reader = store.partition_reader(tenant, partition);
                let stripes = reader
                    .find_stripes(partition.traces, &hashes, SortedPostingRun::TRACE_BITS)
                    .await;
                (partition.id, stripes)
            };
            reads.push(read.boxed());
        }
        for (partition, stripes) in join_in_order(reads, concurrency).await {
            let Ok(stripes) = stripes else {
                self.unreadable.push(partition);
                continue;
            };
            for (hash, stripe) in stripes {
                if self.blocks.contains_key(&(tenant.clone(), stripe.block)) {
                    let fingerprint = TraceFilter::fingerprint_from_hash(hash);
                    found.entry(fingerprint).or_default().insert(stripe);
                }
            }
        }
        found
    }
}

/// Pairs each partition with the traces that it was not fully compared with.
fn plan_lookups<'a>(
    index: &'a IndexPartitions,
    traces: &[ReturnedTrace],
) -> Vec<PartitionLookup<'a>> {
    let mut lookups = Vec::new();
    for partition in index.all() {
        let wanted = traces.iter().filter(|trace| match partition.compared {
            ComparisonCoverage::All => trace.is_uncompared,
            ComparisonCoverage::Overlapping => true,
            // The query has read the traces of these blocks, as if they were not indexed.
            ComparisonCoverage::Nothing => false,
        });
        let hashes = Vec::from_iter(wanted.map(|trace| TraceFilter::hash(trace.id)));
        if !hashes.is_empty() && index.live_blocks(partition).next().is_some() {
            lookups.push(PartitionLookup { partition, hashes });
        }
    }
    lookups
}

/// Returns the number of index buckets that `lookups` read.
fn bucket_count(lookups: &[PartitionLookup<'_>]) -> usize {
    let count = |lookup: &PartitionLookup<'_>| {
        let run = lookup.partition.traces;
        let buckets = lookup.hashes.iter().map(|hash| run.bucket_for_hash(*hash));
        BTreeSet::from_iter(buckets).len()
    };
    lookups.iter().map(count).sum()
}
