//! Serves queries from the journals of unreachable processes, until those are taken over (ADR 55).
//!
//! A query that finds a journal unserved requests it from one process, the *standby*. The standby
//! takes a snapshot of the journal and replays it in memory. It needs no lease and writes nothing.
//! For each later query, it checks in the bucket that the owner has accepted no more spans.
//!
//! Standbys use the lanes and the memory that takeovers leave free. A snapshot that does not fit is
//! closed, and results are then partial.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use takt_journal::bucket::{JournalName, JournalSnapshot, SnapshotError};
use takt_kit::{Backoff, Tasks};
use takt_lane::{JournalTopics, StandbyLane};
use takt_model::UnixNano;
use takt_peers::JournalEpoch;
use takt_recent::LaneReader;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::BucketCluster;

/// How long a query waits for a snapshot, in addition to its usual wait for a journal.
const SNAPSHOT_WAIT: Duration = Duration::from_secs(5);
/// Time without queries after which a snapshot is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const MEMORY_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The minimum time between two snapshots of a journal. It grows, so that a journal which keeps
/// changing or does not fit in memory is not replayed for every query.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(16));

/// The journals that queries have recently requested from this process as a standby.
#[derive(Debug, Default)]
pub(super) struct Standbys {
    journals: Mutex<BTreeMap<JournalName, StandbyJournal>>,
    /// The parent of all snapshots' tasks.
    pub(super) tasks: Tasks,
}

#[derive(Debug)]
struct StandbyJournal {
    /// The latest snapshot, which may be closed.
    latest: SnapshotHandle,
    /// The time of the last finished redaction when that snapshot was taken.
    redacted_at: UnixNano,
    last_query: Instant,
    backoff: Backoff,
    next_snapshot_at: Instant,
}

#[derive(Debug, Clone)]
struct SnapshotHandle {
    /// Stopping these tasks closes the snapshot, and frees its memory.
    tasks: Tasks,
    /// Set once the snapshot is taken.
    replay: watch::Receiver<Option<Weak<Replay>>>,
}

/// A snapshot, and the lane that reads it.
#[derive(Debug)]
struct Replay {
    id: JournalEpoch,
    snapshot: JournalSnapshot,
    lane: StandbyLane,
}

impl SnapshotHandle {
    /// Waits until the snapshot is taken. Returns `None` if it is closed.
    async fn wait_for_replay(&self) -> Option<Arc<Replay>> {
        let mut replay = self.replay.clone();
        let replay = replay.wait_for(Option::is_some).await.ok()?;
        replay.as_ref()?.upgrade()
    }
}

fn count_open(journals: &BTreeMap<JournalName, StandbyJournal>) -> usize {
    let open = journals.values().filter(|it| !it.latest.tasks.is_stopped());
    open.count()
}

impl BucketCluster {
    /// Returns a lane that has every span which another process's journal acknowledged before this
    /// call, except spans in blocks. Returns `None` if this process cannot prove that in time.
    ///
    /// Unless `is_sampled`, the lane may lack the spans of tenants that use sampling.
    pub async fn standby_lane(
        self: &Arc<Self>,
        journal: &JournalName,
        is_sampled: bool,
        wait: Duration,
    ) -> Option<LaneReader> {
        // A process without a lane may have no view, and would then apply no sampling policies.
        self.lanes.own_lane()?;
        let wait = wait.saturating_add(SNAPSHOT_WAIT);
        let read = async {
            let (handle, replay) = self.complete_snapshot(journal).await?;
            let is_caught_up = tokio::select! {
                biased;
                is_caught_up = replay.lane.catch_up(is_sampled, wait) => is_caught_up,
                () = handle.tasks.stopped() => false,
            };
            if !self.enforce_memory_limit(journal, &replay.lane) {
                handle.tasks.stop();
                return None;
            }
            is_caught_up.then(|| replay.lane.to_query_reader(replay.id.clone()))
        };
        timeout(wait, Box::pin(read)).await.ok()?
    }

    /// Returns a snapshot with every span that the journal acknowledged before this call.
    async fn complete_snapshot(
        self: &Arc<Self>,
        journal: &JournalName,
    ) -> Option<(SnapshotHandle, Arc<Replay>)> {
        loop {
            let (handle, is_new) = self.open_snapshot(journal)?;
            let replay = handle.wait_for_replay().await?;
            if is_new {
                return Some((handle, replay));
            }
            match replay.snapshot.check_complete().await {
                Ok(()) => return Some((handle, replay)),
                Err(SnapshotError::Outdated) => handle.tasks.stop(),
                Err(error) => {
                    tracing::debug!(%journal, %error, "cannot check the snapshot of a journal");
                    return None;
                }
            }
        }
    }

