//! Finds out whether the store has newer tokens, tenants, overrides or masking rules than this
//! process.
//!
//! A running process that loses its control plane keeps serving. Only a process that starts with
//! older settings, or whose control plane has lost changes, stops (ADR 77).

use takt_domain::State;
use takt_kit::Freshness;

use super::{ControlStateSource, StoreOwnershipMonitor};
use crate::installation::StoreOwnershipError;
use crate::installation::ownership::StoreOwnershipStatus;
use crate::installation::records::{JsonRecord as _, StaleLogRecord, StoreOwnerHeartbeat};

/// Returns the revision of the last change that can affect who has access, or what is masked.
pub(super) fn settings_revision(state: &State) -> u64 {
    let tenants = state.tenants.values().map(|it| it.version);
    let overrides = state.overrides.values().map(|it| it.version);
    let rules = state.rules.values();
    let masking = rules.flat_map(|it| [it.attribute_rules.version, it.inheritance.version]);
    let versions = tenants.chain(overrides).chain(masking);
    versions.fold(state.access.version(), Ord::max).0
}

impl StoreOwnershipMonitor {
    /// Stops a process that starts with older settings than the heartbeat names. Call this as soon
    /// as the heartbeat is read, because the rest of the check can wait for the control plane.
    pub(super) fn compare_first_heartbeat(&mut self, id: Option<&str>) {
        if std::mem::replace(&mut self.has_read_heartbeat, true) {
            return;
        }
        let revision = match &self.control {
            // After a crash, a replica with other members applies its last entries only once it has
            // a leader. Until then, the process serves with its saved view.
            ControlStateSource::Replica { log, .. } if !log.other_members().is_empty() => {
                settings_revision(&log.local_state()).max(self.installation.saved_view.0)
            }
            ControlStateSource::Replica { log, .. } => settings_revision(&log.local_state()),
            ControlStateSource::View(view) => view().map_or(0, |(_, revision)| revision.0),
        };
        let own = self.heartbeat.as_ref();
        let own = own.filter(|it| Some(it.installation.as_str()) == id);
        if own.is_some_and(|it| it.settings_revision > Some(revision)) {
            tracing::warn!(
                revision,
                "the store has newer settings than this process, which accepts no spans and no tokens until it has them"
            );
            self.installation.freshness.set(Freshness::Behind);
        }
    }

    /// Updates the freshness after an ownership check, even one that has failed.
    pub(super) async fn refresh_freshness(&self) {
        let before = self.installation.freshness.get();
        let is_outdated = match (&self.verdict, self.log()) {
            (Some(StoreOwnershipStatus::StaleLog { .. }), Some(log)) => {
                // The record decides once an operator has made newer changes to the outdated log.
                let is_recorded = self.is_recorded_as_lacking_settings().await;
                is_recorded.unwrap_or(before == Freshness::Outdated)
                    || Some(settings_revision(&log.local_state())) < self.backed_up_revision()
            }
            (Some(StoreOwnershipStatus::Pending(_)), None) => {
                let follows = self.follows_outdated_log().await;
                follows.unwrap_or(before == Freshness::Outdated)
            }
            _ => false,
        };

        let freshness = if is_outdated {
            Freshness::Outdated
        } else if before == Freshness::Current || self.has_caught_up() {
            Freshness::Current
        } else {
            before
        };
        self.installation.freshness.set(freshness);
    }

    /// Returns the revision of the last change of settings in the store's backup. The heartbeat of
    /// release 0.3.0 has none, so no process stops because of it.
    fn backed_up_revision(&self) -> Option<u64> {
        self.heartbeat.as_ref()?.settings_revision
    }

    /// Whether the last change of settings in `state` is not the one in the store's backup.
    pub(super) fn has_other_settings(&self, state: &State) -> bool {
        let backed_up = self.backed_up_revision();
        backed_up.is_some_and(|revision| revision != settings_revision(state))
    }

    fn has_caught_up(&self) -> bool {
        let Some(required) = self.backed_up_revision() else {
            return true;
        };
        match &self.control {
            // An outdated log also reaches that revision, but with other changes.
            ControlStateSource::Replica { log, .. } => {
                self.verdict == Some(StoreOwnershipStatus::Owner)
                    || !self.has_other_settings(&log.local_state())
            }
            ControlStateSource::View(view) => view().is_some_and(|(_, it)| it.0 >= required),
        }
    }

    /// Whether a replica has recorded that its log lacks settings of the current backup.
    async fn is_recorded_as_lacking_settings(&self) -> Result<bool, StoreOwnershipError> {
        let Some(backup) = self.heartbeat.as_ref().and_then(|it| it.backup.as_ref()) else {
            return Ok(false);
        };
        let blocks = &self.installation.settings.blocks;
        let record = blocks.read::<StaleLogRecord>().await?;
        Ok(record.is_some_and(|it| it.backup == *backup && it.lacks_settings))
    }

