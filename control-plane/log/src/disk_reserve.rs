//! Disk space reserved for the control log, so that a full disk does not stop it (ADR 22).
//!
//! The reserve is a preallocated file. When a write fails for lack of space, the log shrinks that file a little and
//! retries. Releasing all of it at once would give the space to the program that filled the disk.
//!
//! A file system that cannot preallocate space has no reserve, so all changes are rejected while it
//! is full.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use rustix::fs::{FallocateFlags, fallocate, fstatvfs};
use takt_domain::EventBatch;
use takt_kit::{Problem, Problems, Tasks};
use tokio::time::Instant;

use crate::members::MembershipManager;

const FILE: &str = "reserve";
const MAX_BYTES: u64 = 32 << 20;
/// The reserve takes at most `1 / DISK_PARTS` of the size of its file system.
const DISK_PARTS: u64 = 16;
/// Bytes released in addition to the size of a write, for file system metadata.
const OVERHEAD_BYTES: u64 = 16 << 10;
/// Interval between checks of the free space, and between retries of a blocked write.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum interval between leadership transfers that a full disk causes. If the disks of all voters are full, this
/// interval limits how often the leader changes.
const MIN_HANDOVER_INTERVAL: Duration = Duration::from_secs(60);
const PROBLEM: &str = "disk_full";

/// How much disk space is left for the control log. The variants are ordered from most to least.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) enum DiskSpaceStatus {
    #[default]
    Enough,
    /// Free space is less than half of the reserve's full size, so writes may need the reserve. All changes are
    /// accepted.
    Full,
    /// Free and reserved space together are less than half of the reserve's full size. Routine changes, such as usage
    /// reports, are rejected, to leave space for those of operators.
    Low,
    /// Free and reserved space together are less than an eighth of the reserve's full size, or a write is blocked. All
    /// changes are rejected, to leave space for Raft votes and restarts.
    Exhausted,
}

impl DiskSpaceStatus {
    fn classify(free: u64, reserved: u64, target: u64) -> Self {
        match free.saturating_add(reserved) {
            available if available < target / 8 => Self::Exhausted,
            available if available < target / 2 => Self::Low,
            _ if free < target / 2 => Self::Full,
            _ => Self::Enough,
        }
    }

    /// Returns whether enough disk space is left to write the events in `batch`. At `Low`, routine events such as usage
    /// reports are not allowed.
    pub(crate) fn allows_batch(self, batch: &EventBatch) -> bool {
        match self {
            Self::Enough | Self::Full => true,
            Self::Low => !batch.is_routine_for_audit(),
            Self::Exhausted => false,
        }
    }

    fn to_operator_problem(self, dir: &Path) -> Option<Problem> {
        let effect = match self {
            Self::Enough => return None,
            Self::Full => {
                "The control log is using disk space that it reserved in advance, so it still accepts all changes"
            }
            Self::Low => {
                "This node accepts changes by operators, but rejects usage reports, jobs and node changes"
            }
            Self::Exhausted => "This node rejects all control-plane changes",
        };
        Some(Problem::critical(
            format!("The disk of `{}` is full", dir.display()),
            format!("{effect}. Free some space or enlarge the disk; no restart is needed."),
        ))
    }
}

/// A preallocated file whose space is released to the control log when the disk is full.
#[derive(Debug)]
pub(crate) struct DiskReserve {
    dir: PathBuf,
    file: Mutex<File>,
    /// Size of the reserve file in bytes when none of its space has been released.
    target: u64,
    status: Mutex<DiskReserveState>,
    /// Wakes a waiting write when the log stops.
    stopping: Condvar,
}

#[derive(Debug, Default)]
struct DiskReserveState {
    space: DiskSpaceStatus,
    /// Whether a write to a full disk waits for space. It is `false` during startup and shutdown, when such a write
    /// fails.
    may_wait: bool,
    is_waiting: bool,
}

