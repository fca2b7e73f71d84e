//! Reads blocks from object storage, and keeps each tenant's list of blocks current.
//!
//! `takt-query` reads through this crate. It has no code that changes the object store, and it does not expose its
//! client. `takt-store` adds the writes.
//!
//! - A block is `<prefix>/<tenant>/<block>/{data.parquet, index, meta.json}`. `meta.json` is stored last, so a listed block is
//!   complete. Tempo's blocks are read in place.
//! - [`CatalogueReader`] loads a tenant's list of blocks on first use.
//! - [`IndexPartitions`] index blocks, so that a query finds a trace or a value without opening them.
//! - [`splits`] finds the traces whose spans are spread over several stripes or live segments.
//! - A read fetches only the bytes that a query needs, and merges nearby ranges into one request.
//! - Caches have a size limit, and can have [shared] caches behind them.
//!
//! Start reading at [`StoreReader`], then [`CatalogueReader`].

mod cache;
pub mod catalogue;
mod columns;
pub mod decision_counts;
mod files;
mod groups;
pub mod listing;
mod metrics;
pub mod objects;
mod partitions;
mod ranges;
mod read;
mod scan;
pub mod shared;
pub mod splits;
mod stripes;
pub mod tempo;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use parking_lot::Mutex;
use takt_block::BlockMeta;
use takt_block::partition::PartitionId;
use takt_kit::StoreAccess;
use takt_model::{BlockId, TenantId, UnixNano};

pub use cache::CACHE_IDLE_TIME;
pub use catalogue::{
    CatalogueDelta, CatalogueReader, IndexPartitions, TenantBlocks, UnreadableBlock,
};
pub use files::LocalDirectory;
pub use groups::{RowGroupSpans, RowGroupStream};
pub use metrics::{DiskCacheMetrics, Metrics};
pub use partitions::PartitionReader;
pub use read::{DecodeResult, DecodeTask};
pub use scan::{FetchedScan, RowGroupDirectory};

use cache::ReadCaches;
use objects::{modified_time, none_if_missing, retry_request};
use shared::SharedCaches;

pub const DATA: &str = "data.parquet";
pub const INDEX: &str = "index";
pub const META: &str = "meta.json";

/// The reason why an operation on the store failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot open the object store: {0}")]
    Open(#[source] object_store::Error),
    /// The store's configuration is invalid: the credentials, the CA file or a URL cannot be used.
    #[error("cannot access the object store: {0}")]
    Setup(String),
    #[error("cannot tell whether the bucket keeps deleted objects: {0}")]
    Protection(String),
    #[error("local storage `{path}`: {source}")]
    Directory {
        path: PathBuf,
        source: std::io::Error,
    },
    #[error("object `{path}`: {source}")]
    Object {
        path: String,
        source: object_store::Error,
    },
    #[error("block `{block}`: {source}")]
    Block {
        block: BlockId,
        source: takt_block::Error,
    },
    #[error("index partition `{partition}`: {source}")]
    Partition {
        partition: PartitionId,
        source: takt_block::Error,
    },
    /// The error of a cached read, shared by all callers that waited for that read.
    #[error("{0}")]
    Shared(Arc<Error>),
    #[error("the object store did not respond in time")]
    Timeout,
    #[error(
        "`{path}` cannot be read: {reason}; if it is damaged, delete it and the tenant's `takt/index`, and Takt rebuilds the index"
    )]
    Catalogue { path: String, reason: String },
    #[error("a different block with id `{0}` already exists")]
    BlockExists(BlockId),
    #[error(
        "block `{0}` was written by Tempo, so Takt does not modify it; once Tempo no longer uses this bucket, set `storage.adopt_tempo_blocks`"
    )]
    Foreign(BlockId),
    /// The caller tried to open a striped block as a whole. This is a bug in the caller, not damage in the stored data.
    #[error("block `{0}` can only be opened stripe by stripe")]
    Striped(BlockId),
    #[error("this process may not change the store: {0}")]
    Denied(String),
    #[error("a block decoding thread stopped unexpectedly")]
    Thread(#[from] tokio::task::JoinError),
}

impl Error {
    /// Returns the damaged block, if the error is about one.
    #[must_use]
    pub fn damaged_block(&self) -> Option<BlockId> {
        match self {
            Self::Block { block, .. } => Some(*block),
            Self::Shared(error) => error.damaged_block(),
            _ => None,
        }
    }

    /// Returns the block whose data or index was not found. The block is either damaged, or was deleted after it was listed.
    #[must_use]
    pub fn missing_block(&self) -> Option<BlockId> {
        match self {
            Self::Object {
                path,
                source: object_store::Error::NotFound { .. },
            } => {
                let mut names = path.rsplit('/');
                names.next().filter(|name| [DATA, INDEX].contains(name))?;
                names.next()?.parse().ok()
            }
            Self::Shared(error) => error.missing_block(),
            _ => None,
        }
    }

