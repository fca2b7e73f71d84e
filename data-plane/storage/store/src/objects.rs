//! Reads, writes and deletes single objects.

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{Attributes, ObjectMeta, ObjectStoreExt as _, PutMode, PutPayload};
use takt_store_reader::object_error;
use takt_store_reader::objects::retry_request;

use crate::{Error, Store};

impl Store {
    /// Reads an object, past all caches.
    pub(crate) async fn get_if_exists(&self, path: &Path) -> Result<Option<Bytes>, Error> {
        let read = || async {
            match self.objects.get(path).await {
                Err(object_store::Error::NotFound { .. }) => Ok(None),
                found => found?.bytes().await.map(Some),
            }
        };
        retry_request(path, read).await
    }

    /// Lists all objects below `dir`.
    pub(crate) async fn list_all(&self, dir: &Path) -> Result<Vec<ObjectMeta>, Error> {
        retry_request(dir, || self.objects.list(Some(dir)).try_collect()).await
    }

    pub(crate) async fn put(
        &self,
        path: Path,
        bytes: Bytes,
        attributes: Attributes,
    ) -> Result<(), Error> {
        self.ensure_writable()?;
        self.metrics().record_write(bytes.len());
        let payload = PutPayload::from_bytes(bytes);
        let stored = self.objects.put_opts(&path, payload, attributes.into());
        stored.await.map_err(|source| object_error(&path, source))?;
        Ok(())
    }

    /// Creates an object, and returns false if a different object exists at `path`. The contents are compared, because an earlier
    /// request may have stored this object although its response was lost.
    pub(crate) async fn put_if_absent(&self, path: Path, bytes: Vec<u8>) -> Result<bool, Error> {
        self.ensure_writable()?;
        self.metrics().record_write(bytes.len());
        let create = || async {
            let payload = PutPayload::from(bytes.clone());
            let stored = self
                .objects
                .put_opts(&path, payload, PutMode::Create.into());
            match stored.await {
                Ok(_) => Ok(true),
                Err(conflict @ object_store::Error::AlreadyExists { .. }) => {
                    match self.objects.get(&path).await {
                        // S3 can report a conflict although it has not stored any object.
                        Err(object_store::Error::NotFound { .. }) => {
                            let reason = format!(
                                "the store rejected the write although the object does not exist: {}",
                                takt_kit::root_cause(&conflict)
                            );
                            Err(object_store::Error::Generic {
                                store: "conditional put",
                                source: reason.into(),
                            })
                        }
                        found => Ok(found?.bytes().await? == bytes),
                    }
                }
                Err(error) => Err(error),
            }
        };
        retry_request(&path, create).await
    }

    pub(crate) async fn delete(&self, path: &Path) -> Result<(), Error> {
        self.ensure_writable()?;
        let delete = || async {
            match self.objects.delete(path).await {
                Err(object_store::Error::NotFound { .. }) => Ok(()),
                deleted => deleted,
            }
        };
        retry_request(path, delete).await
    }
}
