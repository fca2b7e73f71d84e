//! Looks up new traces in the index partitions, within a limit on the bytes that are read.
//!
//! Behind an untraced proxy every trace is rootless, and looking up all of them would read the
//! tenant's whole index. Above the limit, a sample therefore shows which partitions have their
//! other parts (ADR 132).

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{FutureExt as _, StreamExt as _, stream};
use takt_block::partition::{IndexPartition, RootlessCoverage};
use takt_block::{TraceFilter, TraceMatcher};
use takt_model::TenantId;

use super::{CONCURRENT_READS, RemainingBlocks, SplitFinder};

/// Approximate size in bytes of one trace in a partition's trace ID index.
const RUN_BYTES_PER_TRACE: u64 = 8;
/// Estimated cost, in bytes read, of looking up one trace in a partition.
const LOOKUP_BYTES: u64 = 4 << 10;
/// Memory that a partition's reader needs for each trace that it looks up.
const MEMORY_PER_HASH: u64 = 16;
/// Target memory for the lookups that run at the same time.
const MAX_CONCURRENT_BYTES: u64 = 32 << 20;
/// The samples of all partitions together aim to read the limit divided by this number.
const SAMPLE_DIVISOR: u64 = 4;
/// Minimum number of traces in the sample for one partition.
const MIN_SAMPLE: u64 = 32;
/// Maximum probability that collisions of fingerprints are mistaken for parts of a sample's traces.
const MAX_FALSE_ALARM: f64 = 1e-6;

/// The traces to look up in one partition.
#[derive(Debug, Clone, Copy)]
struct Lookup<'a> {
    partition: &'a IndexPartition,
    /// The hashes of the traces, in ascending order.
    hashes: &'a [u64],
    /// Size of the part of the trace ID index that covers `hashes`.
    run_bytes: u64,
}

impl Lookup<'_> {
    /// Estimates the bytes that the lookup reads: a bucket for each trace, or all buckets in order.
    fn bytes(self) -> u64 {
        (LOOKUP_BYTES * self.hashes.len() as u64).min(self.run_bytes)
    }

    /// Returns a lookup of the first traces that reads about `bytes`, or more if the sample would
    /// be too small. Hashes are uniform, so this sample is random, and its buckets are adjacent.
    fn sample(self, bytes: u64) -> Self {
        let all = self.hashes.len() as u64;
        let affordable = all.saturating_mul(bytes) / self.run_bytes.max(1);
        let count = affordable.max(MIN_SAMPLE).min(all);
        Self {
            hashes: &self.hashes[..usize::try_from(count).expect("at most the length")],
            run_bytes: self.run_bytes.saturating_mul(count) / all.max(1),
            ..self
        }
    }

    /// Returns the mean number of the traces that match another trace's fingerprint.
    fn expected_collisions(self) -> f64 {
        let pairs = self.hashes.len() as f64 * self.partition.traces.postings as f64;
        pairs / (1_u64 << TraceFilter::BITS) as f64
    }
}

/// Whether `hits` is too many for collisions, of which `expected` occur on average.
fn exceeds_chance(hits: usize, expected: f64) -> bool {
    // The probability of at least k collisions is at most expected^k / k!.
    let log_probability: f64 = (1..=hits).map(|k| (expected / k as f64).ln()).sum();
    log_probability < MAX_FALSE_ALARM.ln()
}

impl<'a> SplitFinder<'a> {
    /// Looks up the outliers in `blocks`. Returns false, and reads nothing, if they are too many.
    pub(super) async fn look_up_outliers(
        &mut self,
        tenant: &TenantId,
        blocks: &RemainingBlocks<'_>,
    ) -> bool {
        let outliers = self.search.new.iter().map(|it| &it.hints.outliers);
        let hashes = sorted_hashes(outliers.flat_map(TraceFilter::fingerprints).collect());
        let lookups = self.plan_lookups(&hashes, blocks);
        let max_bytes = self.search.max_nearby_bytes;
        let hits = self.look_up(tenant, &lookups, blocks, max_bytes).await;
        hits.is_some()
    }

    /// Looks up the new traces that are still rootless in the `remaining` blocks.
    pub(super) async fn look_up_rootless_traces(
        &mut self,
        tenant: &TenantId,
        remaining: &RemainingBlocks<'_>,
        matcher: &Arc<TraceMatcher>,
    ) -> RootlessCoverage {
        let hashes = self.hashes_of_rootless_traces(matcher).await;
        let lookups = self.plan_lookups(&hashes, remaining);
        let max_bytes = self.search.max_rootless_bytes;
        let hits = self.look_up(tenant, &lookups, remaining, max_bytes).await;
        if hits.is_some() {
            return RootlessCoverage::All;
        }

        let bytes = max_bytes / SAMPLE_DIVISOR / lookups.len() as u64;
        let samples = Vec::from_iter(lookups.iter().map(|it| it.sample(bytes)));
        let Some(hits) = self.look_up(tenant, &samples, remaining, max_bytes).await else {
            return RootlessCoverage::Incomplete;
        };

        let mut coverage = RootlessCoverage::All;
        let mut with_parts = Vec::new();
        for ((lookup, sample), hits) in lookups.iter().zip(&samples).zip(hits) {
            if sample.hashes.len() == lookup.hashes.len() {
                continue;
            }
            if exceeds_chance(hits, sample.expected_collisions()) {
                with_parts.push(*lookup);
            } else {
                coverage = RootlessCoverage::Sampled;
            }
        }
        let hits = self
            .look_up(tenant, &with_parts, remaining, max_bytes)
            .await;
        hits.map_or(RootlessCoverage::Incomplete, |_| coverage)
    }