    /// Returns whether a request to the store has failed, so that a retry may succeed. A missing or
    /// damaged object is not such a failure.
    #[must_use]
    pub fn is_failed_request(&self) -> bool {
        match self {
            Self::Timeout => true,
            Self::Object { source, .. } => !matches!(source, object_store::Error::NotFound { .. }),
            Self::Shared(error) => error.is_failed_request(),
            _ => false,
        }
    }
}

/// The connection to an object store.
#[derive(Debug, Clone)]
pub struct StoreConnection {
    pub objects: Arc<dyn ObjectStore>,
    /// A client that bypasses the disk cache, used by [`StoreReader::uncached`].
    pub uncached_objects: Arc<dyn ObjectStore>,
    pub lister: Option<listing::DirectoryLister>,
    /// The root directory, if the store is on the local file system.
    pub files: Option<LocalDirectory>,
    pub prefix: Path,
}

impl StoreConnection {
    /// Creates a connection that uses `objects` for both cached and uncached requests.
    #[must_use]
    pub fn new(objects: Arc<dyn ObjectStore>, prefix: Path) -> Self {
        Self {
            uncached_objects: Arc::clone(&objects),
            objects,
            lister: None,
            files: None,
            prefix,
        }
    }
}

/// A read-only handle to the object store. Clones share connections and caches.
#[derive(Debug, Clone)]
pub struct StoreReader {
    objects: Arc<dyn ObjectStore>,
    uncached_objects: Arc<dyn ObjectStore>,
    lister: Option<listing::DirectoryLister>,
    files: Option<LocalDirectory>,
    prefix: Path,
    access: StoreAccess,
    caches: ReadCaches,
    shared: SharedCaches,
    /// Partitions that this process has found to be damaged.
    suspects: Arc<Mutex<BTreeSet<PartitionId>>>,
    metrics: Metrics,
}

/// The result of reading a block's `meta.json`.
#[derive(Debug)]
pub enum StoredMeta {
    Block(Arc<BlockMeta>),
    /// The metadata is damaged, or has an unsupported format or version. Contains the reason.
    Unreadable(String),
    /// The metadata does not exist, because the block is being written or deleted.
    Absent,
    /// The object is a tombstone, which prevents an abandoned block from being completed later.
    Void,
}

impl StoreReader {
    #[must_use]
    pub fn new(connection: StoreConnection, cache_bytes: u64, metrics: Metrics) -> Self {
        Self {
            objects: connection.objects,
            uncached_objects: connection.uncached_objects,
            lister: connection.lister,
            files: connection.files,
            prefix: connection.prefix,
            access: StoreAccess::default(),
            caches: ReadCaches::new(cache_bytes, CACHE_IDLE_TIME),
            shared: SharedCaches::default(),
            suspects: Arc::default(),
            metrics,
        }
    }

    /// Frees the cached data that was not used for [`CACHE_IDLE_TIME`]. Without this call, only a later read frees it.
    pub async fn evict_idle_cache_entries(&self) {
        self.caches.evict_idle().await;
    }

    /// Attaches shared caches, which the reader checks for block indexes and footers before it reads the store.
    #[must_use]
    pub fn with_shared_caches(self, shared: SharedCaches) -> Self {
        Self { shared, ..self }
    }

    #[must_use]
    pub fn with_access(self, access: StoreAccess) -> Self {
        Self { access, ..self }
    }

    #[must_use]
    pub fn with_prefix(self, prefix: Path) -> Self {
        Self { prefix, ..self }
    }

    /// Returns a handle whose reads neither use nor fill the disk cache. Other caches are not affected.
    ///
    /// Use it to see what the bucket really contains, and for data that is read only once.
    #[must_use]
    pub fn uncached(&self) -> Self {
        Self {
            objects: Arc::clone(&self.uncached_objects),
            ..self.clone()
        }
    }

    #[must_use]
    pub fn prefix(&self) -> &Path {
        &self.prefix
    }

    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Returns the store's root directory, or `None` if the store is not on the local file system.
    #[must_use]
    pub fn local_directory(&self) -> Option<&LocalDirectory> {
        self.files.as_ref()
    }

    #[must_use]
    pub fn access(&self) -> &StoreAccess {
        &self.access
    }

    /// Returns the shared caches, which queries also use for job results.
    #[must_use]
    pub fn shared_caches(&self) -> &SharedCaches {
        &self.shared
    }

