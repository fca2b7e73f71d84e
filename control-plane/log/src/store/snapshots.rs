//! Stores snapshots in chunks, so that they can be written, sent and read without being in memory as a whole.
//!
//! Each snapshot has a number, its *slot*, under which its chunks are stored. Chunks are written without a sync. The
//! snapshot takes effect only when a later commit records its slot as the current snapshot or as a checkpoint.
//! Snapshots that are neither recorded nor in use are deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use prost::Message as _;
use redb::{Durability, ReadTransaction, ReadableTable as _, TableDefinition, WriteTransaction};
use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::State;

use super::{CHECKPOINTS, CURRENT_SNAPSHOT, LogStore, VALUES, corruption_error, put_value};
use crate::codec;
use crate::types::AppliedRaftPosition;

/// Snapshot chunks, keyed by the number that identifies the snapshot (its *slot*) and the chunk's position in it.
pub(crate) const CHUNKS: TableDefinition<'_, (u64, u64), &[u8]> = TableDefinition::new("pieces");
pub(crate) const CHUNK_BYTES: usize = 1 << 20;

/// Allocates slots, the numbers that identify stored snapshots. It also counts the references to each slot, because a
/// snapshot must not be deleted while it is in use.
#[derive(Debug, Default)]
pub(super) struct SnapshotSlotAllocator {
    next: u64,
    in_use: BTreeMap<u64, u32>,
}

/// Guard that prevents the chunks of one snapshot from being deleted while they are in use.
#[derive(Debug)]
struct SnapshotPin {
    slots: Arc<Mutex<SnapshotSlotAllocator>>,
    slot: u64,
}

impl SnapshotPin {
    fn acquire(
        slots: &Arc<Mutex<SnapshotSlotAllocator>>,
        locked: &mut MutexGuard<'_, SnapshotSlotAllocator>,
        slot: u64,
    ) -> Arc<Self> {
        *locked.in_use.entry(slot).or_default() += 1;
        let slots = Arc::clone(slots);
        Arc::new(Self { slots, slot })
    }
}

impl Drop for SnapshotPin {
    fn drop(&mut self) {
        let mut slots = self.slots.lock();
        if let Some(count) = slots.in_use.get_mut(&self.slot) {
            *count -= 1;
            if *count == 0 {
                slots.in_use.remove(&self.slot);
            }
        }
    }
}

/// A complete snapshot in the file. Its chunks are kept for as long as a clone of this value exists.
#[derive(Debug, Clone)]
pub(crate) struct StoredSnapshot {
    store: LogStore,
    guard: Arc<SnapshotPin>,
    pub(crate) chunks: u64,
    pub(crate) bytes: u64,
    /// The Raft log position and membership at which the snapshot was taken.
    pub(crate) applied: AppliedRaftPosition,
}

impl StoredSnapshot {
    /// Returns the encoded reference to this snapshot, for storing in a table.
    pub(crate) fn encode_reference(&self) -> Vec<u8> {
        let reference = stored::SealedSnapshot {
            slot: self.guard.slot,
            pieces: self.chunks,
            bytes: self.bytes,
            applied: Some(codec::applied_position_to_stored(&self.applied)),
        };
        reference.encode_to_vec()
    }

    /// Reads one chunk. Blocks the thread.
    pub(crate) fn read_chunk(&self, number: u64) -> io::Result<Vec<u8>> {
        let slot = self.guard.slot;
        let found = self
            .store
            .read_blocking(|txn| read_chunk(txn, slot, number))?;
        found.ok_or_else(|| missing_chunk_error(slot, number))
    }

    /// Returns a blocking reader over all chunks.
    pub(crate) fn reader(&self) -> impl Read + '_ {
        ChunkReader::new(self.chunks, |number| self.read_chunk(number))
    }

    /// Decodes and verifies the snapshot. Blocks the thread.
    pub(crate) fn decode(&self) -> io::Result<(State, AppliedRaftPosition)> {
        codec::read_snapshot(self.reader(), self.store.level).map_err(corruption_error)
    }

    /// Runs blocking work on this snapshot, on the blocking pool if the disk is real.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let snapshot = self.clone();
        self.store.disk.run_blocking(move || work(&snapshot)).await
    }
}

