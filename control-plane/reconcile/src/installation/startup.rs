//! The checks that a process makes before it opens its control log.

use takt_kit::Problem;
use takt_log::StartMode;
use takt_model::Revision;
use tokio::time::{Instant, sleep};

use super::records::{
    BACKUP, ClusterStoreBinding, LogRestoreRecord, StoreOwnerHeartbeat, StoreOwnerRecord,
};
use super::{StoreOwnershipChecker, StoreOwnershipError, reports};
use crate::backup;

/// How long a process without a control log waits for an unreachable store, which may have a backup of the log. The
/// value is a multiple of `Settings::period`.
const STORE_WAIT_PERIODS: u32 = 3;

impl StoreOwnershipChecker {
    /// Checks that this process is configured with the block store that its cluster uses. If the cluster has no record
    /// of its block store yet, writes one. `is_member` says whether this process would join or create the cluster's
    /// control plane.
    ///
    /// # Errors
    /// Fails if the block store and the cluster do not belong together, if the cluster's bucket is unreachable, or if
    /// this version is too old to be a member.
    pub async fn check_storage_layout(
        &mut self,
        is_member: bool,
    ) -> Result<(), StoreOwnershipError> {
        self.save_last_used_store().await;
        let checked = self.bind_cluster_to_store(is_member).await;
        if let (Err(error), Some(cluster)) = (&checked, &self.settings.cluster)
            && error.is_misconfiguration()
        {
            // Publish the problem where the affected cluster, whose data is at risk, will read it.
            let location = match error {
                StoreOwnershipError::OtherCluster { .. } => &self.settings.blocks,
                _ => &cluster.location,
            };
            let problem = Problem::critical(
                "A process with different storage settings was not allowed to start",
                format!("Its error: {error}."),
            );
            if let Err(error) =
                reports::publish_problem_report(location, &self.settings.node, &[problem]).await
            {
                tracing::warn!(%error, "cannot report the storage settings of this process to the cluster");
            }
        }
        checked
    }

    async fn bind_cluster_to_store(&mut self, is_member: bool) -> Result<(), StoreOwnershipError> {
        let Some(cluster) = self.settings.cluster.clone() else {
            return Ok(());
        };
        let (root, blocks) = (&cluster.location, &self.settings.blocks);
        let (binding, heartbeat) = tokio::join!(
            root.read::<ClusterStoreBinding>(),
            blocks.read::<StoreOwnerHeartbeat>()
        );
        let binding = binding?;
        let level = binding.as_ref().map_or(0, |it| it.level);
        if is_member && level > takt_log::LEVEL {
            return Err(StoreOwnershipError::LevelTooHigh(level));
        }
        self.ensure_layouts_match(
            binding.as_ref(),
            heartbeat.as_ref().ok().and_then(Option::as_ref),
        )?;
        if heartbeat.is_err() {
            // The monitor repeats the check, and reports a store that stays unreadable.
            return Ok(());
        }
        let binding = match binding {
            Some(binding) => binding,
            None => {
                let is_upgraded = !root
                    .list_directories(&root.path("control"))
                    .await?
                    .is_empty();
                let is_new = is_member && !self.settings.has_local_state;
                // Read the binding again, in case the cluster was founded since the first read.
                if is_upgraded
                    && is_new
                    && blocks.list_directories(&blocks.prefix).await?.is_empty()
                    && root.read::<ClusterStoreBinding>().await?.is_none()
                {
                    return Err(StoreOwnershipError::UnknownCluster(cluster.layout));
                }
                let layout = cluster.layout.clone();
                root.create_if_absent(ClusterStoreBinding {
                    layout,
                    is_upgraded,
                    level: 0,
                })
                .await?
            }
        };
        self.ensure_layouts_match(Some(&binding), None)?;
        self.local.may_claim |= binding.is_upgraded;
        self.is_layout_checked = true;
        Ok(())
    }

    /// Records the cluster's feature level in its bucket. A member that is too old for that level then does not start,
    /// instead of serving with the settings that it last had.
    ///
    /// # Errors
    /// Fails if the cluster's bucket is unreachable.
    pub async fn record_feature_level(&self, level: u32) -> Result<(), StoreOwnershipError> {
        let Some(cluster) = &self.settings.cluster else {
            return Ok(());
        };
        match cluster.location.read::<ClusterStoreBinding>().await? {
            Some(binding) if binding.level != level => {
                let binding = ClusterStoreBinding { level, ..binding };
                cluster.location.write(&binding).await
            }
            Some(_) | None => Ok(()),
        }
    }

