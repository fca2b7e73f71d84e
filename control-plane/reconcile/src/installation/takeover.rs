//! Inspects and changes the ownership of a store, for CLI commands that run without a server.

use object_store::ObjectStoreExt as _;
use takt_kit::Problem;
use takt_model::UnixNano;

use super::ownership::{OtherHeartbeatWriters, StoreOwnershipStatus};
use super::records::{
    BACKUP, ClusterStoreBinding, JsonRecord, RollbackRecord, StaleLogRecord, StoreOwnerHeartbeat,
    StoreOwnerRecord, StorePosition,
};
use super::rollback::RollbackCheck;
use super::{StoreLocation, StoreOwnershipChecker, StoreOwnershipError};

/// The state of a store's ownership.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoreOwnershipReport {
    /// ID of the installation that owns the store.
    pub owner: Option<String>,
    /// The process that wrote the last heartbeat, and when.
    pub last_heartbeat: Option<(String, UnixNano)>,
    /// Whether the last heartbeat comes from another process that seems to be still running.
    pub is_in_use_elsewhere: bool,
    /// The revision that the newest backup of the control log has reached, at least.
    pub backup_revision: Option<u64>,
    /// Reason why a process with this configuration would not own the store, if any.
    pub problem: Option<Problem>,
}

impl StoreOwnershipChecker {
    /// Returns the store's ownership status, without writing. `id` is this installation's ID, if it has one yet.
    ///
    /// # Errors
    /// Fails if the store is unreachable.
    pub async fn status(
        &self,
        id: Option<&str>,
    ) -> Result<StoreOwnershipReport, StoreOwnershipError> {
        let blocks = &self.settings.blocks;
        let path = blocks.path(StoreOwnerHeartbeat::NAME);
        let records = tokio::try_join!(
            blocks.read::<StoreOwnerRecord>(),
            blocks.read_with_modified_time::<StoreOwnerHeartbeat>(&path)
        );
        let (owner, heartbeat) = match records {
            Err(error @ StoreOwnershipError::Damaged { .. }) => {
                let why = error.to_string();
                return Ok(StoreOwnershipReport {
                    problem: self.problem_for(&StoreOwnershipStatus::Damaged { why }),
                    ..StoreOwnershipReport::default()
                });
            }
            records => records?,
        };
        let (heartbeat, written) = heartbeat.unzip();
        let binding = match &self.settings.cluster {
            Some(cluster) => cluster.location.read::<ClusterStoreBinding>().await?,
            None => None,
        };
        let backup = heartbeat.as_ref().and_then(|it| it.backup.as_ref());
        let backup_revision = backup.map(|it| it.revision);
        let deployment = match self.settings.cluster {
            Some(_) => OtherHeartbeatWriters::Shared,
            None => OtherHeartbeatWriters::Alone { late_beats: 0 },
        };
        let found =
            self.find_ownership_mismatch(id, owner.as_ref(), heartbeat.as_ref(), deployment);
        let found = match (found, &owner) {
            (None, Some(owner)) => Box::pin(self.find_rollback(owner, heartbeat.as_ref())).await?,
            (found, _) => found,
        };
        let verdict = match found {
            Some(StoreOwnershipStatus::Unclaimed)
                if self.local.may_claim || !blocks.has_takt_blocks().await? =>
            {
                None
            }
            None => {
                let lacks = self
                    .local
                    .lacks_backup
                    .filter(|it| Some(*it) == backup_revision);
                lacks.map(|backup| StoreOwnershipStatus::StaleLog { backup })
            }
            verdict => verdict,
        };
        let problem = match self.ensure_layouts_match(binding.as_ref(), heartbeat.as_ref()) {
            Err(error) => Some(Problem::critical(
                "The storage settings differ from the cluster's",
                format!("Takt does not start, because {error}."),
            )),
            Ok(()) => verdict.and_then(|verdict| self.problem_for(&verdict)),
        };
        let layout = self.settings.cluster.as_ref().map(|it| &it.layout);
        let is_other = |it: &StoreOwnerHeartbeat| {
            let is_same_cluster = layout.is_some() && it.layout.as_ref() == layout;
            Some(&*it.installation) != id || !is_same_cluster && it.holder != self.process_name()
        };
        let is_recent =
            written.is_some_and(|at| self.clock.now().since(at) < self.heartbeat_timeout());
        Ok(StoreOwnershipReport {
            owner: owner.map(|it| it.installation),
            is_in_use_elsewhere: is_recent
                && heartbeat
                    .as_ref()
                    .is_some_and(|it| it.running && is_other(it)),
            backup_revision,
            last_heartbeat: heartbeat.map(|it| it.holder).zip(written),
            problem,
        })
    }

