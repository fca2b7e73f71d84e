//! Reads spans from blocks. Fetches only the bytes that a query needs, through the caches.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use object_store::GetOptions;
use object_store::path::Path;
use takt_block::{BlockMeta, BlockReader, NativeBlock, RowSelector, StripeLocation};
use takt_model::BlockFormat;
use takt_trace::{Projection, SpanColumns, reorder};

use crate::cache::shrink_to_fit;
use crate::shared::{CacheRole, SharedCacheKey, SharedCaches};
use crate::stripes::to_block_error;
use crate::{DATA, Error, INDEX, StoreReader, object_error};

/// Maximum size of one request when computing an object's checksum. A request for a whole large object would time out.
const VERIFY_REQUEST_BYTES: u64 = 8 << 20;

/// A CPU-bound closure that decodes fetched bytes.
pub type DecodeTask<T = SpanColumns> = Box<dyn FnOnce() -> DecodeResult<T> + Send>;
pub type DecodeResult<T = SpanColumns> = Result<T, takt_block::Error>;

impl StoreReader {
    /// Reads a whole block without the caches, and verifies every checksum.
    ///
    /// # Errors
    /// When the block is damaged ([`Error::Block`]), or cannot be read.
    pub async fn verify_block(&self, meta: &BlockMeta) -> Result<(), Error> {
        let store = self.uncached();
        // Only native blocks use their `index` object.
        let is_native = meta.block_format() == BlockFormat::Native;
        let index = is_native.then_some((INDEX, meta.takt.index_size));
        for (object, expected) in [(DATA, meta.size)].into_iter().chain(index) {
            let path = store.block_object_path(&meta.tenant, meta.block, object);
            if let Some(damage) = store.check_length(&path, object, expected).await? {
                return Err(to_block_error(meta)(damage));
            }
        }
        let stripes = match meta.is_striped() {
            true => store.read_stripe_list(meta).await?,
            false => vec![meta.clone()],
        };
        let is_intact = meta.takt.crc.is_some() && store.data_crc(meta).await? == meta.takt.crc;
        for stripe in &stripes {
            let opened = Box::pin(store.verify_index(stripe)).await?;
            // Unless the whole object's checksum matched, decode each row group, whose page checksums locate any damage.
            for group in (0..opened.group_count()).filter(|_| !is_intact) {
                store.read_row_group(&opened, group).await?;
            }
        }
        match is_intact || meta.takt.crc.is_none() {
            true => Ok(()),
            false => Err(to_block_error(meta)(takt_block::Error::Checksum(DATA))),
        }
    }

    async fn verify_index(&self, meta: &BlockMeta) -> Result<Arc<BlockReader>, Error> {
        let opened = self.open_block(meta, &SharedCaches::default()).await?;
        if meta.block_format() != BlockFormat::Native {
            self.verify_blooms(&opened).await?;
        }
        // Verify the trace filter but not the rollup or the scan index. Queries can do without those, so they need no quarantine.
        if let Some(stripe) = &meta.takt.stripe {
            self.read_extent(meta, stripe.filter).await?;
        }
        // Verify the trace summaries separately, because opening a block does not read them.
        let reader = Arc::clone(&opened);
        let heads = move || {
            /// Maximum number of summaries that are in memory at a time.
            const BATCH: usize = 1 << 16;
            reader.as_native().map_or(Ok(()), |native| {
                let traces = Vec::from_iter((0..).take(native.trace_ids().len()));
                let verify = |traces| native.trace_table().summaries(traces).map(drop);
                traces.chunks(BATCH).try_for_each(verify)
            })
        };
        let heads = takt_kit::spawn_blocking(heads).await?;
        heads.map_err(to_block_error(meta)).map(|()| opened)
    }

    /// Reads all spans of a block into memory, without the caches.
    ///
    /// # Errors
    /// When the block is unreadable or damaged.
    pub async fn read_all_spans(&self, meta: &BlockMeta) -> Result<SpanColumns, Error> {
        let mut groups = self.stream_row_groups(&Arc::new(meta.clone())).await?;
        let mut parts = Vec::new();
        while let Some(group) = groups.next().await? {
            parts.push(group.spans);
        }
        Ok(takt_kit::blocking(move || reorder::join(&parts)).await)
    }

