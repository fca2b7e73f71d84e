//! The cache that records which unindexed split traces have duplicate spans, and in which rows.

use std::collections::HashMap;
use std::sync::Arc;

use moka::policy::EvictionPolicy;
use moka::sync::Cache;
use takt_block::StripeKey;
use takt_block::partition::SpanRow;

use crate::base::TraceFingerprint;

/// Maximum size of the verdicts, and of the marks.
const MAX_BYTES: u64 = 8 << 20;

/// The sorted stripes that have the parts of a trace. The size of a stripe detects a block that
/// Tempo rewrote under the same ID.
pub(crate) type StripeSet = Vec<(StripeKey, u64)>;

/// Whether each of some traces may have duplicate spans.
pub(crate) type HasDuplicates = HashMap<TraceFingerprint, bool>;

/// The rows of the duplicate spans of some traces.
pub(crate) type TraceMarks = HashMap<TraceFingerprint, Vec<SpanRow>>;

/// The traces that were compared in each set of stripes. Stripes never change, so entries stay
/// valid.
#[derive(Debug)]
pub(crate) struct SplitTraceCache {
    pub(crate) verdicts: Cache<StripeSet, Arc<HasDuplicates>>,
    pub(crate) marks: Cache<StripeSet, Arc<TraceMarks>>,
}

impl Default for SplitTraceCache {
    fn default() -> Self {
        Self {
            verdicts: new_cache(|_: &bool| 0),
            marks: new_cache(|rows: &Vec<SpanRow>| size_of_val(&rows[..])),
        }
    }
}

fn new_cache<T: Send + Sync + 'static>(
    heap_bytes: fn(&T) -> usize,
) -> Cache<StripeSet, Arc<HashMap<TraceFingerprint, T>>> {
    let weight = move |stripes: &StripeSet, traces: &Arc<HashMap<TraceFingerprint, T>>| {
        let entries = traces.capacity() * size_of::<(TraceFingerprint, T)>();
        let values: usize = traces.values().map(heap_bytes).sum();
        u32::try_from(128 + size_of_val(&stripes[..]) + entries + values).unwrap_or(u32::MAX)
    };
    Cache::builder()
        .eviction_policy(EvictionPolicy::lru())
        .max_capacity(MAX_BYTES)
        .weigher(weight)
        .build()
}
