//! Ties a block store to the one installation that may delete from it, and backs up that installation's control log
//! (ADR 77).
//!
//! An installation is a control log and everything restored from it. Its ID is the cluster ID in the log. The store
//! contains these records:
//!
//! ```text
//! @owner.json       the installation that owns the store; created once, and changed only by `takt store take-over`
//! @control.json     the owner's heartbeat, and the position of its newest backup
//! @position.json    the number of the heartbeat again, if several processes may write it
//! @stale-log.json   the position of a backup whose changes the control log was found to lack
//! @control.backup   the control log of a single process; a cluster keeps it under `cluster.prefix`
//! @problems/<node>  a process's warnings and errors, so that other processes can show them in the console
//! ```
//!
//! Start reading at [`StoreOwnershipChecker`], then `ownership.rs`, then `monitor.rs`.

#[cfg(test)]
mod fixture;
mod local;
mod monitor;
mod ownership;
mod records;
mod reports;
mod rollback;
mod startup;
mod takeover;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use object_store::path::Path;
use takt_kit::rate::Throttle;
use takt_kit::{Clock, Problems, SettingsFreshness, StoreAccess, StoreAccessLevel};
use takt_log::RestoreError;
use takt_model::Revision;

use self::local::LastUsedStoreRecord;
pub use self::monitor::ControlStateSource;
pub use self::records::{StorageLayout, StoreLocation};
pub use self::takeover::StoreOwnershipReport;

/// The default of [`Settings::period`].
pub const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Where this process keeps its data, and how it is deployed.
#[derive(Debug, Clone)]
pub struct Settings {
    pub blocks: StoreLocation,
    /// Location of the cluster's own data, or `None` for a single process.
    pub cluster: Option<ClusterDataLocation>,
    /// The local directory for the control log and for the view, which is this process's copy of the settings.
    pub dir: PathBuf,
    /// Whether `dir` already contained a control log or a copy of the settings when this process started.
    pub has_local_state: bool,
    /// The name of this process in messages.
    pub node: String,
    /// Whether this process runs compaction and retention, or belongs to a cluster that does.
    pub maintains_blocks: bool,
    /// Interval at which the process checks who owns the block store and writes its heartbeat there. Related timeouts
    /// are multiples or fractions of it.
    pub period: Duration,
}

/// The location where a cluster keeps its journals and its control plane.
#[derive(Debug, Clone)]
pub struct ClusterDataLocation {
    pub location: StoreLocation,
    pub layout: StorageLayout,
}

/// Error from checking the store, or from backing up or restoring the control log.
#[derive(Debug, thiserror::Error)]
pub enum StoreOwnershipError {
    #[error("cannot reach `{0}`: {1}")]
    Store(String, #[source] object_store::Error),
    #[error("`{0}` did not respond in time")]
    Timeout(String),
    #[error("`{0}` rejected a conditional write although the object does not exist")]
    Conflict(String),
    #[error("`{path}` is damaged, or a newer version wrote it: {reason}")]
    Damaged { path: String, reason: String },
    #[error("cannot read the control log: {0}")]
    Log(#[from] takt_log::ReadError),
    #[error("cannot back up the control log: {0}")]
    Backup(#[source] io::Error),
    #[error(
        "cannot restore the control log from `{0}` in the store: {1}. Replace it with a valid backup, or delete it to start with an empty control log"
    )]
    Restore(Path, #[source] RestoreError),
    #[error(
        "the cluster at `{}` keeps its blocks at `{}`, but this process is configured for `{}`. If this is a separate cluster, give it its own \
         `cluster.prefix`. If not, correct `storage`. If you moved the blocks on purpose, run `takt store take-over`",
        .ours.cluster, .theirs.blocks, .ours.blocks
    )]
    OtherStore {
        ours: StorageLayout,
        theirs: StorageLayout,
    },
    #[error(
        "the blocks at `{}` belong to the cluster at `{}`, but this process is configured for the cluster at `{}`. If this is a separate \
         cluster, give it its own prefix in `storage`. If not, correct `cluster.prefix`. If you moved the cluster on purpose, run `takt store take-over`",
        .ours.blocks, .theirs.cluster, .ours.cluster
    )]
    OtherCluster {
        ours: StorageLayout,
        theirs: StorageLayout,
    },
    #[error(
        "a cluster already exists at `{}`, but this process has no local state and there are no blocks at `{}`. If this is a separate cluster, \
         give it its own `cluster.prefix`. If not, upgrade one of the cluster's running processes first, or run `takt store take-over`",
        .0.cluster, .0.blocks
    )]
    UnknownCluster(StorageLayout),
    #[error(
        "the cluster has feature level {0}, so this version would miss its changes, including token revocations; upgrade this process"
    )]
    LevelTooHigh(u32),
}

