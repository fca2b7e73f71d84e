//! Plans and fetches the reads of queries on native blocks (ADR 113). Each part is cached once,
//! compressed, whichever query reads it.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use takt_block::{
    BlockMeta, BlockReader, BlockTraceTable, ColumnScan, Extent, FetchedRanges, KeyNames,
    NativeBlock, ScanIndex, ScanRead, ScanRequest, ScanRows, SpansByService, TraceBounds,
    TraceDetail,
};
use takt_trace::{Column, Projection};
use tokio::task::JoinError;

use crate::cache::{CachedIndexPart, IndexPartKey, get_or_read_extents};
use crate::shared::{CacheRole, SharedCacheKey};
use crate::stripes::to_block_error;
use crate::{DecodeResult, DecodeTask, Error, StoreReader};

/// Marks the cache keys of parts of `data.parquet`, whose offsets overlap with those of `index`.
const IN_DATA: u64 = 1 << 63;

/// Locates the columns of one row group of a native block.
#[derive(Debug, Clone)]
pub struct RowGroupDirectory {
    meta: Arc<BlockMeta>,
    source: Source,
}

#[derive(Debug, Clone)]
enum Source {
    Indexed(Arc<ScanIndex>),
    Opened(Arc<BlockReader>, usize),
}

/// The fetched and verified parts of a planned read.
#[derive(Debug)]
pub struct FetchedScan {
    read: ScanRead,
    index: FetchedRanges,
    data: FetchedRanges,
}

impl RowGroupDirectory {
    /// Returns the stripe, or the block without stripes, that has the row group.
    #[must_use]
    pub fn meta(&self) -> &Arc<BlockMeta> {
        &self.meta
    }

    #[must_use]
    pub fn trace_bounds(&self) -> &Arc<TraceBounds> {
        match &self.source {
            Source::Indexed(index) => index.trace_bounds(),
            Source::Opened(opened, group) => native(opened).trace_bounds(*group),
        }
    }

    #[must_use]
    pub fn span_count(&self) -> u64 {
        match &self.source {
            Source::Indexed(_) => self.meta.takt.spans,
            Source::Opened(opened, group) => opened.group_span_count(*group).into(),
        }
    }

    #[must_use]
    pub fn trace_count(&self) -> u64 {
        match &self.source {
            Source::Indexed(_) => self.meta.traces,
            Source::Opened(opened, group) => opened.row_group_trace_range(*group).len() as u64,
        }
    }
}

fn native(opened: &BlockReader) -> &NativeBlock {
    let native = opened.as_native();
    native.expect("only native blocks have row group directories")
}

impl FetchedScan {
    /// Begins to decode the parts. This takes CPU time, so call it on a thread that may block.
    ///
    /// # Errors
    /// When a part is damaged.
    pub fn scan(&self) -> Result<ColumnScan<'_>, takt_block::Error> {
        ColumnScan::new(&self.read, &self.index, &self.data)
    }
}

impl StoreReader {
    /// Returns the only row group of a stripe, located by its scan index. Returns `None` if the
    /// stripe has no scan index that this build can read.
    ///
    /// # Errors
    /// When the scan index is unreadable or damaged.
    pub async fn read_scan_index(
        &self,
        stripe: &Arc<BlockMeta>,
    ) -> Result<Option<RowGroupDirectory>, Error> {
        let Some(extent) = stripe.takt.stripe.as_ref().and_then(|it| it.scan) else {
            return Ok(None);
        };

        let key = IndexPartKey::new(&stripe.tenant, stripe.block.0, extent.offset);
        let index = match self.caches.columns.get(&key) {
            Some(CachedIndexPart::Scan(index)) => index,
            _ => {
                let stored = self.read_shared(stripe, CacheRole::Footer, extent).await?;
                let index = ScanIndex::parse(stripe, &stored).map_err(to_block_error(stripe))?;
                self.metrics.opens.inc_by(index.is_some().into());

                let index = index.map(Arc::new);
                let cached = CachedIndexPart::Scan(index.clone());
                self.caches.columns.insert(key, cached);
                index
            }
        };

        Ok(index.map(|index| RowGroupDirectory {
            meta: Arc::clone(stripe),
            source: Source::Indexed(index),
        }))
    }

