//! Locates and reads the objects that store a tenant's catalogue: the index and the change records.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStoreExt as _};
use takt_model::{TenantId, UnixNano};

use crate::catalogue::{CatalogueChange, CatalogueIndex};
use crate::{Error, StoreReader, object_error};

/// A tenant's subdirectory for the catalogue and partitions. It sorts after all block IDs, so a listing of new blocks includes it.
pub const TAKT_DIR: &str = "takt";
pub(crate) const INDEX: &str = "index";
pub(crate) const CHANGES: &str = "changes";
pub const PARTITIONS: &str = "partitions";
/// Maximum number of attempts in [`retry_request`].
const MAX_ATTEMPTS: u32 = 3;
/// A store that takes longer to respond to a HEAD request is treated as hanging, rather than slow.
pub(crate) const MAX_RESPONSE_TIME: Duration = Duration::from_secs(6);

impl StoreReader {
    pub fn tenant_path(&self, tenant: &TenantId) -> Path {
        self.prefix.clone().join(tenant.as_str())
    }

    pub fn index_path(&self, tenant: &TenantId) -> Path {
        self.tenant_path(tenant).join(TAKT_DIR).join(INDEX)
    }

    pub fn change_path(&self, tenant: &TenantId, number: u64) -> Path {
        let name = format!("{number:020}");
        self.tenant_path(tenant)
            .join(TAKT_DIR)
            .join(CHANGES)
            .join(name)
    }

    /// Reads a whole object, and returns its metadata and contents.
    pub(crate) async fn get_object(
        &self,
        path: &Path,
    ) -> Result<(ObjectMeta, Bytes), object_store::Error> {
        let found = self.objects.get(path).await?;
        let object = found.meta.clone();
        let bytes = found.bytes().await?;
        self.metrics.record_read(bytes.len());
        Ok((object, bytes))
    }

    /// Reads a tenant's catalogue index. Returns `None` if the index is missing or damaged.
    pub(crate) async fn read_catalogue_index(
        &self,
        tenant: &TenantId,
    ) -> Result<Option<Arc<CatalogueIndex>>, Error> {
        let path = self.index_path(tenant);
        let Some((object, bytes)) = none_if_missing(&path, self.get_object(&path).await)? else {
            return Ok(None);
        };
        let index = CatalogueIndex::from_bytes(&path, &bytes);
        let index = index.map_err(|reason| catalogue_error(&path, reason))?;
        Ok(index.map(|mut index| {
            index.object_version = object_version(&object);
            Arc::new(index.clamp_listing_cursor(modified_time(&object)))
        }))
    }

    /// Returns the object version of a tenant's catalogue index, or `None` if there is no index.
    pub(crate) async fn catalogue_index_version(
        &self,
        tenant: &TenantId,
    ) -> Result<Option<String>, Error> {
        let path = self.index_path(tenant);
        let found = none_if_missing(&path, self.objects.head(&path).await)?;
        Ok(found.as_ref().map(object_version))
    }

    pub async fn read_change(
        &self,
        tenant: &TenantId,
        number: u64,
    ) -> Result<CatalogueChange, Error> {
        let path = self.change_path(tenant, number);
        let read = self.get_object(&path).await;
        let (_, bytes) = read.map_err(|source| object_error(&path, source))?;
        CatalogueChange::from_json(&bytes).map_err(|reason| catalogue_error(&path, reason))
    }
}

fn catalogue_error(path: &Path, reason: String) -> Error {
    let path = path.to_string();
    Error::Catalogue { path, reason }
}

/// Converts the response to a request for the object at `path`. Returns `None` if the object does not exist.
pub(crate) fn none_if_missing<T>(
    path: &Path,
    response: Result<T, object_store::Error>,
) -> Result<Option<T>, Error> {
    match response {
        Ok(found) => Ok(Some(found)),
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        Err(source) => Err(object_error(path, source)),
    }
}

/// Runs `request`, and retries it after errors such as an interrupted response. The request must be safe to repeat.
pub async fn retry_request<T, F>(path: &Path, mut request: impl FnMut() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, object_store::Error>>,
{
    let mut attempts = 0;
    loop {
        attempts += 1;
        match request().await {
            Err(object_store::Error::Generic { .. }) if attempts < MAX_ATTEMPTS => {}
            response => return response.map_err(|source| object_error(path, source)),
        }
    }
}

pub(crate) fn modified_time(object: &ObjectMeta) -> UnixNano {
    let nanos = object.last_modified.timestamp_nanos_opt();
    UnixNano(
        nanos
            .and_then(|nanos| u64::try_from(nanos).ok())
            .unwrap_or(0),
    )
}

/// Returns a value that changes when an object is replaced. Azure quotes an `ETag` in a GET response but not in a listing, so
/// quotes are removed.
pub(crate) fn object_version(object: &ObjectMeta) -> String {
    match &object.e_tag {
        Some(tag) => tag.trim_matches('"').to_owned(),
        None => {
            let modified = object.last_modified.timestamp_nanos_opt();
            format!("{}-{}", modified.unwrap_or(0), object.size)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_etag_is_the_same_version_with_and_without_quotes() {
        let of = |tag: &str| {
            object_version(&ObjectMeta {
                location: Path::from("a/takt/index"),
                last_modified: std::time::UNIX_EPOCH.into(),
                size: 1,
                e_tag: Some(tag.to_owned()),
                version: None,
            })
        };
        assert_eq!(of("\"0x8D93C7D4629C227\""), of("0x8D93C7D4629C227"));
        assert_ne!(of("\"0x8D93C7D4629C227\""), of("0x8D93C7D463004D6"));
    }
}