    /// Whether a replica lacks settings, and no leader with a current log is running. Beside such a
    /// leader, the replica is a stray copy that this process does not follow.
    async fn follows_outdated_log(&self) -> Result<bool, StoreOwnershipError> {
        if !self.is_recorded_as_lacking_settings().await? {
            return Ok(false);
        }

        let installation = &self.installation;
        let blocks = &installation.settings.blocks;
        let path = blocks.path(StoreOwnerHeartbeat::NAME);
        let heartbeat = blocks.read_with_modified_time::<StoreOwnerHeartbeat>(&path);
        let is_leader_running = heartbeat.await?.is_some_and(|(heartbeat, written)| {
            let age = installation.clock.now().since(written);
            heartbeat.running && age < installation.heartbeat_timeout()
        });
        Ok(!is_leader_running)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::time::Duration;

    use takt_model::Revision;

    use super::*;
    use crate::installation::fixture::{installation, settings};
    use crate::installation::monitor::tests::record_backup;
    use crate::installation::{Settings, StoreLocation};

    /// Records a backup at revision 100, whose last change of settings has revision 90.
    async fn record_settings(blocks: &StoreLocation, running: bool) -> StoreOwnerHeartbeat {
        record_backup(blocks, "a").await;
        let recorded = blocks.read::<StoreOwnerHeartbeat>().await;
        let heartbeat = StoreOwnerHeartbeat {
            settings_revision: Some(90),
            running,
            ..recorded.unwrap().unwrap()
        };
        blocks.write(&heartbeat).await.unwrap();
        heartbeat
    }

    fn follower(settings: Settings, revision: &Arc<AtomicU64>) -> StoreOwnershipMonitor {
        let revision = Arc::clone(revision);
        let view = move || Some(("a".to_owned(), Revision(revision.load(Ordering::Relaxed))));
        let control = ControlStateSource::View(Box::new(view));
        StoreOwnershipMonitor::new(installation(settings), control)
    }

    async fn check(monitor: &mut StoreOwnershipMonitor) -> Freshness {
        Box::pin(monitor.check_and_back_up(true)).await.unwrap();
        monitor.installation.freshness.get()
    }

    #[tokio::test]
    async fn a_process_that_starts_with_older_settings_waits_only_for_those() {
        let dir = tempfile::tempdir().unwrap();
        let settings = Settings {
            period: Duration::ZERO,
            ..settings(&dir, "blocks")
        };
        record_settings(&settings.blocks, true).await;
        let revision = Arc::new(AtomicU64::new(89));
        let mut monitor = follower(settings, &revision);
        assert_eq!(check(&mut monitor).await, Freshness::Behind);
        assert_eq!(check(&mut monitor).await, Freshness::Behind);

        revision.store(90, Ordering::Relaxed);
        assert_eq!(check(&mut monitor).await, Freshness::Current);
    }

    #[tokio::test]
    async fn a_running_process_keeps_serving_without_its_control_plane() {
        let dir = tempfile::tempdir().unwrap();
        let settings = Settings {
            period: Duration::ZERO,
            ..settings(&dir, "blocks")
        };
        let blocks = settings.blocks.clone();
        record_backup(&blocks, "a").await;
        let mut monitor = follower(settings, &Arc::new(AtomicU64::new(89)));
        assert_eq!(check(&mut monitor).await, Freshness::Current);

        record_settings(&blocks, true).await;
        assert_eq!(check(&mut monitor).await, Freshness::Current);
    }

    #[tokio::test]
    async fn an_outdated_log_stops_its_followers_but_a_stray_copy_does_not() {
        for (is_leader_running, lacks_settings, expected) in [
            (false, true, Freshness::Outdated),
            (false, false, Freshness::Current),
            (true, true, Freshness::Current),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let settings = Settings {
                period: Duration::from_hours(1),
                ..settings(&dir, "blocks")
            };
            let heartbeat = record_settings(&settings.blocks, is_leader_running).await;
            let record = StaleLogRecord {
                backup: heartbeat.backup.unwrap(),
                lacks_settings,
            };
            settings.blocks.write(&record).await.unwrap();
            let mut monitor = follower(settings, &Arc::new(AtomicU64::new(100)));
            assert_eq!(check(&mut monitor).await, expected);

            monitor.installation.take_over_store("a").await.unwrap();
            assert_eq!(check(&mut monitor).await, Freshness::Current);
        }
    }
}