    async fn find_rollback(
        &self,
        owner: &StoreOwnerRecord,
        heartbeat: Option<&StoreOwnerHeartbeat>,
    ) -> Result<Option<StoreOwnershipStatus>, StoreOwnershipError> {
        match self.check_rollback(owner, heartbeat, 0).await {
            Ok(RollbackCheck::Current(_)) => Ok(None),
            Ok(_) => Ok(Some(StoreOwnershipStatus::RolledBack)),
            Err(error @ StoreOwnershipError::Damaged { .. }) => {
                let why = error.to_string();
                Ok(Some(StoreOwnershipStatus::Damaged { why }))
            }
            Err(error) => Err(error),
        }
    }

    /// Makes installation `id` the owner of the store. A running process notices within one check period.
    /// Returns the new name of the previous owner's backup, if there was one.
    ///
    /// # Errors
    /// Fails if the store is unreachable. Calling again completes an interrupted takeover.
    pub async fn take_over_store(&self, id: &str) -> Result<Option<String>, StoreOwnershipError> {
        let blocks = &self.settings.blocks;
        let before = match blocks.read::<StoreOwnerRecord>().await {
            Err(StoreOwnershipError::Damaged { .. }) => None,
            before => before?,
        };
        // A process with an empty disk does not know of the takeovers that an older copy lacks.
        let report = match &self.settings.cluster {
            Some(cluster) => cluster.location.read::<RollbackRecord>().await,
            None => Ok(None),
        };
        let reported = report.ok().flatten().map(|it| it.expected.owner);
        let counts = before.iter().chain(&self.local.owner).chain(&reported);
        let takeovers = counts.map(|it| it.takeovers).max().unwrap_or(0) + 1;
        let kept = rename_backup(blocks, takeovers).await?;
        let layout = self.settings.cluster.as_ref().map(|it| it.layout.clone());
        let installation = id.to_owned();
        let owner = StoreOwnerRecord {
            installation: installation.clone(),
            takeovers,
        };
        let heartbeat = StoreOwnerHeartbeat {
            installation,
            holder: self.process_name(),
            running: true,
            layout,
            ..StoreOwnerHeartbeat::default()
        };
        // Write the heartbeat first, so that a process that sees the new owner also sees the new heartbeat.
        blocks.write(&heartbeat).await?;
        blocks.write(&owner).await?;
        blocks.delete(&blocks.path(StaleLogRecord::NAME)).await?;
        // Keep an earlier owner's position, because a check that has just read that owner still needs it.
        let position = blocks.read::<StorePosition>().await;
        if !matches!(position, Ok(Some(it)) if it.owner.takeovers < takeovers) {
            blocks.delete(&blocks.path(StorePosition::NAME)).await?;
        }
        if let Some(cluster) = &self.settings.cluster {
            let root = &cluster.location;
            let previous = match root.read::<ClusterStoreBinding>().await {
                Err(StoreOwnershipError::Damaged { .. }) => None,
                previous => previous?,
            };
            let binding = ClusterStoreBinding {
                layout: cluster.layout.clone(),
                is_upgraded: false,
                level: previous.map_or(0, |it| it.level),
            };
            root.write(&binding).await?;
            root.delete(&root.path(RollbackRecord::NAME)).await?;
        }
        Ok(kept)
    }
}

/// Renames the previous owner's backup of the control log, so that the new owner neither overwrites nor restores it.
/// Returns the new name, if there was a backup.
async fn rename_backup(
    blocks: &StoreLocation,
    takeovers: u64,
) -> Result<Option<String>, StoreOwnershipError> {
    let name = format!("{BACKUP}.before-takeover-{takeovers}");
    let (from, to) = (blocks.path(BACKUP), blocks.path(&name));
    match blocks.store.rename(&from, &to).await {
        Ok(()) => Ok(Some(name)),
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        Err(error) => Err(StoreOwnershipError::Store(blocks.name.clone(), error)),
    }
}