    pub(super) fn ensure_layouts_match(
        &self,
        binding: Option<&ClusterStoreBinding>,
        heartbeat: Option<&StoreOwnerHeartbeat>,
    ) -> Result<(), StoreOwnershipError> {
        let Some(ours) = self.settings.cluster.as_ref().map(|it| it.layout.clone()) else {
            return Ok(());
        };
        if let Some(theirs) = binding.map(|it| it.layout.clone()).filter(|it| *it != ours) {
            return Err(StoreOwnershipError::OtherStore { ours, theirs });
        }
        match heartbeat.and_then(|it| it.layout.clone()) {
            Some(theirs) if theirs != ours => {
                Err(StoreOwnershipError::OtherCluster { ours, theirs })
            }
            _ => Ok(()),
        }
    }

    /// Restores the control log of a single process from the store, if the process has no log and the store's owner
    /// has stopped.
    ///
    /// # Errors
    /// Fails if a backup exists but cannot be restored.
    pub async fn restore_log(
        &mut self,
        log: &takt_log::Settings,
    ) -> Result<(), StoreOwnershipError> {
        // Save the record before a log exists. A log without a record would be mistaken for an upgraded installation.
        self.save_last_used_store().await;
        if log.start != StartMode::Alone || log.file_path().exists() {
            return Ok(());
        }
        let Some(first) = self.heartbeat_if_restorable().await else {
            return Ok(());
        };
        if first.running {
            tracing::warn!(owner = first.holder, wait = ?self.heartbeat_timeout(), "this process has no control log, and the store has a backup of one; it is restored unless the store's owner is still running");
            let deadline = Instant::now() + self.heartbeat_timeout();
            let mut latest = first.clone();
            // An owner that is being replaced may write further heartbeats before it stops.
            while latest.running && Instant::now() < deadline {
                sleep(self.settings.period / 10).await;
                let Some(now) = self.heartbeat_if_restorable().await else {
                    return Ok(());
                };
                latest = now;
            }
            if latest.running && latest.beat != first.beat {
                return Ok(());
            }
        }
        let blocks = &self.settings.blocks;
        let path = blocks.path(BACKUP);
        match backup::restore(&*blocks.store, &path, log.clone()).await {
            Ok(Some(revision)) => self.record_log_restore(revision).await,
            Ok(None) => {}
            Err(error) => return Err(StoreOwnershipError::Restore(path, error)),
        }
        Ok(())
    }

    /// Returns whether the previous run of this single process ended without a clean shutdown. Call this after
    /// [`restore_log`](Self::restore_log), and before the monitor starts.
    pub async fn has_crashed(&self) -> bool {
        // Otherwise the heartbeat belongs to another process, which may still be running.
        let is_own_heartbeat = self.local.restored.is_some() || self.local.beat > 0;
        is_own_heartbeat
            && self
                .heartbeat_if_restorable()
                .await
                .is_some_and(|it| it.running)
    }

    /// Records that the control log was restored up to `revision`, so that operators get a warning about lost changes.
    pub async fn record_log_restore(&mut self, revision: Revision) {
        self.local.restored = Some(LogRestoreRecord {
            at: self.clock.now().as_secs(),
            revision: revision.0,
        });
        self.save_last_used_store().await;
    }

