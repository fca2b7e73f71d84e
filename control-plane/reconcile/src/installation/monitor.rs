//! The background task that checks store ownership, writes the heartbeat and backs up the control log.

mod freshness;

use std::fmt;
use std::time::Duration;

use object_store::path::Path;
use takt_domain::{MAX_RECENT_COMMANDS, State};
use takt_kit::{Problem, Tasks};
use takt_log::{HistoryPage, Leader, LogHandle};
use takt_model::{Revision, UnixNano};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::ownership::{OtherHeartbeatWriters, StoreOwnershipStatus};
use super::records::{
    BACKUP, BackupPosition, LogRestoreRecord, StaleLogRecord, StoreOwnerHeartbeat, StoreOwnerRecord,
};
use super::{StoreOwnershipChecker, StoreOwnershipError, reports};
use crate::backup;

/// How long startup waits for the first ownership check.
const FIRST_CHECK_TIMEOUT: Duration = Duration::from_secs(2);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval of the monitor's less urgent work, as a multiple of `Settings::period`. That work is backing up routine
/// changes and exchanging problem reports with other processes.
const SLOW_PERIODS: u32 = 3;
/// Number of heartbeats by which the block store may lag behind the last one that this process knows. A small lag is
/// normal, because a retried write can overwrite a later one. A larger lag means that the store was rolled back.
const MAX_LATE_BEATS: u64 = 6;
/// How long operators see a warning after the control log was restored from a backup.
const RESTORE_NOTICE_DURATION: Duration = Duration::from_hours(72);

/// How this process learns the state of its control plane.
pub enum ControlStateSource {
    /// The process has a replica of the control log.
    Replica {
        log: LogHandle,
        /// In a cluster, the backup's path in the cluster's bucket.
        cluster_backup: Option<Path>,
    },
    /// The process follows a remote control plane. The function returns the installation ID and the revision of the
    /// view, which is this process's copy of the settings.
    View(Box<dyn Fn() -> Option<(String, Revision)> + Send + Sync>),
}

impl fmt::Debug for ControlStateSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Replica { .. } => "Replica",
            Self::View(_) => "View",
        })
    }
}

struct StoreOwnershipMonitor {
    installation: StoreOwnershipChecker,
    control: ControlStateSource,
    /// Outcome of the last ownership check, or `None` until one completes.
    verdict: Option<StoreOwnershipStatus>,
    /// The heartbeat that the last check read from the block store, if the installation that owns the store wrote it.
    heartbeat: Option<StoreOwnerHeartbeat>,
    /// Whether any check has got as far as reading the heartbeat.
    has_read_heartbeat: bool,
    /// Progress of the heartbeat of another process that uses a copy of this control log: the first sequence number
    /// seen, the latest one, and when the latest one appeared.
    rival: Option<(u64, u64, Instant)>,
    /// The revision of the last backup that this process made.
    saved: Option<Revision>,
    /// The feature level that this process has last recorded in the cluster's bucket.
    recorded_level: u32,
    /// Revision up to which the log has been scanned for changes that need an immediate backup.
    scanned: Revision,
    backup_due: Instant,
    reports_due: Instant,
    /// The problems that this process last published, or `None` before its first report.
    reported: Option<Vec<Problem>>,
}

impl StoreOwnershipChecker {
    /// Starts the background task that checks who owns the block store and backs up the control log. Waits up to two
    /// seconds for the first check.
    pub async fn start_monitor(self, control: ControlStateSource, tasks: &Tasks) {
        self.save_last_used_store().await;
        if let ControlStateSource::Replica { log, .. } = &control {
            log.record_cluster_id().await;
        }
        let monitor = StoreOwnershipMonitor::new(self, control);
        let (checked, first_check) = oneshot::channel();
        let run = Box::pin(monitor.run(checked, tasks.clone()));
        tasks.spawn("installation", run);
        let _still_checking = timeout(FIRST_CHECK_TIMEOUT, first_check).await;
    }
}

impl StoreOwnershipMonitor {
    fn new(installation: StoreOwnershipChecker, control: ControlStateSource) -> Self {
        Self {
            installation,
            control,
            verdict: None,
            heartbeat: None,
            has_read_heartbeat: false,
            rival: None,
            saved: None,
            recorded_level: 0,
            scanned: Revision(0),
            backup_due: Instant::now(),
            reports_due: Instant::now(),
            reported: None,
        }
    }

