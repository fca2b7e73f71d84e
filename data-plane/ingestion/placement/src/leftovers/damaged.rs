//! Deletes the copies of damaged journal segments and entries (ADR 43).
//!
//! Takt cannot tell whose spans a damaged part has, and has already reported them as lost. So the copy counts as every
//! tenant's: any redaction or purge deletes it, and so does the shortest retention.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, io};

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt as _};
use takt_follower::{View, ViewHandle};
use takt_lifecycle::{Erasure, Holder, HolderError, Retention, async_trait};
use takt_model::{TenantId, UnixNano};

use super::{
    Leftovers, is_damaged_file, is_damaged_part, list_dirs, time_of_writing, unless_missing,
};

/// The damaged journal segments on this process's disk.
#[derive(Debug)]
pub struct DamagedJournalFiles {
    dirs: Vec<PathBuf>,
    view: ViewHandle,
}

/// The damaged journal entries in the cluster's bucket.
#[derive(Debug)]
pub struct DamagedJournalObjects {
    store: Arc<dyn ObjectStore>,
    root: Path,
    view: ViewHandle,
}

impl Leftovers {
    #[must_use]
    pub fn damaged_files(&self, view: ViewHandle) -> DamagedJournalFiles {
        let dirs = self.journal_dirs.clone();
        DamagedJournalFiles { dirs, view }
    }

    /// Returns `None` outside a cluster.
    #[must_use]
    pub fn damaged_objects(&self, view: ViewHandle) -> Option<DamagedJournalObjects> {
        let (store, root) = self.bucket.clone()?;
        Some(DamagedJournalObjects { store, root, view })
    }
}

/// Returns a function that tells whether a copy from a given time has outlived the retention of any tenant.
fn expiry_test(retention: &Retention, view: &View) -> impl Fn(UnixNano) -> bool + Send + use<> {
    let periods = view.tenants.values().map(|it| it.limits.block_retention);
    let periods = periods.chain([view.defaults.block_retention]);
    let shortest = periods.filter(|it| !it.is_zero()).min();

    let retention = retention.clone();
    move |written| shortest.is_some_and(|it: Duration| retention.is_older_than(it, written))
}

impl DamagedJournalFiles {
    /// Deletes the files for whose time of writing `is_due` returns true.
    async fn delete(
        &self,
        is_due: impl Fn(UnixNano) -> bool + Send + 'static,
    ) -> Result<(), HolderError> {
        let dirs = self.dirs.clone();
        takt_kit::blocking(move || -> Result<(), HolderError> {
            for path in list_dirs(dirs)?.iter().filter(|it| is_damaged_file(it)) {
                match delete_file_if(path, &is_due) {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    deleted => deleted?,
                }
            }
            Ok(())
        })
        .await
    }
}

fn delete_file_if(path: &std::path::Path, is_due: &impl Fn(UnixNano) -> bool) -> io::Result<()> {
    let modified = fs::metadata(path)?.modified()?;
    let since_epoch = modified.duration_since(UNIX_EPOCH).unwrap_or_default();
    if is_due(UnixNano::MIN.plus(since_epoch)) {
        fs::remove_file(path)?;
        tracing::warn!(file = %path.display(), "deleted a damaged journal file, because it may contain expired or redacted spans");
    }
    Ok(())
}

#[async_trait]
impl Holder for DamagedJournalFiles {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        let has_expired = expiry_test(retention, &self.view.load());
        self.delete(has_expired).await
    }

    async fn erase(&self, _: &TenantId, _: &Arc<Erasure>) -> Result<(), HolderError> {
        self.delete(|_| true).await
    }

    async fn purge(&self, _: &TenantId) -> Result<(), HolderError> {
        self.delete(|_| true).await
    }
}

impl DamagedJournalObjects {
    /// Deletes the objects for whose time of writing `is_due` returns true.
    async fn delete(&self, is_due: impl Fn(UnixNano) -> bool + Send) -> Result<(), HolderError> {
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
            if is_due(time_of_writing(&object)) {
                unless_missing(self.store.delete(&object.location).await)?;
                tracing::warn!(object = %object.location, "deleted a damaged journal object, because it may contain expired or redacted spans");
            }
        }
        Ok(())
    }
}

#[async_trait]
impl Holder for DamagedJournalObjects {
    async fn expire(&self, retention: &Retention) -> Result<(), HolderError> {
        let has_expired = expiry_test(retention, &self.view.load());
        self.delete(has_expired).await
    }

    async fn erase(&self, _: &TenantId, _: &Arc<Erasure>) -> Result<(), HolderError> {
        self.delete(|_| true).await
    }

    async fn purge(&self, _: &TenantId) -> Result<(), HolderError> {
        self.delete(|_| true).await
    }
}
