//! The openraft state machine, which applies entries, and builds and installs snapshots.
//!
//! On disk, the state consists of the last snapshot and the events applied since, in the same file as the Raft log.
//! Applied events are written shortly afterwards, in order but without a sync. A crash can therefore lose the newest of
//! them, and openraft then applies them again from the Raft log, which is synced.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use futures::{Stream, StreamExt as _};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use prost::Message as _;
use redb::Durability;
use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::{ApplyOutcome, State};
use takt_model::Revision;
use tokio::sync::{Notify, watch};

use crate::checkpoints::{self, LogRetention};
use crate::codec;
use crate::digest::StateDigestTracker;
use crate::snapshot_schedule::SnapshotSchedule;
use crate::store::{
    APPLIED, LogStore, QueuedHistoryBatch, Snapshot, StoredSnapshot, corruption_error,
    has_newer_snapshot, put_value, set_current_snapshot, subjects,
};
use crate::types::{AppliedRaftPosition, RaftLogId, RaftMembership, SnapshotMeta, TypeConfig};

pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// The latest applied state, and a channel that notifies readers of each new revision.
#[derive(Debug)]
pub(crate) struct SharedAppliedState {
    pub(crate) state: ArcSwap<State>,
    pub(crate) revision: watch::Sender<Revision>,
}

impl SharedAppliedState {
    fn publish(&self, state: &Arc<State>) {
        self.state.store(Arc::clone(state));
        self.revision.send_replace(state.revision);
    }
}

#[derive(Debug)]
pub(crate) struct StateMachine {
    store: LogStore,
    state: Arc<State>,
    applied: AppliedRaftPosition,
    published: Arc<SharedAppliedState>,
    digests: StateDigestTracker,
    retention: LogRetention,
    schedule: SnapshotSchedule,
}

impl StateMachine {
    /// Restores the state machine from the log file: loads the last snapshot and replays the later batches.
    pub(crate) fn restore(
        store: LogStore,
        digests: StateDigestTracker,
        retention: LogRetention,
        mut schedule: SnapshotSchedule,
    ) -> io::Result<Self> {
        let (mut state, mut applied) = match store.current_snapshot()? {
            Some(sealed) => {
                schedule.record_snapshot(sealed.bytes);
                sealed.decode()?
            }
            None => (State::default(), AppliedRaftPosition::default()),
        };
        let since = checkpoints::replay_history(&store, &mut state)?;
        schedule.record_applied(since.entries, since.bytes);
        if let Some(bytes) = store.get_value_blocking(APPLIED)? {
            let stored = stored::Applied::decode(bytes.as_slice()).map_err(corruption_error)?;
            applied = codec::applied_position_from_stored(stored).map_err(corruption_error)?;
        }
        let state = Arc::new(state);
        let published = SharedAppliedState {
            revision: watch::Sender::new(state.revision),
            state: ArcSwap::new(Arc::clone(&state)),
        };
        Ok(Self {
            store,
            state,
            applied,
            published: Arc::new(published),
            digests,
            retention,
            schedule,
        })
    }

    /// Returns the signal that is notified when a snapshot is due.
    pub(crate) fn snapshot_due_signal(&self) -> Arc<Notify> {
        self.schedule.due_signal()
    }

