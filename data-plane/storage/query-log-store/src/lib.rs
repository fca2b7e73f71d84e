//! Stores, lists, redacts and expires the query log (ADR 141).
//!
//! Each process writes the entries of all tenants as *batches* (`flush`). Maintenance later moves
//! them into one object for each tenant and day (`sort`), so the number of requests does not grow
//! with the product of tenants and processes. An object never changes; `objects` replaces it.
//!
//! Start reading at [`QueryLogStore`], then `flush` and `list`.

mod expire;
mod flush;
mod holders;
mod list;
mod objects;
mod remove;
mod sort;
mod stamps;
mod unstored;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use takt_follower::ViewHandle;
use takt_kit::Clock;
use takt_lifecycle::LocalHolders;
use takt_model::TenantId;
use takt_query_log::QueryRecorder;
use takt_query_log::format::FormatError;
use takt_store::Store;

pub use list::LogPage;
pub use unstored::UnstoredQueries;

/// The settings of the query log.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Whether this process logs its reads.
    pub is_enabled: bool,
    pub retention: Duration,
    /// How long an entry may stay in memory.
    pub flush_interval: Duration,
}

/// The reason why an operation on the query log failed. No message quotes a query.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Store(#[from] takt_store::Error),
    #[error(transparent)]
    Lifecycle(#[from] takt_lifecycle::Error),
    #[error("cannot compress the query log: {0}")]
    Encoding(#[from] std::io::Error),
    #[error(
        "cannot read the object `{path}` of the query log, because {reason}; delete it to continue"
    )]
    Unreadable { path: String, reason: FormatError },
    #[error("other processes keep replacing the objects of the query log; retry")]
    Contended,
    #[error("a query of the tenant has not ended; cancel it with `takt ctl query cancel`")]
    StillRunning,
    #[error("these processes have not stored their part of the query log: {}", .0.join(", "))]
    MissingProcesses(Vec<String>),
}

/// Calls [`QueryLogStore::flush_tenant`] in all other processes, and returns the names of those in
/// which that has not succeeded.
pub type PeerFlusher = Arc<dyn Fn(TenantId) -> BoxFuture<'static, Vec<String>> + Send + Sync>;

/// The stored query log, and the entries that this process has yet to add. Cheap to clone.
#[derive(Clone, derive_more::Debug)]
#[debug("QueryLogStore")]
pub struct QueryLogStore {
    settings: Settings,
    store: Store,
    unstored: UnstoredQueries,
    holders: LocalHolders,
    view: ViewHandle,
    clock: Arc<dyn Clock>,
    /// `None` for a single process.
    flush_peers: Option<PeerFlusher>,
    /// Keeps two flushes from storing the same entries.
    flush_lock: Arc<tokio::sync::Mutex<()>>,
}

impl QueryLogStore {
    /// Creates the handle, and makes the recorder keep entries if the log is enabled. `unstored`
    /// must be one of `holders`.
    #[must_use]
    pub fn new(
        settings: Settings,
        store: Store,
        unstored: UnstoredQueries,
        holders: LocalHolders,
        view: ViewHandle,
        clock: Arc<dyn Clock>,
    ) -> Self {
        if settings.is_enabled {
            unstored.recorder.enable_log();
        }
        Self {
            settings,
            store,
            unstored,
            holders,
            view,
            clock,
            flush_peers: None,
            flush_lock: Arc::default(),
        }
    }

    #[must_use]
    pub fn with_peer_flusher(mut self, flush_peers: PeerFlusher) -> Self {
        self.flush_peers = Some(flush_peers);
        self
    }

    #[must_use]
    pub fn recorder(&self) -> &QueryRecorder {
        &self.unstored.recorder
    }
}
