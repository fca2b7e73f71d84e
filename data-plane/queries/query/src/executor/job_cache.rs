//! The cache of job results, and its keys.

use std::ops::Range;
use std::sync::Arc;

use moka::future::Cache;
use moka::policy::EvictionPolicy;
use takt_block::partition::{PartitionId, SpanRow};
use takt_block::{BlockKey, StripeKey};
use takt_store_reader::CACHE_IDLE_TIME;

use crate::base::TraceFingerprint;
use crate::plan::partial_result::PartialResult;

/// The results of jobs in this process.
#[derive(Debug)]
pub(crate) struct JobCache {
    pub(crate) results: Cache<JobCacheKey, Arc<PartialResult>>,
    pub(crate) max_bytes: usize,
}

/// All inputs that determine a job's result.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct JobCacheKey {
    pub(crate) query: String,
    pub(crate) input: JobInput,
}

/// The stored data that a job reads. The size of a stripe detects a block that Tempo rewrote under the same ID.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum JobInput {
    RowGroups {
        stripe: (StripeKey, u64),
        groups: Range<usize>,
        skip: Arc<Vec<TraceFingerprint>>,
        marks: Arc<Vec<SpanRow>>,
    },
    Rollups(Vec<(BlockKey, PartitionId)>),
    SplitTraces(Vec<SplitTracePart>),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct SplitTracePart {
    pub(crate) trace: TraceFingerprint,
    pub(crate) stripe: (StripeKey, u64),
    pub(crate) is_rolled_up: bool,
}

impl JobCache {
    pub(crate) fn new(max_bytes: usize) -> Self {
        let results = Cache::builder()
            // The default policy would keep the results of blocks that have been merged or indexed since, and reject new ones.
            .eviction_policy(EvictionPolicy::lru())
            .time_to_idle(CACHE_IDLE_TIME)
            .max_capacity(max_bytes as u64)
            .weigher(|key: &JobCacheKey, result: &Arc<PartialResult>| {
                u32::try_from(key.memory() + result.memory()).unwrap_or(u32::MAX)
            })
            .build();
        Self { results, max_bytes }
    }
}

impl JobCacheKey {
    fn memory(&self) -> usize {
        let input = match &self.input {
            JobInput::RowGroups { skip, marks, .. } => {
                size_of_val(&skip[..]) + size_of_val(&marks[..])
            }
            JobInput::Rollups(blocks) => size_of_val(&blocks[..]),
            JobInput::SplitTraces(parts) => size_of_val(&parts[..]),
        };
        size_of::<Self>() + self.query.len() + input
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unused_result_expires_and_a_used_one_does_not() {
        let policy = JobCache::new(1 << 20).results.policy();
        assert_eq!(policy.time_to_idle(), Some(CACHE_IDLE_TIME));
        assert_eq!(policy.time_to_live(), None);
    }
}