    /// Reads all spans of a row group, without the caches.
    ///
    /// # Errors
    /// When the row group is unreadable or damaged.
    pub async fn read_row_group(
        &self,
        opened: &Arc<BlockReader>,
        group: usize,
    ) -> Result<Arc<SpanColumns>, Error> {
        self.read_uncached(opened, group, &Projection::All, RowSelector::All)
            .await
    }

    /// Reads the selected columns and rows of a row group, without the caches.
    ///
    /// # Errors
    /// When the row group is unreadable or damaged.
    pub async fn read_uncached(
        &self,
        opened: &Arc<BlockReader>,
        group: usize,
        projection: &Projection,
        rows: RowSelector,
    ) -> Result<Arc<SpanColumns>, Error> {
        self.fetch_and_decode(opened, group, projection, rows, takt_kit::spawn_blocking)
            .await
    }

    /// Reads the selected columns of specific traces from a stripe, without the caches. `fingerprints` must be sorted.
    ///
    /// # Errors
    /// When the stripe is unreadable or damaged.
    pub async fn read_traces_uncached(
        &self,
        stripe: &BlockMeta,
        fingerprints: &[u64],
        projection: &Projection,
    ) -> Result<Vec<SpanColumns>, Error> {
        let opened = self.open_verified_uncached(stripe).await?;
        let (mut parts, found) = (Vec::new(), opened.find_by_fingerprints(fingerprints));
        for of_group in found.chunk_by(|one, next| one.1.group == next.1.group) {
            let rows = RowSelector::Ranges(of_group.iter().map(|it| it.1.rows.clone()).collect());
            let spans = self
                .read_uncached(&opened, of_group[0].1.group, projection, rows)
                .await?;
            // A read of Tempo's formats also returns the traces between the requested ones, so filter those out.
            let requested = of_group.iter().filter_map(|(id, _)| spans.traces.find(*id));
            parts.push(match spans.traces.len() > of_group.len() {
                true => reorder::select_traces(&spans, &Vec::from_iter(requested)),
                false => SpanColumns::clone(&spans),
            });
        }
        Ok(parts)
    }

    async fn data_crc(&self, meta: &BlockMeta) -> Result<Option<u32>, Error> {
        let path = self.block_object_path(&meta.tenant, meta.block, DATA);
        let crc = self.compute_crc(&path, meta.size).await;
        crc.map(Some).map_err(|source| object_error(&path, source))
    }

    /// Computes the CRC-32 of an object in chunks, so that a large object is never fully in memory.
    pub(crate) async fn compute_crc(
        &self,
        path: &Path,
        expected_size: u64,
    ) -> Result<u32, object_store::Error> {
        let (mut crc, mut offset, mut size) = (crc32fast::Hasher::new(), 0, expected_size);
        while offset < size {
            let range = (size > VERIFY_REQUEST_BYTES)
                .then(|| offset..size.min(offset + VERIFY_REQUEST_BYTES));
            let options = GetOptions::new().with_range(range);
            let found = self.uncached_objects.get_opts(path, options).await?;
            (offset, size) = (found.range.end, found.meta.size);
            crc.update(&found.bytes().await?);
        }
        Ok(crc.finalize())
    }

    /// Opens a [stripe](Self::read_stripes) by reading its index and Parquet footer, and caches the resulting reader.
    ///
    /// # Errors
    /// When the index or the footer is unreadable or damaged.
    pub async fn open_cached(&self, meta: &BlockMeta) -> Result<Arc<BlockReader>, Error> {
        // The future is allocated only on a cache miss, which is rare.
        let read = || async { Box::pin(self.open_block(meta, &self.shared)).await };
        let open = || self.caches.opened.try_get_with(meta.stripe_key(), read());
        let opened = open().await.map_err(Error::Shared)?;
        if opened.meta().takt.stored >= meta.takt.stored {
            return Ok(opened);
        }
        // Tempo has rewritten the block, which it does only after a crash.
        self.caches.clear();
        open().await.map_err(Error::Shared)
    }