/// Returns a reader over the snapshot that the encoded `reference` points to, within a transaction.
pub(crate) fn snapshot_reader<'a>(
    txn: &'a ReadTransaction,
    reference: &[u8],
) -> io::Result<impl Read + 'a> {
    let reference = stored::SealedSnapshot::decode(reference).map_err(corruption_error)?;
    Ok(ChunkReader::new(reference.pieces, move |number| {
        let found = read_chunk(txn, reference.slot, number).map_err(io::Error::other)?;
        found.ok_or_else(|| missing_chunk_error(reference.slot, number))
    }))
}

/// Decodes a stored reference to a snapshot, and returns the number (*slot*) under which its chunks are stored.
fn slot_from_reference(reference: &[u8]) -> io::Result<u64> {
    let reference = stored::SealedSnapshot::decode(reference).map_err(corruption_error)?;
    Ok(reference.slot)
}

fn read_chunk(
    txn: &ReadTransaction,
    slot: u64,
    number: u64,
) -> Result<Option<Vec<u8>>, redb::Error> {
    let table = txn.open_table(CHUNKS)?;
    let chunk = table.get((slot, number))?;
    Ok(chunk.map(|chunk| chunk.value().to_vec()))
}

fn missing_chunk_error(slot: u64, number: u64) -> io::Error {
    let text = format!("piece {number} of snapshot {slot} is missing");
    io::Error::new(io::ErrorKind::InvalidData, text)
}

struct ChunkReader<F> {
    get: F,
    next: u64,
    count: u64,
    chunk: io::Cursor<Vec<u8>>,
}

impl<F: FnMut(u64) -> io::Result<Vec<u8>>> ChunkReader<F> {
    fn new(count: u64, get: F) -> Self {
        Self {
            get,
            next: 0,
            count,
            chunk: io::Cursor::default(),
        }
    }
}

impl<F: FnMut(u64) -> io::Result<Vec<u8>>> Read for ChunkReader<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.chunk.read(buffer)?;
            if read > 0 || buffer.is_empty() || self.next == self.count {
                return Ok(read);
            }
            self.chunk = io::Cursor::new((self.get)(self.next)?);
            self.next += 1;
        }
    }
}

/// Writes a snapshot in chunks. Its writes block the thread.
#[derive(Debug)]
pub(crate) struct SnapshotWriter {
    store: LogStore,
    guard: Arc<SnapshotPin>,
    buffer: Vec<u8>,
    chunks: u64,
    bytes: u64,
}

impl SnapshotWriter {
    pub(crate) fn begin(store: &LogStore) -> Self {
        let mut slots = store.slots.lock();
        let slot = slots.next;
        slots.next += 1;
        let guard = SnapshotPin::acquire(&store.slots, &mut slots, slot);
        drop(slots);
        Self {
            store: store.clone(),
            guard,
            buffer: Vec::new(),
            chunks: 0,
            bytes: 0,
        }
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= CHUNK_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        let chunk = std::mem::take(&mut self.buffer);
        self.put_chunk(self.chunks, &chunk)?;
        self.chunks += 1;
        Ok(())
    }

    fn put_chunk(&mut self, number: u64, chunk: &[u8]) -> io::Result<()> {
        self.bytes += chunk.len() as u64;
        let slot = self.guard.slot;
        self.store.write_blocking(Durability::None, |txn| {
            let mut table = txn.open_table(CHUNKS)?;
            table.insert((slot, number), chunk)?;
            Ok(())
        })
    }

    pub(crate) fn finish(mut self, applied: AppliedRaftPosition) -> io::Result<StoredSnapshot> {
        if !self.buffer.is_empty() {
            self.flush()?;
        }
        Ok(StoredSnapshot {
            store: self.store,
            guard: self.guard,
            chunks: self.chunks,
            bytes: self.bytes,
            applied,
        })
    }
}

impl LogStore {
    /// Writes the chunks of a snapshot of `state`, without making it the current snapshot. Blocks the thread.
    pub(crate) fn write_snapshot(
        &self,
        state: &State,
        applied: &AppliedRaftPosition,
    ) -> io::Result<StoredSnapshot> {
        let mut writer = SnapshotWriter::begin(self);
        // Reserve chunk 0 for the header, which contains the state's length and is therefore written last.
        writer.chunks = 1;
        let frame = codec::write_snapshot(state, applied, |bytes| writer.write(bytes))?;
        writer.write(&frame.after)?;
        writer.put_chunk(0, &frame.before)?;
        writer.finish(applied.clone())
    }

