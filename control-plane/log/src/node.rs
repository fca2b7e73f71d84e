//! Starts a node of the control log: opens the file, restores the state, and starts Raft and the background tasks.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{Fatal, RaftError};
use openraft::{Config, ReadPolicy, SnapshotPolicy};
use prometheus_client::registry::Registry;
use redb::Durability;
use takt_control_wire::levels::{LevelMark, MARKS};
use takt_domain::cluster::ClusterId;
use takt_kit::{Clock, Problems, Tasks};
use takt_model::attribute_rules::AttributeRule;
use takt_model::{ByteSize, NodeId, Revision};
use tokio::sync::{Notify, mpsc};

use crate::archive;
use crate::archive::AuditArchive;
use crate::audit::AuditRetention;
use crate::backfill;
use crate::calls::{ChannelCache, ClusterPeerClient};
use crate::checkpoints::LogRetention;
use crate::codec::DecodeError;
use crate::dial::{Dialer, TcpDialer};
use crate::digest::StateDigestTracker;
use crate::disk_reserve::{self, DiskSpaceStatus};
use crate::handle::{LogHandle, LogHandleInner};
use crate::identity::{ClusterAdmission, ClusterIdentity};
use crate::level::{LEVEL, LevelGuard};
use crate::machine::{Raft, StateMachine};
use crate::members::{MembershipManager, new_cluster_id};
use crate::metrics::Metrics;
use crate::network::RaftNetwork;
use crate::proposer::{ProposeError, Proposer, confirm_leadership_within};
use crate::read::LinearizableReader;
use crate::snapshot_schedule::SnapshotSchedule;
use crate::store::{DIVERGED, Disk, LogStore, NODE, put_value};
use crate::types::{Runtime, TypeConfig};
use crate::{divergence, housekeeping, join};

pub(crate) const FILE: &str = "control.redb";
/// Address that the Raft membership records for a single voter that has no address configured. It is never dialled.
pub(crate) const IN_PROCESS: &str = "in-process";
/// How long a node may take to receive a snapshot and write it to its disk.
const SNAPSHOT_TIMEOUT_MILLIS: u64 = 60_000;

/// Maximum number of entries in one append request, if they fit its size limit. The receiver syncs them together.
const PAYLOAD_ENTRIES: u64 = 4096;

/// Configuration of one node of the control log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Directory of the log file. It is created if necessary.
    pub dir: PathBuf,
    /// This node's ID. The file records it, so it can never change.
    pub node: NodeId,
    /// Maximum number of queued commands. Further commands are rejected.
    pub queue: usize,
    /// Timeout of a command or a linearizable read.
    pub timeout: Duration,
    /// Minimum number of Raft entries between snapshots. If the last snapshot was large, the next one waits longer,
    /// until the new entries have as many bytes or number 500,000.
    pub snapshot_every: u64,
    /// Number of recent events to keep even though a snapshot covers them, for lagging subscribers and for reading past
    /// states.
    pub history_keep: u64,
    /// How long to keep audit records: operators' changes and billing events, which outlive the other events.
    pub audit_keep: Duration,
    /// Maximum size of the audit trail. The oldest records are deleted first.
    pub audit_bytes: ByteSize,
    /// Number of events between comparisons of the voters' states. 0 disables them.
    pub digest_every: u64,
    /// Minimum time without a leader before an election. The maximum is twice this value.
    pub election_timeout: Duration,
    /// The `host:port` at which other nodes reach this one. If it is `None`, no node can join.
    pub address: Option<String>,
    pub start: StartMode,
    /// Whether the leader serves linearizable reads without contacting the other voters, for a short time after a
    /// majority last acknowledged it. This requires clocks that run at about the same rate.
    pub lease_reads: bool,
    /// If set, a node that joins stays a learner until it is explicitly promoted, and a removed node may join again.
    pub elastic: bool,
}

/// How a node starts if it does not belong to a cluster yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StartMode {
    /// Creates a cluster with itself as the only voter.
    Alone,
    /// Waits to be bootstrapped or added to a cluster, and sends join requests to these addresses.
    Wait { join: Vec<String> },
}

