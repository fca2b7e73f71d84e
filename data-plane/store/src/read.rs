//! Spans out of blocks: the bytes that a question names, through the caches.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::ObjectStoreExt as _;
use takt_block::{Fetched, Meta, Opened, Reader, Rows};
use takt_model::BlockFormat;
use takt_trace::{Projection, SpanColumns, reorder};
use tokio::task::JoinError;
use tokio::time::timeout;

use crate::shared::{Key, Role, SharedCaches};
use crate::{DATA, Error, INDEX, Store, failed};

/// A store that has just failed is not waited for longer, only to say better why.
const LENGTH_WITHIN: Duration = Duration::from_millis(500);

/// The decoding of fetched bytes, which takes CPU time.
pub type Decode = Box<dyn FnOnce() -> Decoded + Send>;
pub type Decoded = Result<SpanColumns, takt_block::Error>;

impl Store {
    /// Reads all of a block, past every cache and checksum.
    ///
    /// # Errors
    /// When it is damaged ([`Error::Block`]), or cannot be read.
    pub async fn verify(&self, meta: &Meta) -> Result<(), Error> {
        // Nothing reads the index of Tempo's formats.
        let is_native = meta.block_format() == BlockFormat::Native;
        let index = is_native.then_some((INDEX, meta.takt.index_size));
        for (object, expected) in [(DATA, meta.size)].into_iter().chain(index) {
            self.verify_length(meta, object, expected).await?;
        }
        let opened = self.open_block(meta, &SharedCaches::default()).await?;
        if !is_native {
            self.verify_blooms(&opened).await?;
        }
        // Opening leaves the heads of traces unread.
        let reader = Arc::clone(&opened);
        let heads = move || {
            let index = reader.index().filter(|it| it.traces() > 0);
            index.map(|it| it.summary(0)).transpose()
        };
        let (block, heads) = (meta.block, takt_kit::spawn_blocking(heads).await?);
        heads.map_err(|source| Error::Block { block, source })?;
        if meta.takt.crc.is_some() && self.crc(meta).await? == meta.takt.crc {
            return Ok(());
        }
        // The pages have checksums of their own: they tell where it is.
        for group in 0..opened.groups() {
            self.group(&opened, group).await?;
        }
        let source = takt_block::Error::Checksum(DATA);
        meta.takt
            .crc
            .map_or(Ok(()), |_| Err(Error::Block { block, source }))
    }

    async fn verify_length(
        &self,
        meta: &Meta,
        object: &'static str,
        expected: u64,
    ) -> Result<(), Error> {
        let (block, path) = (meta.block, self.path(&meta.tenant, meta.block, object));
        let source = match self.objects.head(&path).await {
            Ok(found) if found.size == expected => return Ok(()),
            Ok(found) => takt_block::Error::Length {
                object,
                found: found.size,
                expected,
            },
            Err(object_store::Error::NotFound { .. }) => takt_block::Error::Missing(object),
            Err(source) => return Err(failed(&path, source)),
        };
        Err(Error::Block { block, source })
    }

    /// All spans of a block, past what is kept for questions.
    ///
    /// # Errors
    /// When they cannot be read.
    pub async fn spans(&self, meta: &Meta) -> Result<SpanColumns, Error> {
        let opened = self.opened_whole(meta).await?;
        let first = self.group(&opened, 0).await?;
        let mut all = Arc::unwrap_or_clone(first);
        for group in 1..opened.groups() {
            let part = self.group(&opened, group).await?;
            all = takt_kit::blocking(move || {
                reorder::append(&mut all, &part);
                all
            })
            .await;
        }
        Ok(all)
    }

    /// All spans of a group, past what is kept for questions.
    ///
    /// # Errors
    /// When they cannot be read.
    pub async fn group(
        &self,
        opened: &Arc<Reader>,
        group: usize,
    ) -> Result<Arc<SpanColumns>, Error> {
        let all = &Projection::All;
        self.read_columns(opened, group, all, Rows::All, takt_kit::spawn_blocking)
            .await
    }

    /// Of all of a block's data, which never is in memory at once.
    async fn crc(&self, meta: &Meta) -> Result<Option<u32>, Error> {
        let path = self.path(&meta.tenant, meta.block, DATA);
        let error = |source| failed(&path, source);
        let mut data = self.objects.get(&path).await.map_err(error)?.into_stream();
        let mut crc = crc32fast::Hasher::new();
        while let Some(bytes) = data.try_next().await.map_err(error)? {
            crc.update(&bytes);
        }
        Ok(Some(crc.finalize()))
    }

    /// What it takes to find a block's spans, read and parsed once.
    ///
    /// # Errors
    /// When they cannot be read or are damaged.
    pub async fn opened(&self, meta: &Meta) -> Result<Arc<Reader>, Error> {
        // Mostly it is not needed, and then not allocated.
        let read = || async { Box::pin(self.open_block(meta, &self.shared)).await };
        let opened = self.caches.opened(meta.key(), read()).await?;
        if opened.meta().takt.stored >= meta.takt.stored {
            return Ok(opened);
        }
        // Tempo has written it anew, which it does only after a crash.
        self.caches.clear();
        self.caches.opened(meta.key(), read()).await
    }

    /// The same for who is about to copy all spans, past what is kept for questions. The pages that Takt writes in Tempo's formats have no
    /// checksums, so the whole is checked first.
    ///
    /// # Errors
    /// As [`opened`](Self::opened).
    pub async fn opened_whole(&self, meta: &Meta) -> Result<Arc<Reader>, Error> {
        let is_unchecked = meta.block_format() != BlockFormat::Native && meta.takt.crc.is_some();
        if is_unchecked && self.crc(meta).await? != meta.takt.crc {
            let (block, source) = (meta.block, takt_block::Error::Checksum(DATA));
            return Err(Error::Block { block, source });
        }
        self.open_block(meta, &SharedCaches::default()).await
    }