    /// Opens a stripe of a native block, and returns its row groups.
    ///
    /// # Errors
    /// As [`open_cached`](Self::open_cached).
    pub async fn open_row_groups(
        &self,
        stripe: &Arc<BlockMeta>,
    ) -> Result<Vec<RowGroupDirectory>, Error> {
        let opened = self.open_cached(stripe).await?;
        let groups = (0..native(&opened).group_count()).map(|group| RowGroupDirectory {
            meta: Arc::clone(stripe),
            source: Source::Opened(Arc::clone(&opened), group),
        });
        Ok(groups.collect())
    }

    /// Returns the trace table of a stripe of a native block. `worker` runs the decoding on a
    /// thread that may block.
    ///
    /// # Errors
    /// When the table is unreadable or damaged.
    pub async fn read_trace_table<F>(
        &self,
        stripe: &Arc<BlockMeta>,
        worker: impl FnOnce(DecodeTask<BlockTraceTable>) -> F,
    ) -> Result<Arc<BlockTraceTable>, Error>
    where
        F: Future<Output = Result<DecodeResult<BlockTraceTable>, JoinError>>,
    {
        let Some(extent) = stripe.takt.stripe.as_ref().and_then(|it| it.traces) else {
            let opened = self.open_cached(stripe).await?;
            return Ok(Arc::clone(native(&opened).trace_table()));
        };

        let key = IndexPartKey::new(&stripe.tenant, stripe.block.0, extent.offset);
        if let Some(CachedIndexPart::Traces(table)) = self.caches.columns.get(&key) {
            return Ok(table);
        }

        let stored = self.read_shared(stripe, CacheRole::Index, extent).await?;
        let meta = Arc::clone(stripe);
        let table = worker(Box::new(move || BlockTraceTable::parse(&meta, &stored))).await?;
        let table = Arc::new(table.map_err(to_block_error(stripe))?);

        let cached = CachedIndexPart::Traces(Arc::clone(&table));
        self.caches.columns.insert(key, cached);
        Ok(table)
    }

    /// Reads a part of a block's `index` object through the shared cache of `role`.
    async fn read_shared(
        &self,
        stripe: &BlockMeta,
        role: CacheRole,
        extent: Extent,
    ) -> Result<Bytes, Error> {
        let key = SharedCacheKey::new(role, stripe, &[&extent.offset.to_le_bytes()]);
        let read = self.read_extent(stripe, extent);
        let (bytes, missed) = Box::pin(self.shared.get_or_read(key, read)).await?;

        if let Some(key) = missed {
            self.shared.put(key, || bytes.clone());
        }
        Ok(bytes)
    }

    /// Returns the attribute keys that the ascending `rows` of a row group have. For `None`,
    /// returns those of its whole stripe.
    ///
    /// # Errors
    /// When a part is unreadable or damaged.
    pub async fn read_key_names(
        &self,
        group: &RowGroupDirectory,
        rows: Option<&[u32]>,
    ) -> Result<KeyNames, Error> {
        let stripe = &group.meta;

        match (&group.source, rows) {
            (Source::Opened(opened, _), _) => {
                let mut names = native(opened).key_names();
                names.is_superset = rows.is_some();
                Ok(names)
            }
            (Source::Indexed(index), None) => {
                let fetched = self.fetch_index(stripe, &index.key_name_extents()).await?;
                index.key_names(&fetched).map_err(to_block_error(stripe))
            }
            (Source::Indexed(index), Some(rows)) => {
                let spans = Box::pin(self.group_by_service(stripe, index, rows)).await?;
                let sets = index.key_sets();
                let fetched = self.fetch_index(stripe, &sets.extents(&spans)).await?;
                sets.names(&spans, &fetched).map_err(to_block_error(stripe))
            }
        }
    }

