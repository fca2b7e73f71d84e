//! Reads and writes a tenant's incident records (ADR 115).
//!
//! ```text
//! @incidents/<tenant>/records
//! @incidents/<tenant>/records.<revision>
//! ```
//!
//! Two processes can change the records during a failover. Each change therefore creates the next
//! *revision* with a conditional write, which only one of them wins, and deletes the older ones.

use std::time::Duration;

use bytes::Bytes;
use object_store::path::Path;
use takt_model::TenantId;
use takt_store_reader::objects::retry_request;
use tokio::time::timeout;

use crate::{Error, Store};

/// The name of the objects' directory, for [`Store::with_sub_prefix`].
pub const DIRECTORY: &str = "incidents";
/// A change is complete without its cleanup, so it waits for that only briefly.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The position of an object in the sequence of a tenant's records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Revision(u64);

impl Revision {
    /// The revision that a tenant without records writes.
    pub const FIRST: Self = Self(0);

    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }

    fn file_name(self) -> String {
        match self {
            Self::FIRST => "records".to_owned(),
            Self(number) => format!("records.{number}"),
        }
    }

    fn from_file_name(name: &str) -> Option<Self> {
        let revision = match name.strip_prefix("records.") {
            Some(number) => Self(number.parse().ok()?),
            None => Self::FIRST,
        };
        (revision.file_name() == name).then_some(revision)
    }
}

impl Store {
    /// Reads the newest revision of a tenant's incident records, past all caches. Returns `None` if
    /// the tenant has none.
    ///
    /// # Errors
    /// When the store is unreachable.
    pub async fn read_incident_records(
        &self,
        tenant: &TenantId,
    ) -> Result<Option<(Revision, Bytes)>, Error> {
        let mut missing = None;
        loop {
            let newest = self.list_incident_revisions(tenant).await?.pop();
            // A listing can still show an object that the purge of its tenant has deleted.
            let Some(revision) = newest.filter(|it| Some(*it) > missing) else {
                return Ok(None);
            };

            let path = self.incident_records_path(tenant, revision);
            match self.get_if_exists(&path).await? {
                Some(bytes) => return Ok(Some((revision, bytes))),
                None => missing = Some(revision),
            }
        }
    }

    /// Creates a revision of a tenant's incident records, and deletes the older ones. Returns false
    /// if another process has changed the records. The caller must then read them again.
    ///
    /// # Errors
    /// When the store is unreachable or read-only.
    pub async fn put_incident_records(
        &self,
        tenant: &TenantId,
        revision: Revision,
        bytes: Vec<u8>,
    ) -> Result<bool, Error> {
        let path = self.incident_records_path(tenant, revision);
        if !self.put_if_absent(path, bytes).await? {
            return Ok(false);
        }

        let mut revisions = self.list_incident_revisions(tenant).await?;
        let newest = revisions.pop();
        let deletion = self.delete_incident_revisions(tenant, revisions);
        let deleted = timeout(CLEANUP_TIMEOUT, deletion).await;
        if !matches!(deleted, Ok(Ok(()))) {
            tracing::warn!(%tenant, ?deleted, "cannot delete old incident records; the next change retries");
        }
        // The name is also free if this revision has already been replaced and deleted.
        Ok(newest == Some(revision))
    }

    /// Deletes the copies that interrupted changes have left of a tenant's incident records. Returns
    /// the newest revision, which stays.
    ///
    /// # Errors
    /// When the store is unreachable, or is read-only and has old revisions.
    pub async fn delete_old_incident_records(
        &self,
        tenant: &TenantId,
    ) -> Result<Option<Revision>, Error> {
        // This can make a running write fail, which the next round of detection repeats.
        let records = self.with_sub_prefix(DIRECTORY);
        records.delete_temp_files(tenant, Duration::ZERO).await?;

        let mut revisions = self.list_incident_revisions(tenant).await?;
        let newest = revisions.pop();
        self.delete_incident_revisions(tenant, revisions).await?;
        Ok(newest)
    }