    /// Returns the new traces that have a rootless part, except those that need no lookup.
    ///
    /// If another new part has the root, the indexed parts are rootless, and the lists of rootless
    /// traces have them. If an indexed part is known, its list of split traces has the others.
    async fn hashes_of_rootless_traces(&mut self, matcher: &Arc<TraceMatcher>) -> Vec<u64> {
        let mut filters = Vec::new();
        for new in &self.search.new {
            filters.push(new.hints.rootless.clone());
        }
        let is_exhaustive = self.search.looks_up_joined_traces;
        let indexed = Vec::from_iter(self.found.traces.keys().copied());
        let matcher = Arc::clone(matcher);
        let select = move || {
            let mut parts = Vec::from_iter(filters.iter().flat_map(TraceFilter::fingerprints));
            parts.sort_unstable();
            let mut traces = Vec::new();
            for rootless in parts.chunk_by(|one, next| one == next) {
                let trace = rootless[0];
                let has_root = matcher.sources(trace).count() > rootless.len();
                let is_joined = has_root || indexed.binary_search(&trace).is_ok();
                if is_exhaustive || !is_joined {
                    traces.push(trace);
                }
            }
            sorted_hashes(traces)
        };
        takt_kit::blocking(select).await
    }

    /// Returns a lookup of `hashes` for each partition that indexes one of `blocks`.
    fn plan_lookups<'b>(&self, hashes: &'b [u64], blocks: &RemainingBlocks<'_>) -> Vec<Lookup<'b>>
    where
        'a: 'b,
    {
        let partitions = self.search.partitions;
        let mut lookups = Vec::new();
        for partition in partitions.all() {
            let mut live = partitions.live_blocks(partition);
            if !hashes.is_empty() && live.any(|it| blocks.contains_key(&it.block)) {
                lookups.push(Lookup {
                    partition,
                    hashes,
                    run_bytes: RUN_BYTES_PER_TRACE * partition.traces.postings,
                });
            }
        }
        lookups
    }

    /// Adds the parts that `lookups` find in `blocks`, and returns the number of traces that each
    /// has found. Returns `None`, and reads nothing, if they would exceed `max_bytes`.
    async fn look_up(
        &mut self,
        tenant: &TenantId,
        lookups: &[Lookup<'_>],
        blocks: &RemainingBlocks<'_>,
        max_bytes: u64,
    ) -> Option<Vec<usize>> {
        if lookups.iter().map(|it| it.bytes()).sum::<u64>() > max_bytes {
            return None;
        }

        let store = self.store;
        let mut reads = Vec::new();
        let mut max_memory: u64 = 1;
        for &lookup in lookups {
            let memory = lookup.bytes() + MEMORY_PER_HASH * lookup.hashes.len() as u64;
            max_memory = max_memory.max(memory);
            let partition = lookup.partition;
            let hashes = lookup.hashes;
            let read = async move {
                let reader = store.partition_reader(tenant, partition);
                let found = reader.find_stripes(partition.traces, hashes, TraceFilter::BITS);
                (partition.id, found.await)
            };
            reads.push(read.boxed());
        }
        let concurrency = usize::try_from(MAX_CONCURRENT_BYTES / max_memory).unwrap_or(usize::MAX);
        let mut reads = stream::iter(reads).buffered(concurrency.clamp(2, CONCURRENT_READS));

        let mut hits = Vec::new();
        while let Some((partition, found)) = reads.next().await {
            let found = found.unwrap_or_else(|error| {
                self.found.failed_partitions.push((partition, error));
                Vec::new()
            });
            let mut traces = BTreeSet::new();
            for (hash, stripe) in found {
                if blocks.contains_key(&stripe.block) {
                    let fingerprint = TraceFilter::fingerprint_from_hash(hash);
                    self.found.add(fingerprint, stripe);
                    traces.insert(fingerprint);
                }
            }
            hits.push(traces.len());
        }
        Some(hits)
    }
}

/// Converts fingerprints to sorted trace hashes. The unknown low bits are zero.
fn sorted_hashes(mut fingerprints: Vec<u64>) -> Vec<u64> {
    fingerprints.sort_unstable();
    fingerprints.dedup();
    let hashes = fingerprints.into_iter();
    hashes
        .map(|it| it << (u64::BITS - TraceFilter::BITS))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_sample_needs_more_hits_than_collisions_explain() {
        let min_hits = |expected: f64| (0..100).find(|hits| exceeds_chance(*hits, expected));
        assert_eq!(min_hits(1e-8), Some(1));
        assert_eq!(min_hits(1e-4), Some(2));
        assert_eq!(min_hits(1.0), Some(10));
    }
}
