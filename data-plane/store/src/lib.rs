//! Object storage, the list of blocks, and what readers keep of them in memory.
//!
//! - A block is `<prefix>/<tenant>/<block>/{data.parquet, index, meta.json}`; `meta.json` is stored
//!   last, so a block that is listed is complete.
//! - Tempo's blocks are read where they lie, and left alone unless they are [adopted](Settings::adopt).
//! - Which blocks there are is known tenant by tenant ([`Catalogue`]), when somebody asks.
//! - [Partitions] index the blocks of large tenants, so that a query finds a trace or a value without opening them.
//! - Reads fetch the bytes a query names, close ranges together in one request.
//! - Caches are bounded by bytes, and may have [shared] ones behind them; every request has a deadline and is retried with jitter within it.
//!
//! Start reading at [`Store`], then [`Catalogue`].

mod cache;
pub mod catalogue;
mod columns;
mod conditional;
mod groups;
mod listing;
mod metrics;
mod objects;
mod open;
mod partitions;
mod ranged;
mod ranges;
mod read;
pub mod shared;
mod stripes;
mod tempo;
mod upload;
mod write_attempts;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{Attribute, Attributes, ObjectStore, ObjectStoreExt as _, PutPayload};
use parking_lot::Mutex;
use takt_block::partition::PartitionId;
use takt_block::{Encoded, Meta};
use takt_kit::{AccessLevel, StoreAccess};
use takt_model::{BlockId, TenantId, UnixNano};

pub use catalogue::{Blocks, Catalogue, Disposal, Indexing, News, Partitions, Unreadable};
pub use conditional::ConditionalWrites;
pub use groups::{Group, Groups};
pub use metrics::Metrics;
pub use open::{
    Azure, Backend, CredentialsError, DataProtection, DiskCacheSettings, Encryption, Environment,
    Gcs, S3, Settings, aws_credentials, identity, open as client, open_url,
};
pub use partitions::PartitionReader;
pub use read::{Decode, Decoded};
pub use stripes::BlockUpload;
pub use upload::Upload;
pub use write_attempts::WriteAttempts;

use cache::Caches;
use objects::persist;
use shared::SharedCaches;

const DATA: &str = "data.parquet";
const INDEX: &str = "index";
const META: &str = "meta.json";
/// An empty object whose timestamp tells the store's time.
const CLOCK: &str = "@clock";

/// Why the store could not do what was asked.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot open the object store: {0}")]
    Open(#[source] object_store::Error),
    /// The credentials, the CA file or a URL cannot be used.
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
    /// Shared by all who waited for the same read.
    #[error("{0}")]
    Shared(Arc<Error>),
    #[error("the object store did not respond in time")]
    Slow,
    #[error(
        "`{path}` cannot be read: {reason}; if it is damaged, delete it and the tenant's `takt/index`, and Takt rebuilds the index"
    )]
    Catalogue { path: String, reason: String },
    #[error("a different block with id `{0}` already exists")]
    Taken(BlockId),
    #[error(
        "block `{0}` was written by Tempo, so Takt does not modify it; once Tempo no longer uses this bucket, set `storage.adopt_tempo_blocks`"
    )]
    Foreign(BlockId),
    /// A mistake in the caller, never in the data.
    #[error("block `{0}` can only be opened stripe by stripe")]
    Striped(BlockId),
    #[error("this process may not change the store: {0}")]
    Denied(String),
    #[error("a block decoding thread stopped unexpectedly")]
    Thread(#[from] tokio::task::JoinError),
}

impl Error {
    /// The block that is damaged, if that is what is wrong.
    #[must_use]
    pub fn damaged(&self) -> Option<BlockId> {
        match self {
            Self::Block { block, .. } => Some(*block),
            Self::Shared(error) => error.damaged(),
            _ => None,
        }
    }
}

/// A cheap handle; clones share connections and caches.
#[derive(Debug, Clone)]
pub struct Store {
    objects: Arc<dyn ObjectStore>,
    /// The client for [`Store::uncached`].
    uncached_objects: Arc<dyn ObjectStore>,
    lister: Option<listing::DirectoryLister>,
    prefix: Path,
    /// Where the objects are, if they are files.
    files: Option<open::Files>,
    /// See [`Settings::merged_class`].
    merged: Attributes,
    /// See [`Settings::adopt`].
    adopts: bool,
    access: StoreAccess,
    caches: Caches,
    shared: SharedCaches,
    /// Partitions that this process has found to be damaged.
    suspects: Arc<Mutex<BTreeSet<PartitionId>>>,
    write_problem: write_attempts::WriteProblem,
    metrics: Metrics,
}

