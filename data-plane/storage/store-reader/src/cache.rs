//! What was read once and may be asked for again, bounded by bytes.

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;

use bytes::Bytes;
use moka::future::Cache;
use moka::policy::EvictionPolicy;
use takt_block::partition::FetchedPostingBuckets;
use takt_block::{BlockMeta, BlockReader, Extent, RowSelector, StripeKey, TraceFilter};
use takt_model::TenantId;
use takt_trace::{Column, SpanColumns};
use uuid::Uuid;

use crate::Error;

/// Stripe, row group, rows and columns.
type ColumnCacheKey = (StripeKey, usize, RowSelector, BTreeSet<Column>);

/// Stripe and row group.
type RowGroupKey = (StripeKey, usize);

/// The sets of columns with which a whole row group was read, newest first. Their columns may have been evicted since.
type ColumnSets = Vec<Arc<BTreeSet<Column>>>;

/// Maximum number of [`ColumnSets`] for one row group.
const MAX_COLUMN_SETS: usize = 32;

/// What an entry takes beside its values, its key included: of a single trace, that is most of it.
const ENTRY_BYTES: usize = size_of::<SpanColumns>() + 1024;

/// Memory of a [`BlockMeta`] without its filter, roughly.
const META_BYTES: usize = 1000;

/// Identifies a part of a block's index or of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct IndexPartKey {
    tenant: TenantId,
    object: Uuid,
    offset: u64,
}

impl IndexPartKey {
    pub(crate) fn new(tenant: &TenantId, object: Uuid, offset: u64) -> Self {
        let tenant = tenant.clone();
        Self {
            tenant,
            object,
            offset,
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) enum CachedIndexPart {
    Bytes(Bytes),
    Bucket(FetchedPostingBuckets),
    /// The stripes of a block, or one stripe with its filter.
    Metas(Arc<[Arc<BlockMeta>]>),
    /// The traces of a block that stores no filter.
    Filter(TraceFilter),
}

impl CachedIndexPart {
    fn memory(&self) -> usize {
        let held = match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::Filter(filter) => filter.memory(),
            Self::Bucket(bucket) => bucket.data.len(),
            Self::Metas(metas) => metas.iter().map(|it| META_BYTES + it.memory()).sum(),
        };
        held + 256
    }
}

/// Some extents of one object, with the bytes of those that are cached.
pub(crate) struct CachedExtents<'a> {
    caches: &'a ReadCaches,
    entries: Vec<(IndexPartKey, Extent, Option<Bytes>)>,
}

impl CachedExtents<'_> {
    pub(crate) fn missing(&self) -> Vec<Extent> {
        let missing = self.entries.iter().filter(|(.., bytes)| bytes.is_none());
        missing.map(|(_, extent, _)| *extent).collect()
    }

    /// Caches the bytes of the [missing](Self::missing) extents, and returns those of all.
    pub(crate) fn fill_missing(self, missing: Vec<Bytes>) -> Vec<Bytes> {
        let mut missing = missing.into_iter();
        let complete = |(key, _, cached): (IndexPartKey, Extent, Option<Bytes>)| {
            cached.unwrap_or_else(|| {
                // A slice would keep the whole response in memory.
                let bytes = Bytes::copy_from_slice(&missing.next().unwrap_or_default());
                self.caches
                    .insert_part(key, CachedIndexPart::Bytes(bytes.clone()));
                bytes
            })
        };
        self.entries.into_iter().map(complete).collect()
    }
}

/// Opened blocks get a quarter of the bytes, the parts that are read before a block is opened an eighth, and columns the rest.
/// The share of the columns includes `column_sets`, which is an index to them.
#[derive(Debug, Clone)]
pub(crate) struct ReadCaches {
    opened: Cache<StripeKey, Arc<BlockReader>>,
    parts: moka::sync::Cache<IndexPartKey, CachedIndexPart>,
    columns: Cache<ColumnCacheKey, Arc<SpanColumns>>,
    column_sets: moka::sync::Cache<RowGroupKey, ColumnSets>,
}

