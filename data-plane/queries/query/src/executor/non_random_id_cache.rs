//! The cache of the samplers' records about trace IDs that are not random (ADR 49).

use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use moka::future::Cache;
use takt_model::TenantId;
use takt_sampling::{MinuteSet, SamplerCounts};
use takt_store_reader::decision_counts::CountsKey;

const MAX_CACHE_ENTRIES: u64 = 10_000;

/// Caches the samplers' records, so that most queries need no request for them.
#[derive(Debug)]
pub(crate) struct NonRandomIdCache {
    pub(crate) running: Cache<TenantId, Arc<RunningSamplers>>,
    pub(crate) listings: Cache<TenantId, Arc<Vec<CountsKey>>>,
    /// The minutes in each saved object, by its tenant, day and ID.
    pub(crate) saved: Cache<(TenantId, u64, u64), MinuteSet>,
}

#[derive(Debug)]
pub(crate) struct RunningSamplers {
    pub(crate) counts: Vec<SamplerCounts>,
    /// Whether every process has responded.
    pub(crate) is_complete: bool,
}

impl Default for NonRandomIdCache {
    fn default() -> Self {
        Self {
            running: cache_for(Duration::from_secs(2)),
            // A sampler creates its object with its first decision, usually long before it stops.
            listings: cache_for(Duration::from_secs(30)),
            // An object is read only if no sampler reports it, and then it rarely changes.
            saved: cache_for(Duration::from_secs(600)),
        }
    }
}

fn cache_for<K, V>(lifetime: Duration) -> Cache<K, V>
where
    K: Hash + Eq + Send + Sync + 'static,
    V: Clone + Send + Sync + 'static,
{
    Cache::builder()
        .max_capacity(MAX_CACHE_ENTRIES)
        .time_to_live(lifetime)
        .build()
}
