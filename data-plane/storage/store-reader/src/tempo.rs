//! Reads the objects that exist only in Tempo's block formats, such as bloom filters and flag files (ADR 72).

use std::sync::Arc;

use bytes::Bytes;
use takt_block::vparquet::{VparquetFooter, bloom};
use takt_block::{BlockMeta, BlockReader, FetchedRanges};
use takt_model::{BlockFormat, TraceId};

use crate::objects::none_if_missing;
use crate::shared::{CacheRole, SharedCacheKey};
use crate::stripes::to_block_error;
use crate::{Error, StoreReader};

/// File name of the metadata of a block that Tempo treats as merged or deleted.
pub const COMPACTED: &str = "meta.compacted.json";
/// Name of the flag file that keeps Tempo from merging a block.
pub const NO_COMPACT: &str = "nocompact.flg";

impl StoreReader {
    /// Returns false only if a block certainly lacks a trace. Reads its bloom filter if the block has no trace filter.
    ///
    /// # Errors
    /// When the bloom filter cannot be read.
    pub async fn may_contain(&self, meta: &BlockMeta, trace: TraceId) -> Result<bool, Error> {
        // A bloom filter has no checksum, so only the blocks that Tempo wrote rely on it.
        if meta.has_trace_filter() || meta.block_format() == BlockFormat::Native {
            return Ok(meta.may_contain(trace));
        }
        let cached = self.caches.opened.get(&meta.stripe_key()).await;
        if let Some(opened) = cached.filter(|it| it.meta().takt.stored >= meta.takt.stored) {
            return Ok(opened.find(trace).is_some());
        }
        let name = bloom_name(bloom::shard_for_trace(trace, bloom::shard_count(meta)));
        let key = SharedCacheKey::new(CacheRole::Index, meta, &[name.as_bytes()]);
        let read = self.read_bloom_filter(meta, &name);
        let (object, missed) = self.shared.get_or_read(key, read).await?;
        // Without a usable bloom filter, the caller opens the block. `verify_block` reports the damage.
        let Ok(may) = bloom::may_contain(&object, trace) else {
            return Ok(true);
        };
        if let Some(key) = missed {
            self.shared.put(key, || object);
        }
        Ok(may)
    }

    /// Reads a bloom filter. Returns no bytes if it is missing.
    async fn read_bloom_filter(&self, meta: &BlockMeta, name: &str) -> Result<Bytes, Error> {
        let path = self.block_object_path(&meta.tenant, meta.block, name);
        let found = none_if_missing(&path, self.get_object(&path).await)?;
        Ok(found.map(|(_, bytes)| bytes).unwrap_or_default())
    }

    /// Returns whether Tempo's block builder may still rewrite a block.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn may_be_rewritten_by_tempo(&self, meta: &BlockMeta) -> Result<bool, Error> {
        let flag = self.block_object_path(&meta.tenant, meta.block, NO_COMPACT);
        Ok(meta.is_written_by_tempo() && self.has_object(&flag).await?)
    }

    pub(crate) async fn open_vparquet(&self, meta: &BlockMeta) -> Result<Arc<BlockReader>, Error> {
        let read = |ranges| self.read_data_ranges(meta, ranges);
        let footer = read(vec![VparquetFooter::byte_range(meta)]).await?.concat();
        let own = meta.clone();
        let footer = takt_kit::spawn_blocking(move || VparquetFooter::parse(own, &footer.into()));
        let footer = footer.await?.map_err(to_block_error(meta))?;
        let ranges = footer
            .ranges_needed_to_open()
            .map_err(to_block_error(meta))?;
        let fetched = FetchedRanges::new(&ranges, read(ranges.clone()).await?);
        self.metrics.opens.inc();
        let opened = takt_kit::spawn_blocking(move || footer.open(&fetched));
        let opened = opened.await?.map_err(to_block_error(meta))?;
        Ok(Arc::new(BlockReader::Vparquet(Box::new(opened))))
    }

    /// Checks that the bloom filters contain every trace of a block. A lookup by id would not find a trace that they lack.
    pub(crate) async fn verify_blooms(&self, opened: &BlockReader) -> Result<(), Error> {
        let (meta, mut traces) = (opened.meta(), opened.trace_ids().to_vec());
        let shard = |trace: &TraceId| bloom::shard_for_trace(*trace, bloom::shard_count(meta));
        traces.sort_by_cached_key(shard);
        for traces in traces.chunk_by(|one, next| shard(one) == shard(next)) {
            let object = self
                .read_bloom_filter(meta, &bloom_name(shard(&traces[0])))
                .await?;
            let is_there =
                |trace: &TraceId| matches!(bloom::may_contain(&object, *trace), Ok(true));
            if !traces.iter().all(is_there) {
                return Err(to_block_error(meta)(takt_block::Error::Bloom));
            }
        }
        Ok(())
    }
}

pub fn bloom_name(shard: u32) -> String {
    format!("bloom-{shard}")
}