impl Settings {
    /// Returns the default settings for a single voter that stores its log in `dir`.
    #[must_use]
    pub fn new(dir: PathBuf) -> Self {
        Self {
            dir,
            node: NodeId(1),
            queue: 256,
            timeout: Duration::from_secs(5),
            snapshot_every: 1000,
            history_keep: 100_000,
            audit_keep: Duration::from_hours(400 * 24),
            audit_bytes: ByteSize(1 << 30),
            digest_every: 10_000,
            election_timeout: Duration::from_millis(300),
            address: None,
            start: StartMode::Alone,
            lease_reads: false,
            elastic: false,
        }
    }

    /// Returns the path of the log file, which may not exist yet.
    #[must_use]
    pub fn file_path(&self) -> PathBuf {
        self.dir.join(FILE)
    }
}

/// External dependencies of a node, which tests can replace.
#[derive(Debug, Clone)]
pub struct LogDependencies {
    pub clock: Arc<dyn Clock>,
    /// Storage for the log.
    pub disk: Disk,
    /// Opens connections to other nodes.
    pub dial: Arc<dyn Dialer>,
    /// Seed for all random choices, which makes runs reproducible.
    pub seed: u64,
    /// Archive that receives audit records before they expire locally.
    pub archive: Option<AuditArchive>,
    /// Highest feature level that the node claims to support. It is [`LEVEL`], except in tests of upgrades.
    pub level: u32,
    /// The fields and values that need a feature level. They are those of the protos, except in tests of upgrades.
    pub marks: &'static [LevelMark],
    /// Registry of operator-visible problems, to which the log reports a full disk.
    pub problems: Problems,
    /// The attribute rules of this process's configuration, which the upgrade from release 0.3.0 needs (ADR 157).
    pub configured_rules: Vec<AttributeRule>,
}

impl LogDependencies {
    /// Returns the defaults: storage in a file, TCP without TLS, and a random seed.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            disk: Disk::File,
            dial: Arc::new(TcpDialer::default()),
            seed: takt_kit::ids::random_seed(),
            archive: None,
            level: LEVEL,
            marks: MARKS,
            problems: Problems::default(),
            configured_rules: Vec::new(),
        }
    }
}