    async fn run(
        mut self,
        checked: oneshot::Sender<()>,
        tasks: Tasks,
    ) -> Result<(), StoreOwnershipError> {
        tokio::select! {
            error = self.check_periodically(checked) => return Err(error),
            () = tasks.stopped() => {}
        }
        match timeout(SHUTDOWN_TIMEOUT, self.finish_at_shutdown()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "no final backup of the control log was made"),
            Err(_) => tracing::warn!("the final backup of the control log timed out"),
        }
        Ok(())
    }

    /// Periodically checks ownership, backs up the log and exchanges problem reports with other processes. Returns only
    /// if the storage is misconfigured.
    async fn check_periodically(&mut self, checked: oneshot::Sender<()>) -> StoreOwnershipError {
        let (period, mut checked) = (self.installation.settings.period, Some(checked));
        loop {
            let result = self.check_and_back_up(true).await;
            if let Some(checked) = checked.take() {
                let _not_awaited = checked.send(());
            }
            let pause = match (&result, &self.verdict) {
                (Err(_), _) => period / 5,
                (Ok(()), Some(StoreOwnershipStatus::Pending(_))) => period / 10,
                (Ok(()), _) => period,
            };
            match result {
                Err(error) if error.is_misconfiguration() => return error,
                result => self.report_backup_error(result.err()),
            }
            if let Err(error) = Box::pin(self.record_feature_level()).await {
                tracing::debug!(%error, "cannot record the feature level in the cluster's bucket; retrying");
            }
            if let Err(error) = self.exchange_problem_reports().await {
                tracing::debug!(%error, "cannot exchange problems with other processes");
            }
            let _elapsed = timeout(pause, self.wait_until_backup_needed()).await;
        }
    }

    /// Records a new feature level, if this process is the leader.
    async fn record_feature_level(&mut self) -> Result<(), StoreOwnershipError> {
        let leader = self.log().filter(|log| log.leader() == Leader::Here);
        let level = leader.map(|log| log.local_state().cluster.level);
        if let Some(level) = level.filter(|level| *level > self.recorded_level) {
            self.installation.record_feature_level(level).await?;
            self.recorded_level = level;
        }
        Ok(())
    }

    async fn finish_at_shutdown(&mut self) -> Result<(), StoreOwnershipError> {
        self.backup_due = Instant::now();
        if self.log().is_some() {
            self.check_and_back_up(false).await?;
        }
        self.publish_problems(Vec::new()).await
    }

    fn log(&self) -> Option<&LogHandle> {
        match &self.control {
            ControlStateSource::Replica { log, .. } => Some(log),
            ControlStateSource::View(_) => None,
        }
    }

    /// Returns whether this process runs outside a cluster and has the only replica of the control log.
    fn is_only_replica(&self) -> bool {
        self.installation.settings.cluster.is_none()
            && self.log().is_some_and(|log| log.other_members().is_empty())
    }

    /// Checks who owns the block store, then writes the backup and the heartbeat if this process is responsible for
    /// them. `running` is `false` for the last call, at shutdown.
    async fn check_and_back_up(&mut self, running: bool) -> Result<(), StoreOwnershipError> {
        let before = self.installation.local.clone();
        let mut result = self.refresh_ownership_status().await;
        Box::pin(self.refresh_freshness()).await;
        // A cluster's backup has its own location, which may be reachable when the block store is not.
        let is_in_cluster = self.installation.settings.cluster.is_some();
        if result.is_ok() || is_in_cluster {
            let may_beat = result.is_ok() && self.verdict == Some(StoreOwnershipStatus::Owner);
            result = result.and(self.write_backup_and_heartbeat(may_beat, running).await);
        }
        if self.installation.local != before {
            self.installation.save_last_used_store().await;
        }
        result
    }

    async fn refresh_ownership_status(&mut self) -> Result<(), StoreOwnershipError> {
        if !self.installation.is_layout_checked {
            self.installation.check_storage_layout(false).await?;
        }
        let verdict = match self.determine_ownership().await {
            Err(error @ StoreOwnershipError::Damaged { .. }) => StoreOwnershipStatus::Damaged {
                why: error.to_string(),
            },
            verdict => verdict?,
        };
        let installation = &mut self.installation;
        installation.local.lacks_backup = match verdict {
            StoreOwnershipStatus::StaleLog { backup } => Some(backup),
            _ => None,
        };
        installation
            .access
            .set(installation.access_level_for(&verdict));
        let problems = &installation.problems;
        problems.set("store_ownership", installation.problem_for(&verdict));
        let known = self.heartbeat.as_ref().and_then(|it| it.restored);
        let restored = installation.local.restored.or(known);
        let now = installation.clock.now();
        problems.set(
            "restore",
            restored.and_then(|it| recent_restore_warning(it, now)),
        );
        self.verdict = Some(verdict);
        Ok(())
    }

    async fn determine_ownership(&mut self) -> Result<StoreOwnershipStatus, StoreOwnershipError> {
        let id = self.installation_id().await;
        let blocks = self.installation.settings.blocks.clone();
        let (mut owner, heartbeat) = tokio::try_join!(
            blocks.read::<StoreOwnerRecord>(),
            blocks.read::<StoreOwnerHeartbeat>()
        )?;
        let is_owners = |it: &StoreOwnerHeartbeat| {
            let owner = owner.as_ref();
            owner.is_some_and(|owner| owner.installation == it.installation)
        };
        self.heartbeat = heartbeat.filter(is_owners);
        self.compare_first_heartbeat(id.as_deref());
        let late_beats = match self.verdict {
            Some(StoreOwnershipStatus::Owner) => MAX_LATE_BEATS,
            _ => 0,
        };
        let deployment = match (&self.installation.settings.cluster, self.log()) {
            _ if self.is_only_replica() => OtherHeartbeatWriters::Alone { late_beats },
            (None, Some(_)) => OtherHeartbeatWriters::Replicated,
            _ => OtherHeartbeatWriters::Shared,
        };
        let (installation, heartbeat) = (&mut self.installation, self.heartbeat.as_ref());
        let mut verdict = installation.find_ownership_mismatch(
            id.as_deref(),
            owner.as_ref(),
            heartbeat,
            deployment,
        );
        if let Some(owner) = &owner
            && !matches!(deployment, OtherHeartbeatWriters::Alone { .. })
            && verdict != Some(StoreOwnershipStatus::Moved)
            && Box::pin(installation.detect_rollback(owner, heartbeat, late_beats)).await?
        {
            verdict = Some(StoreOwnershipStatus::RolledBack);
        }
        if verdict == Some(StoreOwnershipStatus::Unclaimed) {
            let local = &mut installation.local;
            local.may_claim = local.may_claim || !blocks.has_takt_blocks().await?;
            let Some(id) = &id else {
                return Ok(StoreOwnershipStatus::Pending(
                    "the control plane has not been reached yet",
                ));
            };
            if !local.may_claim {
                return Ok(StoreOwnershipStatus::Unclaimed);
            }
            let claim = StoreOwnerRecord {
                installation: id.clone(),
                takeovers: 0,
            };
            owner = Some(blocks.create_if_absent(claim).await?);
            verdict =
                installation.find_ownership_mismatch(Some(id), owner.as_ref(), None, deployment);
        }
        if !matches!(
            verdict,
            Some(StoreOwnershipStatus::Moved | StoreOwnershipStatus::RolledBack)
        ) {
            let local = &mut installation.local;
            if local.owner != owner {
                local.beat = 0;
            }
            (local.location, local.owner) = (blocks.name, owner);
        }
        match verdict.or_else(|| self.check_competing_process()) {
            Some(verdict) => Ok(verdict),
            None => self.check_not_behind_backup().await,
        }
    }

    async fn installation_id(&self) -> Option<String> {
        match &self.control {
            ControlStateSource::Replica { log, .. } => {
                log.record_cluster_id().await;
                log.local_state().cluster.id.map(|id| id.to_string())
            }
            ControlStateSource::View(view) => view().map(|(id, _)| id),
        }
    }

    /// Checks whether another process uses the block store with a copy of this control log. Returns `Pending` if the
    /// store has that process's heartbeat, and `InUse` once the heartbeat advances. Returns `None` if there is no such
    /// heartbeat or it has timed out. Also returns `None` if the log has other replicas or was just restored.
    fn check_competing_process(&mut self) -> Option<StoreOwnershipStatus> {
        let is_rival =
            |it: &&StoreOwnerHeartbeat| it.running && it.holder != self.installation.process_name();
        let heartbeat = self.heartbeat.as_ref().filter(is_rival);
        // After a restore, this process has already waited for the previous owner.
        let has_waited = self.installation.local.restored.is_some();
        let Some(heartbeat) = heartbeat
            .filter(|_| self.is_only_replica() && !has_waited)
            .cloned()
        else {
            self.rival = None;
            return None;
        };
        let (beat, now) = (heartbeat.beat, Instant::now());
        let (first, latest, since) = self.rival.get_or_insert((beat, beat, now));
        if *latest != beat {
            (*latest, *since) = (beat, now);
        }
        if since.elapsed() >= self.installation.heartbeat_timeout() {
            return None;
        }
        Some(match *first == beat {
            true => {
                StoreOwnershipStatus::Pending("the store's previous owner may still be running")
            }
            false => StoreOwnershipStatus::InUse {
                holder: heartbeat.holder,
            },
        })
    }

    /// Compares this process's control plane state with the newest backup. Returns `Owner` if the state includes the
    /// backup's changes. Otherwise returns `StaleLog`, or `Pending` if the process has only a copy of the settings.
    async fn check_not_behind_backup(&self) -> Result<StoreOwnershipStatus, StoreOwnershipError> {
        let backup = self.heartbeat.as_ref().and_then(|it| it.backup.as_ref());
        let Some(backup) = backup else {
            return Ok(StoreOwnershipStatus::Owner);
        };
        let log = match &self.control {
            ControlStateSource::Replica { log, .. } => log,
            ControlStateSource::View(view) => {
                let is_current = || view().is_some_and(|(_, it)| it.0 >= backup.revision);
                if !is_current() {
                    sleep(self.installation.settings.period / 10).await;
                }
                if !is_current() {
                    return Ok(StoreOwnershipStatus::Pending(
                        "this process's view is older than the control log's backup",
                    ));
                }
                // An outdated log also reaches the backup's revision, with other changes.
                return Ok(match Box::pin(self.is_recorded_as_missing(backup)).await? {
                    true => StoreOwnershipStatus::Pending(
                        "the control plane's log is outdated; see `takt ctl attention get`",
                    ),
                    false => StoreOwnershipStatus::Owner,
                });
            }
        };
        if backup.is_applied_in(&log.local_state()) {
            return Ok(StoreOwnershipStatus::Owner);
        }
        // This replica may just be lagging, so check again with a linearizable read.
        let state = log.read_state().await?;
        Box::pin(self.compare_with_backup(&state, backup)).await
    }

    /// Returns `Owner` if `state` includes the changes of `backup`. Otherwise returns `StaleLog`, and records that in
    /// the store (ADR 77).
    async fn compare_with_backup(
        &self,
        state: &State,
        backup: &BackupPosition,
    ) -> Result<StoreOwnershipStatus, StoreOwnershipError> {
        if backup.is_applied_in(state) {
            return Ok(StoreOwnershipStatus::Owner);
        }
        if !self.is_recorded_as_missing(backup).await? {
            // Do not report a stale log if the backup's command ID is too old to be in the state. A voter with its own
            // store backs up only while it is the leader, so its backup can be that old.
            let is_forgotten = state.revision.0 >= backup.revision + MAX_RECENT_COMMANDS as u64;
            if is_forgotten && !self.is_only_replica() {
                return Ok(StoreOwnershipStatus::Owner);
            }
            let record = StaleLogRecord {
                backup: backup.clone(),
                lacks_settings: self.has_other_settings(state),
            };
            if let Err(error) = self.installation.settings.blocks.write(&record).await {
                tracing::warn!(%error, "cannot record in the store that the control log is outdated; retrying");
            }
        }
        Ok(StoreOwnershipStatus::StaleLog {
            backup: backup.revision,
        })
    }

    /// Returns whether a replica has recorded that the control log lacks the changes of `backup`.
    async fn is_recorded_as_missing(
        &self,
        backup: &BackupPosition,
    ) -> Result<bool, StoreOwnershipError> {
        let blocks = &self.installation.settings.blocks;
        let record = blocks.read::<StaleLogRecord>().await?;
        Ok(record.is_some_and(|it| it.backup == *backup))
    }

    /// Backs up the control log if a backup is due, then writes the heartbeat to the block store. Normally only the
    /// leader does either. `may_beat` says whether this installation owns the store, which the heartbeat requires.
    /// `running` is `false` at shutdown.
    async fn write_backup_and_heartbeat(
        &mut self,
        may_beat: bool,
        running: bool,
    ) -> Result<(), StoreOwnershipError> {
        let ControlStateSource::Replica {
            log,
            cluster_backup,
        } = &self.control
        else {
            return Ok(());
        };
        let (settings, status) = (&self.installation.settings, log.status());
        let leads = log.leader() == Leader::Here;
        let in_cluster = settings.cluster.as_ref().zip(cluster_backup.clone());
        let (location, path) = match in_cluster {
            Some((cluster, path)) => {
                // All processes may be stopping and losing their disks. The leader is about to step down, so every
                // voter makes a backup.
                let is_last_chance =
                    !running && status.voters.contains(&status.node) && status.leader.is_some();
                let is_current = !matches!(
                    self.verdict,
                    None | Some(StoreOwnershipStatus::StaleLog { .. })
                );
                if !(is_current && (leads || is_last_chance)) {
                    return Ok(());
                }
                (&cluster.location, path)
            }
            None if leads && may_beat => (&settings.blocks, settings.blocks.path(BACKUP)),
            None => return Ok(()),
        };
        let (state, began) = (log.local_state(), Instant::now());
        let mut heartbeat = self.heartbeat.clone().unwrap_or_default();
        let is_missing = may_beat && heartbeat.backup.is_none();
        if is_missing || self.saved != Some(state.revision) && self.backup_due <= began {
            let uploaded = backup::save(log, location, path).await;
            uploaded.map_err(StoreOwnershipError::Backup)?;
            (self.saved, self.scanned) = (Some(state.revision), state.revision);
            self.backup_due = began + (settings.period * SLOW_PERIODS).max(began.elapsed() * 20);
            // Voters that stop together overwrite each other's backups, so none knows what the last one contains.
            if running || settings.cluster.is_none() {
                heartbeat.backup = BackupPosition::from_state(&state);
                heartbeat.settings_revision = Some(freshness::settings_revision(&state));
            }
        }
        let Some(id) = state.cluster.id.filter(|_| leads && may_beat) else {
            return Ok(());
        };
        let local = &self.installation.local;
        let heartbeat = StoreOwnerHeartbeat {
            installation: id.to_string(),
            holder: self.installation.process_name(),
            beat: self.installation.next_beat(heartbeat.beat),
            running,
            layout: settings.cluster.as_ref().map(|it| it.layout.clone()),
            restored: local.restored.or(heartbeat.restored),
            checks_browsers: true,
            ..heartbeat
        };
        settings.blocks.write(&heartbeat).await?;
        let local = &mut self.installation.local;
        (local.beat, local.restored) = (heartbeat.beat, None);
        if !self.is_only_replica() {
            Box::pin(self.installation.write_position(heartbeat.beat)).await?;
        }
        Ok(())
    }

    /// Waits until a backup should be made early: either this process becomes the leader, or it is the leader and the
    /// log has a new non-routine change, such as an operator's.
    async fn wait_until_backup_needed(&mut self) {
        const BATCHES: usize = 1000;
        let Some(log) = self.log().cloned() else {
            return std::future::pending().await;
        };
        let led = log.leader() == Leader::Here;
        loop {
            sleep(self.installation.settings.period / 40).await;
            if log.leader() != Leader::Here {
                continue;
            }
            if !led {
                break;
            }
            let revision = log.local_state().revision;
            if revision == self.scanned {
                continue;
            }
            match log.history(self.scanned, BATCHES).await {
                Ok(HistoryPage::Batches(new))
                    if new.iter().all(|it| it.batch.is_routine_for_audit()) =>
                {
                    self.scanned = new.last().map_or(self.scanned, |it| it.revision);
                }
                Ok(_) | Err(_) => {
                    self.scanned = revision;
                    break;
                }
            }
        }
        self.backup_due = Instant::now();
    }

    fn report_backup_error(&self, error: Option<StoreOwnershipError>) {
        let lacks_backup = |log: &LogHandle| {
            log.leader() == Leader::Here && self.saved != Some(log.local_state().revision)
        };
        let error = error.filter(|_| self.log().is_some_and(lacks_backup));
        let problem = error.map(|error| {
            Problem::warning(
                "The control log has no current backup",
                format!("Recent changes would be lost with the disk. Takt keeps retrying. The last error: {error}."),
            )
        });
        self.installation.problems.set("backup", problem);
    }

    async fn exchange_problem_reports(&mut self) -> Result<(), StoreOwnershipError> {
        let mut own = self.installation.problems.local_problems();
        // Do not publish the notice of a restore, because every process reads it from the heartbeat.
        own.retain(|it| it.summary != RESTORED);
        let is_due = self.reports_due <= Instant::now();
        if self.reported.as_ref() != Some(&own) || is_due && !own.is_empty() {
            self.publish_problems(own).await?;
        }
        if !is_due {
            return Ok(());
        }
        let StoreOwnershipChecker {
            settings,
            clock,
            problems,
            ..
        } = &self.installation;
        self.reports_due = Instant::now() + settings.period * SLOW_PERIODS;
        let is_owner = self.verdict == Some(StoreOwnershipStatus::Owner);
        let cluster = settings.cluster.as_ref().map(|it| &it.location);
        let locations = [cluster, is_owner.then_some(&settings.blocks)];
        let mut of_peers = Vec::new();
        if self.log().is_some() {
            for location in locations.into_iter().flatten() {
                of_peers.extend(reports::collect_problem_reports(location, clock.now()).await?);
            }
        }
        let own_report = format!("(reported by {})", self.reporter_name());
        of_peers.retain(|it| !it.summary.ends_with(&own_report));
        problems.set_peer_problems(of_peers);
        Ok(())
    }

    /// Returns the name under which this process reports problems. A member of a cluster uses its node name. A single
    /// process adds its directory, because several single processes on one host may have the same node name.
    fn reporter_name(&self) -> String {
        match self.installation.settings.cluster {
            Some(_) => self.installation.settings.node.clone(),
            None => self.installation.process_name(),
        }
    }

    /// Writes this process's problems to the object store, from which processes with a control log collect them. A
    /// single process that owns its block store publishes no problems, because it would be their only reader.
    async fn publish_problems(
        &mut self,
        problems: Vec<Problem>,
    ) -> Result<(), StoreOwnershipError> {
        let (settings, level) = (
            &self.installation.settings,
            self.installation.access.level(),
        );
        let location = match &settings.cluster {
            Some(cluster) => &cluster.location,
            None if level.read_only_reason().is_none() => &settings.blocks,
            None => return Ok(()),
        };
        let is_only_reader =
            self.is_only_replica() && self.verdict == Some(StoreOwnershipStatus::Owner);
        let published = if is_only_reader { &[][..] } else { &problems };
        // Skip the request if there is nothing to publish and no earlier report to withdraw.
        let is_empty = self.reported.as_ref().is_some_and(Vec::is_empty) && published.is_empty();
        if !is_empty {
            reports::publish_problem_report(location, &self.reporter_name(), published).await?;
        }
        self.reported = Some(published.to_vec());
        Ok(())
    }
}

