//! Lists, reads, writes and deletes the objects that explain a tenant's volume (ADR 140).
//!
//! ```text
//! @volume/<tenant>/<start of the day>-<id>
//! ```

use bytes::Bytes;
use object_store::Attributes;
use object_store::path::Path;
use takt_model::TenantId;
use takt_store_reader::objects::retry_request;

use crate::{Error, Store};

/// The name of the objects' directory, without its leading `@`.
pub const DIRECTORY: &str = "volume";

/// Identifies one of a tenant's volume profiles.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("{day}-{id}")]
pub struct ProfileKey {
    /// The start of the day, in seconds since the Unix epoch.
    pub day: u64,
    pub id: u64,
}

impl ProfileKey {
    fn from_path(path: &Path) -> Option<Self> {
        let (day, id) = path.filename()?.split_once('-')?;
        Some(Self {
            day: day.parse().ok()?,
            id: id.parse().ok()?,
        })
    }
}

impl Store {
    fn volume_dir(&self, tenant: &TenantId) -> Path {
        let all = self.prefix().clone().join(format!("@{DIRECTORY}"));
        all.join(tenant.as_str())
    }

    fn volume_profile_path(&self, tenant: &TenantId, key: ProfileKey) -> Path {
        self.volume_dir(tenant).join(key.to_string())
    }

    /// Lists a tenant's volume profiles.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn list_volume_profiles(&self, tenant: &TenantId) -> Result<Vec<ProfileKey>, Error> {
        let dir = self.volume_dir(tenant);
        let listed = retry_request(&dir, || self.objects.list_with_delimiter(Some(&dir))).await?;
        let objects = listed.objects.iter();
        Ok(objects
            .filter_map(|object| ProfileKey::from_path(&object.location))
            .collect())
    }

    /// Reads a volume profile. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn read_volume_profile(
        &self,
        tenant: &TenantId,
        key: ProfileKey,
    ) -> Result<Option<Bytes>, Error> {
        let path = self.volume_profile_path(tenant, key);
        self.get_if_exists(&path).await
    }

    /// Creates or replaces a volume profile.
    ///
    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn put_volume_profile(
        &self,
        tenant: &TenantId,
        key: ProfileKey,
        bytes: Bytes,
    ) -> Result<(), Error> {
        let path = self.volume_profile_path(tenant, key);
        self.put(path, bytes, Attributes::default()).await
    }

    /// Deletes a volume profile.
    ///
    /// # Errors
    /// When the store is unreachable, or this process may not delete from it.
    pub async fn delete_volume_profile(
        &self,
        tenant: &TenantId,
        key: ProfileKey,
    ) -> Result<(), Error> {
        self.ensure_may_delete_blocks()?;
        self.delete(&self.volume_profile_path(tenant, key)).await
    }
}