/// What stands at `meta.json` of a block.
#[derive(Debug)]
pub(crate) enum StoredMeta {
    Block(Arc<Meta>),
    /// Of another format or version, or damaged; and why that is known.
    Unreadable(String),
    /// Not there: the block is being written or deleted.
    Absent,
    /// The block was never finished, and never will be: see [`Store::void_block`].
    Void,
}

impl Store {
    /// Opens the configured backend; a local directory is made if it is not there.
    /// With a disk cache, this must be called inside a Tokio runtime.
    ///
    /// # Errors
    /// When the settings do not make a client, or the directory cannot be used.
    pub fn open(settings: &Settings, metrics: Metrics) -> Result<Self, Error> {
        let client = open::Client::new(settings)?;
        let mut store = Self::over(client.objects, client.prefix, settings.cache_bytes, metrics);
        store.lister = client.lister;
        match &settings.backend {
            Backend::Local { path } => store.files = Some(open::Files::new(path)?),
            _ => {
                tracing::info!("accessing the bucket with {}", client.identity);
                store = store.with_ranged_reads(settings);
            }
        }
        let class = settings.merged_class.iter();
        let class = class.map(|class| (Attribute::StorageClass, class.clone()));
        store.merged = class.collect();
        if settings.read_only {
            let why = "`storage.read_only` is set".to_owned();
            store.access.set(AccessLevel::ReadOnly(why));
        }
        Ok(store.adopting(settings.adopt))
    }

    /// A store over any client, such as one in memory.
    #[must_use]
    pub fn over(
        objects: Arc<dyn ObjectStore>,
        prefix: Path,
        cache_bytes: u64,
        metrics: Metrics,
    ) -> Self {
        Self {
            uncached_objects: Arc::clone(&objects),
            objects,
            lister: None,
            prefix,
            files: None,
            merged: Attributes::default(),
            adopts: false,
            access: StoreAccess::default(),
            caches: Caches::new(cache_bytes),
            shared: SharedCaches::default(),
            suspects: Arc::default(),
            write_problem: write_attempts::WriteProblem::default(),
            metrics,
        }
    }

    /// The same store, which looks for indexes and footers in shared caches first.
    #[must_use]
    pub fn sharing(self, shared: SharedCaches) -> Self {
        Self { shared, ..self }
    }

    /// Limits what may be changed in the store. Without this, everything may.
    #[must_use]
    pub fn with_access(self, access: StoreAccess) -> Self {
        Self { access, ..self }
    }

    #[must_use]
    pub fn access(&self) -> &StoreAccess {
        &self.access
    }

    /// # Errors
    /// When this process may not delete or rewrite existing blocks.
    pub fn ensure_owner(&self) -> Result<(), Error> {
        let level = self.access.level();
        let why = level.why_not_owner();
        why.map_or(Ok(()), |why| Err(Error::Denied(why.to_owned())))
    }

    fn ensure_writable(&self) -> Result<(), Error> {
        match self.access.level().why_not_writable() {
            Some(why) => Err(Error::Denied(why.to_owned())),
            None => self.ensure_there(),
        }
    }

    /// Returns the time on the store's own clock, by writing an empty object.
    ///
    /// # Errors
    /// When the object cannot be written or read.
    pub async fn time(&self) -> Result<UnixNano, Error> {
        let path = self.prefix.clone().join(CLOCK);
        self.put(path.clone(), Bytes::new(), Attributes::default())
            .await?;
        Ok(self.stored_at(&path).await?.unwrap_or_default())
    }

    /// For what others have to keep of its blocks.
    #[must_use]
    pub fn shared(&self) -> &SharedCaches {
        &self.shared
    }

    /// The same store for blocks of another kind, which no tenant has beside its own: `@` is in no tenant's name.
    #[must_use]
    pub fn beside(&self, kind: &'static str) -> Self {
        Self {
            prefix: self.prefix.clone().join(format!("@{kind}")),
            ..self.clone()
        }
    }