    pub(crate) fn shared_applied_state(&self) -> Arc<SharedAppliedState> {
        Arc::clone(&self.published)
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = StoredSnapshot;
    type SnapshotBuilder = SnapshotBuildTask;

    async fn applied_state(&mut self) -> io::Result<(Option<RaftLogId>, RaftMembership)> {
        Ok((self.applied.last, self.applied.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut responses = Vec::new();
        let mut history = Vec::new();
        let (mut entries_seen, mut bytes_seen) = (0, 0);
        let mut applied = self.applied.clone();
        let mut state = Arc::clone(&self.state);
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            applied.advance(&entry);
            entries_seen += 1;
            let outcome = match &entry.payload {
                EntryPayload::Blank | EntryPayload::Membership(_) => None,
                EntryPayload::Normal(batch) => {
                    #[cfg(debug_assertions)]
                    let batch = &crate::flaws::inject_stale_check_bug(batch, &state);
                    let before = state.revision;
                    let outcome = Arc::make_mut(&mut state).apply(batch);
                    if let ApplyOutcome::Applied(revision) = outcome
                        && revision > before
                    {
                        let bytes = codec::batch_to_stored(batch).encode_to_vec();
                        bytes_seen += bytes.len() as u64;
                        history.push(Arc::new(QueuedHistoryBatch {
                            revision: revision.0,
                            keys: subjects::subject_keys(batch),
                            batch: bytes,
                        }));
                        if self.digests.is_digest_due(before, revision) {
                            self.digests.try_queue_for_hashing(&state);
                        }
                    }
                    Some(outcome)
                }
            };
            responses.extend(responder.map(|responder| (responder, outcome)));
        }
        let position = codec::applied_position_to_stored(&applied).encode_to_vec();
        self.store.enqueue_applied_batches(history, position)?;
        self.schedule.record_applied(entries_seen, bytes_seen);
        (self.applied, self.state) = (applied, state);
        self.published.publish(&self.state);
        for (responder, outcome) in responses {
            responder.send(outcome);
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuildTask {
        SnapshotBuildTask {
            store: self.store.clone(),
            state: Arc::clone(&self.state),
            applied: self.applied.clone(),
            retention: self.retention.clone(),
            bytes: self.schedule.record_snapshot_start(),
        }
    }

    /// Replaces the state with the snapshot's. [`crate::backfill`] later fetches the events that the snapshot skipped.
    async fn install_snapshot(
        &mut self,
        _: &SnapshotMeta,
        snapshot: StoredSnapshot,
    ) -> io::Result<()> {
        let (state, applied) = snapshot.run_blocking(StoredSnapshot::decode).await?;
        let position = codec::applied_position_to_stored(&applied).encode_to_vec();
        let (own, revision, bytes) = (self.state.revision, state.revision, snapshot.bytes);
        self.store
            .write(Durability::Immediate, move |txn| {
                checkpoints::skip_to_snapshot(txn, own, revision, &snapshot)?;
                put_value(txn, APPLIED, &position)?;
                set_current_snapshot(txn, &snapshot)
            })
            .await?;
        let store = self.store.clone();
        self.store
            .disk()
            .run_blocking(move || store.delete_unused_snapshots())
            .await?;
        self.schedule.record_snapshot(bytes);
        (self.applied, self.state) = (applied, Arc::new(state));
        self.published.publish(&self.state);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let store = self.store.clone();
        let sealed = self
            .store
            .disk()
            .run_blocking(move || store.current_snapshot())
            .await?;
        Ok(sealed.map(|sealed| Snapshot {
            meta: sealed.applied.snapshot_meta(),
            snapshot: sealed,
        }))
    }
}

/// Builds a snapshot from a shared, immutable state, so that the state machine can keep applying entries meanwhile.
#[derive(Debug)]
pub(crate) struct SnapshotBuildTask {
    store: LogStore,
    state: Arc<State>,
    applied: AppliedRaftPosition,
    retention: LogRetention,
    /// Set to the snapshot's size in bytes once it is written. The size determines when the next snapshot is due.
    bytes: Arc<AtomicU64>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuildTask {
    type SnapshotData = StoredSnapshot;

    /// Writes a snapshot, then deletes the expired part of the history. Batches may be deleted only after a snapshot
    /// contains their changes.
    ///
    /// The leader may have sent a newer snapshot meanwhile. That one stays current, because this
    /// node has neither the entries nor the events that lie between the two. openraft likewise
    /// ignores the older snapshot that this function then returns.
    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let (store, state, applied) = (
            self.store.clone(),
            Arc::clone(&self.state),
            self.applied.clone(),
        );
        let sealing = move || store.write_snapshot(&state, &applied);
        let snapshot = self.store.disk().run_blocking(sealing).await?;
        self.store.disk().simulate_snapshot_delay().await;

        let sealed = snapshot.clone();
        let (state, keep) = (Arc::clone(&self.state), self.retention.clone());
        let is_current = self
            .store
            .write(Durability::Immediate, move |txn| {
                if has_newer_snapshot(txn, &sealed)? {
                    return Ok(false);
                }
                set_current_snapshot(txn, &sealed)?;
                checkpoints::checkpoint_and_trim_history(txn, &state, &sealed, &keep)?;
                Ok(true)
            })
            .await?;
        if is_current {
            self.bytes.store(snapshot.bytes, Ordering::Relaxed);
        }
        let store = self.store.clone();
        self.store
            .disk()
            .run_blocking(move || store.delete_unused_snapshots())
            .await?;
        Ok(Snapshot {
            meta: self.applied.snapshot_meta(),
            snapshot,
        })
    }
}
