//! Fetches the parts of a stripe that a scan needs (ADR 113). Each part is cached once, compressed, whichever query reads it.

use std::sync::Arc;

use takt_block::{BlockMeta, Extent, FetchedRanges, ScanIndex, ScanRead};

use crate::cache::{IndexPartKey, get_or_read_extents};
use crate::stripes::to_block_error;
use crate::{Error, StoreReader};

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
        let key = |offset| IndexPartKey::new(&stripe.tenant, stripe.block.0, offset);
        let read = |missing: Vec<Extent>| async move {
            self.metrics.opens.inc_by(missing.len() as u64);
            self.read_extents(stripe, &missing).await
        };
        let stored = get_or_read_extents(&self.caches.scans, key, &[extent], read).await?;
        let index = ScanIndex::parse(stripe, &stored[0]).map_err(to_block_error(stripe))?;
        Ok(index.map(Arc::new))
    }

    /// Returns the verified parts of `index` and of `data.parquet` that [`ScanRead::decode`] needs.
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