impl DiskReserve {
    /// Opens or creates the reserve file in `dir`. A new file reserves no space until [`replenish`](Self::replenish)
    /// runs.
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(false);
        let file = options.open(dir.join(FILE))?;
        let disk = fstatvfs(&file)?;
        Ok(Self {
            dir: dir.to_owned(),
            file: Mutex::new(file),
            target: MAX_BYTES.min(disk.f_blocks.saturating_mul(disk.f_frsize) / DISK_PARTS),
            status: Mutex::default(),
            stopping: Condvar::new(),
        })
    }

    pub(crate) fn space_status(&self) -> DiskSpaceStatus {
        let status = self.status.lock();
        match status.is_waiting {
            true => DiskSpaceStatus::Exhausted,
            false => status.space,
        }
    }

    /// Calls `write`, which writes `bytes` bytes. While the write fails for lack of space, releases part of the reserve
    /// or waits, and then retries. Returns the error if neither is possible. Blocks the thread.
    pub(crate) fn write_with_retry(
        &self,
        bytes: u64,
        write: impl Fn() -> io::Result<()>,
    ) -> io::Result<()> {
        let mut written = write();
        while written.as_ref().is_err_and(is_out_of_space)
            && (self.release_space(bytes) || self.wait_before_retry())
        {
            written = write();
        }
        self.status.lock().is_waiting = false;
        written
    }

    /// Shrinks the reserve to make space for one write. Returns `false` if nothing could be released.
    fn release_space(&self, bytes: u64) -> bool {
        let file = self.file.lock();
        let before = allocated_bytes(&file).unwrap_or(0);
        let mut status = self.status.lock();
        // A follower cannot reject entries, so it could use up the reserve. Keep the last sixteenth for the next start.
        let min = if status.may_wait { self.target / 16 } else { 0 };
        let left = before.saturating_sub(bytes.saturating_add(OVERHEAD_BYTES));
        let left = left.max(min).min(before);
        status.space = DiskSpaceStatus::classify(0, left, self.target);
        drop(status);
        left < before && file.set_len(left).is_ok()
    }

    /// Pauses before a write is retried. Returns `false` if the write must fail instead.
    fn wait_before_retry(&self) -> bool {
        let mut status = self.status.lock();
        if status.may_wait {
            status.is_waiting = true;
            self.stopping.wait_for(&mut status, CHECK_INTERVAL);
        }
        status.may_wait
    }

    fn set_wait_for_space(&self, may_wait: bool) {
        self.status.lock().may_wait = may_wait;
        self.stopping.notify_all();
    }

    /// Measures the free disk space and updates the status. Also grows the reserve back to its full size, if the disk
    /// would then still have half of that size free. Blocks the thread.
    fn replenish(&self) -> io::Result<()> {
        let file = self.file.lock();
        let disk = fstatvfs(&*file)?;
        let mut free = disk.f_bavail.saturating_mul(disk.f_frsize);
        let missing = self.target.saturating_sub(allocated_bytes(&file)?);
        let mut outcome = Ok(());
        if missing > 0 && free >= missing + self.target / 2 {
            match fallocate(&*file, FallocateFlags::empty(), 0, self.target)
                .map_err(io::Error::from)
            {
                // The free space that a file system reports ignores quotas.
                Err(error) if is_out_of_space(&error) => free = 0,
                other => outcome = other,
            }
        }
        self.status.lock().space =
            DiskSpaceStatus::classify(free, allocated_bytes(&file)?, self.target);
        outcome
    }
}

/// Returns the number of bytes that truncating the file would free. This can be less than its length, because a copied
/// file may be sparse.
fn allocated_bytes(file: &File) -> io::Result<u64> {
    let metadata = file.metadata()?;
    Ok(metadata.len().min(metadata.blocks().saturating_mul(512)))
}

