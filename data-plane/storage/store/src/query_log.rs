//! Writes, reads, lists and deletes the objects of the query log (ADR 141). The crate
//! `takt-query-log-store` chooses their names and content.

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{Attributes, ObjectStoreExt as _};
use takt_store_reader::objects::retry_request;

use crate::{Error, Store};

impl Store {
    /// Returns the directory that contains the query log of all tenants.
    #[must_use]
    pub fn query_log_dir(&self) -> Path {
        self.prefix().clone().join("@query-log")
    }

    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn put_query_log_object(&self, path: Path, bytes: Bytes) -> Result<(), Error> {
        self.put(path, bytes, Attributes::default()).await
    }

    /// Returns an object's content, or `None` if it does not exist.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn read_query_log_object(&self, path: &Path) -> Result<Option<Bytes>, Error> {
        let read = || async {
            match self.objects.get(path).await {
                Err(object_store::Error::NotFound { .. }) => Ok(None),
                found => found?.bytes().await.map(Some),
            }
        };
        let bytes = retry_request(path, read).await?;
        self.metrics()
            .record_read(bytes.as_ref().map_or(0, Bytes::len));
        Ok(bytes)
    }

    /// Lists the objects in `dir` and in its subdirectories.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn list_query_log_objects(&self, dir: &Path) -> Result<Vec<Path>, Error> {
        self.ensure_directory_not_replaced()?;
        let list = || {
            let objects = self.objects.list(Some(dir));
            objects.map_ok(|object| object.location).try_collect()
        };
        retry_request(dir, list).await
    }

    /// Lists the directories that are directly in `dir`.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn list_query_log_dirs(&self, dir: &Path) -> Result<Vec<Path>, Error> {
        let listed = retry_request(dir, || self.objects.list_with_delimiter(Some(dir))).await?;
        Ok(listed.common_prefixes)
    }

    /// # Errors
    /// When the store is unreachable, or this process may not delete from it.
    pub async fn delete_query_log_object(&self, path: &Path) -> Result<(), Error> {
        self.ensure_may_delete_blocks()?;
        self.delete(path).await
    }
}
