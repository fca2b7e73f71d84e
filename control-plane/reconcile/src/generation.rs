//! Forms one control plane from processes that share only a bucket, and restores it if all disks are lost (ADR 57).
//!
//! A *generation* is the control plane from its creation or restore until the next restore. The bucket contains:
//!
//! ```text
//! <generation>/founder   created once; names the node that founds this generation
//! <generation>/voters    the members' addresses, which the leader rewrites every few seconds
//! <generation>/backup    the control log, as `takt ctl log backup` writes it
//! ```
//! A process without a log joins the newest generation. If that generation's `voters` object stays unchanged for too
//! long and no voter with a log responds, the process creates the next generation from the newest backup. A process
//! that has the log of an earlier generation renames that log and no longer uses it.

mod manual_restore;

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode};
use serde::{Deserialize, Serialize};
use takt_control_wire::takt::control::raft::v1::DescribeRequest;
use takt_control_wire::takt::control::raft::v1::peer_service_client::PeerServiceClient;
use takt_kit::Tasks;
use takt_log::{Dialer, Leader, LogHandle, RestoreError, Settings, StartMode};
use takt_model::Revision;
use tokio::time::{Instant, sleep, timeout};

pub use self::manual_restore::{ManualRestore, ManualRestoreError};
use crate::backup;

const FOUNDER: &str = "founder";
const VOTERS: &str = "voters";
const BACKUP: &str = "backup";
/// Name of the local file that records which generation of the control plane the log belongs to. Each restore from a
/// backup starts a new generation.
const FILE: &str = "generation";

const TICK: Duration = Duration::from_millis(500);
/// Interval at which the leader rewrites the list of members in the bucket, to show that the control plane is alive.
/// The configuration requires [`ControlPlaneBucket::restore_after`] to be at least twice as long.
pub const BEACON_INTERVAL: Duration = Duration::from_secs(10);
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The directory in a bucket through which a cluster's processes find their control plane and its backups. It has a
/// subdirectory for each *generation*: the first start of the control plane, and each restore from a backup.
#[derive(Debug, Clone)]
pub struct ControlPlaneBucket {
    pub store: Arc<dyn ObjectStore>,
    pub dir: Path,
    /// How long the control plane must show no sign of life before a starting process restores it from a backup.
    pub restore_after: Duration,
}

/// Error that prevents this process from joining the control plane or staying in it.
#[derive(Debug, thiserror::Error)]
pub enum ControlPlaneJoinError {
    #[error("cannot look up the control plane's members in the bucket: {0}")]
    Store(#[from] object_store::Error),
    #[error("cannot use the control log directory: {0}")]
    Disk(#[from] io::Error),
    #[error(
        "cannot restore the control plane from `{0}` in the bucket: {1}. Restore a valid backup with \
         `takt ctl log restore`, or delete that object to start from an earlier backup or an empty state"
    )]
    Restore(Path, RestoreError),
    #[error(
        "the process at `{0}` has the same node name or number as this one; give each process its own `control.node`"
    )]
    DuplicateNode(String),
    #[error(
        "the control log `{0}` belongs to a different control plane than the one in this bucket; move it \
         elsewhere to join, or give this cluster its own `cluster.prefix`"
    )]
    Foreign(PathBuf),
    #[error(
        "the control plane was restored from a backup (as generation {0}), but this process still uses the state from before the restore; restart it to join the restored control plane"
    )]
    Superseded(u64),
}

/// The generation of the control plane that this process belongs to. A generation lasts from the control plane's
/// creation or restore until the next restore.
#[derive(Debug)]
pub struct ControlPlaneGeneration {
    store: ControlPlaneBucket,
    number: u64,
    /// Revision of the backup from which this process restored the control plane, or `None` if it restored none.
    pub restored: Option<Revision>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct PublishedMemberList {
    voters: Vec<String>,
    #[serde(default)]
    learners: Vec<String>,
    /// Random value that changes with every write, and so shows that the leader is alive.
    nonce: u64,
}

impl ControlPlaneBucket {
    /// Returns the control plane's directory in the cluster whose data is under `prefix`.
    #[must_use]
    pub fn new(store: Arc<dyn ObjectStore>, prefix: Path, restore_after: Duration) -> Self {
        Self {
            store,
            dir: prefix.join("control"),
            restore_after,
        }
    }

