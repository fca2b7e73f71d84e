//! The redb file, with tables for the Raft log, the history, the audit trail, snapshots and single values.

mod disk;
mod log;
mod reserved_file;
mod snapshots;
pub(crate) mod subjects;
mod write_queue;

use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use prost::Message as _;
use redb::{
    Database, Durability, ReadTransaction, ReadableDatabase as _, ReadableTable as _,
    TableDefinition, WriteTransaction,
};
use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::EventBatch;

pub use disk::{Disk, DiskSimulator};
#[cfg(test)]
pub(crate) use snapshots::CHUNK_BYTES;
pub(crate) use snapshots::{
    SnapshotWriter, StoredSnapshot, has_newer_snapshot, set_current_snapshot, snapshot_reader,
};
pub(crate) use write_queue::QueuedHistoryBatch;

use crate::codec;
use crate::disk_reserve::{DiskReserve, DiskSpaceStatus};
use crate::types::TypeConfig;
use snapshots::{CHUNKS, SnapshotSlotAllocator};
use write_queue::WriteQueue;

/// Raft log entries, by index.
pub(crate) const LOG: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("log");
/// The events of recently applied commands, one batch per command, keyed by the batch's last revision.
pub(crate) const HISTORY: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("history");
/// The audit trail: operators' changes and billing events that were trimmed from `HISTORY`, with the same keys.
pub(crate) const AUDIT: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("audit");
/// Snapshots that are kept for reconstructing past states, by revision. Each value refers to the snapshot's chunks.
pub(crate) const CHECKPOINTS: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("kept");
/// Single values, by keys such as those below.
pub(crate) const VALUES: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("values");

pub(crate) const NODE: &str = "node";
pub(crate) const IDENTITY: &str = "identity";
pub(crate) const VOTE: &str = "vote";
pub(crate) const PURGED: &str = "purged";
pub(crate) const APPLIED: &str = "applied";
/// Key of the revision at which this node's state was found to differ from the other voters'.
pub(crate) const DIVERGED: &str = "diverged";
/// Key in `VALUES` whose value says which chunks make up the current snapshot.
pub(crate) const CURRENT_SNAPSHOT: &str = "sealed";

pub(crate) type Snapshot = openraft::alias::SnapshotOf<TypeConfig, StoredSnapshot>;

/// Handle to the log file. Clones share the file until it is closed.
#[derive(Debug, Clone)]
pub(crate) struct LogStore {
    database: Arc<RwLock<Option<Database>>>,
    disk: Disk,
    /// Highest feature level that this node supports. A snapshot of a higher level is rejected.
    pub(crate) level: u32,
    write_queue: Arc<WriteQueue>,
    slots: Arc<Mutex<SnapshotSlotAllocator>>,
    pub(crate) reserve: Option<Arc<DiskReserve>>,
}

impl LogStore {
    /// Opens or creates the file. Returns `None` if another process has it open.
    pub(crate) fn open(disk: Disk, file: &Path, level: u32) -> io::Result<Option<Self>> {
        Self::open_with_reserve(disk, file, level, None)
    }

    /// Opens the file like [`LogStore::open`], but writes use the space in `reserve` when the disk is full.
    pub(crate) fn open_with_reserve(
        disk: Disk,
        file: &Path,
        level: u32,
        reserve: Option<Arc<DiskReserve>>,
    ) -> io::Result<Option<Self>> {
        let database = match disk.open(file, reserve.clone()) {
            Ok(database) => database,
            Err(redb::DatabaseError::DatabaseAlreadyOpen) => return Ok(None),
            Err(other) => return Err(io::Error::other(other)),
        };
        let database = Arc::new(RwLock::new(Some(database)));
        let store = Self {
            database,
            disk,
            level,
            write_queue: Arc::default(),
            slots: Arc::default(),
            reserve,
        };
        store.write_blocking(Durability::Immediate, |txn| {
            txn.open_table(LOG)?;
            txn.open_table(HISTORY)?;
            txn.open_table(AUDIT)?;
            txn.open_table(VALUES)?;
            txn.open_table(CHUNKS)?;
            Ok(())
        })?;
        store.init_next_snapshot_slot()?;
        Ok(Some(store))
    }

