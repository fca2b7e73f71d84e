//! The applied batches, one after another, and how they come to be forgotten.

use std::io;

use redb::{ReadableTable as _, WriteTransaction};
use takt_domain::Batch;
use takt_model::{Revision, UnixNano};
use takt_wire::takt::control::log::v1::Stretch;

use crate::audit::{self, AuditKeep, Trail};
use crate::store::subjects::{SUBJECTS, unindex};
use crate::store::{HISTORY, Store, decode};

/// Batches are read in pieces of about this size, however many are wanted: one may be of some hundred KiB.
pub(crate) const READ_BYTES: usize = 64 << 20;

/// One decision, and the revision after it.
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

/// The applied batches after a revision, oldest first: at most `limit`, and fewer if they are long.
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

/// Shortens the history by the batches up to a revision, and then what outlived it by what is older than wanted.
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

/// Shortens the history by the batches up to a revision, and hands out the trail with those that last. If there is
/// neither it begins after `begins`.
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

/// Forgets all batches; what comes is after a revision.
pub(crate) fn forget_all(txn: &WriteTransaction, after: Revision) -> Result<(), redb::Error> {
    txn.open_table(HISTORY)?.retain(|_, _| false)?;
    txn.delete_table(SUBJECTS)?;
    audit::begin(txn, after)
}

/// Leaves the history behind, `own` being the last revision that was applied: the next is the one of a snapshot.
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