    /// Like [`open_cached`](Self::open_cached), but without the caches, for a caller that copies all spans. The pages that earlier releases wrote in
    /// Tempo's formats have no checksums, so this first verifies the checksum of the whole object.
    ///
    /// # Errors
    /// As [`open_cached`](Self::open_cached).
    pub async fn open_verified_uncached(
        &self,
        meta: &BlockMeta,
    ) -> Result<Arc<BlockReader>, Error> {
        let is_unchecked = meta.block_format() != BlockFormat::Native && meta.takt.crc.is_some();
        if is_unchecked && self.data_crc(meta).await? != meta.takt.crc {
            return Err(to_block_error(meta)(takt_block::Error::Checksum(DATA)));
        }
        self.open_block(meta, &SharedCaches::default()).await
    }

    async fn open_block(
        &self,
        meta: &BlockMeta,
        shared: &SharedCaches,
    ) -> Result<Arc<BlockReader>, Error> {
        if meta.block_format() != BlockFormat::Native {
            return self.open_vparquet(meta).await;
        }
        if meta.is_striped() {
            return Err(Error::Striped(meta.block));
        }
        let key = |role: CacheRole| SharedCacheKey::new(role, meta, &[]);
        let ((index, of_index), (footer, of_footer)) = futures::try_join!(
            shared.get_or_read(key(CacheRole::Index), self.read_block_index(meta)),
            shared.get_or_read(key(CacheRole::Footer), self.read_footer(meta)),
        )?;
        self.metrics.opens.inc();
        // The opened block keeps slices of the index.
        let index = shrink_to_fit(index);
        let parts = (meta.clone(), index.clone(), footer.clone());
        let parse = move || NativeBlock::parse(parts.0, &parts.1, &parts.2);
        let opened = takt_kit::spawn_blocking(parse).await?;
        let opened = opened.map_err(to_block_error(meta))?;
        // Cache the parts only after parsing them, because a damaged object may be repaired later.
        for (key, bytes) in [(of_index, index), (of_footer, footer)] {
            if let Some(key) = key {
                shared.put(key, || bytes);
            }
        }
        Ok(Arc::new(BlockReader::Native(Box::new(opened))))
    }

    pub(crate) async fn read_block_index(&self, meta: &BlockMeta) -> Result<Bytes, Error> {
        if let Some(stripe) = &meta.takt.stripe {
            return self.read_extent(meta, stripe.index).await;
        }
        let path = self.block_object_path(&meta.tenant, meta.block, INDEX);
        let read = self.get_object(&path).await;
        Ok(read.map_err(|source| object_error(&path, source))?.1)
    }

    async fn read_footer(&self, meta: &BlockMeta) -> Result<Bytes, Error> {
        if let Some(stripe) = &meta.takt.stripe {
            let stored = self.read_extent(meta, stripe.tail).await?;
            return StripeLocation::decompress_parquet_metadata(&stored)
                .map_err(to_block_error(meta));
        }
        let mut ranges = self
            .read_data_ranges(meta, vec![meta.parquet_metadata_range()])
            .await?;
        Ok(ranges.pop().unwrap_or_default())
    }

    /// Reads byte ranges of `data.parquet`. If `meta` describes a stripe, the ranges are relative to the stripe's base offset.
    pub(crate) async fn read_data_ranges(
        &self,
        meta: &BlockMeta,
        mut ranges: Vec<Range<u64>>,
    ) -> Result<Vec<Bytes>, Error> {
        let path = self.block_object_path(&meta.tenant, meta.block, DATA);
        let stripe = meta.takt.stripe.as_ref();
        let (base, size) = stripe.map_or((0, meta.size), |it| (it.base, it.block_size));
        for range in &mut ranges {
            *range = range.start.saturating_add(base)..range.end.saturating_add(base);
        }
        let read = self.read_ranges(&path, &ranges).await;
        let is_whole =
            |(range, bytes): (&Range<u64>, &Bytes)| range.end - range.start == bytes.len() as u64;
        let is_in_doubt = match &read {
            Ok(all) => !ranges.iter().zip(all).all(is_whole),
            Err(error) => matches!(error, object_store::Error::Generic { .. }),
        };
        if is_in_doubt && let Some(damage) = self.diagnose_failed_read(&path, DATA, size).await {
            return Err(to_block_error(meta)(damage));
        }
        read.map_err(|source| object_error(&path, source))
    }
}