const RESTORED: &str = "The control log was restored from its backup";

fn recent_restore_warning(restore: LogRestoreRecord, now: UnixNano) -> Option<Problem> {
    let age = now.abs_diff(UnixNano::from_secs(restore.at));
    (age < RESTORE_NOTICE_DURATION).then(|| {
        Problem::warning(
            RESTORED,
            format!(
                "It was restored up to revision {}. Later changes are lost: check the last entries of `takt ctl audit list-entries`. \
                 If a disk was lost, so are the spans that were only in its journal. This notice is shown for three days.",
                restore.revision
            ),
        )
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::ObjectStoreExt as _;
    use prometheus_client::registry::Registry;
    use takt_domain::CommandId;
    use takt_kit::{StoreAccessLevel, SystemClock};
    use takt_log::StartMode;
    use takt_model::NodeId;
    use tonic::transport::Server;
    use tonic::transport::server::TcpIncoming;
    use uuid::Uuid;

    use super::*;
    use crate::installation::fixture::{installation, layout, location, settings};
    use crate::installation::{ClusterDataLocation, Settings, StoreLocation};

    /// Records that the installation `id` owns the store, and has a backup at revision 100.
    pub(super) async fn record_backup(blocks: &StoreLocation, id: &str) {
        let (mut state, command) = (State::default(), CommandId(Uuid::from_u128(1)));
        state.recent_commands.insert(command, Revision(100), None);
        let owner = StoreOwnerRecord {
            installation: id.to_owned(),
            takeovers: 0,
        };
        let heartbeat = StoreOwnerHeartbeat {
            installation: id.to_owned(),
            backup: BackupPosition::from_state(&state),
            ..StoreOwnerHeartbeat::default()
        };
        blocks.write(&owner).await.unwrap();
        blocks.write(&heartbeat).await.unwrap();
    }

    #[tokio::test]
    async fn a_voter_with_a_stale_log_does_not_overwrite_the_backup_of_its_cluster() {
        let (dir, tasks) = (tempfile::tempdir().unwrap(), Tasks::default());
        let alone = takt_log::Settings::new(dir.path().to_owned());
        let parts = takt_log::LogDependencies::new(Arc::new(SystemClock));
        let mut registry = Registry::default();
        let log = takt_log::open(alone, parts, &tasks, &mut registry);
        let log = log.await.unwrap();
        log.record_cluster_id().await;
        let id = log.local_state().cluster.id.unwrap().to_string();
        let cluster = location("cluster");
        let path = cluster.path("backup");
        cluster.store.put(&path, "newer".into()).await.unwrap();
        let voter = installation(Settings {
            cluster: Some(ClusterDataLocation {
                location: cluster.clone(),
                layout: layout(),
            }),
            ..settings(&dir, "blocks")
        });
        record_backup(&voter.settings.blocks, &id).await;
        let cluster_backup = Some(path.clone());
        let mut monitor = StoreOwnershipMonitor::new(
            voter,
            ControlStateSource::Replica {
                log,
                cluster_backup,
            },
        );

        // The backup must not be overwritten, either before or after the first ownership check.
        monitor
            .write_backup_and_heartbeat(false, true)
            .await
            .unwrap();
        monitor.check_and_back_up(true).await.unwrap();
        assert_eq!(
            monitor.verdict,
            Some(StoreOwnershipStatus::StaleLog { backup: 100 })
        );
        let stored = cluster.store.get(&path).await.unwrap();
        assert_eq!(stored.bytes().await.unwrap(), "newer");
        tasks.stop();
        tasks.drain(SHUTDOWN_TIMEOUT).await;
    }

    #[tokio::test]
    async fn a_process_that_follows_an_outdated_log_is_not_the_owner_until_a_takeover() {
        let (dir, tasks) = (tempfile::tempdir().unwrap(), Tasks::default());
        let alone = takt_log::Settings::new(dir.path().to_owned());
        let parts = takt_log::LogDependencies::new(Arc::new(SystemClock));
        let mut registry = Registry::default();
        let log = Box::pin(takt_log::open(alone, parts, &tasks, &mut registry));
        let log = log.await.unwrap();
        log.record_cluster_id().await;
        let id = log.local_state().cluster.id.unwrap().to_string();
        let shared = settings(&dir, "blocks");
        record_backup(&shared.blocks, &id).await;
        let replica = ControlStateSource::Replica {
            log,
            cluster_backup: None,
        };
        let mut voter = StoreOwnershipMonitor::new(installation(shared.clone()), replica);
        let view = (id.clone(), Revision(100));
        let view = ControlStateSource::View(Box::new(move || Some(view.clone())));
        let mut follower = StoreOwnershipMonitor::new(installation(shared), view);

        voter.refresh_ownership_status().await.unwrap();
        follower.refresh_ownership_status().await.unwrap();
        assert_ne!(follower.verdict, Some(StoreOwnershipStatus::Owner));

        voter.installation.take_over_store(&id).await.unwrap();
        follower.refresh_ownership_status().await.unwrap();
        assert_eq!(follower.verdict, Some(StoreOwnershipStatus::Owner));
        tasks.stop();
        tasks.drain(SHUTDOWN_TIMEOUT).await;
    }

    #[tokio::test]
    async fn a_log_that_was_found_to_be_outdated_stays_outdated_at_any_revision() {
        let dir = tempfile::tempdir().unwrap();
        let process = installation(settings(&dir, "blocks"));
        record_backup(&process.settings.blocks, "a").await;
        let heartbeat = process.settings.blocks.read::<StoreOwnerHeartbeat>().await;
        let backup = heartbeat.unwrap().unwrap().backup.unwrap();
        let no_view = ControlStateSource::View(Box::new(|| None));
        let monitor = StoreOwnershipMonitor::new(process, no_view);
        let (mut state, forgotten) = (State::default(), 100 + MAX_RECENT_COMMANDS as u64);
        for (revision, is_owner) in [(forgotten, true), (100, false), (forgotten + 1, false)] {
            state.revision = Revision(revision);
            let status = monitor.compare_with_backup(&state, &backup).await.unwrap();
            assert_eq!(status == StoreOwnershipStatus::Owner, is_owner);
        }
    }

    #[tokio::test]
    async fn a_killed_cluster_is_noticed_while_its_log_lists_another_member() {
        let (dir, tasks) = (tempfile::tempdir().unwrap(), Tasks::default());
        let open = async |node: u64, start| {
            let listener = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let settings = takt_log::Settings {
                node: NodeId(node),
                address: Some(address.clone()),
                start,
                ..takt_log::Settings::new(dir.path().join(node.to_string()))
            };
            let (parts, mut registry) = (
                takt_log::LogDependencies::new(Arc::new(SystemClock)),
                Registry::default(),
            );
            let log = Box::pin(takt_log::open(settings, parts, &tasks, &mut registry));
            let log = log.await.unwrap();
            let server = Server::builder().add_service(log.peer_server());
            tasks.spawn(
                "server",
                server.serve_with_incoming_shutdown(listener, tasks.stopped()),
            );
            (log, address)
        };
        let (log, _) = open(1, StartMode::Alone).await;
        let (_, learner) = open(2, StartMode::Wait { join: Vec::new() }).await;
        log.add_member(&learner).await.unwrap();
        log.record_cluster_id().await;
        let id = log.local_state().cluster.id.unwrap().to_string();
        let process = installation(settings(&dir, "blocks"));
        record_backup(&process.settings.blocks, &id).await;
        let of_cluster = StoreOwnerHeartbeat {
            installation: id,
            running: true,
            layout: Some(layout()),
            ..StoreOwnerHeartbeat::default()
        };
        process.settings.blocks.write(&of_cluster).await.unwrap();

        let replica = ControlStateSource::Replica {
            log,
            cluster_backup: None,
        };
        let mut monitor = StoreOwnershipMonitor::new(process, replica);
        monitor.check_and_back_up(true).await.unwrap();
        assert_eq!(monitor.verdict, Some(StoreOwnershipStatus::LeftCluster));
    }

    #[tokio::test]
    async fn a_process_whose_view_is_older_than_the_backup_is_not_the_owner() {
        for (revision, is_owner) in [(99, false), (100, true)] {
            let dir = tempfile::tempdir().unwrap();
            let process = installation(Settings {
                period: Duration::ZERO,
                ..settings(&dir, "blocks")
            });
            record_backup(&process.settings.blocks, "a").await;
            let access = process.store_access();
            let view = move || Some(("a".to_owned(), Revision(revision)));
            let mut monitor =
                StoreOwnershipMonitor::new(process, ControlStateSource::View(Box::new(view)));
            monitor.check_and_back_up(true).await.unwrap();
            assert_eq!(access.level() == StoreAccessLevel::Owner, is_owner);
        }
    }
}