    /// Decides whether this process joins, creates or restores the control plane, and sets `settings.start`
    /// accordingly. Waits until it can decide.
    ///
    /// # Errors
    /// Fails if the bucket, the disk or the backup is unusable, if the local log belongs to another cluster, or if
    /// another member has this node's ID.
    pub async fn join_or_create(
        self,
        settings: &mut Settings,
        dial: &dyn Dialer,
    ) -> Result<ControlPlaneGeneration, ControlPlaneJoinError> {
        let own = read_local_generation(settings)?;
        let mut watched: Option<(u64, Option<PublishedMemberList>, Instant)> = None;
        let mut has_warned = false;
        let (number, start) = loop {
            let newest = self.newest_generation().await?.max(own.unwrap_or(0));
            let beacon = self.read_member_list(newest).await?;
            let PublishedMemberList {
                voters: join,
                learners,
                ..
            } = beacon.clone().unwrap_or_default();
            let members =
                find_reachable_members(join.iter().chain(&learners), settings, dial).await;
            // A member that responds may have founded the next generation in the meantime.
            if self.newest_generation().await? > newest {
                continue;
            }
            // Reject a duplicate node ID. The leader would assume that the existing member had lost its disk, and would
            // stop replicating to it.
            if let Some((address, _)) = members.iter().find(|(_, node)| *node == settings.node.0) {
                return Err(ControlPlaneJoinError::DuplicateNode((*address).clone()));
            }
            let has_voter = members.iter().any(|(address, _)| join.contains(address));
            // No node joins before the beacon exists, so a founder that was killed before then can continue alone.
            if beacon.is_none()
                && self
                    .try_become_founder(newest.max(1), settings, newest == 0)
                    .await?
            {
                break (newest.max(1), StartMode::Alone);
            }
            if own.is_none() && settings.file_path().exists() {
                return Err(ControlPlaneJoinError::Foreign(settings.file_path()));
            }
            let since = match watched.take() {
                Some((known, seen, since)) if known == newest && seen == beacon => since,
                Some((known, Some(_), _)) if known == newest => {
                    break (newest, StartMode::Wait { join });
                }
                _ => Instant::now(),
            };
            let has_log = own == Some(newest) && settings.file_path().exists();
            if has_log || has_voter {
                break (newest, StartMode::Wait { join });
            }
            let should_restore = since.elapsed() >= self.restore_after
                || (beacon.is_none() && self.is_manual_restore(newest).await?);
            if should_restore && self.try_become_founder(newest + 1, settings, true).await? {
                break (newest + 1, StartMode::Alone);
            }
            if !join.is_empty() && !std::mem::replace(&mut has_warned, true) {
                tracing::warn!(generation = newest, voters = ?join, restore_after = ?self.restore_after, "no voter is reachable; if this persists, the control plane will be restored from its backup");
            }
            watched = Some((newest, beacon, since));
            sleep(TICK).await;
        };
        let mut restored = None;
        if own != Some(number) {
            let founds = start == StartMode::Alone;
            restored = self
                .switch_generation(own, number, settings, founds)
                .await?;
        }
        settings.start = start;
        Ok(ControlPlaneGeneration {
            store: self,
            number,
            restored,
        })
    }

    /// Prepares the local directory for generation `to` of the control plane, and renames the outdated log of
    /// generation `from`. If `founds` is set, this process is creating generation `to`: it restores the newest earlier
    /// backup, and returns that backup's revision. An interrupted call can be retried.
    async fn switch_generation(
        &self,
        from: Option<u64>,
        to: u64,
        settings: &Settings,
        founds: bool,
    ) -> Result<Option<Revision>, ControlPlaneJoinError> {
        let file = settings.file_path();
        if let Some(earlier) = from.filter(|_| file.exists()) {
            let aside = file.with_extension(format!("generation-{earlier}"));
            tracing::warn!(aside = %aside.display(), generation = to, "the control plane was restored from a backup in the meantime; the outdated local control log is quarantined");
            takt_kit::file::rename_durably(&file, &aside)?;
        }
        let restored = match founds && !file.exists() {
            true => self.restore_newest_backup(to, settings).await?,
            false => None,
        };
        takt_kit::file::create_private_dir(&settings.dir)?;
        let write = |file: &mut std::fs::File| writeln!(file, "{to}");
        takt_kit::file::replace_atomically(&settings.dir.join(FILE), write)?;
        Ok(restored)
    }

    /// Restores the local log from the newest backup that a generation numbered below `before` left in the bucket.
    /// Returns the restored revision, or `None` if there is no backup.
    async fn restore_newest_backup(
        &self,
        before: u64,
        settings: &Settings,
    ) -> Result<Option<Revision>, ControlPlaneJoinError> {
        for generation in self
            .list_generations()
            .await?
            .into_iter()
            .filter(|it| *it < before)
        {
            let path = self.path(generation, BACKUP);
            match backup::restore(&*self.store, &path, settings.clone()).await {
                Ok(None) => {}
                restored => {
                    return restored.map_err(|error| ControlPlaneJoinError::Restore(path, error));
                }
            }
        }
        Ok(None)
    }

