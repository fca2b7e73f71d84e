//! The cache of the partly kept traces that are fully restored (ADR 62).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use moka::sync::Cache;
use takt_block::BlockKey;
use tokio::time::Instant;

use crate::base::TraceFingerprint;

/// Maximum age of the blocks that are searched for partly kept traces. Samplers forget their decisions within this time.
pub(crate) const LOOK_BACK: Duration = Duration::from_hours(2);

/// Maximum size of [`RestoredTraceCache`].
const RESTORED_CACHE_BYTES: u64 = 16 << 20;

/// Remembers, for each block of dropped spans, which partly kept traces have nothing left to restore, and when that was found.
///
/// A restored trace stays among the dropped ones. Without this cache every query would compare its parts again.
#[derive(Debug)]
pub(crate) struct RestoredTraceCache(Cache<BlockKey, Arc<BTreeMap<TraceFingerprint, Instant>>>);

impl Default for RestoredTraceCache {
    fn default() -> Self {
        let weight = |_: &BlockKey, traces: &Arc<BTreeMap<TraceFingerprint, Instant>>| {
            u32::try_from(512 + 48 * traces.len()).unwrap_or(u32::MAX)
        };
        let cache = Cache::builder().max_capacity(RESTORED_CACHE_BYTES);
        Self(cache.time_to_idle(LOOK_BACK).weigher(weight).build())
    }
}

impl RestoredTraceCache {
    /// Whether `trace` was known to be fully restored before the query `began`. A query that started before the restore may lack the new block.
    pub(crate) fn contains(
        &self,
        dropped: &BlockKey,
        trace: TraceFingerprint,
        began: Instant,
    ) -> bool {
        let traces = self.0.get(dropped);
        traces.is_some_and(|traces| traces.get(&trace).is_some_and(|since| *since <= began))
    }

    pub(crate) fn add(&self, by_block: BTreeMap<BlockKey, Vec<TraceFingerprint>>) {
        let now = Instant::now();
        for (block, traces) in by_block {
            let mut known = Arc::unwrap_or_clone(self.0.get(&block).unwrap_or_default());
            for trace in traces {
                known.entry(trace).or_insert(now);
            }
            self.0.insert(block, Arc::new(known));
        }
    }
}