    /// Stores a block: data, index, and then the meta that makes it exist.
    ///
    /// # Errors
    /// When an object cannot be stored; the block then does not exist, whatever was stored of it.
    pub async fn put_block(&self, block: &Encoded) -> Result<(), Error> {
        let meta = &block.meta;
        let class = match meta.compaction_level {
            0 => Attributes::default(),
            _ => self.merged.clone(),
        };
        let path = self.path(&meta.tenant, meta.block, DATA);
        self.put(path, block.data.clone(), class).await?;
        self.put_for_tempo(block).await?;
        let path = self.path(&meta.tenant, meta.block, INDEX);
        self.put(path, block.index.clone(), Attributes::default())
            .await?;
        self.put_meta(meta).await
    }

    async fn put_meta(&self, meta: &Meta) -> Result<(), Error> {
        let path = self.path(&meta.tenant, meta.block, META);
        if self.create(path, meta.to_json()).await? {
            return Ok(());
        }
        if matches!(self.meta(&meta.tenant, meta.block).await?, StoredMeta::Void) {
            self.delete_spans(&meta.tenant, meta.block).await?;
        }
        Err(Error::Taken(meta.block))
    }

    /// Sees to it that a block which does not exist now never will, whoever is still writing it: a *void* takes the place of its meta.
    /// False when the block exists.
    ///
    /// # Errors
    /// When the store does not say; asking again comes to the same.
    pub async fn void_block(&self, tenant: &TenantId, block: BlockId) -> Result<bool, Error> {
        let path = self.path(tenant, block, META);
        let is_void = self.create(path, void(tenant, block)).await?;
        if is_void {
            self.delete_spans(tenant, block).await?;
        }
        Ok(is_void)
    }

    async fn delete_spans(&self, tenant: &TenantId, block: BlockId) -> Result<(), Error> {
        self.delete(&self.path(tenant, block, INDEX)).await?;
        self.delete(&self.path(tenant, block, DATA)).await
    }

    fn ensure_there(&self) -> Result<(), Error> {
        self.files.iter().try_for_each(open::Files::ensure_there)
    }

    /// Whether a block exists.
    ///
    /// # Errors
    /// When the store does not say.
    pub async fn has_block(&self, tenant: &TenantId, block: BlockId) -> Result<bool, Error> {
        self.has(&self.path(tenant, block, META)).await
    }

    async fn has(&self, path: &Path) -> Result<bool, Error> {
        Ok(self.stored_at(path).await?.is_some())
    }

    /// Returns when an object was written, by the store's clock, or `None` if it does not exist.
    async fn stored_at(&self, path: &Path) -> Result<Option<UnixNano>, Error> {
        match self.objects.head(path).await {
            Ok(found) => Ok(Some(objects::modified(&found))),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(source) => Err(failed(path, source)),
        }
    }

    /// Deletes the meta of a block, from when on it does not exist, and its spans. Filters of Tempo's formats go with [`Catalogue::tidy`].
    ///
    /// # Errors
    /// When an object cannot be deleted; deleting again goes on.
    pub async fn delete_block(&self, tenant: &TenantId, block: BlockId) -> Result<(), Error> {
        self.delete(&self.path(tenant, block, META)).await?;
        self.delete_spans(tenant, block).await
    }