    /// Checks that the directory of a local store has not been replaced.
    pub fn ensure_directory_not_replaced(&self) -> Result<(), Error> {
        self.files
            .iter()
            .try_for_each(LocalDirectory::ensure_not_replaced)
    }

    /// Returns whether a block exists.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn has_block(&self, tenant: &TenantId, block: BlockId) -> Result<bool, Error> {
        self.has_object(&self.block_object_path(tenant, block, META))
            .await
    }

    /// Returns whether an object exists.
    pub async fn has_object(&self, path: &Path) -> Result<bool, Error> {
        Ok(self.last_modified(path).await?.is_some())
    }

    /// Returns when an object was written, by the store's clock, or `None` if it does not exist.
    pub async fn last_modified(&self, path: &Path) -> Result<Option<UnixNano>, Error> {
        let found = none_if_missing(path, self.objects.head(path).await)?;
        Ok(found.as_ref().map(modified_time))
    }

    /// Returns the tenants that have objects. Skips names that are not valid tenant ids.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn list_tenants(&self) -> Result<Vec<TenantId>, Error> {
        let names = self.list_directories(&self.prefix).await?;
        // The asterisk is the only character of a tenant id that object paths escape.
        Ok(names
            .iter()
            .filter_map(|name| TenantId::new(&name.replace("%2A", "*")).ok())
            .collect())
    }

    /// Reads a block's metadata.
    ///
    /// # Errors
    /// When the object exists but cannot be read.
    pub async fn read_meta(&self, tenant: &TenantId, block: BlockId) -> Result<StoredMeta, Error> {
        self.read_meta_from(tenant, block, META).await
    }

    pub async fn read_meta_from(
        &self,
        tenant: &TenantId,
        block: BlockId,
        object: &str,
    ) -> Result<StoredMeta, Error> {
        let path = self.block_object_path(tenant, block, object);
        let Some((found, bytes)) = none_if_missing(&path, self.get_object(&path).await)? else {
            return Ok(StoredMeta::Absent);
        };
        Ok(match BlockMeta::from_json(&bytes) {
            Err(_) if bytes == block_tombstone_json(tenant, block) => StoredMeta::Void,
            // Reject a mismatch, because reads would look for the block's objects in the directory that the metadata names.
            Ok(meta) if meta.tenant != *tenant || meta.block != block => {
                StoredMeta::Unreadable(format!(
                    "the block's metadata belongs to a different block, `{}/{}`",
                    meta.tenant, meta.block
                ))
            }
            Ok(mut meta) => {
                meta.takt.stored = meta.is_written_by_tempo().then(|| modified_time(&found));
                StoredMeta::Block(Arc::new(meta))
            }
            Err(error) => StoredMeta::Unreadable(error.to_string()),
        })
    }

    /// Returns the sorted names of the directories directly below a prefix.
    async fn list_directories(&self, prefix: &Path) -> Result<Vec<String>, Error> {
        self.ensure_directory_not_replaced()?;
        let list = || self.objects.list_with_delimiter(Some(prefix));
        let listed = retry_request(prefix, list).await?;
        let mut names: Vec<String> = listed
            .common_prefixes
            .iter()
            .filter_map(|path| path.filename().map(str::to_owned))
            .collect();
        names.sort();
        Ok(names)
    }

    pub fn block_object_path(&self, tenant: &TenantId, block: BlockId, object: &str) -> Path {
        self.tenant_path(tenant)
            .join(block.to_string())
            .join(object)
    }
}

/// Returns the `meta.json` of a tombstone for an abandoned block. Tempo parses it as an empty block at time 0, and never opens it.
pub fn block_tombstone_json(tenant: &TenantId, block: BlockId) -> Vec<u8> {
    let (format, time) = (takt_block::FORMAT, "1970-01-01T00:00:00Z");
    let tenant = serde_json::Value::from(tenant.as_str());
    format!(r#"{{"format":"{format}","blockID":"{block}","tenantID":{tenant},"startTime":"{time}","endTime":"{time}","totalObjects":0,"size":0,"void":true}}"#).into_bytes()
}

pub fn object_error(path: &Path, source: object_store::Error) -> Error {
    Error::Object {
        path: path.to_string(),
        source,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_object_is_not_a_failed_request() {
        let path = "shop/takt/index";
        let object_error = |source| Error::Object {
            path: path.to_owned(),
            source,
        };
        let missing = object_error(object_store::Error::NotFound {
            path: path.to_owned(),
            source: "no such key".into(),
        });
        let unreachable = object_error(object_store::Error::Generic {
            store: "S3",
            source: "connection refused".into(),
        });

        assert!(!missing.is_failed_request());
        assert!(Error::Shared(Arc::new(unreachable)).is_failed_request());
    }
}