    async fn delete_incident_revisions(
        &self,
        tenant: &TenantId,
        revisions: Vec<Revision>,
    ) -> Result<(), Error> {
        for revision in revisions {
            let path = self.incident_records_path(tenant, revision);
            self.delete(&path).await?;
        }
        Ok(())
    }

    /// Lists the stored revisions, oldest first.
    async fn list_incident_revisions(&self, tenant: &TenantId) -> Result<Vec<Revision>, Error> {
        let dir = self.incident_records_dir(tenant);
        let list = || self.objects.list_with_delimiter(Some(&dir));
        let mut listed = retry_request(&dir, list).await?;
        // While a revision is replaced, the listing of a directory can miss both files.
        if listed.objects.is_empty() && self.local_directory().is_some() {
            listed = retry_request(&dir, list).await?;
        }

        let objects = listed.objects.iter();
        let names = objects.filter_map(|object| object.location.filename());
        let mut revisions: Vec<_> = names.filter_map(Revision::from_file_name).collect();
        revisions.sort_unstable();
        Ok(revisions)
    }

    fn incident_records_dir(&self, tenant: &TenantId) -> Path {
        let all = self.prefix().clone().join(format!("@{DIRECTORY}"));
        all.join(tenant.as_str())
    }

    fn incident_records_path(&self, tenant: &TenantId, revision: Revision) -> Path {
        self.incident_records_dir(tenant).join(revision.file_name())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;
    use object_store::throttle::{ThrottleConfig, ThrottledStore};

    use super::*;
    use crate::{Metrics, Settings};

    #[tokio::test]
    async fn a_write_that_has_missed_other_changes_is_rejected() {
        let store = Store::from_client(Arc::new(InMemory::new()), "".into(), 0, Metrics::default());
        let tenant = TenantId::for_single_tenant_mode();
        let put = async |number: u64, text: &str| {
            let written = store.put_incident_records(&tenant, Revision(number), text.into());
            written.await.unwrap()
        };
        for number in 0..=10 {
            assert!(put(number, "current").await);
        }

        for number in [10, 9, 0] {
            assert!(!put(number, "stale").await, "{number}");
        }
        let newest = store.read_incident_records(&tenant).await.unwrap();
        assert_eq!(newest, Some((Revision(10), "current".into())));
        let revisions = store.list_incident_revisions(&tenant).await.unwrap();
        assert_eq!(revisions, [Revision(10)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_does_not_wait_for_a_deletion_that_hangs() {
        let slow_deletions = ThrottleConfig {
            wait_delete_per_call: Duration::from_hours(1),
            ..ThrottleConfig::default()
        };
        let objects = Arc::new(ThrottledStore::new(InMemory::new(), slow_deletions));
        let store = Store::from_client(objects, "".into(), 0, Metrics::default());
        let tenant = TenantId::for_single_tenant_mode();

        for revision in [Revision(0), Revision(1)] {
            let written = store.put_incident_records(&tenant, revision, "records".into());
            let in_time = timeout(Duration::from_secs(4), written).await;
            assert!(in_time.unwrap().unwrap());
        }
    }

    #[tokio::test]
    async fn old_revisions_and_temporary_files_are_deleted_from_a_directory() {
        let root = tempfile::tempdir().unwrap();
        let store = Store::open(&Settings::local(root.path().into()), Metrics::default()).unwrap();
        let tenant = TenantId::for_single_tenant_mode();
        let dir = root.path().join("@incidents").join(tenant.as_str());
        std::fs::create_dir_all(&dir).unwrap();
        for name in ["records", "records.9", "records.10", "records.11#1"] {
            let file = std::fs::File::create(dir.join(name)).unwrap();
            file.set_modified(std::time::UNIX_EPOCH).unwrap();
        }

        let newest = store.delete_old_incident_records(&tenant).await.unwrap();

        assert_eq!(newest, Some(Revision(10)));
        let files = std::fs::read_dir(&dir).unwrap();
        let names: Vec<_> = files.map(|it| it.unwrap().file_name()).collect();
        assert_eq!(names, ["records.10"]);
    }
}
