//! A redb storage backend that uses the disk reserve, or waits, when the disk is full.

use std::fs::OpenOptions;
use std::io;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;

use redb::backends::FileBackend;
use redb::{BackendError, DatabaseError, StorageBackend};

use crate::disk_reserve::DiskReserve;

/// A file whose writes use a [`DiskReserve`] when the disk is full. Writes are retried at this level because redb
/// rejects all further work after one failed write.
#[derive(Debug)]
pub(super) struct FileWithDiskReserve {
    file: FileBackend,
    reserve: Arc<DiskReserve>,
}

impl FileWithDiskReserve {
    pub(super) fn open(path: &Path, reserve: Arc<DiskReserve>) -> Result<Self, DatabaseError> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let file = FileBackend::new(options.open(path)?);
        Ok(Self { file, reserve })
    }
}

impl StorageBackend for FileWithDiskReserve {
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let write = || self.file.write(offset, data).map_err(io::Error::from);
        Ok(self.reserve.write_with_retry(data.len() as u64, write)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let resize = || self.file.set_len(len).map_err(io::Error::from);
        Ok(self.reserve.write_with_retry(0, resize)?)
    }

    /// Syncs the file. It never retries, because the kernel may have dropped the data after a failed sync.
    fn sync_data(&self) -> Result<(), BackendError> {
        self.file.sync_data()
    }

    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(offset, out)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_range(start, end)
    }

    fn try_lock_shared_range(
        &self,
        start: Bound<u64>,
        end: Bound<u64>,
    ) -> Result<bool, BackendError> {
        self.file.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.query_lock_range(start, end)
    }
}
