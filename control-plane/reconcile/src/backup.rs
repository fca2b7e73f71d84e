//! Uploads backups of the control log to an object store, and restores them.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use futures::TryStreamExt as _;
use object_store::buffered::BufWriter;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use takt_log::{LogHandle, RestoreError, Settings};
use takt_model::Revision;
use tokio::fs::{self, File};
use tokio::io::AsyncWriteExt as _;
use tokio_util::io::{StreamReader, SyncIoBridge};

use crate::installation::StoreLocation;

/// Replaces the object at `path` with a backup of the log.
pub(crate) async fn save(log: &LogHandle, location: &StoreLocation, path: Path) -> io::Result<()> {
    match &location.directory {
        Some(dir) => Box::pin(write_private_file(log, dir.join(path.to_string()))).await,
        None => Box::pin(upload(log, Arc::clone(&location.store), path)).await,
    }
}

/// A file that is deleted on drop, unless it has been renamed.
struct TemporaryFile(PathBuf);

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        let _removed = std::fs::remove_file(&self.0);
    }
}

/// Writes a backup that only its owner can read, because it has secrets. The store's client cannot set a file's mode.
async fn write_private_file(log: &LogHandle, path: PathBuf) -> io::Result<()> {
    if let Some(dir) = path.parent() {
        fs::create_dir_all(dir).await?;
    }

    // Several voters can write at once. The store's listings omit names that end in `#` and a number.
    let mut name = path.clone().into_os_string();
    name.push(format!("#{}", takt_kit::ids::random_uuid().as_u128()));
    let temporary = TemporaryFile(name.into());
    let mut options = File::options();
    options.write(true).create_new(true).mode(0o600);
    let mut file = options.open(&temporary.0).await?;

    let mut chunks = std::pin::pin!(log.backup());
    while let Some(chunk) = chunks.try_next().await? {
        file.write_all(&chunk).await?;
    }
    // Only the flush reports an error of the last write.
    file.flush().await?;
    file.sync_all().await?;

    let written = temporary.0.clone();
    takt_kit::blocking(move || takt_kit::file::rename_durably(&written, &path)).await
}

async fn upload(log: &LogHandle, store: Arc<dyn ObjectStore>, path: Path) -> io::Result<()> {
    let mut object = BufWriter::new(store, path);
    let mut chunks = std::pin::pin!(log.backup());
    while let Some(chunk) = chunks.try_next().await? {
        if let Err(error) = object.put(chunk).await {
            // The original error is more useful than one from the cleanup.
            let _aborted = object.abort().await;
            return Err(io::Error::other(error));
        }
    }
    object.shutdown().await
}

/// Creates the local control log from the backup at `path`. Returns the restored revision, or `None` if the backup
/// does not exist.
pub(crate) async fn restore(
    store: &dyn ObjectStore,
    path: &Path,
    settings: Settings,
) -> Result<Option<Revision>, RestoreError> {
    let found = match store.get(path).await {
        Err(object_store::Error::NotFound { .. }) => return Ok(None),
        found => found.map_err(io::Error::other)?,
    };
    let bytes = found.into_stream().map_err(io::Error::other);
    let bytes = SyncIoBridge::new(StreamReader::new(bytes));
    // Always use a separate thread, even in a simulation, because the bridge blocks on the runtime.
    let restored = tokio::task::spawn_blocking(move || settings.restore(bytes));
    let revision = restored.await.map_err(io::Error::other)??.newest;
    tracing::warn!(
        %path,
        revision = revision.0,
        "restored the control plane from its backup; changes made after that backup are lost"
    );
    Ok(Some(revision))
}