    /// Returns the open snapshot of a journal, and whether this call has started it. Returns `None`
    /// if there is none, and it is too early for another or no lane is free.
    fn open_snapshot(self: &Arc<Self>, name: &JournalName) -> Option<(SnapshotHandle, bool)> {
        let now = Instant::now();
        let redacted_at = self.deps.lane.view.load().redacted_at;
        let free_lanes = self.free_lanes();
        let mut journals = self.standbys.journals.lock();
        journals
            .retain(|_, it| !it.latest.tasks.is_stopped() || now - it.last_query < IDLE_TIMEOUT);

        let mut backoff = BACKOFF;
        if let Some(journal) = journals.get_mut(name) {
            journal.last_query = now;
            // The snapshot may have spans that the redaction has deleted.
            if journal.redacted_at != redacted_at {
                journal.latest.tasks.stop();
            }
            if !journal.latest.tasks.is_stopped() {
                return Some((journal.latest.clone(), false));
            }
            if now < journal.next_snapshot_at {
                return None;
            }
            backoff = journal.backoff;
        }
        if count_open(&journals) >= free_lanes {
            return None;
        }

        let latest = self.spawn_snapshot(name.clone());
        let next_snapshot_at = now + backoff.next_delay();
        let journal = StandbyJournal {
            latest: latest.clone(),
            redacted_at,
            last_query: now,
            backoff,
            next_snapshot_at,
        };
        journals.insert(name.clone(), journal);
        Some((latest, true))
    }

    fn spawn_snapshot(self: &Arc<Self>, journal: JournalName) -> SnapshotHandle {
        let tasks = self.standbys.tasks.child();
        let (publish, replay) = watch::channel(None);
        let cluster = Arc::clone(self);
        let group = tasks.clone();
        tasks.spawn_until_stopped("standby", async move {
            match Box::pin(cluster.start_replay(&journal, &group)).await {
                Ok(replay) => {
                    tracing::info!(%journal, "serving queries from the journal of another process");
                    let replay = Arc::new(replay);
                    publish.send_replace(Some(Arc::downgrade(&replay)));
                    cluster.supervise(&journal, &replay.lane).await;
                }
                Err(error) => {
                    tracing::info!(%journal, %error, "cannot serve queries from the journal of another process");
                }
            }
            group.stop();
        });
        SnapshotHandle { tasks, replay }
    }

    async fn start_replay(
        &self,
        journal: &JournalName,
        tasks: &Tasks,
    ) -> Result<Replay, SnapshotError> {
        let snapshot = self.deps.bucket.snapshot(journal).await?;
        let topics = JournalTopics::open(&snapshot, &snapshot).await?;
        Ok(Replay {
            id: JournalEpoch {
                log: journal.clone(),
                term: takt_kit::ids::random_seed(),
            },
            lane: StandbyLane::start(topics, &self.settings.lane, &self.deps.lane, tasks),
            snapshot,
        })
    }

    /// Returns when a snapshot is idle, or no longer fits in memory.
    async fn supervise(&self, journal: &JournalName, lane: &StandbyLane) {
        let is_in_use = || {
            let journals = self.standbys.journals.lock();
            let last_query = journals.get(journal).map(|it| it.last_query);
            last_query.is_some_and(|at| at.elapsed() < IDLE_TIMEOUT)
        };
        while is_in_use() && self.enforce_memory_limit(journal, lane) {
            sleep(MEMORY_CHECK_INTERVAL).await;
        }
    }

    /// Limits a snapshot's lane to its part of the memory that takeovers leave free. Returns
    /// whether the lane fits.
    fn enforce_memory_limit(&self, journal: &JournalName, lane: &StandbyLane) -> bool {
        let settings = &self.settings;
        let open = count_open(&self.standbys.journals.lock()).max(1);
        let free_lanes = self.free_lanes();
        let kept_bytes = settings.lane.kept.live.max_bytes;
        let total_bytes = kept_bytes.saturating_add(settings.lane.dropped.live.max_bytes);
        let max_bytes = total_bytes / settings.max_adopted * free_lanes / open;

        let fits = open <= free_lanes && lane.limit_memory(max_bytes);
        if !fits {
            tracing::warn!(%journal, "the journal of another process does not fit in memory; results are partial until a takeover has stored its spans");
        }
        fits
    }

    /// Returns the number of lanes for other processes' journals that no takeover uses.
    fn free_lanes(&self) -> usize {
        let taken_over = self.deps.registry.local_journals().len().saturating_sub(1);
        self.settings.max_adopted.saturating_sub(taken_over)
    }
}
