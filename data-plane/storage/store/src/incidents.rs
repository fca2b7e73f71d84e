//! Reads and writes the object with a tenant's incident records (ADR 115).
//!
//! ```text
//! @incidents/<tenant>/records
//! ```

use bytes::Bytes;
use object_store::Attributes;
use object_store::path::Path;
use takt_model::TenantId;

use crate::{Error, Store};

/// The name of the objects' directory, for [`Store::with_sub_prefix`].
pub const DIRECTORY: &str = "incidents";

impl Store {
    fn incident_records_path(&self, tenant: &TenantId) -> Path {
        let all = self.prefix().clone().join(format!("@{DIRECTORY}"));
        all.join(tenant.as_str()).join("records")
    }

    /// Reads a tenant's incident records, past all caches. Returns `None` if it has none.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn read_incident_records(&self, tenant: &TenantId) -> Result<Option<Bytes>, Error> {
        self.get_if_exists(&self.incident_records_path(tenant))
            .await
    }

    /// Creates or replaces a tenant's incident records.
    ///
    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn put_incident_records(&self, tenant: &TenantId, bytes: Bytes) -> Result<(), Error> {
        let path = self.incident_records_path(tenant);
        self.put(path, bytes, Attributes::default()).await
    }
}
