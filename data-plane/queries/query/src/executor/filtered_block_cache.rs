//! The cache of the spans that label policies show.

use std::sync::Arc;

use moka::sync::Cache;
use takt_block::StripeKey;
use takt_trace::Segment;

/// Caches the visible spans of recently read stripes, for each set of access rules.
#[derive(Debug)]
pub(crate) struct FilteredBlockCache(pub(crate) Cache<FilteredBlockKey, Segment>);

#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct FilteredBlockKey {
    pub(crate) stripe: StripeKey,
    /// The block's size. It is part of the key because Tempo can rewrite a block under the same ID.
    pub(crate) size: u64,
    pub(crate) rules: Arc<str>,
}

impl FilteredBlockCache {
    pub(crate) fn new(max_bytes: usize) -> Self {
        // The key counts too, so that a stripe without visible spans still has a weight.
        let weight = |key: &FilteredBlockKey, segment: &Segment| {
            let key = key.rules.len() + 128;
            u32::try_from(key + segment.columns().memory()).unwrap_or(u32::MAX)
        };
        let kept = Cache::builder().max_capacity(max_bytes as u64);
        Self(kept.weigher(weight).build())
    }
}
