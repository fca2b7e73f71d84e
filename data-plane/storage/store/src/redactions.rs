//! The objects with the query and the rules (the *criteria*) of each unfinished redaction (ADR 43).
//!
//! ```text
//! @redactions/<tenant>/<id>
//! @redactions/<tenant>/<id>.<part>    a part of the job's ledger, which keeps its counts across attempts
//! ```

use bytes::Bytes;
use object_store::path::Path;
use object_store::{Attributes, ObjectMeta};
use takt_model::{TenantId, UnixNano};
use uuid::Uuid;

use crate::{Error, Store};

/// The name of the objects' directory, for [`Store::with_sub_prefix`].
pub const DIRECTORY: &str = "redactions";

/// One part of a redaction's ledger in a listing.
#[derive(Debug, Clone)]
pub struct LedgerPart {
    pub name: String,
    pub bytes: u64,
}

/// One object of a redaction in a listing.
#[derive(Debug, Clone)]
pub struct ListedCriteria {
    pub tenant: TenantId,
    pub id: Uuid,
    pub modified: UnixNano,
}

impl ListedCriteria {
    fn from_object(object: &ObjectMeta) -> Option<Self> {
        let mut parts = object.location.as_ref().rsplit('/');
        let id = parts.next()?.split('.').next()?.parse().ok()?;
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

    /// Deletes the criteria and the ledger of a redaction, if they exist.
    ///
    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn delete_redaction_criteria(
        &self,
        tenant: &TenantId,
        id: Uuid,
    ) -> Result<(), Error> {
        self.delete_ledger(tenant, id).await?;
        self.delete(&self.redaction_criteria_path(tenant, id)).await
    }

    fn ledger_part_path(&self, tenant: &TenantId, id: Uuid, part: &str) -> Path {
        let dir = self.redactions_dir().join(tenant.as_str());
        dir.join(format!("{id}.{part}"))
    }

    /// Creates or replaces a part of a redaction's ledger.
    ///
    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn put_ledger_part(
        &self,
        tenant: &TenantId,
        id: Uuid,
        part: &str,
        content: Bytes,
    ) -> Result<(), Error> {
        let path = self.ledger_part_path(tenant, id, part);
        self.put(path, content, Attributes::default()).await
    }

    /// Reads a part of a redaction's ledger, past all caches. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn read_ledger_part(
        &self,
        tenant: &TenantId,
        id: Uuid,
        part: &str,
    ) -> Result<Option<Bytes>, Error> {
        let path = self.ledger_part_path(tenant, id, part);
        self.get_if_exists(&path).await
    }

    /// Lists the parts of a redaction's ledger.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn list_ledger_parts(
        &self,
        tenant: &TenantId,
        id: Uuid,
    ) -> Result<Vec<LedgerPart>, Error> {
        let dir = self.redactions_dir().join(tenant.as_str());
        let objects = self.list_all(&dir).await?;

        let prefix = format!("{id}.");
        let part = |object: &ObjectMeta| {
            let name = object.location.filename()?.strip_prefix(&prefix)?;
            Some(LedgerPart {
                name: name.to_owned(),
                bytes: object.size,
            })
        };
        Ok(objects.iter().filter_map(part).collect())
    }

    /// Deletes all parts of a redaction's ledger.
    ///
    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn delete_ledger(&self, tenant: &TenantId, id: Uuid) -> Result<(), Error> {
        for part in self.list_ledger_parts(tenant, id).await? {
            let path = self.ledger_part_path(tenant, id, &part.name);
            self.delete(&path).await?;
        }
        Ok(())
    }

    /// Lists the objects of all tenants' redactions.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn list_redaction_criteria(&self) -> Result<Vec<ListedCriteria>, Error> {
        let objects = self.list_all(&self.redactions_dir()).await?;
        Ok(objects
            .iter()
            .filter_map(ListedCriteria::from_object)
            .collect())
    }
}
