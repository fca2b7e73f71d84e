//! The objects with the query and the rules (the *criteria*) of each unfinished redaction (ADR 43).
//!
//! ```text
//! @redactions/<tenant>/<id>
//! ```

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{Attributes, ObjectMeta};
use takt_model::{TenantId, UnixNano};
use takt_store_reader::objects::retry_request;
use uuid::Uuid;

use crate::{Error, Store};

/// The name of the objects' directory, for [`Store::with_sub_prefix`].
pub const DIRECTORY: &str = "redactions";

/// One object of criteria in a listing.
#[derive(Debug, Clone)]
pub struct ListedCriteria {
    pub tenant: TenantId,
    pub id: Uuid,
    pub modified: UnixNano,
}

impl ListedCriteria {
    fn from_object(object: &ObjectMeta) -> Option<Self> {
        let mut parts = object.location.as_ref().rsplit('/');
        let id = parts.next()?.parse().ok()?;
        let tenant = TenantId::new(parts.next()?).ok()?;
        let modified = object.last_modified.timestamp_nanos_opt()?;
        Some(Self {
            tenant,
            id,
            modified: UnixNano(modified.try_into().ok()?),
        })
    }
}

impl Store {
    fn redactions_dir(&self) -> Path {
        self.prefix().clone().join(format!("@{DIRECTORY}"))
    }

    fn redaction_criteria_path(&self, tenant: &TenantId, id: Uuid) -> Path {
        let dir = self.redactions_dir().join(tenant.as_str());
        dir.join(id.to_string())
    }

    /// Creates or replaces the criteria of a redaction.
    ///
    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn put_redaction_criteria(
        &self,
        tenant: &TenantId,
        id: Uuid,
        criteria: Bytes,
    ) -> Result<(), Error> {
        let path = self.redaction_criteria_path(tenant, id);
        self.put(path, criteria, Attributes::default()).await
    }

    /// Reads the criteria of a redaction, past all caches. Returns `None` if they do not exist.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn read_redaction_criteria(
        &self,
        tenant: &TenantId,
        id: Uuid,
    ) -> Result<Option<Bytes>, Error> {
        let path = self.redaction_criteria_path(tenant, id);
        self.get_if_exists(&path).await
    }

    /// Deletes the criteria of a redaction, if they exist.
    ///
    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn delete_redaction_criteria(
        &self,
        tenant: &TenantId,
        id: Uuid,
    ) -> Result<(), Error> {
        self.delete(&self.redaction_criteria_path(tenant, id)).await
    }

    /// Lists the criteria of all tenants' redactions.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn list_redaction_criteria(&self) -> Result<Vec<ListedCriteria>, Error> {
        let dir = self.redactions_dir();
        let list = || self.objects.list(Some(&dir)).try_collect();
        let objects: Vec<ObjectMeta> = retry_request(&dir, list).await?;
        Ok(objects
            .iter()
            .filter_map(ListedCriteria::from_object)
            .collect())
    }
}