/// Error from starting the control log.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("cannot use `{path}`")]
    Storage {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("`{0}` is in use by another process")]
    InUse(PathBuf),
    #[error("`{path}` belongs to node `{found}`, but this is node `{node}`")]
    OtherNode {
        path: PathBuf,
        found: NodeId,
        node: NodeId,
    },
    #[error(
        "the state in `{path}` diverged from the other voters at revision {revision} and must not be used \
         again; move the file elsewhere, then start this node with an empty directory and `control.join` to \
         copy the state from the other voters"
    )]
    Diverged { path: PathBuf, revision: Revision },
    #[error(
        "the cluster uses feature level {committed}, but this version supports only up to level \
         {announced}; start a newer version"
    )]
    Level { announced: u32, committed: u32 },
    #[error("the Raft settings are invalid")]
    Settings(#[source] openraft::ConfigError),
    #[error("Raft failed to start: {0}")]
    Consensus(String),
    #[error("no control plane leader was elected within {0:?}")]
    NoLeader(Duration),
    #[error("cannot confirm that this node has applied all acknowledged changes")]
    Behind(#[source] ProposeError),
}

/// Starts a node of the control log, which runs until `tasks` stops.
///
/// On return, a single voter has applied every acknowledged change. A node of a larger cluster may still be catching
/// up, and [`LogHandle::read_state`] waits for that.
///
/// # Errors
/// Fails if the file cannot be used, or if a single voter does not become the leader in time.
pub async fn open(
    settings: Settings,
    deps: LogDependencies,
    tasks: &Tasks,
    registry: &mut Registry,
) -> Result<LogHandle, OpenError> {
    let (digests, due) = StateDigestTracker::new(settings.digest_every);
    let (store, machine) = open_storage(&settings, &deps, digests.clone()).await?;
    let snapshot_due = machine.snapshot_due_signal();
    tasks.spawn("control_writer", store.clone().run_writer());
    let metrics = Metrics::register(registry);
    let assembled =
        start_raft_and_membership(&settings, &deps, store.clone(), machine, &metrics).await;
    if assembled.is_err() {
        // The original error is more useful than one from closing.
        let _ = store.close().await;
    }
    let members = assembled?;
    let (raft, published) = (members.raft.clone(), Arc::clone(&members.published));
    spawn_shutdown_task(tasks, members.clone(), store.clone());
    let elections = members
        .clone()
        .allow_elections_when_caught_up(tasks.clone());
    tasks.spawn("control_elections", elections);
    let new_cluster = new_cluster_id(deps.seed, deps.clock.now().0);
    establish_cluster_identity(&settings, &members, new_cluster).await?;

    metrics
        .queue_capacity
        .set(i64::try_from(settings.queue).unwrap_or(i64::MAX));
    metrics.set_revision(published.state.load().revision);
    let (jobs, inbox) = mpsc::channel(settings.queue);
    let guard = LevelGuard { marks: deps.marks };
    let proposer = Proposer {
        guard,
        node: settings.node,
        raft: raft.clone(),
        changing_membership: Arc::clone(&members.changing),
        published: Arc::clone(&published),
        store: store.clone(),
        clock: deps.clock,
        timeout: settings.timeout,
        metrics: metrics.clone(),
    };
    tasks.spawn("control_proposer", proposer.run(inbox, tasks.clone()));
    let reader = new_linearizable_reader(&settings, &members);
    let handle = LogHandle::new(LogHandleInner {
        node: settings.node,
        guard,
        raft,
        members: members.clone(),
        reader,
        digests: digests.clone(),
        tasks: tasks.clone(),
        new_cluster,
        store,
        published,
        jobs,
        metrics,
        archive: deps.archive,
        configured_rules: deps.configured_rules,
    });
    let comparing = divergence::DivergenceDetector {
        digests,
        members: members.clone(),
        store: handle.store.clone(),
        metrics: handle.metrics.clone(),
    };
    spawn_cluster_tasks(&handle, comparing.run(due, tasks.clone()), tasks);
    spawn_storage_tasks(&handle, snapshot_due, deps.problems, tasks);
    let join = match settings.start {
        StartMode::Wait { join } => Some(join),
        StartMode::Alone => settings.elastic.then(Vec::new),
    };
    if let Some(join) = join {
        tasks.spawn(
            "control_join",
            join::run_join_requests(members, join, tasks.clone()),
        );
    }
    tracing::info!(
        node = settings.node.0,
        revision = handle.status().revision.0,
        "control log is open"
    );
    Ok(handle)
}

/// Creates the reader for linearizable reads.
fn new_linearizable_reader(settings: &Settings, members: &MembershipManager) -> LinearizableReader {
    LinearizableReader {
        members: members.clone(),
        policy: if settings.lease_reads {
            ReadPolicy::LeaseRead
        } else {
            ReadPolicy::ReadIndex
        },
    }
}

/// Starts the background tasks that record cluster facts, fetch skipped events, archive the audit trail and export
/// metrics. Also spawns `comparing`, which compares this node's state with that of the other voters.
fn spawn_cluster_tasks(
    handle: &LogHandle,
    comparing: impl Future<Output = io::Result<()>> + Send + 'static,
    tasks: &Tasks,
) {
    tasks.spawn(
        "control_steward",
        housekeeping::run_leader_housekeeping(handle.clone(), tasks.clone()),
    );
    tasks.spawn("control_digest", comparing);
    let closing =
        backfill::run_history_backfill(handle.members.clone(), handle.store.clone(), tasks.clone());
    tasks.spawn("control_gap", closing);
    if let Some(archive) = handle.archive.clone() {
        let (members, store) = (handle.members.clone(), handle.store.clone());
        let archiving = archive::run_archiver(archive, members, store, tasks.clone());
        tasks.spawn("control_archive", archiving);
    }
    let watching = housekeeping::monitor_raft(
        handle.members.clone(),
        handle.metrics.clone(),
        tasks.clone(),
    );
    tasks.spawn("control_metrics", watching);
}

/// Starts the tasks that take snapshots and monitor the disk.
fn spawn_storage_tasks(
    handle: &LogHandle,
    snapshot_due: Arc<Notify>,
    problems: Problems,
    tasks: &Tasks,
) {
    let (raft, store) = (handle.raft.clone(), handle.store.clone());
    let snapshots = take_snapshots(raft, store, snapshot_due, tasks.clone());
    tasks.spawn("control_snapshots", snapshots);
    if let Some(reserve) = handle.store.reserve.clone() {
        let monitor = disk_reserve::monitor_disk_space(
            reserve,
            handle.members.clone(),
            problems,
            tasks.clone(),
        );
        tasks.spawn("control_reserve", monitor);
    }
}

/// Starts Raft on the log file, and returns the manager of the cluster's membership.
async fn start_raft_and_membership(
    settings: &Settings,
    deps: &LogDependencies,
    store: LogStore,
    machine: StateMachine,
    metrics: &Metrics,
) -> Result<MembershipManager, OpenError> {
    let published = machine.shared_applied_state();
    let (announced, committed) = (deps.level, published.state.load().cluster.level);
    if announced < committed {
        return Err(OpenError::Level {
            announced,
            committed,
        });
    }
    let identity =
        ClusterIdentity::open(store.clone()).map_err(|source| storage_error(settings, source))?;
    let client = ClusterPeerClient {
        node: settings.node,
        identity: identity.clone(),
        channels: ChannelCache::new(Arc::clone(&deps.dial)),
    };
    let network = RaftNetwork {
        caller: client.clone(),
        dial: Arc::clone(&deps.dial),
        metrics: metrics.clone(),
        append_timeout: settings.election_timeout.saturating_mul(4),
    };
    Ok(MembershipManager {
        node: settings.node,
        address: settings.address.clone(),
        level: announced,
        raft: start_raft(settings, network, store, machine, deps.seed).await?,
        identity,
        client,
        published,
        timeout: settings.timeout,
        elastic: settings.elastic,
        changing: Arc::default(),
        last_leader_contact: Arc::default(),
        election_timeout: settings.election_timeout,
    })
}

/// Determines at startup which cluster this node belongs to. A node that was restored from a backup, or a new node in
/// `StartMode::Alone`, founds a cluster with the ID `new_cluster`. In `StartMode::Alone`, also waits for a leader.
async fn establish_cluster_identity(
    settings: &Settings,
    members: &MembershipManager,
    new_cluster: ClusterId,
) -> Result<(), OpenError> {
    let initialized = members
        .raft
        .is_initialized()
        .await
        .map_err(consensus_error)?;
    if initialized && members.identity.admission().is_none() {
        // The file was restored from a backup, so this node is the first voter of a new cluster.
        let settled = members
            .identity
            .persist(ClusterAdmission::for_founder(new_cluster))
            .await;
        settled.map_err(|source| storage_error(settings, source))?;
    }
    match &settings.start {
        StartMode::Wait { .. } => return Ok(()),
        StartMode::Alone if initialized => {}
        StartMode::Alone => {
            let address = settings.address.clone();
            let address = address.unwrap_or_else(|| IN_PROCESS.to_owned());
            let founded = members.bootstrap(new_cluster, address).await;
            founded.map_err(|error| OpenError::Consensus(error.to_string()))?;
        }
    }
    let elected = members.wait_for_leader(None, settings.timeout).await;
    elected.map_err(|_| OpenError::NoLeader(settings.timeout))?;
    match confirm_leadership_within(&members.raft, settings.node, settings.timeout).await {
        // If this node is one of several voters, it is enough that some leader exists.
        Ok(()) | Err(ProposeError::NotLeader { .. }) => Ok(()),
        Err(error) => Err(OpenError::Behind(error)),
    }
}

fn storage_error(settings: &Settings, source: io::Error) -> OpenError {
    OpenError::Storage {
        path: settings.dir.join(FILE),
        source,
    }
}

async fn open_storage(
    settings: &Settings,
    deps: &LogDependencies,
    digests: StateDigestTracker,
) -> Result<(LogStore, StateMachine), OpenError> {
    let retention = LogRetention {
        history: settings.history_keep,
        audit: AuditRetention {
            age: settings.audit_keep,
            size: settings.audit_bytes,
            archived: deps.archive.is_some(),
        },
        clock: Arc::clone(&deps.clock),
    };
    let (settings, disk, level) = (settings.clone(), deps.disk.clone(), deps.level);
    let path = settings.dir.join(FILE);
    let lost = path.clone();
    let on = disk.clone();
    disk.run_blocking(move || {
        Ok(open_storage_blocking(
            &settings, path, on, level, digests, retention,
        ))
    })
    .await
    .unwrap_or_else(|source| Err(OpenError::Storage { path: lost, source }))
}

fn open_storage_blocking(
    settings: &Settings,
    path: PathBuf,
    disk: Disk,
    level: u32,
    digests: StateDigestTracker,
    retention: LogRetention,
) -> Result<(LogStore, StateMachine), OpenError> {
    let storage = |source| OpenError::Storage {
        path: path.clone(),
        source,
    };
    disk.create_dir(&settings.dir).map_err(storage)?;
    let reserve = disk.open_space_reserve(&settings.dir).map_err(storage)?;
    let store = LogStore::open_with_reserve(disk, &path, level, reserve)
        .map_err(storage)?
        .ok_or_else(|| OpenError::InUse(path.clone()))?;
    if let Some(found) = bind_node_id(&store, settings.node).map_err(storage)? {
        return Err(OpenError::OtherNode {
            path,
            found,
            node: settings.node,
        });
    }
    if let Some(revision) = read_divergence_revision(&store).map_err(storage)? {
        return Err(OpenError::Diverged { path, revision });
    }
    let pace = SnapshotSchedule::new(settings.snapshot_every);
    let machine = StateMachine::restore(store.clone(), digests, retention, pace);
    let machine = machine
        .map_err(|source| as_format_level_error(&source).unwrap_or_else(|| storage(source)))?;
    Ok((store, machine))
}

/// Returns `OpenError::Level` if `source` was caused by a snapshot of a higher feature level than this build supports,
/// as can happen after a downgrade. Otherwise returns `None`.
fn as_format_level_error(source: &io::Error) -> Option<OpenError> {
    let DecodeError::Level {
        committed,
        understood: announced,
    } = *source.get_ref()?.downcast_ref()?
    else {
        return None;
    };
    Some(OpenError::Level {
        announced,
        committed,
    })
}

/// Returns the revision at which this file's state was found to differ from the other voters', if any.
fn read_divergence_revision(store: &LogStore) -> io::Result<Option<Revision>> {
    let at = store
        .get_value_blocking(DIVERGED)?
        .map(decode_u64)
        .transpose()?;
    Ok(at.map(Revision))
}

fn decode_u64(bytes: Vec<u8>) -> io::Result<u64> {
    let bytes = <[u8; 8]>::try_from(bytes).map_err(|_| io::ErrorKind::InvalidData)?;
    Ok(u64::from_be_bytes(bytes))
}

/// Records the ID `node` in the log file, if the file has no node ID yet. If the file already has a different node ID,
/// returns that ID.
fn bind_node_id(store: &LogStore, node: NodeId) -> io::Result<Option<NodeId>> {
    let Some(bytes) = store.get_value_blocking(NODE)? else {
        store.write_blocking(Durability::Immediate, |txn| {
            put_value(txn, NODE, &node.0.to_be_bytes())
        })?;
        return Ok(None);
    };
    let found = NodeId(decode_u64(bytes)?);
    Ok((found != node).then_some(found))
}

async fn start_raft(
    settings: &Settings,
    network: RaftNetwork,
    store: LogStore,
    machine: StateMachine,
    seed: u64,
) -> Result<Raft, OpenError> {
    let node = settings.node.0;
    let election = u64::try_from(settings.election_timeout.as_millis()).unwrap_or(u64::MAX);
    let config = Config {
        cluster_name: "takt".to_owned(),
        heartbeat_interval: (election / 3).max(1),
        election_timeout_min: election,
        election_timeout_max: election.saturating_mul(2),
        snapshot_policy: SnapshotPolicy::Never,
        max_payload_entries: PAYLOAD_ENTRIES,
        max_in_snapshot_log_to_keep: settings.snapshot_every,
        install_snapshot_timeout: SNAPSHOT_TIMEOUT_MILLIS,
        enable_pre_vote: Some(true),
        // See `MembershipManager::allow_elections_when_caught_up`.
        enable_elect: false,
        // The applied position is not synced, so a restarted leader may not know what it committed. If it resumed
        // leadership at once, it could serve stale reads.
        enable_leader_restore: Some(false),
        ..Config::default()
    };
    let config = Arc::new(config.validate().map_err(OpenError::Settings)?);
    // All openraft tasks descend from this call, so the seed determines all their random choices.
    let raft = Raft::new(node, config, network, store, machine);
    Runtime::scope(seed, raft)
        .await
        .map_err(|error| match error {
            RaftError::APIError(error) => OpenError::Settings(error),
            RaftError::Fatal(error) => consensus_error(error),
        })
}

fn consensus_error(error: Fatal<TypeConfig>) -> OpenError {
    OpenError::Consensus(error.to_string())
}

/// Takes a snapshot whenever one is due.
async fn take_snapshots(
    raft: Raft,
    store: LogStore,
    due: Arc<Notify>,
    tasks: Tasks,
) -> io::Result<()> {
    loop {
        tokio::select! {
            biased;
            () = tasks.stopped() => return Ok(()),
            () = due.notified() => {}
        }
        // Wait for free space, because a snapshot could use up all the disk space reserved for emergencies.
        while store.disk_space() != DiskSpaceStatus::Enough {
            if tokio::time::timeout(disk_reserve::CHECK_INTERVAL, tasks.stopped())
                .await
                .is_ok()
            {
                return Ok(());
            }
        }
        match raft.trigger().snapshot().await {
            Ok(()) | Err(Fatal::Stopped) => {}
            Err(fatal @ (Fatal::StorageError(_) | Fatal::Panicked)) => {
                return Err(io::Error::other(fatal));
            }
        }
    }
}

/// Spawns the task that transfers leadership, stops Raft and closes the file at shutdown. openraft's own tasks release
/// the file late, so closing it here lets a caller reopen it as soon as this task ends.
fn spawn_shutdown_task(tasks: &Tasks, members: MembershipManager, store: LogStore) {
    let stopped = tasks.stopped();
    tasks.spawn("control_raft", async move {
        stopped.await;
        // If the transfer times out, this node must not win another term just before it exits.
        members.raft.runtime_config().elect(false);
        members.step_down().await;
        members.raft.shutdown().await.map_err(io::Error::other)?;
        store.close().await
    });
}

#[cfg(test)]
mod tests {
    use takt_kit::SystemClock;

    use super::*;
    use crate::disk_reserve::DiskReserve;

    #[tokio::test]
    async fn a_snapshot_waits_until_the_disk_has_space() {
        let (dir, tasks) = (tempfile::tempdir().unwrap(), Tasks::default());
        let settings = Settings::new(dir.path().join("log"));
        let (deps, mut registry) = (
            LogDependencies::new(Arc::new(SystemClock)),
            Registry::default(),
        );
        let log = Box::pin(open(settings, deps, &tasks, &mut registry)).await;
        let log = log.unwrap();
        let has_snapshot = async |within: Duration| {
            let wait = log.raft.wait(Some(within));
            let taken = wait.metrics(|it| it.snapshot.is_some(), "a snapshot").await;
            taken.is_ok()
        };

        // This reserve reports a full disk until a monitor measures the free space.
        let reserve = Arc::new(DiskReserve::open(dir.path()).unwrap());
        let written = reserve.write_with_retry(1, || Err(io::ErrorKind::StorageFull.into()));
        assert!(written.is_err());
        let (mut store, due) = (log.store.clone(), Arc::new(Notify::new()));
        store.reserve = Some(Arc::clone(&reserve));
        due.notify_one();
        let snapshots = take_snapshots(log.raft.clone(), store, due, tasks.clone());
        tasks.spawn("snapshots", snapshots);
        assert!(!has_snapshot(disk_reserve::CHECK_INTERVAL * 3 / 2).await);

        let (members, problems) = (log.members.clone(), Problems::default());
        let monitor = disk_reserve::monitor_disk_space(reserve, members, problems, tasks.clone());
        tasks.spawn("monitor", monitor);
        assert!(has_snapshot(Duration::from_secs(20)).await);
    }
}
