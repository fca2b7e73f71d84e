//! Keeps the entries that wait for the object store in a local file, so that they survive a crash.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use takt_kit::file::replace_atomically;
use takt_lifecycle::{Erasure, Holder, HolderError, Retention, async_trait};
use takt_model::TenantId;
use takt_query_log::{QueryLogEntry, QueryRecorder, format};
use tokio::sync::Mutex;
use tokio::time::sleep;

const SAVE_EVERY: Duration = Duration::from_secs(1);

/// The running reads of this process, and the entries that it has not stored yet. Clones share them.
#[derive(Clone, derive_more::Debug)]
#[debug("UnstoredQueries")]
pub struct UnstoredQueries {
    pub(crate) recorder: QueryRecorder,
    file: PathBuf,
    /// The content of the file, if it is known. Locked during a save.
    saved: Arc<Mutex<Option<Vec<Arc<QueryLogEntry>>>>>,
}

impl UnstoredQueries {
    /// Adds the entries in `file` to `recorder`. Register the result as a local holder, so that they
    /// get the redactions that this process has missed.
    #[must_use]
    pub fn open(recorder: QueryRecorder, file: PathBuf) -> Self {
        match read_file(&file) {
            Ok(entries) => recorder.restore(entries),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                tracing::warn!(%error, path = %file.display(), "cannot read the last entries of the query log from before the restart; they are lost");
            }
        }
        Self {
            recorder,
            file,
            saved: Arc::default(),
        }
    }

    /// Replaces the file if the entries have changed, or deletes it if there are none.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn save(&self) -> io::Result<()> {
        // The write keeps the lock even if this future is dropped, so that it cannot undo a later one.
        let mut saved = Arc::clone(&self.saved).lock_owned().await;
        let entries = self.recorder.all_unflushed();
        if saved.as_ref() == Some(&entries) {
            return Ok(());
        }

        let file = self.file.clone();
        takt_kit::blocking(move || -> io::Result<()> {
            *saved = None;
            write_file(&file, &entries)?;
            *saved = Some(entries);
            Ok(())
        })
        .await
    }

    /// Saves the entries every second, and never returns.
    pub async fn run_saver(self) {
        let mut has_failed = false;
        loop {
            sleep(SAVE_EVERY).await;
            let result = self.save().await;
            if !has_failed && let Err(error) = &result {
                tracing::warn!(%error, path = %self.file.display(), "cannot save the newest entries of the query log, so a crash would lose them");
            }
            has_failed = result.is_err();
        }
    }
}

fn read_file(path: &Path) -> io::Result<Vec<QueryLogEntry>> {
    format::decode(&std::fs::read(path)?).map_err(io::Error::other)
}

fn write_file(path: &Path, entries: &[Arc<QueryLogEntry>]) -> io::Result<()> {
    if !entries.is_empty() {
        let bytes = format::encode(entries.iter().map(Arc::as_ref))?;
        return replace_atomically(path, |file| file.write_all(&bytes));
    }

    // A crash or a failed save can have left the temporary file.
    for path in [path.to_owned(), path.with_extension("new")] {
        if path.try_exists()? {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

#[async_trait]
impl Holder for UnstoredQueries {
    async fn expire(&self, _: &Retention) -> Result<(), HolderError> {
        Ok(())
    }

    async fn erase(&self, tenant: &TenantId, erasure: &Arc<Erasure>) -> Result<(), HolderError> {
        let (recorder, tenant, erasure) =
            (self.recorder.clone(), tenant.clone(), Arc::clone(erasure));
        takt_kit::blocking(move || recorder.erase(&tenant, &erasure)).await;
        Ok(self.save().await?)
    }

    async fn purge(&self, tenant: &TenantId) -> Result<(), HolderError> {
        self.recorder.purge(tenant);
        Ok(self.save().await?)
    }
}
