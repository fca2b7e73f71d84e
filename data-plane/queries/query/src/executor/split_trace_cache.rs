//! The cache that records which unindexed split traces have duplicate spans.

use std::collections::HashMap;
use std::sync::Arc;

use moka::policy::EvictionPolicy;
use moka::sync::Cache;
use takt_block::StripeKey;

use crate::base::TraceFingerprint;

const MAX_BYTES: u64 = 8 << 20;

/// The sorted stripes that have the parts of a trace. The size of a stripe detects a block that
/// Tempo rewrote under the same ID.
pub(crate) type StripeSet = Vec<(StripeKey, u64)>;

/// Whether each of some traces has duplicate spans.
pub(crate) type HasDuplicates = HashMap<TraceFingerprint, bool>;

/// The traces that were compared in each set of stripes. Stripes never change, so entries stay
/// valid.
#[derive(Debug)]
pub(crate) struct SplitTraceCache(pub(crate) Cache<StripeSet, Arc<HasDuplicates>>);

impl Default for SplitTraceCache {
    fn default() -> Self {
        let weight = |stripes: &StripeSet, traces: &Arc<HasDuplicates>| {
            let entries = traces.capacity() * size_of::<(TraceFingerprint, bool)>();
            u32::try_from(128 + size_of_val(&stripes[..]) + entries).unwrap_or(u32::MAX)
        };
        let cache = Cache::builder()
            .eviction_policy(EvictionPolicy::lru())
            .max_capacity(MAX_BYTES)
            .weigher(weight);
        Self(cache.build())
    }
}
