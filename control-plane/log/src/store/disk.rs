//! Selects the storage for the log, a real file or a simulated disk, and where its blocking I/O runs.

use std::fmt::Debug;
use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use redb::{BackendError, Database, DatabaseError, StorageBackend};

use super::reserved_file::FileWithDiskReserve;
use crate::disk_reserve::DiskReserve;

/// Size of the database's page cache. redb's default, 1 GiB, would let memory grow with the file.
const CACHE_BYTES: usize = 16 << 20;

/// Storage for the control log.
#[derive(Debug, Clone, Default)]
pub enum Disk {
    /// A file in the configured directory. Its I/O runs on the blocking pool, because a sync takes milliseconds and
    /// data-plane tasks may share the runtime.
    #[default]
    File,
    /// A simulated disk in memory. Its I/O runs in the calling task, so that results do not depend on thread timing.
    Simulated(Arc<dyn DiskSimulator>),
}

/// A simulated disk on which tests store the log.
pub trait DiskSimulator: StorageBackend {
    /// Returns how long the next sync takes. The store sleeps for this long before an asynchronous, synced commit.
    fn sync_duration(&self) -> Duration;

    /// Returns how long the next snapshot takes to build. The node keeps working meanwhile.
    fn snapshot_duration(&self) -> Duration {
        Duration::ZERO
    }
}

impl Disk {
    /// Creates the directory of the log file, if this is a real disk.
    pub(crate) fn create_dir(&self, dir: &Path) -> io::Result<()> {
        match self {
            Self::File => takt_kit::file::create_private_dir(dir),
            Self::Simulated(_) => Ok(()),
        }
    }

    /// Opens the file in `dir` that reserves disk space for the log. Returns `None` for a simulated disk.
    pub(crate) fn open_space_reserve(&self, dir: &Path) -> io::Result<Option<Arc<DiskReserve>>> {
        match self {
            Self::File => Ok(Some(Arc::new(DiskReserve::open(dir)?))),
            Self::Simulated(_) => Ok(None),
        }
    }

    /// Opens or creates the database.
    pub(super) fn open(
        &self,
        file: &Path,
        reserve: Option<Arc<DiskReserve>>,
    ) -> Result<Database, DatabaseError> {
        if matches!(self, Self::File) {
            create_private_file(file)?;
        }
        let mut builder = Database::builder();
        builder.set_cache_size(CACHE_BYTES);
        match (self, reserve) {
            (Self::File, None) => builder.create(file),
            (Self::File, Some(reserve)) => {
                builder.create_with_backend(FileWithDiskReserve::open(file, reserve)?)
            }
            (Self::Simulated(medium), _) => {
                builder.create_with_backend(SimulatedDiskBackend(Arc::clone(medium)))
            }
        }
    }

    /// Runs work that may block: on the blocking pool for a file, or inline for a simulated disk.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        match self {
            Self::File => tokio::task::spawn_blocking(work)
                .await
                .map_err(io::Error::other)?,
            Self::Simulated(_) => work(),
        }
    }

    pub(super) async fn simulate_sync_delay(&self) {
        if let Self::Simulated(medium) = self {
            tokio::time::sleep(medium.sync_duration()).await;
        }
    }

    pub(crate) async fn simulate_snapshot_delay(&self) {
        let Self::Simulated(medium) = self else {
            return;
        };
        let duration = medium.snapshot_duration();
        if !duration.is_zero() {
            tokio::time::sleep(duration).await;
        }
    }
}

/// Creates an empty file that only its owner can read, because the log has secrets. An existing file keeps its mode.
fn create_private_file(path: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    match options.write(true).create_new(true).mode(0o600).open(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Wraps a shared simulated disk, because redb takes ownership of its backend.
#[derive(Debug)]
struct SimulatedDiskBackend(Arc<dyn DiskSimulator>);

impl StorageBackend for SimulatedDiskBackend {
    fn len(&self) -> Result<u64, BackendError> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.0.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.0.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.0.write(offset, data)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.0.close()
    }
}
