//! Deletes the copies of damaged journal segments and entries (ADR 43).
//!
//! Takt has already reported their spans as lost. A redaction, a purge or the retention of a tenant deletes a copy that has
//! that tenant's spans. If the damage hides whose spans a copy has, it counts as every tenant's.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::UNIX_EPOCH;
use std::{fs, io};

use bytes::Bytes;
use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt as _};
use takt_journal::bucket::Entry;
use takt_journal::tenants_of_damaged_segment;
use takt_lifecycle::{Erasure, Holder, HolderError, Retention, async_trait};
use takt_model::{TenantId, UnixNano};

use super::{
    Leftovers, SPAN_TOPICS, is_damaged_file, is_damaged_part, list_dirs, time_of_writing,
    unless_missing,
};

/// The damaged journal segments on this process's disk.
#[derive(Debug)]
pub struct DamagedJournalFiles {
    dirs: Vec<PathBuf>,
}

/// The damaged journal entries in the cluster's bucket.
#[derive(Debug)]
pub struct DamagedJournalObjects {
    store: Arc<dyn ObjectStore>,
    root: Path,
}

impl Leftovers {
    #[must_use]
    pub fn damaged_files(&self) -> DamagedJournalFiles {
        let dirs = self.journal_dirs.clone();
        DamagedJournalFiles { dirs }
    }

    /// Returns `None` outside a cluster.
    #[must_use]
    pub fn damaged_objects(&self) -> Option<DamagedJournalObjects> {
        let (store, root) = self.bucket.clone()?;
        Some(DamagedJournalObjects { store, root })
    }
}

/// The reason to delete damaged copies.
#[derive(derive_more::Display)]
enum DeletionCause {
    #[display("retention")]
    Retention(Retention),
    #[display("a redaction of tenant `{_0}`")]
    Redaction(TenantId),
    #[display("the deletion of tenant `{_0}`")]
    Purge(TenantId),
}

impl DeletionCause {
    /// Whether a copy must be deleted. `tenants` is `None` if it can have any tenant's spans.
    fn applies_to(&self, written: UnixNano, tenants: Option<&BTreeSet<TenantId>>) -> bool {
        match (self, tenants) {
            (Self::Retention(retention), None) => retention.has_expired_for_any_tenant(written),
            (Self::Retention(retention), Some(tenants)) => {
                tenants.iter().any(|it| retention.has_expired(it, written))
            }
            (Self::Redaction(tenant) | Self::Purge(tenant), _) => {
                tenants.is_none_or(|it| it.contains(tenant))
            }
        }
    }
}

impl DamagedJournalFiles {
    async fn delete(&self, cause: DeletionCause) -> Result<(), HolderError> {
        let dirs = self.dirs.clone();
        takt_kit::blocking(move || -> Result<(), HolderError> {
            for path in list_dirs(dirs)?.iter().filter(|it| is_damaged_file(it)) {
                match delete_file_if_due(path, &cause) {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    deleted => deleted?,
                }
            }
            Ok(())
        })
        .await
    }
}

fn delete_file_if_due(path: &std::path::Path, cause: &DeletionCause) -> io::Result<()> {
    let modified = fs::metadata(path)?.modified()?;
    let written = UnixNano::MIN.plus(modified.duration_since(UNIX_EPOCH).unwrap_or_default());
    if !cause.applies_to(written, None) {
        return Ok(());
    }

    // A failing disk may not return the content.
    let content = fs::read(path).ok();
    let tenants = content.and_then(|it| tenants_of_damaged_segment(&it.into()));
    if cause.applies_to(written, tenants.as_ref()) {
        fs::remove_file(path)?;
        let names = tenants.map(|it| Vec::from_iter(it.iter().map(TenantId::as_str)).join(", "));
        let tenants = names.as_deref().unwrap_or("unknown");
        tracing::warn!(file = %path.display(), %cause, tenants, "deleted a damaged journal file that may contain expired or redacted spans; the lost spans of all of its tenants can no longer be recovered");
    }
    Ok(())
}

#[async_trait]
impl Holder for DamagedJournalFiles {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        self.delete(DeletionCause::Retention(retention.clone()))
            .await
    }

    async fn erase(&self, tenant: &TenantId, _: &Arc<Erasure>) -> Result<(), HolderError> {
        self.delete(DeletionCause::Redaction(tenant.clone())).await
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        self.delete(DeletionCause::Purge(tenant.clone())).await
    }
}

