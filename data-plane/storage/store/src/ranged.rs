//! Ranged reads from a bucket: first from the disk cache, then with a hedged request (ADR 88).

mod disk;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetRange, GetResult, GetResultPayload, ListResult, MultipartUpload,
    ObjectMeta, ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use takt_kit::Hedger;
use takt_model::BlockId;
use takt_store_reader::StoreConnection;

use self::disk::DiskCache;
use crate::{Metrics, Settings};

/// Adds hedged reads and the disk cache, if `settings` enable them.
pub(crate) fn add_hedging_and_cache(
    connection: &mut StoreConnection,
    settings: &Settings,
    metrics: &Metrics,
) {
    let cache = settings.disk_cache.as_ref();
    let cache = cache.and_then(|cache| DiskCache::open(cache, metrics));
    if cache.is_none() && settings.hedge_requests_at.is_zero() {
        return;
    }
    let hedger = Hedger::new(settings.hedge_requests_at, metrics.hedges.clone());
    let cached = RangeCachingStore {
        inner: Arc::clone(&connection.objects),
        hedger: Arc::new(hedger),
        cache,
        bypass_cache: false,
    };
    connection.uncached_objects = Arc::new(RangeCachingStore {
        bypass_cache: true,
        ..cached.clone()
    });
    connection.objects = Arc::new(cached);
}

/// A client that caches and hedges unconditional GETs of a bounded range, and forwards all other requests.
#[derive(Debug, Clone, derive_more::Display)]
#[display("{inner}")]
struct RangeCachingStore {
    inner: Arc<dyn ObjectStore>,
    hedger: Arc<Hedger>,
    cache: Option<DiskCache>,
    /// Whether reads skip the cache. Writes and deletions invalidate it regardless.
    bypass_cache: bool,
}

struct RangeResponse {
    /// The object's metadata. After a cache hit, only the location and the size are set.
    meta: ObjectMeta,
    range: Range<u64>,
    bytes: Bytes,
}

impl RangeCachingStore {
    /// Fetches a range including its whole body, so that hedging also covers a response that stalls after its headers.
    async fn fetch(&self, path: &Path, options: &GetOptions) -> Result<RangeResponse> {
        let found = self.inner.get_opts(path, options.clone()).await?;
        let (meta, range) = (found.meta.clone(), found.range.clone());
        let bytes = found.bytes().await?;
        Ok(RangeResponse { meta, range, bytes })
    }

    fn invalidate(&self, path: &Path) {
        if let Some(cache) = &self.cache {
            cache.invalidate(path);
        }
    }
}

/// Returns the range of a request that asks for a bounded range and has no conditions.
fn unconditional_range(options: &GetOptions) -> Option<Range<u64>> {
    match options {
        GetOptions {
            range: Some(GetRange::Bounded(range)),
            if_match: None,
            if_none_match: None,
            if_modified_since: None,
            if_unmodified_since: None,
            version: None,
            head: false,
            ..
        } => Some(range.clone()),
        _ => None,
    }
}

/// Returns whether an object belongs to one of Tempo's blocks, which Tempo can rewrite.
fn is_tempo_object(path: &Path) -> bool {
    let directory = path.as_ref().rsplit('/').nth(1);
    directory.is_some_and(|name| {
        name.parse::<BlockId>()
            .is_ok_and(BlockId::is_from_other_program)
    })
}

#[async_trait]
impl ObjectStore for RangeCachingStore {
    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        let Some(range) = unconditional_range(&options) else {
            return self.inner.get_opts(path, options).await;
        };
        let request = || self.fetch(path, &options);
        let fetch = self.hedger.run(request(), request());
        let RangeResponse { meta, range, bytes } = match &self.cache {
            Some(cache) if !self.bypass_cache && !is_tempo_object(path) => {
                cache.get_or_fetch(path, range, fetch).await?
            }
            _ => fetch.await?,
        };
        Ok(GetResult {
            payload: GetResultPayload::Stream(stream::iter([Ok(bytes)]).boxed()),
            meta,
            range,
            attributes: Default::default(),
            extensions: Default::default(),
        })
    }

    async fn put_opts(
        &self,
        path: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        let stored = self.inner.put_opts(path, payload, options).await;
        self.invalidate(path);
        stored
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.invalidate(path);
        self.inner.put_multipart_opts(path, options).await
    }

    /// Invalidates each object twice: before the deletion, because an error such as `NotFound` does
    /// not return the path, and after it, because a read may have cached the object in between.
    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let (before, after) = (self.clone(), self.clone());
        let paths = paths.inspect_ok(move |path| before.invalidate(path));
        let deleted = self.inner.delete_stream(paths.boxed());
        deleted
            .inspect_ok(move |path| after.invalidate(path))
            .boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list(prefix)
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list_with_offset(prefix, offset)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.inner.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        let copied = self.inner.copy_opts(from, to, options).await;
        self.invalidate(to);
        copied
    }
}
