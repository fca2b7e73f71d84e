//! Reads and trims the *history*: the events of recently applied commands, stored as one *batch* per command.

use std::io;

use redb::{ReadableTable as _, WriteTransaction};
use takt_control_wire::takt::control::log::v1::Stretch;
use takt_domain::EventBatch;
use takt_model::{Revision, UnixNano};

use crate::audit::{self, AuditRetention, AuditTrailWriter};
use crate::store::subjects::{SUBJECTS, unindex_batch};
use crate::store::{HISTORY, LogStore, decode_batch};

/// Approximate maximum bytes of events that one read returns, however many commands the caller requests.
pub(crate) const READ_BYTES: usize = 64 << 20;

/// The events of one applied command, and the revision that they produced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppliedBatch {
    pub revision: Revision,
    pub batch: EventBatch,
}

impl From<EventBatch> for AppliedBatch {
    fn from(batch: EventBatch) -> Self {
        let revision = batch.end_revision();
        Self { revision, batch }
    }
}

/// Returns the applied batches after a revision, oldest first: at most `limit`, and fewer if they are large.
pub(crate) fn batches_since(
    store: &LogStore,
    after: Revision,
    limit: usize,
) -> io::Result<Vec<EventBatch>> {
    let unwritten = store.unwritten_batches(after);
    let stored = store.read_blocking(|txn| {
        let table = txn.open_table(HISTORY)?;
        let (mut batches, mut newest) = (Vec::new(), after.0);
        let mut bytes = 0;
        for entry in table.range(after.0 + 1..)?.take(limit) {
            let (revision, batch) = entry?;
            newest = revision.value();
            batches.push(batch.value().to_vec());
            bytes += batch.value().len();
            if bytes >= READ_BYTES {
                return Ok(batches);
            }
        }
        let rest = unwritten.iter().filter(|row| row.revision > newest);
        let remaining = limit - batches.len();
        batches.extend(rest.map(|row| row.batch.clone()).take(remaining));
        Ok(batches)
    })?;
    stored.iter().map(|bytes| decode_batch(bytes)).collect()
}

/// Removes the events up to the revision `up_to` from the history, keeping those that belong in the audit trail. Then
/// deletes the audit records that exceed `retention` at the time `now`.
pub(crate) fn trim(
    txn: &WriteTransaction,
    up_to: Revision,
    now: UnixNano,
    retention: AuditRetention,
) -> Result<(), redb::Error> {
    let mut trail = move_to_audit_trail(txn, up_to, up_to)?;
    trail.apply_retention(now, retention)?;
    trail.save_metadata()
}

/// Removes the batches through the revision `up_to` from the history. Routine batches, such as usage postings, are
/// deleted, and the others move to the audit trail. Returns the open trail. If neither a trail nor a history exists
/// yet, the new trail starts after the revision `begins`.
pub(crate) fn move_to_audit_trail(
    txn: &WriteTransaction,
    up_to: Revision,
    begins: Revision,
) -> Result<AuditTrailWriter<'_>, redb::Error> {
    let mut history = txn.open_table(HISTORY)?;
    let first = history
        .first()?
        .map(|(_, batch)| decode_batch(batch.value()));
    let first = first.transpose()?;
    let mut trail = AuditTrailWriter::open(txn, first.map_or(begins, |first| first.decided_at))?;
    let mut index = txn.open_table(SUBJECTS)?;
    for entry in history.range(..=up_to.0)? {
        let (revision, bytes) = entry?;
        let batch = decode_batch(bytes.value())?;
        if batch.is_routine_for_audit() {
            unindex_batch(&mut index, revision.value(), &batch)?;
        } else {
            trail.put(revision.value(), bytes.value())?;
        }
    }
    history.retain_in(..=up_to.0, |_, _| false)?;
    Ok(trail)
}

/// Deletes the history, the audit trail and their index. The trail restarts after the revision `after`.
pub(crate) fn clear_history_and_audit(
    txn: &WriteTransaction,
    after: Revision,
) -> Result<(), redb::Error> {
    txn.open_table(HISTORY)?.retain(|_, _| false)?;
    txn.delete_table(SUBJECTS)?;
    audit::reset_trail(txn, after)
}

/// Empties the history when a snapshot at the revision `snapshot` is installed, keeping the events that belong in the
/// audit trail. Records the revisions after `own`, the last that this node applied, up to `snapshot` as missing.
pub(crate) fn skip_history_to(
    txn: &WriteTransaction,
    own: Revision,
    snapshot: Revision,
) -> Result<(), redb::Error> {
    let mut trail = move_to_audit_trail(txn, Revision(u64::MAX), own)?;
    let after = trail.extent.gap.map_or(own.0, |gap| gap.after);
    let up_to = snapshot.0;
    trail.extent.gap = (up_to > after).then_some(Stretch { after, up_to });
    trail.save_metadata()
}