    async fn group_by_service(
        &self,
        stripe: &BlockMeta,
        index: &Arc<ScanIndex>,
        rows: &[u32],
    ) -> Result<SpansByService, Error> {
        let request = ScanRequest {
            has_whole_resources: false,
            traces: TraceDetail::None,
            ..ScanRequest::new(Projection::only([Column::Resource]))
        };
        let read = index.plan(
            &request,
            ScanRows::default(),
            None,
            &FetchedRanges::default(),
        );
        let fetched = self
            .fetch_scan(stripe, read.map_err(to_block_error(stripe))?)
            .await?;

        // One column of one stripe decodes faster than another thread wakes up.
        let spans = fetched.scan().and_then(ColumnScan::finish);
        let spans = spans.map_err(to_block_error(stripe))?;
        Ok(SpansByService::new(&spans.columns, rows))
    }

    /// Plans a read of a row group.
    ///
    /// # Errors
    /// When a part of the index is unreadable or damaged.
    pub async fn plan_scan(
        &self,
        group: &RowGroupDirectory,
        request: &ScanRequest,
        rows: ScanRows,
    ) -> Result<ScanRead, Error> {
        let stripe = &group.meta;
        let index = match &group.source {
            Source::Indexed(index) => index,
            Source::Opened(opened, group) => {
                let read = native(opened).plan(*group, request, rows);
                return read.map_err(to_block_error(stripe));
            }
        };

        let with_all_keys = rows.with_all_attributes.as_ref().or(rows.rows.as_ref());
        let present = match with_all_keys {
            Some(rows) if request.has_unnamed_keys() && index.has_many_keys() => {
                Some(Box::pin(self.read_key_names(group, Some(rows))).await?)
            }
            _ => None,
        };

        let extents = index.plan_extents(request, present.as_ref());
        let fetched = self.fetch_index(stripe, &extents).await?;
        let read = index.plan(request, rows, present.as_ref(), &fetched);
        read.map_err(to_block_error(stripe))
    }

    /// Fetches the parts of a planned read of `stripe`.
    ///
    /// # Errors
    /// When a part is unreadable or damaged.
    pub async fn fetch_scan(
        &self,
        stripe: &BlockMeta,
        read: ScanRead,
    ) -> Result<FetchedScan, Error> {
        let in_index = read.index_extents();
        let (index, data) = futures::try_join!(
            self.fetch_index(stripe, &in_index),
            self.fetch_data(stripe, &read)
        )?;
        Ok(FetchedScan { read, index, data })
    }

    async fn fetch_index(
        &self,
        stripe: &BlockMeta,
        extents: &[Extent],
    ) -> Result<FetchedRanges, Error> {
        let key = |offset| IndexPartKey::new(&stripe.tenant, stripe.block.0, offset);
        let read = |missing: Vec<Extent>| async move { self.read_extents(stripe, &missing).await };

        let parts = Box::pin(get_or_read_extents(
            &self.caches.columns,
            key,
            extents,
            read,
        ))
        .await?;
        Ok(FetchedRanges::new(&ranges(extents), parts))
    }

    async fn fetch_data(
        &self,
        stripe: &BlockMeta,
        read: &ScanRead,
    ) -> Result<FetchedRanges, Error> {
        let base = stripe.takt.stripe.as_ref().map_or(0, |it| it.base);
        let key = |offset: u64| {
            let offset = base.wrapping_add(offset) | IN_DATA;
            IndexPartKey::new(&stripe.tenant, stripe.block.0, offset)
        };
        let fetch = |missing: Vec<Extent>| async move {
            let parts = self.read_data_ranges(stripe, ranges(&missing)).await?;
            for (extent, bytes) in missing.iter().zip(&parts) {
                let verified = read.verify_data(*extent, bytes);
                verified.map_err(to_block_error(stripe))?;
            }
            Ok(parts)
        };

        let extents = read.data_extents();
        let parts = Box::pin(get_or_read_extents(
            &self.caches.columns,
            key,
            &extents,
            fetch,
        ))
        .await?;
        Ok(FetchedRanges::new(&ranges(&extents), parts))
    }
}

fn ranges(extents: &[Extent]) -> Vec<Range<u64>> {
    extents.iter().map(Extent::range).collect()
}
