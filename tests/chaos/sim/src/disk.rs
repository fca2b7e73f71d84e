//! An in-memory disk that simulates power loss.
//!
//! A write is visible at once, but durable only after a sync. On power loss, each unsynced write is independently kept,
//! lost or torn at sector boundaries. An operating system guarantees no more than that.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use redb::{BackendError, StorageBackend};
use takt_log::DiskSimulator;

const SECTOR_BYTES: usize = 512;
/// A disk that stalls does so for at most this long.
const STALL_MAX_MILLIS: u64 = 400;
/// A slow snapshot can outlast a network fault, after which the leader sends its own.
const SLOW_SNAPSHOT_MAX_MILLIS: u64 = 6_000;

/// Optional misbehavior of a disk. By default, it only loses or tears unsynced writes on power loss.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct DiskBehavior {
    /// A sync takes up to this long.
    pub sync_max: Duration,
    /// One in this many syncs stalls. 0 means never.
    pub stall_one_in: u32,
    /// One in this many snapshots takes seconds to build. 0 means none.
    pub slow_snapshot_one_in: u32,
    /// Whether syncs succeed without making writes durable, which simulates acknowledging before syncing.
    pub sync_lies: bool,
}

/// A node's disk. Clones share the contents, which survive restarts.
#[derive(Debug, Clone)]
pub(crate) struct SimDisk(Arc<Mutex<Inner>>);

struct Inner {
    rng: SmallRng,
    temper: DiskBehavior,
    /// What is there when power comes back.
    durable: Vec<u8>,
    /// What the machine sees: `durable` and everything in `unsynced`.
    visible: Vec<u8>,
    unsynced: Vec<PendingWrite>,
    /// Number of power-ons. Handles from an earlier power-on no longer work.
    powered: u64,
    on: bool,
    /// Number of further writes and syncs before the power fails.
    fuse: Option<u64>,
    /// The length at which the disk is full.
    capacity: usize,
    /// Number of further writes and syncs that fail with an I/O error.
    failing: u32,
}

#[derive(Debug)]
enum PendingWrite {
    Bytes { at: usize, bytes: Vec<u8> },
    Length(usize),
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Inner")
            .field("kept", &self.durable.len())
            .field("unsynced", &self.unsynced.len())
            .field("powered", &self.powered)
            .field("on", &self.on)
            .finish_non_exhaustive()
    }
}

impl SimDisk {
    /// An empty disk that no machine uses yet.
    #[must_use]
    pub(crate) fn new(seed: u64, temper: DiskBehavior) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            rng: SmallRng::seed_from_u64(seed),
            temper,
            durable: Vec::new(),
            visible: Vec::new(),
            unsynced: Vec::new(),
            powered: 0,
            on: true,
            fuse: None,
            capacity: usize::MAX,
            failing: 0,
        })))
    }

    /// Turns the power on, and returns a handle that works until the next power loss.
    #[must_use]
    pub(crate) fn power_on(&self) -> Arc<dyn DiskSimulator> {
        let mut inner = self.0.lock();
        inner.powered += 1;
        inner.on = true;
        inner.fuse = None;
        inner.failing = 0;
        let disk = self.clone();
        let powered = inner.powered;
        Arc::new(AttachedDisk { disk, powered })
    }

    /// Cuts the power, and returns the number of unsynced writes.
    pub(crate) fn power_off(&self) -> usize {
        self.0.lock().power_off()
    }

    /// Schedules a power loss after `operations` more writes and syncs.
    pub(crate) fn power_off_after(&self, operations: u64) {
        self.0.lock().fuse = Some(operations);
    }

    #[must_use]
    pub(crate) fn has_power(&self) -> bool {
        self.0.lock().on
    }

    /// Makes the next `operations` writes or syncs fail with an I/O error.
    pub(crate) fn fail_next(&self, operations: u32) {
        self.0.lock().failing = operations;
    }

    /// Limits the disk's capacity to its current size plus `bytes`.
    pub(crate) fn limit_free_space(&self, bytes: usize) {
        let mut inner = self.0.lock();
        inner.capacity = inner.visible.len().saturating_add(bytes);
    }

    pub(crate) fn remove_space_limit(&self) {
        self.0.lock().capacity = usize::MAX;
    }
}

impl Inner {
    fn power_off(&mut self) -> usize {
        self.on = false;
        let unsynced = std::mem::take(&mut self.unsynced);
        let count = unsynced.len();
        for change in unsynced {
            match self.rng.random_range(0..4) {
                0 | 1 => {}
                2 => change.apply(&mut self.durable),
                _ => change.apply_torn(&mut self.durable, &mut self.rng),
            }
        }
        self.visible.clone_from(&self.durable);
        count
    }

