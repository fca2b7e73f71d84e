//! Connects to object storage, and writes blocks and each tenant's list of blocks.
//!
//! The block builder, compaction and the restoring of dropped traces write through this crate. [`Store`] and
//! [`Catalogue`] dereference to the readers of `takt-store-reader`, which also describes the layout of the objects.
//! Tempo's blocks are not changed unless they are [adopted](Settings::adopt). Every request has a deadline, within
//! which it is retried with jitter.
//!
//! Start reading at [`Store::put_block`], then [`Catalogue::commit`].

mod blocks;
pub mod catalogue;
mod conditional;
mod counts;
pub mod generations;
pub mod incidents;
mod objects;
mod open;
pub mod quarantine;
mod query_log;
mod ranged;
pub mod redactions;
mod restores;
mod stripes;
mod tempo;
mod upload;
pub mod volume;
mod write_attempts;

use std::sync::Arc;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{Attribute, Attributes, ObjectStore};
use takt_kit::{StoreAccess, StoreAccessLevel};
use takt_model::UnixNano;
pub use takt_store_reader::{
    CatalogueDelta, Error, IndexPartitions, Metrics, PartitionReader, RowGroupSpans,
    RowGroupStream, StoredMeta, TenantBlocks, UnreadableBlock, decision_counts, shared, splits,
};
use takt_store_reader::{LocalDirectory, StoreConnection, StoreReader};

pub use catalogue::{BlockDisposal, Catalogue, PartitionChange};
pub use conditional::ConditionalWriteSupport;
pub use open::{
    Azure, Backend, CredentialsError, DeletedObjectRetention, DiskCacheSettings, Environment, Gcs,
    S3, S3Encryption, Settings, aws_credentials, describe_identity, open as client, open_url,
};
pub use stripes::BlockUpload;
pub use upload::ObjectUpload;
pub use write_attempts::WriteRetryTracker;

/// The name of an empty object whose modification time is used to read the store's clock.
const CLOCK: &str = "@clock";

/// A handle that reads and writes the object store. Clones share connections and caches.
#[derive(Debug, Clone, derive_more::Deref)]
pub struct Store {
    #[deref]
    reader: StoreReader,
    objects: Arc<dyn ObjectStore>,
    /// The attributes that set the storage class ([`Settings::merged_class`]) of the data objects of merged blocks.
    merged_attributes: Attributes,
    /// Whether Tempo's blocks may be replaced and deleted. See [`Settings::adopt`].
    adopts: bool,
    write_problem: write_attempts::FailingWritesAlert,
}

impl Store {
    /// Opens the configured backend, and creates a local directory if it is missing.
    /// With a disk cache, this must be called inside a Tokio runtime.
    ///
    /// # Errors
    /// When the settings are invalid, or the directory cannot be used.
    pub fn open(settings: &Settings, metrics: Metrics) -> Result<Self, Error> {
        let client = open::BackendClient::new(settings)?;
        let mut connection = StoreConnection::new(client.objects, client.prefix);
        connection.lister = client.lister;
        match &settings.backend {
            Backend::Local { path } => connection.files = Some(LocalDirectory::new(path)?),
            _ => {
                tracing::info!("accessing the bucket with {}", client.identity);
                ranged::add_hedging_and_cache(&mut connection, settings, &metrics);
            }
        }
        let mut store = Self::from_connection(connection, settings.cache_bytes, metrics);
        let class = settings.merged_class.iter();
        let class = class.map(|class| (Attribute::StorageClass, class.clone()));
        store.merged_attributes = class.collect();
        if settings.read_only {
            let reason = "`storage.read_only` is set".to_owned();
            store.access().set(StoreAccessLevel::ReadOnly(reason));
        }
        Ok(store.with_modifiable_tempo_blocks(settings.adopt))
    }

    /// Creates a store on top of an existing client, such as an in-memory one.
    #[must_use]
    pub fn from_client(
        objects: Arc<dyn ObjectStore>,
        prefix: Path,
        cache_bytes: u64,
        metrics: Metrics,
    ) -> Self {
        Self::from_connection(StoreConnection::new(objects, prefix), cache_bytes, metrics)
    }

    fn from_connection(connection: StoreConnection, cache_bytes: u64, metrics: Metrics) -> Self {
        Self {
            objects: Arc::clone(&connection.objects),
            reader: StoreReader::new(connection, cache_bytes, metrics),
            merged_attributes: Attributes::default(),
            adopts: false,
            write_problem: write_attempts::FailingWritesAlert::default(),
        }
    }

    /// Attaches caches that are shared with other processes. See [`StoreReader::with_shared_caches`].
    #[must_use]
    pub fn with_shared_caches(self, shared: shared::SharedCaches) -> Self {
        let reader = self.reader.with_shared_caches(shared);
        Self { reader, ..self }
    }

    /// Sets the access level, which limits what this process may change in the store. By default, it may change everything.
    #[must_use]
    pub fn with_access(self, access: StoreAccess) -> Self {
        let reader = self.reader.with_access(access);
        Self { reader, ..self }
    }

    /// Returns a handle whose reads bypass the caches. See [`StoreReader::uncached`].
    #[must_use]
    pub fn uncached(&self) -> Self {
        let mut store = self.clone();
        store.reader = self.reader.uncached();
        store
    }

    /// Returns a store for a separate set of blocks under the prefix `@<kind>`. Tenant names cannot contain `@`, so none collides.
    #[must_use]
    pub fn with_sub_prefix(&self, kind: &'static str) -> Self {
        let mut store = self.clone();
        let prefix = self.prefix().clone().join(format!("@{kind}"));
        store.reader = store.reader.with_prefix(prefix);
        store
    }

    /// Checks that the store's access level allows deleting and rewriting blocks.
    ///
    /// # Errors
    /// When this process may not delete or rewrite existing blocks.
    pub fn ensure_may_delete_blocks(&self) -> Result<(), Error> {
        let level = self.access().level();
        let reason = level.modification_denied_reason();
        reason.map_or(Ok(()), |reason| Err(Error::Denied(reason.to_owned())))
    }

    fn ensure_writable(&self) -> Result<(), Error> {
        match self.access().level().read_only_reason() {
            Some(reason) => Err(Error::Denied(reason.to_owned())),
            None => self.ensure_directory_not_replaced(),
        }
    }

    /// Returns the time on the store's own clock, by writing an empty object.
    ///
    /// # Errors
    /// When the object cannot be written or read.
    pub async fn read_store_time(&self) -> Result<UnixNano, Error> {
        let path = self.prefix().clone().join(CLOCK);
        self.put(path.clone(), Bytes::new(), Attributes::default())
            .await?;
        Ok(self.last_modified(&path).await?.unwrap_or_default())
    }
}