    /// Returns whether the bucket names this process as the founder (creator) of `generation`. If `should_try` is set,
    /// first tries to claim that role with a conditional write.
    async fn try_become_founder(
        &self,
        generation: u64,
        settings: &Settings,
        should_try: bool,
    ) -> Result<bool, object_store::Error> {
        let (path, own) = (self.path(generation, FOUNDER), settings.node.to_string());
        if should_try {
            let mode = PutMode::Create.into();
            match self.store.put_opts(&path, own.clone().into(), mode).await {
                Ok(_) | Err(object_store::Error::AlreadyExists { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(self.read(&path).await? == Some(own.into_bytes()))
    }

    /// Returns the number of the control plane's newest generation in the bucket, or 0 if there is none. A directory
    /// without a `founder` object does not count, because no process created a generation there.
    ///
    /// # Errors
    /// Fails if the bucket cannot be read.
    pub async fn newest_generation(&self) -> Result<u64, object_store::Error> {
        for number in self.list_generations().await? {
            if self.read(&self.path(number, FOUNDER)).await?.is_some() {
                return Ok(number);
            }
        }
        Ok(0)
    }

    /// Lists the numbered directories in the bucket, one for each generation of the control plane, highest first.
    async fn list_generations(&self) -> Result<Vec<u64>, object_store::Error> {
        let listed = self.store.list_with_delimiter(Some(&self.dir)).await?;
        let names = listed.common_prefixes.iter();
        let numbers: BTreeSet<u64> = names
            .filter_map(|path| path.filename()?.parse().ok())
            .collect();
        Ok(numbers.into_iter().rev().collect())
    }

    async fn read_member_list(
        &self,
        generation: u64,
    ) -> Result<Option<PublishedMemberList>, object_store::Error> {
        let read = self.read(&self.path(generation, VOTERS)).await?;
        Ok(read.map(|json| serde_json::from_slice(&json).unwrap_or_default()))
    }

    async fn read(&self, path: &Path) -> Result<Option<Vec<u8>>, object_store::Error> {
        match self.store.get(path).await {
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            found => Ok(Some(found?.bytes().await?.into())),
        }
    }

    fn path(&self, generation: u64, object: &'static str) -> Path {
        self.dir.clone().join(generation.to_string()).join(object)
    }
}

fn read_local_generation(settings: &Settings) -> io::Result<Option<u64>> {
    match std::fs::read_to_string(settings.dir.join(FILE)) {
        Ok(text) => text.trim().parse().map(Some).map_err(io::Error::other),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns the address and node ID of each other process that responds and belongs to a cluster.
async fn find_reachable_members<'a>(
    addresses: impl Iterator<Item = &'a String>,
    own: &Settings,
    dial: &dyn Dialer,
) -> Vec<(&'a String, u64)> {
    let describe = |address: &'a String| {
        let channel = dial.dial(address);
        async move {
            let mut client = PeerServiceClient::new(channel.ok()?);
            let response = timeout(DESCRIBE_TIMEOUT, client.describe(DescribeRequest {})).await;
            let response = response.ok()?.ok()?.into_inner();
            (!response.cluster.is_empty()).then_some((address, response.node))
        }
    };
    let others = addresses.filter(|address| Some(*address) != own.address.as_ref());
    let response = futures::future::join_all(others.map(describe)).await;
    response.into_iter().flatten().collect()
}

impl ControlPlaneGeneration {
    /// Returns the path in the cluster's bucket to which the running control plane writes its backup.
    #[must_use]
    pub fn backup_path(&self) -> Path {
        self.store.path(self.number, BACKUP)
    }

    /// Writes the members' addresses to the bucket whenever this node is the leader, until `tasks` stops. `address` is
    /// this node's address.
    ///
    /// # Errors
    /// Fails if another process has restored the control plane from a backup, because the old and the restored
    /// control plane must not run at the same time.
    pub async fn run_member_list_publisher(
        self,
        log: LogHandle,
        address: String,
        tasks: Tasks,
    ) -> Result<(), ControlPlaneJoinError> {
        tokio::select! {
            later = self.publish_members_until_superseded(&log, &address) => Err(ControlPlaneJoinError::Superseded(later)),
            () = tasks.stopped() => Ok(()),
        }
    }

    /// Keeps the members' addresses in the bucket up to date while this node is the leader. Returns only when another
    /// process has restored the control plane from a backup, with the number of that new generation.
    async fn publish_members_until_superseded(&self, log: &LogHandle, address: &str) -> u64 {
        let (mut announced, mut due) = (PublishedMemberList::default(), Instant::now());
        loop {
            let (status, leader) = (log.status(), log.leader());
            let mut members = PublishedMemberList::default();
            members.voters.push(address.to_owned());
            for (node, address) in log.other_members() {
                match status.voters.contains(&node) {
                    true => members.voters.push(address),
                    false => members.learners.push(address),
                }
            }
            let leads = leader == Leader::Here;
            // A node that waits to be admitted must notice a restore before the restored control plane admits it.
            let is_waiting = status.voters.is_empty();
            if is_waiting
                || (leads && members != announced)
                || (due <= Instant::now() && (leads || leader == Leader::Unknown))
            {
                due = Instant::now() + BEACON_INTERVAL;
                announced.clone_from(&members);
                if leads && let Err(error) = self.write_member_list(members).await {
                    tracing::warn!(%error, "failed to write the voters' addresses to the bucket");
                }
                match self.store.newest_generation().await {
                    Ok(newest) if newest > self.number => return newest,
                    Ok(_) | Err(_) => {}
                }
            }
            sleep(TICK).await;
        }
    }

    async fn write_member_list(
        &self,
        members: PublishedMemberList,
    ) -> Result<(), object_store::Error> {
        let nonce = takt_kit::ids::random_seed();
        let json = serde_json::to_vec(&PublishedMemberList { nonce, ..members });
        let json = json.expect("texts and numbers serialise");
        let path = self.store.path(self.number, VOTERS);
        self.store.store.put(&path, json.into()).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use object_store::memory::InMemory;
    use prometheus_client::registry::Registry;
    use takt_kit::SystemClock;
    use takt_log::{DialError, LogDependencies, TcpDialer};
    use tonic::transport::Channel;

    use super::*;

    /// A dialer that creates generation 2 whenever a member is dialled, and then fails.
    #[derive(Debug)]
    struct Restoring(ControlPlaneBucket);

    impl Dialer for Restoring {
        fn dial(&self, _: &str) -> Result<Channel, DialError> {
            let path = self.0.path(2, FOUNDER);
            let founded = self.0.store.put(&path, "9".into()).now_or_never();
            founded.unwrap().unwrap();
            TcpDialer::default().dial("not an address")
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_process_does_not_join_a_generation_that_ends_while_it_asks_the_voters() {
        let generation_store = ControlPlaneBucket {
            store: Arc::new(InMemory::new()),
            dir: "control".into(),
            restore_after: Duration::ZERO,
        };
        let beacon = r#"{"voters": ["voter:9096"], "nonce": 1}"#;
        for (object, content) in [(FOUNDER, "9"), (VOTERS, beacon)] {
            let path = generation_store.path(1, object);
            generation_store
                .store
                .put(&path, content.into())
                .await
                .unwrap();
        }
        let dir = tempfile::tempdir().unwrap();
        let mut settings = Settings::new(dir.path().to_owned());
        std::fs::write(dir.path().join(FILE), "1").unwrap();
        std::fs::write(settings.file_path(), "").unwrap();

        let dial = Restoring(generation_store.clone());
        let entered = generation_store
            .join_or_create(&mut settings, &dial)
            .await
            .unwrap();
        assert!(entered.number > 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_waits_to_be_admitted_notices_a_restore_at_once() {
        let (dir, tasks) = (tempfile::tempdir().unwrap(), Tasks::default());
        let settings = Settings {
            start: StartMode::Wait { join: Vec::new() },
            ..Settings::new(dir.path().to_owned())
        };
        let (parts, mut registry) = (
            LogDependencies::new(Arc::new(SystemClock)),
            Registry::default(),
        );
        let log = Box::pin(takt_log::open(settings, parts, &tasks, &mut registry)).await;
        let generation_store = ControlPlaneBucket {
            store: Arc::new(InMemory::new()),
            dir: "control".into(),
            restore_after: Duration::ZERO,
        };
        let (store, founder) = (
            Arc::clone(&generation_store.store),
            generation_store.path(2, FOUNDER),
        );
        let generation = ControlPlaneGeneration {
            store: generation_store,
            number: 1,
            restored: None,
        };
        let log = log.unwrap();
        let mut announce = Box::pin(generation.publish_members_until_superseded(&log, "own"));
        assert!(timeout(2 * TICK, &mut announce).await.is_err());
        store.put(&founder, "9".into()).await.unwrap();
        assert_eq!(timeout(2 * TICK, announce).await, Ok(2));
    }

    #[tokio::test]
    async fn a_copy_of_a_backup_is_no_generation() {
        let generation_store = ControlPlaneBucket {
            store: Arc::new(InMemory::new()),
            dir: "control".into(),
            restore_after: Duration::ZERO,
        };
        for path in [
            generation_store.path(2, FOUNDER),
            generation_store.path(20_261_225, BACKUP),
        ] {
            generation_store.store.put(&path, "1".into()).await.unwrap();
        }
        assert_eq!(generation_store.newest_generation().await.unwrap(), 2);
    }
}