impl DamagedJournalObjects {
    async fn delete(&self, cause: DeletionCause) -> Result<(), HolderError> {
        let root = || self.root.clone();
        let mut damaged: Vec<ObjectMeta> = Vec::new();
        for dir in [root().join("logs"), root().join("kafka").join("logs")] {
            let mut objects = self.store.list(Some(&dir));
            while let Some(object) = objects.try_next().await? {
                if object.location.filename().is_some_and(is_damaged_part) {
                    damaged.push(object);
                }
            }
        }

        for object in damaged {
            let written = time_of_writing(&object);
            if !cause.applies_to(written, None) {
                continue;
            }

            let read = async { self.store.get(&object.location).await?.bytes().await };
            let Some(content) = unless_missing(read.await)? else {
                continue;
            };
            let tenants = tenants_of_damaged_entry(&object.location, &content);
            if cause.applies_to(written, tenants.as_ref()) {
                unless_missing(self.store.delete(&object.location).await)?;
                tracing::warn!(object = %object.location, %cause, "deleted a damaged journal object that may contain expired or redacted spans; the lost spans of all of its tenants can no longer be recovered");
            }
        }
        Ok(())
    }
}

/// Returns `None` if the copy at `path` can have any tenant's data. Only a record of spans always belongs to one tenant.
fn tenants_of_damaged_entry(path: &Path, content: &Bytes) -> Option<BTreeSet<TenantId>> {
    let topic = path.as_ref().rsplit('/').nth(1)?;
    let has_spans = SPAN_TOPICS.iter().any(|it| it.0 == topic);
    Entry::from_bytes(content)
        .filter(|_| has_spans)?
        .header
        .tenants
}

#[async_trait]
impl Holder for DamagedJournalObjects {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        self.delete(DeletionCause::Retention(retention.clone()))
            .await
    }

    async fn erase(&self, tenant: &TenantId, _: &Arc<Erasure>) -> Result<(), HolderError> {
        self.delete(DeletionCause::Redaction(tenant.clone())).await
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        self.delete(DeletionCause::Purge(tenant.clone())).await
    }
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;

    use super::*;

    /// Returns an entry of which only the header is left.
    fn damaged_entry(tenants: Option<&str>) -> Vec<u8> {
        let header = takt_journal::bucket::EntryHeader {
            records: 1,
            tenants: tenants.map(|it| BTreeSet::from([TenantId::new(it).unwrap()])),
            ..Default::default()
        };
        let json = serde_json::to_vec(&header).unwrap();
        let length = u32::try_from(json.len()).unwrap().to_le_bytes();
        let checksum = crc32fast::hash(&json).to_le_bytes();
        [&b"TAKTLOG1"[..], &length, &checksum, &json].concat()
    }

    #[tokio::test]
    async fn a_purge_keeps_the_objects_of_other_tenants() {
        let objects = DamagedJournalObjects {
            store: Arc::new(InMemory::new()),
            root: Path::default(),
        };
        let path = Path::from("logs/a.1.0/spans/00000000000000000007.damaged");

        for (tenants, stays) in [(Some("bank"), true), (Some("shop"), false), (None, false)] {
            objects
                .store
                .put(&path, damaged_entry(tenants).into())
                .await
                .unwrap();
            objects
                .purge(&TenantId::new("shop").unwrap())
                .await
                .unwrap();
            assert_eq!(
                objects.store.head(&path).await.is_ok(),
                stays,
                "{tenants:?}"
            );
        }
    }

    #[test]
    fn a_redaction_keeps_a_copy_that_has_only_the_spans_of_other_tenants() {
        let [shop, bank] = ["shop", "bank"].map(|it| TenantId::new(it).unwrap());
        let cause = DeletionCause::Redaction(shop.clone());

        assert!(!cause.applies_to(UnixNano::MIN, Some(&BTreeSet::from([bank.clone()]))));
        assert!(cause.applies_to(UnixNano::MIN, Some(&BTreeSet::from([bank, shop]))));
        assert!(cause.applies_to(UnixNano::MIN, None));
    }
}
