//! Reads whole traces from the row groups of an opened block, in any format.

use std::sync::Arc;

use takt_block::{BlockReader, FetchedRanges, RowSelector};
use takt_trace::{Projection, SpanColumns};
use tokio::task::JoinError;

use crate::cache::{CachedIndexPart, IndexPartKey};
use crate::stripes::to_block_error;
use crate::{DecodeResult, DecodeTask, Error, StoreReader};

impl StoreReader {
    /// Returns the spans of a row group, or of some of its `rows`, and caches them unless the
    /// projection is [`Projection::All`]. `worker` runs the decoding on a thread that may block.
    ///
    /// # Errors
    /// When the row group is unreadable or damaged.
    pub async fn read_columns<F>(
        &self,
        opened: &Arc<BlockReader>,
        group: usize,
        projection: &Projection,
        rows: RowSelector,
        worker: impl FnOnce(DecodeTask) -> F,
    ) -> Result<Arc<SpanColumns>, Error>
    where
        F: Future<Output = Result<DecodeResult, JoinError>>,
    {
        if let Some(columns) = self.cached_columns(opened, group, projection, &rows) {
            return Ok(columns);
        }

        let key = IndexPartKey::for_spans(opened.meta(), group, projection, &rows);
        let read = self.fetch_and_decode(opened, group, projection, rows, worker);
        let columns = Box::pin(read).await?;

        if let Some(key) = key {
            let cached = CachedIndexPart::Spans(Arc::clone(&columns));
            self.caches.columns.insert(key, cached);
        }
        Ok(columns)
    }

    /// Returns the cached result of [`read_columns`](Self::read_columns) for these arguments.
    #[must_use]
    pub fn cached_columns(
        &self,
        opened: &BlockReader,
        group: usize,
        projection: &Projection,
        rows: &RowSelector,
    ) -> Option<Arc<SpanColumns>> {
        let key = IndexPartKey::for_spans(opened.meta(), group, projection, rows)?;
        match self.caches.columns.get(&key)? {
            CachedIndexPart::Spans(columns) => Some(columns),
            _ => None,
        }
    }

    /// Like [`read_columns`](Self::read_columns), without the cache.
    pub(crate) async fn fetch_and_decode<F>(
        &self,
        opened: &Arc<BlockReader>,
        group: usize,
        projection: &Projection,
        rows: RowSelector,
        worker: impl FnOnce(DecodeTask) -> F,
    ) -> Result<Arc<SpanColumns>, Error>
    where
        F: Future<Output = Result<DecodeResult, JoinError>>,
    {
        let meta = opened.meta();
        let ranges = opened.byte_ranges(group, projection, &rows);
        let ranges = ranges.map_err(to_block_error(meta))?;
        let bytes = self.read_data_ranges(meta, ranges.clone()).await?;
        let fetched = FetchedRanges::new(&ranges, bytes);

        let opened = Arc::clone(opened);
        let projection = projection.clone();
        let decode = move || opened.decode(group, &projection, &rows, &fetched);
        let decoded = worker(Box::new(decode)).await?;
        decoded.map(Arc::new).map_err(to_block_error(meta))
    }
}