    /// Applies the scheduled faults to a write or sync from the handle of power-on number `powered`.
    fn check_operation(&mut self, powered: u64) -> io::Result<()> {
        self.check_attached(powered)?;
        match &mut self.fuse {
            Some(0) => {
                self.power_off();
                return Err(powered_off_error());
            }
            Some(left) => *left -= 1,
            None => {}
        }
        if self.failing > 0 {
            self.failing -= 1;
            return Err(io::Error::other("the simulated disk fails"));
        }
        Ok(())
    }

    fn check_attached(&self, powered: u64) -> io::Result<()> {
        if self.on && self.powered == powered {
            Ok(())
        } else {
            Err(powered_off_error())
        }
    }

    fn buffer_write(&mut self, change: PendingWrite) {
        change.apply(&mut self.visible);
        self.unsynced.push(change);
    }

    fn sync(&mut self) {
        if self.temper.sync_lies {
            return;
        }
        for change in std::mem::take(&mut self.unsynced) {
            change.apply(&mut self.durable);
        }
    }
}

impl PendingWrite {
    fn apply(&self, disk: &mut Vec<u8>) {
        match self {
            Self::Length(length) => disk.resize(*length, 0),
            Self::Bytes { at, bytes } => put(disk, *at, bytes),
        }
    }

    /// Applies a random subset of the write's sectors.
    fn apply_torn(&self, disk: &mut Vec<u8>, rng: &mut SmallRng) {
        match self {
            Self::Length(_) => self.apply(disk),
            Self::Bytes { at, bytes } => {
                for (number, sector) in bytes.chunks(SECTOR_BYTES).enumerate() {
                    if rng.random_bool(0.5) {
                        put(disk, at + number * SECTOR_BYTES, sector);
                    }
                }
            }
        }
    }
}

/// Writes bytes, extending the disk if needed: a write can survive although the resize before it was lost.
fn put(disk: &mut Vec<u8>, at: usize, bytes: &[u8]) {
    let end = at + bytes.len();
    if disk.len() < end {
        disk.resize(end, 0);
    }
    disk[at..end].copy_from_slice(bytes);
}

fn powered_off_error() -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, "the simulated disk is off")
}

fn disk_full_error() -> io::Error {
    io::Error::new(io::ErrorKind::StorageFull, "the simulated disk is full")
}

/// A handle to the disk that is valid for one power-on.
#[derive(Debug)]
struct AttachedDisk {
    disk: SimDisk,
    powered: u64,
}

impl StorageBackend for AttachedDisk {
    fn len(&self) -> Result<u64, BackendError> {
        let inner = self.disk.0.lock();
        inner.check_attached(self.powered)?;
        Ok(inner.visible.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let inner = self.disk.0.lock();
        inner.check_attached(self.powered)?;
        let range = range(offset, out.len())?;
        let bytes = inner
            .visible
            .get(range)
            .ok_or_else(|| io::Error::from(io::ErrorKind::UnexpectedEof))?;
        out.copy_from_slice(bytes);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let length = range(len, 0)?.end;
        let mut inner = self.disk.0.lock();
        inner.check_operation(self.powered)?;
        if length > inner.capacity {
            return Err(disk_full_error().into());
        }
        inner.buffer_write(PendingWrite::Length(length));
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        let mut inner = self.disk.0.lock();
        inner.check_operation(self.powered)?;
        inner.sync();
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let range = range(offset, data.len())?;
        let mut inner = self.disk.0.lock();
        inner.check_operation(self.powered)?;
        if range.end > inner.visible.len() {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        inner.buffer_write(PendingWrite::Bytes {
            at: range.start,
            bytes: data.to_vec(),
        });
        Ok(())
    }
}

impl DiskSimulator for AttachedDisk {
    fn sync_duration(&self) -> Duration {
        let mut inner = self.disk.0.lock();
        let DiskBehavior {
            sync_max,
            stall_one_in,
            ..
        } = inner.temper;
        if stall_one_in > 0 && inner.rng.random_ratio(1, stall_one_in) {
            return Duration::from_millis(inner.rng.random_range(0..=STALL_MAX_MILLIS));
        }
        sync_max.mul_f64(inner.rng.random())
    }

    fn snapshot_duration(&self) -> Duration {
        let mut inner = self.disk.0.lock();
        let one_in = inner.temper.slow_snapshot_one_in;
        if one_in > 0 && inner.rng.random_ratio(1, one_in) {
            return Duration::from_millis(inner.rng.random_range(0..=SLOW_SNAPSHOT_MAX_MILLIS));
        }
        Duration::ZERO
    }
}

fn range(offset: u64, length: usize) -> io::Result<Range<usize>> {
    let start = usize::try_from(offset).map_err(io::Error::other)?;
    let end = start
        .checked_add(length)
        .ok_or(io::ErrorKind::InvalidInput)?;
    Ok(start..end)
}

#[cfg(test)]
mod tests;
