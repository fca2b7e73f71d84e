//! In-memory caches for opened blocks, index parts and columns, each with a size limit in bytes.
//!
//! An open block in one of Tempo's formats takes 24 bytes per trace. A block that is too large to
//! stay open is opened again after every 16 MB that a query reads from it.

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use moka::future::Cache;
use moka::policy::EvictionPolicy;
use takt_block::partition::FetchedPostingBuckets;
use takt_block::{
    BlockMeta, BlockReader, BlockTraceTable, Extent, RowSelector, ScanIndex, StripeKey, TraceFilter,
};
use takt_model::TenantId;
use takt_trace::{Column, Projection, SpanColumns};
use uuid::Uuid;

use crate::Error;

/// How long a cache in memory keeps an unused entry (ADR 153). No query reads a block that a
/// redaction or retention has removed, so this limits how long its data stays in memory.
pub const CACHE_IDLE_TIME: Duration = Duration::from_hours(1);

/// Fixed memory overhead of decoded spans and their key. It dominates for a single trace.
const SPANS_ENTRY_BYTES: usize = size_of::<SpanColumns>() + 1024;

/// Approximate size in memory of a [`BlockMeta`] without its trace filter.
const META_BYTES: usize = 1000;

/// Cache key for a part of a block or of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct IndexPartKey {
    tenant: TenantId,
    object: Uuid,
    /// The offset of the part, or the number of the stripe that has `spans`.
    offset: u64,
    spans: Option<Box<SpanSelection>>,
}

/// Identifies the decoded spans of a row group.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct SpanSelection {
    group: usize,
    columns: BTreeSet<Column>,
    rows: RowSelector,
}

impl IndexPartKey {
    pub(crate) fn new(tenant: &TenantId, object: Uuid, offset: u64) -> Self {
        Self {
            tenant: tenant.clone(),
            object,
            offset,
            spans: None,
        }
    }

    /// Returns the key of decoded spans, or `None` for all columns, which are not cached.
    pub(crate) fn for_spans(
        stripe: &BlockMeta,
        group: usize,
        projection: &Projection,
        rows: &RowSelector,
    ) -> Option<Self> {
        let Projection::Only(columns) = projection else {
            return None;
        };

        let selection = SpanSelection {
            group,
            columns: columns.clone(),
            rows: rows.clone(),
        };
        Some(Self {
            spans: Some(Box::new(selection)),
            ..Self::new(
                &stripe.tenant,
                stripe.block.0,
                stripe.stripe_id().number.into(),
            )
        })
    }

    /// Estimates the memory that the key uses beyond its own size.
    fn memory(&self) -> usize {
        self.spans.as_ref().map_or(0, |spans| {
            let rows = match &spans.rows {
                RowSelector::All => 0,
                RowSelector::Ranges(ranges) => size_of_val(&ranges[..]),
            };
            rows + column_set_bytes(&spans.columns)
        })
    }
}

#[derive(Debug, Clone)]
pub(crate) enum CachedIndexPart {
    Bytes(Bytes),
    Bucket(FetchedPostingBuckets),
    /// The metadata of all stripes of a block, or of one stripe together with its trace filter.
    Metas(Arc<[Arc<BlockMeta>]>),
    /// A trace filter that was computed for a block that stores none.
    Filter(TraceFilter),
    Traces(Arc<BlockTraceTable>),
    /// A scan index, or `None` for one of another version.
    Scan(Option<Arc<ScanIndex>>),
    Spans(Arc<SpanColumns>),
}

impl CachedIndexPart {
    fn memory(&self) -> usize {
        let held = match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::Filter(filter) => filter.memory(),
            Self::Traces(table) => table.memory(),
            Self::Scan(index) => index.as_ref().map_or(0, |it| it.memory()),
            Self::Spans(columns) => SPANS_ENTRY_BYTES + columns.memory(),
            Self::Bucket(bucket) => bucket.data.len(),
            Self::Metas(metas) => metas.iter().map(|it| META_BYTES + it.memory()).sum(),
        };
        held + 256
    }
}

pub(crate) type PartCache = moka::sync::Cache<IndexPartKey, CachedIndexPart>;

/// The in-memory caches of a reader. Opened blocks get a quarter of the capacity, index parts an
/// eighth, and columns the rest.
#[derive(Debug, Clone)]
pub(crate) struct ReadCaches {
    pub(crate) opened: Cache<StripeKey, Arc<BlockReader>>,
    pub(crate) parts: PartCache,
    /// The compressed columns of native blocks, the parts that locate them, and the spans that were
    /// decoded from opened blocks.
    pub(crate) columns: PartCache,
}