    /// Returns the current snapshot, if there is one. Blocks the thread.
    pub(crate) fn current_snapshot(&self) -> io::Result<Option<StoredSnapshot>> {
        loop {
            let Some(reference) = self.get_value_blocking(CURRENT_SNAPSHOT)? else {
                return Ok(None);
            };
            let slot = slot_from_reference(&reference)?;
            let guard = SnapshotPin::acquire(&self.slots, &mut self.slots.lock(), slot);
            // A sweep may have deleted the slot just before the guard was taken. The row then refers to a newer one.
            if self.get_value_blocking(CURRENT_SNAPSHOT)?.as_deref() != Some(reference.as_slice()) {
                continue;
            }
            let reference =
                stored::SealedSnapshot::decode(reference.as_slice()).map_err(corruption_error)?;
            let applied = reference.applied.unwrap_or_default();
            return Ok(Some(StoredSnapshot {
                store: self.clone(),
                guard,
                chunks: reference.pieces,
                bytes: reference.bytes,
                applied: codec::applied_position_from_stored(applied).map_err(corruption_error)?,
            }));
        }
    }

    /// Deletes every snapshot that is not the current one, a checkpoint, or in use. Blocks the thread.
    pub(crate) fn delete_unused_snapshots(&self) -> io::Result<()> {
        let slots = self.slots.lock();
        self.write_blocking(Durability::None, |txn| {
            let mut retained: BTreeSet<u64> = slots.in_use.keys().copied().collect();
            for row in txn.open_table(CHECKPOINTS)?.iter()? {
                retained.insert(slot_from_reference(row?.1.value())?);
            }
            if let Some(reference) = txn.open_table(VALUES)?.get(CURRENT_SNAPSHOT)? {
                retained.insert(slot_from_reference(reference.value())?);
            }
            let mut table = txn.open_table(CHUNKS)?;
            let mut from = 0;
            while let Some(slot) = next_occupied_slot(&table, from)? {
                if !retained.contains(&slot) {
                    table.retain_in((slot, 0)..=(slot, u64::MAX), |_, _| false)?;
                }
                from = slot + 1;
            }
            Ok(())
        })
    }

    /// Makes new snapshots use higher identifying numbers (*slots*) than any snapshot in the file.
    pub(super) fn init_next_snapshot_slot(&self) -> io::Result<()> {
        let last = self.read_blocking(|txn| {
            let table = txn.open_table(CHUNKS)?;
            Ok(table.last()?.map(|(key, _)| key.value().0))
        })?;
        self.slots.lock().next = last.map_or(0, |last| last + 1);
        Ok(())
    }
}

fn next_occupied_slot(
    table: &impl redb::ReadableTable<(u64, u64), &'static [u8]>,
    from: u64,
) -> Result<Option<u64>, redb::Error> {
    let first = table.range((from, 0)..)?.next().transpose()?;
    Ok(first.map(|(key, _)| key.value().0))
}

/// Returns whether the current snapshot covers more of the Raft log than `snapshot`.
pub(crate) fn has_newer_snapshot(
    txn: &WriteTransaction,
    snapshot: &StoredSnapshot,
) -> Result<bool, redb::Error> {
    let values = txn.open_table(VALUES)?;
    let Some(reference) = values.get(CURRENT_SNAPSHOT)? else {
        return Ok(false);
    };
    let current = stored::SealedSnapshot::decode(reference.value()).map_err(corruption_error)?;
    let applied = current.applied.unwrap_or_default();
    let applied = codec::applied_position_from_stored(applied).map_err(corruption_error)?;
    Ok(applied.last > snapshot.applied.last)
}

/// Records `snapshot` as the current snapshot.
pub(crate) fn set_current_snapshot(
    txn: &WriteTransaction,
    snapshot: &StoredSnapshot,
) -> Result<(), redb::Error> {
    put_value(txn, CURRENT_SNAPSHOT, &snapshot.encode_reference())
}

#[cfg(test)]
mod tests;
