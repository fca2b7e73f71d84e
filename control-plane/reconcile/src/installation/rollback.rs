//! Detects that a block store which several processes use was replaced by an older copy (ADR 77).
//!
//! Each process remembers the newest position that it has seen, and compares the store with it. A former leader's
//! delayed write can set the heartbeat back by any amount, so the leader repeats each heartbeat's number in a second
//! object. The store is an older copy only if both objects are behind.
//!
//! Detection needs at least one process that has kept its disk, and a copy that is at least one
//! heartbeat behind. A copy that replaces the store of running processes must be at least seven
//! heartbeats behind.

use super::records::{RollbackRecord, StoreOwnerHeartbeat, StoreOwnerRecord, StorePosition};
use super::{StoreOwnershipChecker, StoreOwnershipError};

/// The result of comparing the block store with the positions that it has had.
pub(super) enum RollbackCheck {
    /// The store is not behind. The value is the position to remember.
    Current(StorePosition),
    /// The store is behind this position, which this process has seen.
    Behind(StorePosition),
    /// The store is behind the position in the cluster's [`RollbackRecord`].
    Reported,
}

impl StorePosition {
    /// Returns whether `other` is an earlier position of the same installation, by more than `late_beats` heartbeats.
    fn is_ahead_of(&self, other: &Self, late_beats: u64) -> bool {
        let limit = (other.owner.takeovers, other.beat.saturating_add(late_beats));
        self.owner.installation == other.owner.installation
            && (self.owner.takeovers, self.beat) > limit
    }
}

impl StoreOwnershipChecker {
    /// Compares the store with the newest position that this process or its cluster knows. Writes nothing.
    pub(super) async fn check_rollback(
        &self,
        owner: &StoreOwnerRecord,
        heartbeat: Option<&StoreOwnerHeartbeat>,
        late_beats: u64,
    ) -> Result<RollbackCheck, StoreOwnershipError> {
        let cluster = self.settings.cluster.as_ref();
        let read_report = async {
            match cluster {
                Some(cluster) => cluster.location.read::<RollbackRecord>().await,
                None => Ok(None),
            }
        };
        let (repeated, report) =
            tokio::try_join!(self.settings.blocks.read::<StorePosition>(), read_report)?;
        let position = |beat| StorePosition {
            owner: owner.clone(),
            beat,
        };
        let repeated = repeated.filter(|it| it.owner == *owner);
        let repeated = repeated.map_or(0, |it| it.beat);
        let stored = position(repeated.max(heartbeat.map_or(0, |it| it.beat)));
        if report.is_some_and(|it| it.expected.is_ahead_of(&stored, 0)) {
            return Ok(RollbackCheck::Reported);
        }
        Ok(match &self.local.position {
            Some(seen) if seen.is_ahead_of(&stored, late_beats) => {
                RollbackCheck::Behind(seen.clone())
            }
            // A delayed write can still undo a heartbeat that has not been repeated, so it is not safe to remember.
            _ if cluster.is_some() => RollbackCheck::Current(position(repeated)),
            _ => RollbackCheck::Current(stored),
        })
    }

    /// Returns whether the store is an older copy. If so, tells the cluster's other processes, which may have no record
    /// of their own. Otherwise remembers the store's position.
    pub(super) async fn detect_rollback(
        &mut self,
        owner: &StoreOwnerRecord,
        heartbeat: Option<&StoreOwnerHeartbeat>,
        late_beats: u64,
    ) -> Result<bool, StoreOwnershipError> {
        match self.check_rollback(owner, heartbeat, late_beats).await? {
            RollbackCheck::Current(position) => {
                self.remember_position(position);
                return Ok(false);
            }
            RollbackCheck::Behind(expected) => {
                if let Some(cluster) = &self.settings.cluster
                    && let Err(error) = cluster.location.write(&RollbackRecord { expected }).await
                {
                    tracing::warn!(%error, "cannot tell the cluster that its store is an older copy; retrying");
                }
            }
            RollbackCheck::Reported => {}
        }
        Ok(true)
    }

