//! Fetches the parts of a stripe that a scan needs (ADR 113). Each part is cached once, compressed, whichever query reads it.

use std::sync::Arc;

use takt_block::{BlockMeta, BlockTraceTable, Extent, FetchedRanges, ScanIndex, ScanRead};
use tokio::task::JoinError;

use crate::cache::{CachedIndexPart, IndexPartKey, get_or_read_extents};
use crate::shared::{CacheRole, SharedCacheKey};
use crate::stripes::to_block_error;
use crate::{DecodeResult, DecodeTask, Error, StoreReader};

/// Marks the cache keys of parts of `data.parquet`, whose offsets overlap with those of `index`.
const IN_DATA: u64 = 1 << 63;

impl StoreReader {
    /// Returns the scan index of a stripe, or `None` if it has none that this build can read.
    ///
    /// # Errors
    /// When the scan index is unreadable or damaged.
    pub async fn read_scan_index(
        &self,
        stripe: &BlockMeta,
    ) -> Result<Option<Arc<ScanIndex>>, Error> {
        let Some(extent) = stripe.takt.stripe.as_ref().and_then(|it| it.scan) else {
            return Ok(None);
        };
        let key = IndexPartKey::new(&stripe.tenant, stripe.block.0, extent.offset);
        if let Some(CachedIndexPart::Scan(index)) = self.caches.scans.get(&key) {
            return Ok(Some(index));
        }
        self.metrics.opens.inc();
        let stored = self.read_extent(stripe, extent).await?;
        let index = ScanIndex::parse(stripe, &stored)
            .map_err(to_block_error(stripe))?
            .map(Arc::new);
        if let Some(index) = &index {
            self.caches
                .scans
                .insert(key, CachedIndexPart::Scan(Arc::clone(index)));
        }
        Ok(index)
    }

    /// Returns the trace table of a stripe, without opening the stripe. Returns `None` for a block that has no stripes.
    /// `worker` runs the decoding on a thread that may block.
    ///
    /// # Errors
    /// When the stripe's index is unreadable or damaged.
    pub async fn read_trace_table<F>(
        &self,
        stripe: &BlockMeta,
        worker: impl FnOnce(DecodeTask<BlockTraceTable>) -> F,
    ) -> Result<Option<Arc<BlockTraceTable>>, Error>
    where
        F: Future<Output = Result<DecodeResult<BlockTraceTable>, JoinError>>,
    {
        let Some(location) = &stripe.takt.stripe else {
            return Ok(None);
        };
        if let Some(opened) = self.caches.opened.get(&stripe.stripe_key()).await
            && let Some(native) = opened.as_native()
            && native.trace_table().matches(stripe)
        {
            return Ok(Some(Arc::clone(native.trace_table())));
        }
        let key = IndexPartKey::new(&stripe.tenant, stripe.block.0, location.index.offset);
        if let Some(CachedIndexPart::Traces(table)) = self.caches.scans.get(&key) {
            return Ok(Some(table));
        }
        let shared_key = SharedCacheKey::new(CacheRole::Index, stripe, &[]);
        let (index, to_share) = self
            .shared
            .get_or_read(shared_key, self.read_block_index(stripe))
            .await?;
        let (meta, bytes) = (stripe.clone(), index.clone());
        let table = worker(Box::new(move || BlockTraceTable::parse(&meta, &bytes))).await?;
        let table = Arc::new(table.map_err(to_block_error(stripe))?);
        if let Some(key) = to_share {
            self.shared.put(key, || index);
        }
        self.caches
            .scans
            .insert(key, CachedIndexPart::Traces(Arc::clone(&table)));
        Ok(Some(table))
    }

    /// Returns the verified parts of `index` and of `data.parquet` that a [`ColumnScan`](takt_block::ColumnScan) needs.
    ///
    /// # Errors
    /// When a part is unreadable or damaged.
    pub async fn fetch_scan(
        &self,
        stripe: &BlockMeta,
        read: &ScanRead,
    ) -> Result<(FetchedRanges, FetchedRanges), Error> {
        let (in_index, in_data) = (read.index_extents(), read.data_extents());
        let index_key = |offset| IndexPartKey::new(&stripe.tenant, stripe.block.0, offset);
        let read_index =
            |missing: Vec<Extent>| async move { self.read_extents(stripe, &missing).await };
        let base = stripe.takt.stripe.as_ref().map_or(0, |it| it.base);
        let data_key = |offset: u64| index_key(base.wrapping_add(offset) | IN_DATA);
        let read_data = |missing: Vec<Extent>| async move {
            let parts = self.read_data_ranges(stripe, ranges(&missing)).await?;
            for (extent, bytes) in missing.iter().zip(&parts) {
                extent
                    .verify_checksum(bytes)
                    .map_err(to_block_error(stripe))?;
            }
            Ok(parts)
        };
        let (index, data) = futures::try_join!(
            get_or_read_extents(&self.caches.scans, index_key, &in_index, read_index),
            get_or_read_extents(&self.caches.scans, data_key, &in_data, read_data),
        )?;
        Ok((
            FetchedRanges::new(&ranges(&in_index), index),
            FetchedRanges::new(&ranges(&in_data), data),
        ))
    }
}

fn ranges(extents: &[Extent]) -> Vec<std::ops::Range<u64>> {
    extents.iter().map(Extent::range).collect()
}