impl ReadCaches {
    pub(crate) fn new(bytes: u64, idle_time: Duration) -> Self {
        let opened = Cache::builder()
            .time_to_idle(idle_time)
            .max_capacity(bytes / 4)
            .weigher(|_, opened: &Arc<BlockReader>| cache_weight(opened.memory()))
            .build();

        // Use LRU, because the latest queries are the most likely to be repeated. The default
        // frequency-based policy would keep yesterday's columns and reject today's.
        let lru = |capacity: u64| {
            moka::sync::Cache::builder()
                .eviction_policy(EvictionPolicy::lru())
                .time_to_idle(idle_time)
                .max_capacity(capacity)
                .weigher(|key: &IndexPartKey, part: &CachedIndexPart| {
                    cache_weight(key.memory() + part.memory())
                })
                .build()
        };

        Self {
            opened,
            parts: lru(bytes / 8),
            columns: lru(bytes / 8 * 5),
        }
    }

    /// Returns the bytes of `extents` of one object, in order. Calls `read` once with those that are not cached, and caches them.
    pub(crate) async fn get_or_read_extents<F>(
        &self,
        tenant: &TenantId,
        object: Uuid,
        extents: &[Extent],
        read: impl FnOnce(Vec<Extent>) -> F,
    ) -> Result<Vec<Bytes>, Error>
    where
        F: Future<Output = Result<Vec<Bytes>, Error>>,
    {
        let key = |offset| IndexPartKey::new(tenant, object, offset);
        get_or_read_extents(&self.parts, key, extents, read).await
    }

    pub(crate) async fn evict_idle(&self) {
        self.opened.run_pending_tasks().await;

        let caches = [self.parts.clone(), self.columns.clone()];
        let evict = move || caches.iter().for_each(PartCache::run_pending_tasks);
        takt_kit::blocking(evict).await;
    }

    pub(crate) fn clear(&self) {
        self.opened.invalidate_all();
        self.columns.invalidate_all();
    }
}

/// Like [`ReadCaches::get_or_read_extents`], for any cache. `key` returns the key of the extent at an offset.
pub(crate) async fn get_or_read_extents<F>(
    cache: &PartCache,
    key: impl Fn(u64) -> IndexPartKey,
    extents: &[Extent],
    read: impl FnOnce(Vec<Extent>) -> F,
) -> Result<Vec<Bytes>, Error>
where
    F: Future<Output = Result<Vec<Bytes>, Error>>,
{
    let (mut all, mut missing) = (vec![Bytes::new(); extents.len()], Vec::new());
    for (at, slot) in all.iter_mut().enumerate() {
        match cache.get(&key(extents[at].offset)) {
            // The head of a rollup begins where the whole rollup does.
            Some(CachedIndexPart::Bytes(bytes)) if bytes.len() as u64 == extents[at].length => {
                *slot = bytes
            }
            _ => missing.push(at),
        }
    }
    let requested = Vec::from_iter(missing.iter().map(|at| extents[*at]));
    let fetched = read(requested).await?;
    for (at, bytes) in missing.into_iter().zip(fetched) {
        all[at] = shrink_to_fit(bytes);
        cache.insert(
            key(extents[at].offset),
            CachedIndexPart::Bytes(all[at].clone()),
        );
    }
    Ok(all)
}

/// Returns `bytes` in a buffer of exactly their size, so that a cache can weigh them by their length.
///
/// A slice keeps its whole buffer in memory, and even a whole response can be a slice of the HTTP client's larger read buffer.
/// Bytes that already have such a buffer to themselves are not copied.
pub(crate) fn shrink_to_fit(bytes: Bytes) -> Bytes {
    Vec::from(bytes).into_boxed_slice().into()
}

/// Estimates the memory of a set of columns. A `BTreeSet` node has 11 slots and is at least about half full.
fn column_set_bytes(set: &BTreeSet<Column>) -> usize {
    let key_bytes = |column: &Column| match column {
        Column::Attr(key) | Column::EventAttr(key) | Column::LinkAttr(key) => key.len(),
        _ => 0,
    };
    (11 + 2 * set.len()) * size_of::<Column>() + set.iter().map(key_bytes).sum::<usize>()
}

fn cache_weight(bytes: usize) -> u32 {
    u32::try_from(bytes.max(1)).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn idle_entries_leave_memory_without_another_query() {
        for (idle_time, remaining) in [(CACHE_IDLE_TIME, 1), (Duration::ZERO, 0)] {
            let caches = ReadCaches::new(1 << 20, idle_time);
            let key = IndexPartKey::new(&TenantId::for_single_tenant_mode(), Uuid::nil(), 0);
            for cache in [&caches.parts, &caches.columns] {
                cache.insert(key.clone(), CachedIndexPart::Bytes("ada".into()));
            }

            caches.evict_idle().await;

            assert_eq!(caches.parts.entry_count(), remaining);
            assert_eq!(caches.columns.entry_count(), remaining);
            assert_eq!(caches.opened.policy().time_to_idle(), Some(idle_time));
        }
    }

    #[test]
    fn shrinking_releases_a_shared_buffer_and_does_not_copy_an_exact_one() {
        let response = Bytes::from(vec![7_u8; 4096]);
        let part = shrink_to_fit(response.slice(8..16));
        assert!(response.is_unique());
        assert_eq!(part, response.slice(8..16));

        let address = part.as_ptr();
        let again = shrink_to_fit(part);
        assert_eq!(again.as_ptr(), address);
    }
}
