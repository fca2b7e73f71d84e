//! Reads and trims the history, which is the contiguous sequence of recently applied batches.

use std::io;

use redb::{ReadableTable as _, WriteTransaction};
use takt_domain::Batch;
use takt_model::{Revision, UnixNano};
use takt_wire::takt::control::log::v1::Stretch;

use crate::audit::{self, AuditKeep, Trail};
use crate::store::subjects::{SUBJECTS, unindex};
use crate::store::{HISTORY, Store, decode};

/// Approximate maximum size of one read, regardless of the requested count. One batch can be several hundred KiB.
pub(crate) const READ_BYTES: usize = 64 << 20;

/// An applied batch and the revision after it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recorded {
    pub revision: Revision,
    pub batch: Batch,
}

impl From<Batch> for Recorded {
    fn from(batch: Batch) -> Self {
        let revision = batch.ends_at();
        Self { revision, batch }
    }
}

/// Returns the applied batches after a revision, oldest first: at most `limit`, and fewer if they are large.
pub(crate) fn since(store: &Store, after: Revision, limit: usize) -> io::Result<Vec<Batch>> {
    let unwritten = store.unwritten(after);
    let stored = store.read_now(|txn| {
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
        let room = limit - batches.len();
        batches.extend(rest.map(|row| row.batch.clone()).take(room));
        Ok(batches)
    })?;
    stored.iter().map(|bytes| decode(bytes)).collect()
}

/// Trims the history through the revision `up_to`, then applies the retention limits to the audit trail.
pub(crate) fn forget(
    txn: &WriteTransaction,
    up_to: Revision,
    now: UnixNano,
    keep: AuditKeep,
) -> Result<(), redb::Error> {
    let mut trail = outlive(txn, up_to, up_to)?;
    trail.forget(now, keep)?;
    trail.close()
}

/// Trims the history through the revision `up_to`, moves the non-routine batches to the audit trail, and returns the
/// trail. If there is neither a trail nor a history yet, the trail starts after `begins`.
pub(crate) fn outlive(
    txn: &WriteTransaction,
    up_to: Revision,
    begins: Revision,
) -> Result<Trail<'_>, redb::Error> {
    let mut history = txn.open_table(HISTORY)?;
    let first = history.first()?.map(|(_, batch)| decode(batch.value()));
    let first = first.transpose()?;
    let mut trail = Trail::open(txn, first.map_or(begins, |first| first.decided_at))?;
    let mut index = txn.open_table(SUBJECTS)?;
    for entry in history.range(..=up_to.0)? {
        let (revision, bytes) = entry?;
        let batch = decode(bytes.value())?;
        if batch.is_routine() {
            unindex(&mut index, revision.value(), &batch)?;
        } else {
            trail.put(revision.value(), bytes.value())?;
        }
    }
    history.retain_in(..=up_to.0, |_, _| false)?;
    Ok(trail)
}

/// Deletes the history, the audit trail and their index. The trail restarts after the revision `after`.
pub(crate) fn forget_all(txn: &WriteTransaction, after: Revision) -> Result<(), redb::Error> {
    txn.open_table(HISTORY)?.retain(|_, _| false)?;
    txn.delete_table(SUBJECTS)?;
    audit::begin(txn, after)
}

/// Trims the whole history when a snapshot is installed, and records the gap between `own`, the last revision applied
/// here, and the snapshot's revision.
pub(crate) fn leave(
    txn: &WriteTransaction,
    own: Revision,
    snapshot: Revision,
) -> Result<(), redb::Error> {
    let mut trail = outlive(txn, Revision(u64::MAX), own)?;
    let after = trail.extent.gap.map_or(own.0, |gap| gap.after);
    let up_to = snapshot.0;
    trail.extent.gap = (up_to > after).then_some(Stretch { after, up_to });
    trail.close()
}