fn is_out_of_space(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// Periodically refills the disk reserve and reports a full disk. If this node is the leader and must reject changes
/// for lack of space, transfers leadership to another voter.
pub(crate) async fn monitor_disk_space(
    reserve: Arc<DiskReserve>,
    members: MembershipManager,
    problems: Problems,
    tasks: Tasks,
) -> Result<(), std::convert::Infallible> {
    reserve.set_wait_for_space(true);
    let (mut hand_over_at, mut has_warned) = (Instant::now(), false);
    while !tasks.is_stopped() {
        let checked = Arc::clone(&reserve);
        if let Err(error) = takt_kit::blocking(move || checked.replenish()).await
            && !std::mem::replace(&mut has_warned, true)
        {
            tracing::warn!(%error, "cannot reserve disk space for the control log; if the disk fills up, all changes are rejected until there is space");
        }
        let space = reserve.space_status();
        problems.set(PROBLEM, space.to_operator_problem(&reserve.dir));
        let leads = members.leader() == Some(members.node);
        if space >= DiskSpaceStatus::Low && leads && hand_over_at <= Instant::now() {
            hand_over_at = Instant::now() + MIN_HANDOVER_INTERVAL;
            members.step_down().await;
        }
        let _elapsed = tokio::time::timeout(CHECK_INTERVAL, tasks.stopped()).await;
    }
    reserve.set_wait_for_space(false);
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use prometheus_client::registry::Registry;
    use redb::Durability;
    use takt_kit::SystemClock;
    use takt_model::NodeId;
    use tokio::net::TcpListener;
    use tokio_stream::wrappers::TcpListenerStream;
    use tonic::transport::Server;

    use super::*;
    use crate::LEVEL;
    use crate::store::{LogStore, NODE, put_value};
    use crate::{Disk, LogDependencies, LogHandle, Settings, StartMode, open};

    fn full() -> io::Result<()> {
        Err(io::ErrorKind::StorageFull.into())
    }

    fn replenished(dir: &Path) -> DiskReserve {
        let reserve = DiskReserve::open(dir).unwrap();
        reserve.replenish().unwrap();
        reserve
    }

    #[test]
    fn a_write_takes_only_what_it_needs_from_the_reserve() {
        let dir = tempfile::tempdir().unwrap();
        let reserve = replenished(dir.path());
        let left = || allocated_bytes(&reserve.file.lock()).unwrap();
        let write = || match left() < reserve.target {
            true => Ok(()),
            false => full(),
        };
        reserve.write_with_retry(4096, write).unwrap();
        assert_eq!(reserve.target - left(), 4096 + OVERHEAD_BYTES);
        assert_eq!(reserve.space_status(), DiskSpaceStatus::Full);
        reserve.replenish().unwrap();
        assert_eq!(
            (left(), reserve.space_status()),
            (reserve.target, DiskSpaceStatus::Enough)
        );
    }

    #[test]
    fn without_a_reserve_a_write_waits_only_while_the_log_runs() {
        let dir = tempfile::tempdir().unwrap();
        let reserve = replenished(dir.path());
        assert!(reserve.write_with_retry(1 << 20, full).is_err());

        reserve.set_wait_for_space(true);
        let has_failed = Cell::new(false);
        let write = || {
            if !has_failed.replace(true) {
                return full();
            }
            reserve.replenish().unwrap();
            assert_eq!(
                reserve.space_status(),
                DiskSpaceStatus::Exhausted,
                "a write is waiting"
            );
            Ok(())
        };
        reserve.write_with_retry(1, write).unwrap();
        assert_eq!(reserve.space_status(), DiskSpaceStatus::Enough);
    }

    #[test]
    fn other_errors_are_not_retried() {
        let dir = tempfile::tempdir().unwrap();
        let reserve = replenished(dir.path());
        assert!(
            reserve
                .write_with_retry(1, || Err(io::Error::other("broken")))
                .is_err()
        );
        assert_eq!(reserve.space_status(), DiskSpaceStatus::Enough);
    }

    #[test]
    fn the_log_file_is_written_through_the_reserve() {
        let dir = tempfile::tempdir().unwrap();
        let (file, reserve) = (dir.path().join("log"), Arc::new(replenished(dir.path())));
        let store =
            LogStore::open_with_reserve(Disk::File, &file, LEVEL, Some(Arc::clone(&reserve)));
        let store = store.unwrap().unwrap();
        // Only a write that passes through the reserve clears this flag.
        reserve.status.lock().is_waiting = true;
        let written = store.write_blocking(Durability::Immediate, |txn| put_value(txn, NODE, &[1]));
        written.unwrap();
        assert_eq!(store.disk_space(), DiskSpaceStatus::Enough);
    }

    /// Starts a node that serves its peers over loopback.
    async fn serving(dir: &Path, node: u64, start: StartMode, tasks: &Tasks) -> LogHandle {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let settings = Settings {
            node: NodeId(node),
            address: Some(listener.local_addr().unwrap().to_string()),
            start,
            ..Settings::new(dir.join(node.to_string()))
        };
        let (parts, mut registry) = (
            LogDependencies::new(Arc::new(SystemClock)),
            Registry::default(),
        );
        let log = Box::pin(open(settings, parts, tasks, &mut registry)).await;
        let log = log.unwrap();
        let server = Server::builder()
            .add_service(log.peer_server())
            .serve_with_incoming_shutdown(TcpListenerStream::new(listener), tasks.stopped());
        tasks.spawn("server", server);
        log
    }

    #[tokio::test]
    async fn a_leader_with_a_full_disk_hands_over() {
        let (dir, tasks) = (tempfile::tempdir().unwrap(), Tasks::default());
        let patience = Duration::from_secs(10);
        let first = serving(dir.path(), 1, StartMode::Alone, &tasks).await;
        let join = vec![first.members.address.clone().unwrap()];
        let second = serving(dir.path(), 2, StartMode::Wait { join }, &tasks).await;
        let promoted = async {
            while first.promote_member(second.node).await.is_err() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(patience, promoted).await.unwrap();

        // Any disk is full for a reserve of this size.
        let reserve = Arc::new(DiskReserve {
            target: u64::MAX / 2,
            ..DiskReserve::open(dir.path()).unwrap()
        });
        let (members, problems) = (first.members.clone(), Problems::default());
        tasks.spawn(
            "full",
            monitor_disk_space(reserve, members, problems, tasks.clone()),
        );
        let wait = second.raft.wait(Some(patience));
        let leads = wait.metrics(|it| it.current_leader == Some(2), "the next leader");
        leads.await.unwrap();
    }
}
