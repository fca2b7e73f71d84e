//! The outcomes of an ownership check, with the access level and the operator's message for each.

use takt_kit::{Problem, StoreAccessLevel};

use super::StoreOwnershipChecker;
use super::records::{StoreOwnerHeartbeat, StoreOwnerRecord};

const TAKE_OVER: &str =
    "run `takt store take-over` with this process's configuration, first with `--dry-run`";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum StoreOwnershipStatus {
    Owner,
    /// The check cannot finish yet, for the given reason. The wait, such as for the control plane, is usually short.
    Pending(&'static str),
    /// The store has blocks but no owner record, and nothing shows that this installation wrote those blocks.
    Unclaimed,
    Foreign {
        owner: String,
    },
    /// Another process with a copy of this control log is running.
    InUse {
        holder: String,
    },
    /// The store's backup has changes that this control log lacks.
    StaleLog {
        backup: u64,
    },
    /// This is not the store that the process used before.
    Moved,
    /// The store is an older copy of the one that the process used before.
    RolledBack,
    /// A cluster used the store last and did not stop cleanly, and this process now runs without a cluster. The
    /// cluster's journals may still contain spans that are not in blocks.
    LeftCluster,
    Damaged {
        why: String,
    },
}

/// Which processes, other than this one, may write the owner's heartbeat to the block store.
#[derive(Debug, Clone, Copy)]
pub(super) enum OtherHeartbeatWriters {
    /// No other process writes the heartbeat. If the stored heartbeat is more than `late_beats` writes behind this
    /// process's last one, the store was rolled back.
    Alone { late_beats: u64 },
    /// The control log has other Raft members, which may write the heartbeat, although `cluster.enabled` is off.
    Replicated,
    /// Other processes write the heartbeat too, because this one is in a cluster or uses a remote control plane.
    Shared,
}

impl StoreOwnershipChecker {
    /// Compares the block store's owner record and heartbeat with this process's record of its last used store. Returns
    /// `None` if the installation `id` owns the store and the records agree. Otherwise returns the status to report.
    pub(super) fn find_ownership_mismatch(
        &self,
        id: Option<&str>,
        owner: Option<&StoreOwnerRecord>,
        heartbeat: Option<&StoreOwnerHeartbeat>,
        deployment: OtherHeartbeatWriters,
    ) -> Option<StoreOwnershipStatus> {
        let known = self.local.owner.as_ref();
        let Some(owner) = owner else {
            return Some(match known {
                Some(_) => StoreOwnershipStatus::Moved,
                None => StoreOwnershipStatus::Unclaimed,
            });
        };
        let is_own = id == Some(&*owner.installation);
        let is_taken_over = known.is_some_and(|known| owner.takeovers > known.takeovers);
        let has_other_owner = known.is_some_and(|it| it.installation != owner.installation);
        let is_elsewhere = self.local.location != self.settings.blocks.name;
        if has_other_owner && !(is_taken_over && (is_own || !is_elsewhere)) {
            return Some(StoreOwnershipStatus::Moved);
        }
        let beat = heartbeat.map_or(0, |it| it.beat);
        let lacks_beats = matches!(deployment, OtherHeartbeatWriters::Alone { late_beats } if beat + late_beats < self.local.beat);
        let has_left_cluster = !matches!(deployment, OtherHeartbeatWriters::Shared)
            && heartbeat.is_some_and(|it| it.running && it.layout.is_some());
        let is_older = known.is_some_and(|known| owner.takeovers < known.takeovers)
            || known == Some(owner) && lacks_beats;
        if is_older && !has_other_owner {
            return Some(StoreOwnershipStatus::RolledBack);
        }
        match id {
            None => Some(StoreOwnershipStatus::Pending(
                "the control plane has not been reached yet",
            )),
            Some(_) if is_own => has_left_cluster.then_some(StoreOwnershipStatus::LeftCluster),
            Some(_) => Some(StoreOwnershipStatus::Foreign {
                owner: owner.installation.clone(),
            }),
        }
    }

    pub(super) fn access_level_for(&self, verdict: &StoreOwnershipStatus) -> StoreAccessLevel {
        let why = || match (verdict, self.problem_for(verdict)) {
            (StoreOwnershipStatus::Pending(why), _) => (*why).to_owned(),
            (_, problem) => problem.map_or_else(String::new, |it| {
                let (first, rest) = it.summary.split_at(1);
                format!("{}{rest}; see `takt doctor`", first.to_lowercase())
            }),
        };
        match verdict {
            StoreOwnershipStatus::Owner => StoreAccessLevel::Owner,
            StoreOwnershipStatus::Moved
            | StoreOwnershipStatus::RolledBack
            | StoreOwnershipStatus::LeftCluster => StoreAccessLevel::WrongStore(why()),
            _ => StoreAccessLevel::AppendOnly(why()),
        }
    }

    pub(super) fn problem_for(&self, verdict: &StoreOwnershipStatus) -> Option<Problem> {
        const PAUSED: &str = "This process adds new blocks, but runs no compaction, retention or redaction, and does not back up its control log to this store.";
        const HELD: &str =
            "Query results are marked as partial, and new spans stay in the journal.";
        let (store, before) = (&self.settings.blocks.name, &self.local.location);
        // After a manual restore, a cluster that starts without its logs would restore the manual backup again.
        let restore_newer = match self.settings.cluster {
            Some(_) => "follow \"Restore the newer settings of a cluster\" in the manual",
            None => "stop Takt, move `control.redb` out of `control.dir` and start again",
        };
        let (summary, detail) = match verdict {
            StoreOwnershipStatus::Owner | StoreOwnershipStatus::Pending(_) => return None,
            StoreOwnershipStatus::Unclaimed => (
                "The store has blocks that this installation did not write",
                format!(
                    "`{store}` has no owner, and the retention of its blocks is unknown. {PAUSED} Set the retention of its tenants, then {TAKE_OVER}."
                ),
            ),
            StoreOwnershipStatus::Foreign { owner } => (
                "The store belongs to another installation",
                format!(
                    "`{store}` belongs to installation {owner}. {PAUSED} Give this process its own bucket or prefix, or set `storage.read_only`. \
                     If it replaces the owner, stop both, move `control.dir` away and start again to restore the owner's settings. \
                     To make it the owner with its own settings, {TAKE_OVER}."
                ),
            ),
            StoreOwnershipStatus::InUse { holder } => (
                "Another process is using the store with a copy of this control log",
                format!(
                    "`{holder}` is the active owner of `{store}`. {PAUSED} Stop one of the two processes, or give it its own store."
                ),
            ),
            StoreOwnershipStatus::StaleLog { backup } => (
                "The control log lacks changes that its backup has",
                format!(
                    "`{store}` records a backup at revision {backup} that this control log does not contain, so its settings may be out of date. {PAUSED} \
                     If the log lacks a change to tokens, tenants, overrides or attribute rules, Takt also rejects all spans, and all tokens except the admin token. \
                     To restore that backup, {restore_newer}. To keep this control log, repeat the later changes that you need, then {TAKE_OVER}."
                ),
            ),
            StoreOwnershipStatus::Moved => (
                "The store is not the one that this process used before",
                format!(
                    "The blocks of this process were at `{before}`, and `{store}` is now empty or a different store. {HELD} \
                     Correct `storage` or mount the disk. If the change is intended, {TAKE_OVER}."
                ),
            ),
            StoreOwnershipStatus::RolledBack => (
                "The store is an older copy of the one that Takt used before",
                format!(
                    "`{store}` lacks what was written after the copy was made. {HELD} Use the current store, or copy it again while Takt is stopped. To accept the loss, {TAKE_OVER}."
                ),
            ),
            StoreOwnershipStatus::LeftCluster => (
                "The store was last used by a cluster that did not stop cleanly",
                format!(
                    "`cluster.enabled` is now off, and the cluster's journals may hold spans that are not in blocks yet. {HELD} \
                     To store them, follow the runbook \"Killed cluster started as a single process\" in the manual. To give up those spans, {TAKE_OVER}."
                ),
            ),
            StoreOwnershipStatus::Damaged { why } => (
                "The store's ownership record is unreadable",
                format!("{why}. {PAUSED} To write the record again, {TAKE_OVER}."),
            ),
        };
        let is_harmless = !self.settings.maintains_blocks
            && matches!(
                verdict,
                StoreOwnershipStatus::Unclaimed | StoreOwnershipStatus::Foreign { .. }
            );
        Some(match is_harmless {
            true => Problem::warning(summary, detail),
            false => Problem::critical(summary, detail),
        })
    }
}