    /// Finishes the pending writes and closes the file, so that another process can open it. Later operations on any
    /// clone fail.
    pub(crate) async fn close(&self) -> io::Result<()> {
        let finished = self.drain_queue().await;
        let store = self.clone();
        self.disk
            .run_blocking(move || {
                drop(store.database.write().take());
                Ok(())
            })
            .await?;
        finished
    }

    /// Returns how much space is left for writes.
    pub(crate) fn disk_space(&self) -> DiskSpaceStatus {
        self.reserve
            .as_deref()
            .map_or(DiskSpaceStatus::Enough, DiskReserve::space_status)
    }

    pub(crate) fn disk(&self) -> &Disk {
        &self.disk
    }

    pub(crate) async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ReadTransaction) -> Result<T, redb::Error> + Send + 'static,
    ) -> io::Result<T> {
        let store = self.clone();
        self.disk
            .run_blocking(move || store.read_blocking(work))
            .await
    }

    /// Runs `work` in one write transaction, after all writes that are already queued have been committed. With
    /// [`Durability::Immediate`], the transaction is synced before this returns.
    pub(crate) async fn write<T: Send + 'static>(
        &self,
        durability: Durability,
        work: impl FnOnce(&WriteTransaction) -> Result<T, redb::Error> + Send + 'static,
    ) -> io::Result<T> {
        self.wait_for_writes().await?;
        self.commit(durability, work).await
    }

    async fn commit<T: Send + 'static>(
        &self,
        durability: Durability,
        work: impl FnOnce(&WriteTransaction) -> Result<T, redb::Error> + Send + 'static,
    ) -> io::Result<T> {
        if matches!(durability, Durability::Immediate) {
            self.disk.simulate_sync_delay().await;
        }
        let store = self.clone();
        self.disk
            .run_blocking(move || store.write_blocking(durability, work))
            .await
    }

    pub(crate) fn read_blocking<T>(
        &self,
        work: impl FnOnce(&ReadTransaction) -> Result<T, redb::Error>,
    ) -> io::Result<T> {
        let open = self.database.read();
        let database = open.as_ref().ok_or_else(closed_error)?;
        let run = || work(&database.begin_read()?);
        run().map_err(io::Error::other)
    }

    pub(crate) fn write_blocking<T>(
        &self,
        durability: Durability,
        work: impl FnOnce(&WriteTransaction) -> Result<T, redb::Error>,
    ) -> io::Result<T> {
        let open = self.database.read();
        let database = open.as_ref().ok_or_else(closed_error)?;
        let run = || {
            let mut txn = database.begin_write()?;
            txn.set_durability(durability)?;
            let done = work(&txn)?;
            txn.commit()?;
            Ok::<T, redb::Error>(done)
        };
        run().map_err(io::Error::other)
    }

    pub(crate) fn get_value_blocking(&self, name: &'static str) -> io::Result<Option<Vec<u8>>> {
        self.read_blocking(|txn| get_value(txn, name))
    }

    pub(crate) async fn get_value(&self, name: &'static str) -> io::Result<Option<Vec<u8>>> {
        self.read(move |txn| get_value(txn, name)).await
    }
}

fn get_value(txn: &ReadTransaction, name: &str) -> Result<Option<Vec<u8>>, redb::Error> {
    let table = txn.open_table(VALUES)?;
    Ok(table.get(name)?.map(|guard| guard.value().to_vec()))
}

pub(crate) fn put_value(
    txn: &WriteTransaction,
    name: &str,
    bytes: &[u8],
) -> Result<(), redb::Error> {
    txn.open_table(VALUES)?.insert(name, bytes)?;
    Ok(())
}

fn closed_error() -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, "the control log is closed")
}

/// Decodes a stored batch.
pub(crate) fn decode_batch(bytes: &[u8]) -> io::Result<EventBatch> {
    let batch = stored::Batch::decode(bytes).map_err(corruption_error)?;
    codec::batch_from_stored(batch).map_err(corruption_error)
}

pub(crate) fn corruption_error(error: impl std::error::Error + Send + Sync + 'static) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

#[cfg(test)]
mod tests;
