//! The openraft state machine, which applies entries, and builds and installs snapshots.
//!
//! On disk, the state consists of the last snapshot and the batches applied since, in the same file as the Raft log.
//! Applied batches are written shortly afterwards, without a sync. Commits stay in order, so a crash rolls back to an
//! earlier point of the same history, and openraft then reapplies the rest of its synced log.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use futures::{Stream, StreamExt as _};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use prost::Message as _;
use redb::Durability;
use takt_domain::{Applied, State};
use takt_model::Revision;
use takt_wire::takt::control::log::v1 as stored;
use tokio::sync::{Notify, watch};

use crate::codec;
use crate::digest::Digests;
use crate::pace::Pace;
use crate::past::{self, Keep};
use crate::store::{APPLIED, Row, Sealed, Snapshot, Store, corrupt, name, put_value, subjects};
use crate::types::{AppliedAt, RaftLogId, RaftMembership, SnapshotMeta, TypeConfig};

pub(crate) type Raft = openraft::Raft<TypeConfig, Machine>;

/// The latest applied state, and a channel that notifies readers of each new revision.
#[derive(Debug)]
pub(crate) struct Published {
    pub(crate) state: ArcSwap<State>,
    pub(crate) revision: watch::Sender<Revision>,
}

impl Published {
    fn publish(&self, state: &Arc<State>) {
        self.state.store(Arc::clone(state));
        self.revision.send_replace(state.revision);
    }
}

#[derive(Debug)]
pub(crate) struct Machine {
    store: Store,
    state: Arc<State>,
    applied: AppliedAt,
    published: Arc<Published>,
    digests: Digests,
    keep: Keep,
    pace: Pace,
}

impl Machine {
    /// Restores the state from the file.
    pub(crate) fn restore(
        store: Store,
        digests: Digests,
        keep: Keep,
        mut pace: Pace,
    ) -> io::Result<Self> {
        let (mut state, mut applied) = match store.sealed()? {
            Some(sealed) => {
                pace.taken(sealed.bytes);
                sealed.open()?
            }
            None => (State::default(), AppliedAt::default()),
        };
        let since = past::replay(&store, &mut state)?;
        pace.count(since.entries, since.bytes);
        if let Some(bytes) = store.value_now(APPLIED)? {
            let stored = stored::Applied::decode(bytes.as_slice()).map_err(corrupt)?;
            applied = codec::applied_from(stored).map_err(corrupt)?;
        }
        let state = Arc::new(state);
        let published = Published {
            revision: watch::Sender::new(state.revision),
            state: ArcSwap::new(Arc::clone(&state)),
        };
        Ok(Self {
            store,
            state,
            applied,
            published: Arc::new(published),
            digests,
            keep,
            pace,
        })
    }

    /// Returns the signal that is notified when a snapshot is due.
    pub(crate) fn snapshot_due(&self) -> Arc<Notify> {
        self.pace.alarm()
    }

    pub(crate) fn published(&self) -> Arc<Published> {
        Arc::clone(&self.published)
    }
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = Sealed;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<RaftLogId>, RaftMembership)> {
        Ok((self.applied.last, self.applied.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut answers = Vec::new();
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
                    let batch = &crate::flaws::judged(batch, &state);
                    let before = state.revision;
                    let outcome = Arc::make_mut(&mut state).apply(batch);
                    if let Applied::At(revision) = outcome
                        && revision > before
                    {
                        let bytes = codec::batch_to(batch).encode_to_vec();
                        bytes_seen += bytes.len() as u64;
                        history.push(Arc::new(Row {
                            revision: revision.0,
                            keys: subjects::keys(batch),
                            batch: bytes,
                        }));
                        if self.digests.passes(before, revision) {
                            self.digests.offer(&state);
                        }
                    }
                    Some(outcome)
                }
            };
            answers.extend(responder.map(|responder| (responder, outcome)));
        }
        let position = codec::applied_to(&applied).encode_to_vec();
        self.store.applied(history, position)?;
        self.pace.count(entries_seen, bytes_seen);
        (self.applied, self.state) = (applied, state);
        self.published.publish(&self.state);
        for (responder, outcome) in answers {
            responder.send(outcome);
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder {
            store: self.store.clone(),
            state: Arc::clone(&self.state),
            applied: self.applied.clone(),
            keep: self.keep.clone(),
            bytes: self.pace.begin(),
        }
    }

    /// Replaces the state with the snapshot's. The skipped history is fetched later, by [`crate::gap`].
    async fn install_snapshot(&mut self, _: &SnapshotMeta, snapshot: Sealed) -> io::Result<()> {
        let (state, applied) = snapshot.run(Sealed::open).await?;
        let position = codec::applied_to(&applied).encode_to_vec();
        let (own, revision, bytes) = (self.state.revision, state.revision, snapshot.bytes);
        self.store
            .write(Durability::Immediate, move |txn| {
                past::skip_to(txn, own, revision, &snapshot)?;
                put_value(txn, APPLIED, &position)?;
                name(txn, &snapshot)
            })
            .await?;
        let store = self.store.clone();
        self.store.disk().run(move || store.sweep()).await?;
        self.pace.taken(bytes);
        (self.applied, self.state) = (applied, Arc::new(state));
        self.published.publish(&self.state);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let store = self.store.clone();
        let sealed = self.store.disk().run(move || store.sealed()).await?;
        Ok(sealed.map(|sealed| Snapshot {
            meta: sealed.applied.snapshot_meta(),
            snapshot: sealed,
        }))
    }
}

/// Builds a snapshot off the apply path, from its own reference to the state.
#[derive(Debug)]
pub(crate) struct Builder {
    store: Store,
    state: Arc<State>,
    applied: AppliedAt,
    keep: Keep,
    /// Receives the size of the finished snapshot.
    bytes: Arc<AtomicU64>,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = Sealed;

    /// Writes a snapshot and trims expired history, which is safe only once a snapshot covers it.
    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let (store, state, applied) = (
            self.store.clone(),
            Arc::clone(&self.state),
            self.applied.clone(),
        );
        let sealing = move || store.seal(&state, &applied);
        let snapshot = self.store.disk().run(sealing).await?;
        self.bytes.store(snapshot.bytes, Ordering::Relaxed);
        let sealed = snapshot.clone();
        let (state, keep) = (Arc::clone(&self.state), self.keep.clone());
        self.store
            .write(Durability::Immediate, move |txn| {
                name(txn, &sealed)?;
                past::keep(txn, &state, &sealed, &keep)
            })
            .await?;
        let store = self.store.clone();
        self.store.disk().run(move || store.sweep()).await?;
        Ok(Snapshot {
            meta: self.applied.snapshot_meta(),
            snapshot,
        })
    }
}