    /// The tenants that have objects. Names that are no tenant's are left out.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn list_tenants(&self) -> Result<Vec<TenantId>, Error> {
        let names = self.list_names(&self.prefix).await?;
        // Of what a tenant id may hold, object paths escape the asterisk only.
        Ok(names
            .iter()
            .filter_map(|name| TenantId::new(&name.replace("%2A", "*")).ok())
            .collect())
    }

    /// Reads a block's meta.
    ///
    /// # Errors
    /// When the object is there and cannot be read.
    pub(crate) async fn meta(
        &self,
        tenant: &TenantId,
        block: BlockId,
    ) -> Result<StoredMeta, Error> {
        self.meta_in(tenant, block, META).await
    }

    async fn meta_in(
        &self,
        tenant: &TenantId,
        block: BlockId,
        object: &str,
    ) -> Result<StoredMeta, Error> {
        let path = self.path(tenant, block, object);
        let found = match self.objects.get(&path).await {
            Ok(found) => found,
            Err(object_store::Error::NotFound { .. }) => return Ok(StoredMeta::Absent),
            Err(source) => return Err(failed(&path, source)),
        };
        let stored = objects::modified(&found.meta);
        let bytes = found
            .bytes()
            .await
            .map_err(|source| failed(&path, source))?;
        self.metrics.read(bytes.len());
        Ok(match Meta::from_json(&bytes) {
            Err(_) if bytes == void(tenant, block) => StoredMeta::Void,
            // Its objects would be looked for there.
            Ok(meta) if meta.tenant != *tenant || meta.block != block => {
                StoredMeta::Unreadable(format!(
                    "the block's metadata belongs to a different block, `{}/{}`",
                    meta.tenant, meta.block
                ))
            }
            Ok(mut meta) => {
                meta.takt.stored = meta.is_foreign().then_some(stored);
                StoredMeta::Block(Arc::new(meta))
            }
            Err(error) => StoredMeta::Unreadable(error.to_string()),
        })
    }

    /// Deletes whatever there is of a tenant, but for what is Tempo's.
    ///
    /// # Errors
    /// When the store refuses; deleting again goes on.
    pub async fn delete_tenant(&self, tenant: &TenantId) -> Result<(), Error> {
        self.ensure_owner()?;
        let dir = self.tenant(tenant);
        let list = || async {
            let listed = self.objects.list(Some(&dir));
            listed.map_ok(|object| object.location).try_collect().await
        };
        let objects: Vec<Path> = persist(&dir, list).await?;
        for object in self.own(&dir, objects) {
            self.delete(&object).await?;
        }
        // Nothing of it is being written any more.
        self.sweep_staged(tenant, Duration::ZERO).await?;
        Ok(())
    }

    /// Deletes what local puts left unfinished so long ago: the client stages files under names that it does not list. Returns the
    /// partitions that are still staged.
    pub(crate) async fn sweep_staged(
        &self,
        tenant: &TenantId,
        age: Duration,
    ) -> Result<Vec<PartitionId>, Error> {
        let Some(files) = &self.files else {
            return Ok(Vec::new());
        };
        let path = files.path.join(self.tenant(tenant).as_ref());
        let swept = path.clone();
        let swept = takt_kit::blocking(move || open::sweep_staged(&swept, age)).await;
        let remaining = swept.map_err(|source| Error::Directory { path, source })?;
        let partition = |object: &PathBuf| {
            let id = object.file_name()?.to_str()?.parse().ok()?;
            object
                .parent()?
                .ends_with(objects::PARTITIONS)
                .then_some(id)
        };
        Ok(remaining.iter().filter_map(partition).collect())
    }

    async fn put(&self, path: Path, bytes: Bytes, attributes: Attributes) -> Result<(), Error> {
        self.ensure_writable()?;
        self.metrics.written(bytes.len());
        let payload = PutPayload::from_bytes(bytes);
        let stored = self.objects.put_opts(&path, payload, attributes.into());
        stored.await.map_err(|source| failed(&path, source))?;
        Ok(())
    }

    /// The names directly below a prefix, in order.
    async fn list_names(&self, prefix: &Path) -> Result<Vec<String>, Error> {
        self.ensure_there()?;
        let list = || self.objects.list_with_delimiter(Some(prefix));
        let listed = persist(prefix, list).await?;
        let mut names: Vec<String> = listed
            .common_prefixes
            .iter()
            .filter_map(|path| path.filename().map(str::to_owned))
            .collect();
        names.sort();
        Ok(names)
    }

    fn path(&self, tenant: &TenantId, block: BlockId, object: &str) -> Path {
        self.tenant(tenant).join(block.to_string()).join(object)
    }
}

/// Reads as a meta of Tempo's without traces at time 0, so that a Tempo on the same bucket neither opens it nor stumbles.
fn void(tenant: &TenantId, block: BlockId) -> Vec<u8> {
    let (format, time) = (takt_block::FORMAT, "1970-01-01T00:00:00Z");
    let tenant = serde_json::Value::from(tenant.as_str());
    format!(r#"{{"format":"{format}","blockID":"{block}","tenantID":{tenant},"startTime":"{time}","endTime":"{time}","totalObjects":0,"size":0,"void":true}}"#).into_bytes()
}

fn failed(path: &Path, source: object_store::Error) -> Error {
    Error::Object {
        path: path.to_string(),
        source,
    }
}
