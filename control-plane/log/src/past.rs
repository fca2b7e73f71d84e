//! Reconstructs the state at a past revision, by replaying the history from the latest checkpoint at or before it.
//!
//! A checkpoint is a snapshot that is kept with the history. The history is trimmed only up to a checkpoint, so every
//! revision since the oldest checkpoint can be reconstructed.

use std::io;
use std::sync::Arc;

use prost::Message as _;
use redb::{ReadTransaction, ReadableTable as _, WriteTransaction};
use takt_domain::{Applied, State};
use takt_kit::Clock;
use takt_model::Revision;

use crate::audit::AuditKeep;
use crate::codec;
use crate::history::{self, since};
use crate::pace::Since;
use crate::store::{KEPT, Sealed, Store, corrupt, reader};

/// Approximate number of checkpoints within the retained history.
const CHECKPOINTS_KEPT: u64 = 4;
/// Maximum number of batches in memory at once during a replay.
const REPLAY_STEP: usize = 10_000;

/// Retention limits for the history and the audit trail.
#[derive(Debug, Clone)]
pub(crate) struct Keep {
    /// Number of events to keep in the history.
    pub(crate) history: u64,
    /// Limits for the audit trail.
    pub(crate) audit: AuditKeep,
    pub(crate) clock: Arc<dyn Clock>,
}

/// Error from reconstructing a past state.
#[derive(Debug, thiserror::Error)]
pub enum PastError {
    #[error("revision `{asked}` does not exist yet; the latest revision is `{current}`")]
    Future { asked: Revision, current: Revision },
    #[error("revision `{asked}` is no longer stored; the oldest available revision is `{oldest}`")]
    Forgotten { asked: Revision, oldest: Revision },
    #[error("cannot read the control log file")]
    Storage(#[from] io::Error),
}

pub(crate) fn bring_back(store: &Store, asked: Revision) -> Result<State, PastError> {
    let mut state = base(store, asked)?;
    loop {
        let batches = since(store, state.revision, REPLAY_STEP)?;
        let last = batches.is_empty();
        for batch in batches {
            if batch.decided_at != state.revision {
                let oldest = oldest(store)?;
                return Err(PastError::Forgotten { asked, oldest });
            }
            if batch.ends_at() > asked {
                return Ok(state);
            }
            if !matches!(state.apply(&batch), Applied::At(_)) {
                return Err(hole(state.revision).into());
            }
        }
        if last {
            return Ok(state);
        }
    }
}

/// Applies all stored batches after the revision of `state`, and returns their count and size.
pub(crate) fn replay(store: &Store, state: &mut State) -> io::Result<Since> {
    let mut folded = Since::default();
    loop {
        let batches = since(store, state.revision, REPLAY_STEP)?;
        let last = batches.is_empty();
        for batch in batches {
            folded.entries += 1;
            folded.bytes += codec::batch_to(&batch).encoded_len() as u64;
            if !matches!(state.apply(&batch), Applied::At(_)) {
                return Err(hole(state.revision));
            }
        }
        if last {
            return Ok(folded);
        }
    }
}

/// Returns the state from which to replay: the latest checkpoint at or before `asked`, or else the empty state.
fn base(store: &Store, asked: Revision) -> io::Result<State> {
    store.read_now(|txn| {
        let Some(table) = checkpoints(txn)? else {
            return Ok(State::default());
        };
        let Some(newest) = table.range(..=asked.0)?.next_back().transpose()? else {
            return Ok(State::default());
        };
        let bytes = reader(txn, newest.1.value())?;
        Ok(codec::read_snapshot(bytes, store.level).map_err(corrupt)?.0)
    })
}

/// Returns the revision of the oldest checkpoint, or 0 if there is none.
fn oldest(store: &Store) -> io::Result<Revision> {
    let checkpoint = store.read_now(oldest_checkpoint)?;
    Ok(Revision(checkpoint.map_or(0, |(revision, _)| revision)))
}

/// Opens the table of checkpoints. Returns `None` if the file has never had a snapshot.
fn checkpoints(
    txn: &ReadTransaction,
) -> Result<Option<redb::ReadOnlyTable<u64, &'static [u8]>>, redb::Error> {
    match txn.open_table(KEPT) {
        Ok(table) => Ok(Some(table)),
        Err(redb::TableError::TableDoesNotExist(_)) => Ok(None),
        Err(other) => Err(other.into()),
    }
}

/// Keeps a new snapshot as a checkpoint if one is due, and deletes expired checkpoints, history and audit records.
pub(crate) fn keep(
    txn: &WriteTransaction,
    state: &State,
    sealed: &Sealed,
    keep: &Keep,
) -> Result<(), redb::Error> {
    let (revision, history_keep) = (state.revision, keep.history);
    let mut table = txn.open_table(KEPT)?;
    let newest = table.last()?.map(|(revision, _)| revision.value());
    let apart = (history_keep / CHECKPOINTS_KEPT).max(1);
    if newest.is_none_or(|newest| revision.0 >= newest + apart) {
        table.insert(revision.0, sealed.named().as_slice())?;
    }
    let wanted = revision.0.saturating_sub(history_keep);
    let floor = table.range(..=wanted)?.next_back().transpose()?;
    let Some(floor) = floor.map(|(revision, _)| revision.value()) else {
        return Ok(());
    };
    table.retain_in(..floor, |_, _| false)?;
    // Also use the local clock, so that one leader whose clock briefly jumped years ahead cannot expire everything.
    let now = state.at.min(keep.clock.now());
    history::forget(txn, Revision(floor), now, keep.audit)
}

/// Deletes the history and the audit trail, and makes a snapshot the only checkpoint.
pub(crate) fn begin_with(
    txn: &WriteTransaction,
    revision: Revision,
    sealed: &Sealed,
) -> Result<(), redb::Error> {
    history::forget_all(txn, revision)?;
    only_checkpoint(txn, revision, sealed)
}

/// Continues from another voter's snapshot. Records the revisions between `own`, the last one applied here, and the
/// snapshot as a gap to backfill.
pub(crate) fn skip_to(
    txn: &WriteTransaction,
    own: Revision,
    revision: Revision,
    sealed: &Sealed,
) -> Result<(), redb::Error> {
    history::leave(txn, own, revision)?;
    only_checkpoint(txn, revision, sealed)
}

fn only_checkpoint(
    txn: &WriteTransaction,
    revision: Revision,
    sealed: &Sealed,
) -> Result<(), redb::Error> {
    let mut table = txn.open_table(KEPT)?;
    table.retain(|_, _| false)?;
    table.insert(revision.0, sealed.named().as_slice())?;
    Ok(())
}

/// Returns the revision of the newest checkpoint, or 0 if there is none.
pub(crate) fn newest_checkpoint(txn: &WriteTransaction) -> Result<Revision, redb::Error> {
    let table = txn.open_table(KEPT)?;
    let newest = table.last()?.map(|(revision, _)| revision.value());
    Ok(Revision(newest.unwrap_or(0)))
}

pub(crate) fn hole(after: Revision) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!(
            "the control log history has a gap after revision {}",
            after.0
        ),
    )
}

/// Returns the revision of the oldest checkpoint and the encoded reference to its chunks, if there is one.
pub(crate) fn oldest_checkpoint(
    txn: &ReadTransaction,
) -> Result<Option<(u64, Vec<u8>)>, redb::Error> {
    let Some(table) = checkpoints(txn)? else {
        return Ok(None);
    };
    let oldest = table.first()?;
    Ok(oldest.map(|(revision, sealed)| (revision.value(), sealed.value().to_vec())))
}