impl StoreOwnershipError {
    /// Whether the storage settings of this process contradict those of its cluster.
    #[must_use]
    pub fn is_misconfiguration(&self) -> bool {
        matches!(
            self,
            Self::OtherStore { .. } | Self::OtherCluster { .. } | Self::UnknownCluster(_)
        )
    }
}

/// Checks whether this process's installation owns the block store, and limits access to the store accordingly.
///
/// Before opening the control log, call [`check_storage_layout`](Self::check_storage_layout) in a cluster, or
/// [`restore_log`](Self::restore_log) in a single process. Call [`start_monitor`](Self::start_monitor) afterwards.
#[derive(Debug)]
pub struct StoreOwnershipChecker {
    settings: Settings,
    local: LastUsedStoreRecord,
    access: StoreAccess,
    freshness: SettingsFreshness,
    /// The revision of the view that a process with a replica found on its disk.
    saved_view: Revision,
    problems: Problems,
    clock: Arc<dyn Clock>,
    is_layout_checked: bool,
    /// Rate limit for the warning that the local record of the last used store cannot be saved.
    save_warnings: Throttle,
}

impl StoreOwnershipChecker {
    /// Creates the checker, and loads the local file that records which block store this process used last. Sends no
    /// request to the store, and writes nothing.
    #[must_use]
    pub fn new(settings: Settings, problems: Problems, clock: Arc<dyn Clock>) -> Self {
        let local = LastUsedStoreRecord::load(&settings);
        let has_moved = local.owner.is_some() && local.location != settings.blocks.name;
        let reason = "the owner of the store has not been checked yet".to_owned();
        let access = StoreAccess::new(match has_moved {
            true => StoreAccessLevel::WrongStore(reason),
            false => StoreAccessLevel::AppendOnly(reason),
        });
        Self {
            is_layout_checked: settings.cluster.is_none(),
            save_warnings: Throttle::once_per(Duration::from_mins(1)),
            settings,
            local,
            access,
            freshness: SettingsFreshness::default(),
            saved_view: Revision(0),
            problems,
            clock,
        }
    }

    /// Returns a shared handle that says what this process may currently do in the block store, such as deleting
    /// blocks. Each ownership check updates it.
    #[must_use]
    pub fn store_access(&self) -> StoreAccess {
        self.access.clone()
    }

    /// Returns a shared handle that says whether the store has newer settings than this process.
    #[must_use]
    pub fn settings_freshness(&self) -> SettingsFreshness {
        self.freshness.clone()
    }

    /// Records the revision of the view that this process found on its disk. Call it before the monitor starts.
    pub fn set_saved_view(&mut self, revision: Revision) {
        self.saved_view = revision;
    }

    /// Returns a name that identifies this process across restarts: its node name and directory.
    fn process_name(&self) -> String {
        format!("{}:{}", self.settings.node, self.settings.dir.display())
    }

    /// Returns how long the heartbeat in the block store must stay unchanged before the process that wrote it is
    /// considered stopped.
    fn heartbeat_timeout(&self) -> Duration {
        self.settings.period * 5 / 2
    }
}