    async fn open_block(&self, meta: &Meta, shared: &SharedCaches) -> Result<Arc<Reader>, Error> {
        if meta.block_format() != BlockFormat::Native {
            return self.open_vparquet(meta).await;
        }
        let ((index, of_index), (footer, of_footer)) = futures::try_join!(
            self.part(
                shared,
                Key::new(Role::Index, meta, &[]),
                self.object(meta, INDEX)
            ),
            self.part(
                shared,
                Key::new(Role::Footer, meta, &[]),
                self.footer_of(meta)
            ),
        )?;
        self.metrics.opens.inc();
        let (block, parts) = (meta.block, (meta.clone(), index.clone(), footer.clone()));
        let parse = move || Opened::parse(parts.0, &parts.1, &parts.2);
        let opened = takt_kit::spawn_blocking(parse).await?;
        let opened = opened.map_err(|source| Error::Block { block, source })?;
        // Only now: what is damaged may be mended.
        for (key, bytes) in [(of_index, index), (of_footer, footer)] {
            if let Some(key) = key {
                shared.put(key, || bytes);
            }
        }
        Ok(Arc::new(Reader::Native(Box::new(opened))))
    }

    /// From a shared cache; or by `read`, with the key under which it was missed.
    pub(crate) async fn part(
        &self,
        shared: &SharedCaches,
        key: Key,
        read: impl Future<Output = Result<Bytes, Error>>,
    ) -> Result<(Bytes, Option<Key>), Error> {
        if let Some(bytes) = shared.get(&key).await {
            return Ok((bytes, None));
        }
        let bytes = read.await?;
        self.metrics.read(bytes.len());
        Ok((bytes, Some(key)))
    }

    pub(crate) async fn object(&self, meta: &Meta, name: &str) -> Result<Bytes, Error> {
        let path = self.path(&meta.tenant, meta.block, name);
        let error = |source| failed(&path, source);
        let found = self.objects.get(&path).await.map_err(error)?;
        found.bytes().await.map_err(error)
    }

    async fn footer_of(&self, meta: &Meta) -> Result<Bytes, Error> {
        let mut ranges = self.data(meta, vec![Opened::footer_range(meta)]).await?;
        Ok(ranges.pop().unwrap_or_default())
    }

    /// Spans of a row group, or of some of its `rows`. Columns that were named are kept in memory for the
    /// next query; all columns are read anew. `worker` runs the decoding on a thread that may block.
    ///
    /// # Errors
    /// When they cannot be read or are damaged.
    pub async fn columns<F>(
        &self,
        opened: &Arc<Reader>,
        group: usize,
        projection: &Projection,
        rows: Rows,
        worker: impl FnOnce(Decode) -> F,
    ) -> Result<Arc<SpanColumns>, Error>
    where
        F: Future<Output = Result<Decoded, JoinError>>,
    {
        let read = self.read_columns(opened, group, projection, rows.clone(), worker);
        match projection {
            Projection::Only(columns) => {
                let key = (opened.meta().key(), group, rows, columns.clone());
                self.caches.columns(key, read).await
            }
            Projection::All => read.await,
        }
    }

    /// A whole row group, if it is in memory with just these columns.
    pub async fn at_hand(
        &self,
        opened: &Reader,
        group: usize,
        projection: &Projection,
    ) -> Option<Arc<SpanColumns>> {
        match projection {
            Projection::All => None,
            Projection::Only(columns) => {
                let key = (opened.meta().key(), group, Rows::All, columns.clone());
                self.caches.columns_at_hand(&key).await
            }
        }
    }

    async fn read_columns<F>(
        &self,
        opened: &Arc<Reader>,
        group: usize,
        projection: &Projection,
        rows: Rows,
        worker: impl FnOnce(Decode) -> F,
    ) -> Result<Arc<SpanColumns>, Error>
    where
        F: Future<Output = Result<Decoded, JoinError>>,
    {
        let meta = opened.meta();
        let block = meta.block;
        let broken = |source| Error::Block { block, source };
        let ranges = opened.ranges(group, projection, &rows).map_err(broken)?;
        let bytes = self.data(meta, ranges.clone()).await?;
        self.metrics.read(bytes.iter().map(Bytes::len).sum());
        let fetched = Fetched::new(&ranges, bytes);
        let (opened, projection) = (Arc::clone(opened), projection.clone());
        let decoded = worker(Box::new(move || {
            opened.decode(group, &projection, &rows, &fetched)
        }));
        decoded.await?.map(Arc::new).map_err(broken)
    }

    /// Ranges of a block's data; close ones travel in one request.
    pub(crate) async fn data(
        &self,
        meta: &Meta,
        ranges: Vec<Range<u64>>,
    ) -> Result<Vec<Bytes>, Error> {
        if ranges.is_empty() {
            return Ok(Vec::new());
        }
        let path = self.path(&meta.tenant, meta.block, DATA);
        let read = self.objects.get_ranges(&path, &ranges).await;
        let is_whole =
            |(range, bytes): (&Range<u64>, &Bytes)| range.end - range.start == bytes.len() as u64;
        let is_in_doubt = match &read {
            Ok(all) => !ranges.iter().zip(all).all(is_whole),
            Err(error) => matches!(error, object_store::Error::Generic { .. }),
        };
        // Each store has words of its own for a range that an object has not, and some just send less.
        let length = || timeout(LENGTH_WITHIN, self.verify_length(meta, DATA, meta.size));
        if is_in_doubt && let Ok(Err(damaged @ Error::Block { .. })) = length().await {
            return Err(damaged);
        }
        read.map_err(|source| failed(&path, source))
    }
}
