//! Lets a redaction stop the restores of dropped traces that are in progress (ADR 43).
//!
//! ```text
//! <tenant>/takt/restores/<block>    empty; exists while a restore may complete the block
//! ```
//!
//! A restore announces its block, checks that its spans are not redacted, and then writes the block. A redaction
//! changes the dropped traces, voids the announced blocks, and then lists the kept ones. So the check fails, the write
//! fails, or the redaction finds the block, however long the restoring process is paused.

use bytes::Bytes;
use object_store::Attributes;
use object_store::path::Path;
use takt_model::{BlockId, TenantId};
use takt_store_reader::objects::TAKT_DIR;

use crate::{Error, Store};

impl Store {
    /// Announces that a restore is about to write `block`.
    ///
    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn begin_restore(&self, tenant: &TenantId, block: BlockId) -> Result<(), Error> {
        let path = self.restore_path(tenant, block);
        self.put(path, Bytes::new(), Attributes::default()).await
    }

    /// Withdraws the announcement of `block`. Returns false if a redaction or a purge has already removed it.
    ///
    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn end_restore(&self, tenant: &TenantId, block: BlockId) -> Result<bool, Error> {
        let path = self.restore_path(tenant, block);
        let is_announced = self.has_object(&path).await?;
        if is_announced {
            self.delete(&path).await?;
        }
        Ok(is_announced)
    }

    /// Prevents the announced blocks that are still unfinished from ever being finished.
    ///
    /// # Errors
    /// When the store is unreachable or read-only. The call is safe to retry.
    pub async fn void_unfinished_restores(&self, tenant: &TenantId) -> Result<(), Error> {
        for object in self.list_all(&self.restores_dir(tenant)).await? {
            let block = object.location.filename().and_then(|it| it.parse().ok());
            if let Some(block) = block
                && self.tombstone_unfinished_block(tenant, block).await?
            {
                self.delete(&object.location).await?;
            }
        }
        Ok(())
    }

    fn restores_dir(&self, tenant: &TenantId) -> Path {
        self.tenant_path(tenant).join(TAKT_DIR).join("restores")
    }

    fn restore_path(&self, tenant: &TenantId, block: BlockId) -> Path {
        self.restores_dir(tenant).join(block.to_string())
    }
}
