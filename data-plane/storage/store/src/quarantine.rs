//! The objects with the spans that could not be encoded as a block (ADR 43).
//!
//! ```text
//! <tenant>/takt/quarantine/<block>.<seconds>.<copy>.otlp
//! ```
//!
//! `seconds` is the time from which retention counts. An object never changes: a redaction writes another copy.

use bytes::Bytes;
use object_store::Attributes;
use object_store::path::Path;
use takt_model::{BlockId, TenantId, UnixNano};
use takt_store_reader::objects::TAKT_DIR;

use crate::{Error, Store};

/// The name of one object of quarantined spans.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuarantineKey {
    /// The block that could not be encoded.
    pub block: BlockId,
    /// The arrival of the last span, in whole seconds.
    pub arrived: UnixNano,
    copy: u64,
}

impl QuarantineKey {
    #[must_use]
    pub fn new(block: BlockId, arrived: UnixNano) -> Self {
        Self {
            block,
            arrived: UnixNano::from_secs(arrived.as_secs()),
            copy: 0,
        }
    }

    fn parse(name: &str) -> Option<Self> {
        let mut parts = name.strip_suffix(".otlp")?.splitn(3, '.');
        Some(Self {
            block: parts.next()?.parse().ok()?,
            arrived: UnixNano::from_secs(parts.next()?.parse().ok()?),
            copy: parts.next()?.parse().ok()?,
        })
    }
}

/// The result of [`Store::replace_quarantined`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Replacement {
    Written(QuarantineKey),
    /// Another job has replaced or deleted the object first.
    Outdated,
}

impl Store {
    #[must_use]
    pub fn quarantine_path(&self, tenant: &TenantId, key: QuarantineKey) -> Path {
        let name = format!("{}.{}.{}.otlp", key.block, key.arrived.as_secs(), key.copy);
        self.quarantine_dir(tenant).join(name)
    }

    fn quarantine_dir(&self, tenant: &TenantId) -> Path {
        self.tenant_path(tenant).join(TAKT_DIR).join("quarantine")
    }

    /// Stores quarantined spans.
    ///
    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn put_quarantined(
        &self,
        tenant: &TenantId,
        key: QuarantineKey,
        spans: Bytes,
    ) -> Result<(), Error> {
        let path = self.quarantine_path(tenant, key);
        self.put(path, spans, Attributes::default()).await
    }

    /// Lists a tenant's objects of quarantined spans.
    ///
    /// # Errors
    /// When the store cannot be listed.
    pub async fn list_quarantined(&self, tenant: &TenantId) -> Result<Vec<QuarantineKey>, Error> {
        let objects = self.list_all(&self.quarantine_dir(tenant)).await?;
        let names = objects.iter().filter_map(|it| it.location.filename());
        Ok(names.filter_map(QuarantineKey::parse).collect())
    }

    /// Reads quarantined spans. Returns `None` if the object no longer exists.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn read_quarantined(
        &self,
        tenant: &TenantId,
        key: QuarantineKey,
    ) -> Result<Option<Bytes>, Error> {
        self.get_if_exists(&self.quarantine_path(tenant, key)).await
    }

    /// Replaces an object with a new one. Does not bring back spans that another job has removed meanwhile.
    ///
    /// # Errors
    /// When the store is unreachable or read-only. Both objects may then exist.
    pub async fn replace_quarantined(
        &self,
        tenant: &TenantId,
        old: QuarantineKey,
        spans: Bytes,
    ) -> Result<Replacement, Error> {
        let new = QuarantineKey {
            copy: takt_kit::ids::random_seed(),
            ..old
        };
        self.put_quarantined(tenant, new, spans).await?;

        if !self.has_object(&self.quarantine_path(tenant, old)).await? {
            self.delete_quarantined(tenant, new).await?;
            return Ok(Replacement::Outdated);
        }
        self.delete_quarantined(tenant, old).await?;
        Ok(Replacement::Written(new))
    }

    /// Deletes quarantined spans, if the object exists.
    ///
    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn delete_quarantined(
        &self,
        tenant: &TenantId,
        key: QuarantineKey,
    ) -> Result<(), Error> {
        self.delete(&self.quarantine_path(tenant, key)).await
    }
}