impl ReadCaches {
    pub(crate) fn new(bytes: u64) -> Self {
        let opened = Cache::builder()
            .max_capacity(bytes / 4)
            .weigher(|_, opened: &Arc<BlockReader>| cache_weight(opened.memory()))
            .build();
        let parts = moka::sync::Cache::builder()
            .eviction_policy(EvictionPolicy::lru())
            .max_capacity(bytes / 8)
            .weigher(|_, part: &CachedIndexPart| cache_weight(part.memory()))
            .build();
        // What was asked last is asked again soonest: a dashboard, a search made narrower. Counting how
        // often would keep yesterday's columns and turn today's away.
        let columns = Cache::builder()
            .eviction_policy(EvictionPolicy::lru())
            .max_capacity(bytes - bytes / 4 - bytes / 8 - bytes / 64)
            .weigher(
                |(_, _, rows, set): &ColumnCacheKey, columns: &Arc<SpanColumns>| {
                    let rows = match rows {
                        RowSelector::All => 0,
                        RowSelector::Ranges(each) => size_of_val(&each[..]),
                    };
                    cache_weight(ENTRY_BYTES + rows + column_set_bytes(set) + columns.memory())
                },
            )
            .build();
        let column_sets = moka::sync::Cache::builder()
            .eviction_policy(EvictionPolicy::lru())
            .max_capacity(bytes / 64)
            .weigher(|_, sets: &ColumnSets| {
                cache_weight(256 + sets.iter().map(|set| column_set_bytes(set)).sum::<usize>())
            })
            .build();
        Self {
            opened,
            parts,
            columns,
            column_sets,
        }
    }

    pub(crate) fn get_part(&self, key: &IndexPartKey) -> Option<CachedIndexPart> {
        self.parts.get(key)
    }

    pub(crate) fn insert_part(&self, key: IndexPartKey, part: CachedIndexPart) {
        self.parts.insert(key, part);
    }

    pub(crate) fn look_up_extents(
        &self,
        tenant: &TenantId,
        object: Uuid,
        extents: &[Extent],
    ) -> CachedExtents<'_> {
        let entry = |extent: &Extent| {
            let key = IndexPartKey::new(tenant, object, extent.offset);
            match self.get_part(&key) {
                Some(CachedIndexPart::Bytes(bytes)) => (key, *extent, Some(bytes)),
                _ => (key, *extent, None),
            }
        };
        CachedExtents {
            caches: self,
            entries: extents.iter().map(entry).collect(),
        }
    }

    /// Those who ask at the same time wait for one read.
    pub(crate) async fn get_or_open_block(
        &self,
        block: StripeKey,
        read: impl Future<Output = Result<Arc<BlockReader>, Error>>,
    ) -> Result<Arc<BlockReader>, Error> {
        self.opened
            .try_get_with(block, read)
            .await
            .map_err(Error::Shared)
    }

    pub(crate) async fn get_open_block(&self, block: StripeKey) -> Option<Arc<BlockReader>> {
        self.opened.get(&block).await
    }

    pub(crate) fn clear(&self) {
        self.opened.invalidate_all();
        self.columns.invalidate_all();
    }

    /// Records that a whole row group is being read with `set`, and returns the other sets with which it was read.
    pub(crate) fn record_column_set(
        &self,
        group: RowGroupKey,
        set: &BTreeSet<Column>,
    ) -> ColumnSets {
        let entry = self.column_sets.entry(group).and_upsert_with(|entry| {
            let mut sets = entry.map(moka::Entry::into_value).unwrap_or_default();
            sets.retain(|it| **it != *set);
            sets.insert(0, Arc::new(set.clone()));
            sets.truncate(MAX_COLUMN_SETS);
            sets
        });
        entry.into_value().split_off(1)
    }

    pub(crate) async fn get_columns(&self, key: &ColumnCacheKey) -> Option<Arc<SpanColumns>> {
        self.columns.get(key).await
    }

    pub(crate) async fn get_or_read_columns(
        &self,
        key: ColumnCacheKey,
        read: impl Future<Output = Result<Arc<SpanColumns>, Error>>,
    ) -> Result<Arc<SpanColumns>, Error> {
        self.columns
            .try_get_with(key, read)
            .await
            .map_err(Error::Shared)
    }
}

/// Estimates the memory of a set. A tree node has 11 slots and is at least about half full.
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