    /// Returns the heartbeat of the block store's owner, if this process may restore the backup. Returns `None`
    /// if the owner is a cluster, if this process last saw a different owner, or if the store cannot be read.
    async fn heartbeat_if_restorable(&self) -> Option<StoreOwnerHeartbeat> {
        let blocks = &self.settings.blocks;
        let deadline = Instant::now() + self.settings.period * STORE_WAIT_PERIODS;
        let (owner, heartbeat) = loop {
            match tokio::try_join!(
                blocks.read::<StoreOwnerRecord>(),
                blocks.read::<StoreOwnerHeartbeat>()
            ) {
                Ok((owner, heartbeat)) => break owner.zip(heartbeat)?,
                Err(StoreOwnershipError::Damaged { .. }) => return None,
                Err(error) if Instant::now() >= deadline => {
                    tracing::warn!(%error, "cannot look for a backup of the control log; starting as a new installation, which deletes no existing blocks");
                    return None;
                }
                Err(error) => {
                    tracing::warn!(%error, "the start waits for the store, which may contain a backup of the control log; retrying");
                    sleep(self.settings.period / 2).await;
                }
            }
        };
        let known = self.local.owner.as_ref();
        let is_known = known.is_none_or(|known| known.installation == owner.installation);
        let is_single = heartbeat.layout.is_none() && heartbeat.installation == owner.installation;
        (is_known && is_single).then_some(heartbeat)
    }
}

#[cfg(test)]
mod tests {
    use object_store::ObjectStoreExt as _;

    use super::*;
    use crate::installation::fixture::{installation, layout, location, settings};
    use crate::installation::{ClusterDataLocation, Settings};

    #[tokio::test]
    async fn a_new_process_without_blocks_does_not_join_a_cluster_of_an_earlier_release() {
        let (dir, location) = (tempfile::tempdir().unwrap(), location("cluster"));
        let object = location.path("control").join("1").join("backup");
        location.store.put(&object, "".into()).await.unwrap();
        let layout = layout();
        let mut new = installation(Settings {
            cluster: Some(ClusterDataLocation { location, layout }),
            ..settings(&dir, "blocks")
        });
        let checked = new.check_storage_layout(true).await;
        assert!(matches!(
            checked,
            Err(StoreOwnershipError::UnknownCluster(_))
        ));
    }

    #[tokio::test]
    async fn a_member_that_is_too_old_for_the_feature_level_does_not_start() {
        let (dir, location) = (tempfile::tempdir().unwrap(), location("cluster"));
        let mut process = installation(Settings {
            cluster: Some(ClusterDataLocation {
                location: location.clone(),
                layout: layout(),
            }),
            ..settings(&dir, "blocks")
        });
        process.check_storage_layout(true).await.unwrap();

        // Release 0.3.0 supports level 8, and reads only version 1. A restore resets the level.
        for (level, version, may_start) in [
            (8, 1, true),
            (takt_log::LEVEL, 2, true),
            (takt_log::LEVEL + 1, 2, false),
            (0, 1, true),
        ] {
            process.record_feature_level(level).await.unwrap();
            let object = location.store.get(&location.path("blocks.json")).await;
            let bytes = object.unwrap().bytes().await.unwrap();
            let record: serde_json::Value = serde_json::from_slice(&bytes).unwrap();
            assert_eq!(record["version"], version, "{record}");

            let as_member = process.check_storage_layout(true).await;
            assert_eq!(as_member.is_ok(), may_start, "{record}");
            process.check_storage_layout(false).await.unwrap();
        }
    }

    #[tokio::test]
    async fn only_the_backup_of_the_known_single_process_is_restored() {
        let dir = tempfile::tempdir().unwrap();
        let owner = |id: &str| StoreOwnerRecord {
            installation: id.to_owned(),
            takeovers: 0,
        };
        for (known, layout, restores) in [
            ("a", None, true),
            ("b", None, false),
            ("a", Some(layout()), false),
        ] {
            let mut process = installation(settings(&dir, "blocks"));
            process.local.owner = Some(owner(known));
            let heartbeat = StoreOwnerHeartbeat {
                installation: "a".to_owned(),
                layout,
                ..StoreOwnerHeartbeat::default()
            };
            process.settings.blocks.write(&owner("a")).await.unwrap();
            process.settings.blocks.write(&heartbeat).await.unwrap();
            assert_eq!(process.heartbeat_if_restorable().await.is_some(), restores);
        }
    }

    #[tokio::test]
    async fn an_upgraded_process_may_claim_only_the_store_that_it_started_with() {
        let dir = tempfile::tempdir().unwrap();
        let upgraded = |blocks| {
            installation(Settings {
                has_local_state: true,
                ..settings(&dir, blocks)
            })
        };
        upgraded("blocks").save_last_used_store().await;
        assert!(upgraded("blocks").local.may_claim);
        assert!(!upgraded("other").local.may_claim);
    }
}