    /// Repeats the number of the heartbeat that this process has just written.
    pub(super) async fn write_position(&mut self, beat: u64) -> Result<(), StoreOwnershipError> {
        let Some(owner) = self.local.owner.clone() else {
            return Ok(());
        };
        let (blocks, position) = (&self.settings.blocks, StorePosition { owner, beat });
        // Read again, so that a leader that was paused before its heartbeat does not set both objects back.
        let stored = blocks.read::<StorePosition>().await?;
        if !stored.is_some_and(|it| it.is_ahead_of(&position, 0)) {
            blocks.write(&position).await?;
            self.remember_position(position);
        }
        Ok(())
    }

    /// Returns the number of the next heartbeat. `stored` is the number of the heartbeat in the store.
    pub(super) fn next_beat(&self, stored: u64) -> u64 {
        let seen = self.local.position.as_ref();
        let seen = seen.filter(|it| Some(&it.owner) == self.local.owner.as_ref());
        let seen = seen.map_or(0, |it| it.beat);
        stored.max(self.local.beat).max(seen) + 1
    }

    fn remember_position(&mut self, position: StorePosition) {
        let seen = self.local.position.take();
        let newer = seen.filter(|it| it.is_ahead_of(&position, 0));
        self.local.position = Some(newer.unwrap_or(position));
    }
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;
    use crate::installation::fixture::{installation, layout, location, settings};
    use crate::installation::{ClusterDataLocation, Settings};

    fn owner() -> StoreOwnerRecord {
        StoreOwnerRecord {
            installation: "a".to_owned(),
            takeovers: 0,
        }
    }

    /// Returns two processes of one cluster, with empty disks.
    fn cluster(dir: &TempDir) -> [StoreOwnershipChecker; 2] {
        let shared = Settings {
            cluster: Some(ClusterDataLocation {
                location: location("cluster"),
                layout: layout(),
            }),
            ..settings(dir, "blocks")
        };
        [shared.clone(), shared].map(|own| {
            let mut process = installation(own);
            process.local.owner = Some(owner());
            process
        })
    }

    /// Checks the store while its heartbeat has the number `beat`.
    async fn detects(process: &mut StoreOwnershipChecker, beat: u64) -> bool {
        let heartbeat = StoreOwnerHeartbeat {
            beat,
            ..StoreOwnerHeartbeat::default()
        };
        let owner = owner();
        let detected = process.detect_rollback(&owner, Some(&heartbeat), 0);
        detected.await.unwrap()
    }

    async fn overwrite_position(process: &StoreOwnershipChecker, beat: u64) {
        let owner = owner();
        let position = StorePosition { owner, beat };
        process.settings.blocks.write(&position).await.unwrap();
    }

    #[tokio::test]
    async fn a_delayed_write_of_a_former_leader_is_not_a_rollback() {
        let dir = tempfile::tempdir().unwrap();
        let [mut leader, mut former] = cluster(&dir);
        leader.write_position(100).await.unwrap();

        former.write_position(7).await.unwrap();
        assert!(!detects(&mut leader, 7).await);
        assert_eq!(leader.next_beat(7), 101);

        overwrite_position(&former, 7).await;
        assert!(!detects(&mut leader, 100).await);
    }

    #[tokio::test]
    async fn a_heartbeat_that_was_not_repeated_is_not_remembered() {
        let dir = tempfile::tempdir().unwrap();
        let [mut process, _] = cluster(&dir);
        assert!(!detects(&mut process, 100).await);
        assert!(!detects(&mut process, 7).await);
    }

    #[tokio::test]
    async fn a_process_with_an_empty_disk_learns_of_a_rollback_until_the_store_is_current() {
        let dir = tempfile::tempdir().unwrap();
        let [mut old, mut new] = cluster(&dir);
        overwrite_position(&old, 100).await;
        assert!(!detects(&mut old, 100).await);

        overwrite_position(&old, 7).await;
        assert!(detects(&mut old, 7).await);
        assert!(detects(&mut new, 7).await);

        overwrite_position(&old, 100).await;
        assert!(!detects(&mut old, 100).await);
        assert!(!detects(&mut new, 100).await);
    }
}
