//! The audit trail: operators' changes and billing events, which are kept long after other events are deleted.
//!
//! Each applied batch (the events of one command) is first stored in the *history*. When the history is trimmed,
//! *routine* batches, such as usage reports, are deleted, and the others move to the audit trail. The trail therefore
//! costs no extra write when a batch is applied, and its batches are older than those of the history.

use std::io;
use std::ops::RangeFrom;
use std::time::Duration;

use prost::Message as _;
use redb::{ReadTransaction, ReadableTable as _, Table, WriteTransaction};
use takt_control_wire::takt::control::log::v1::AuditTrail;
use takt_domain::EventBatch;
use takt_model::{ByteSize, Revision, UnixNano};

use crate::store::subjects::{SUBJECTS, unindex_batch};
use crate::store::{AUDIT, VALUES, corruption_error, decode_batch, put_value};

/// Key under which the `VALUES` table stores the audit trail's metadata: its revision ranges and its size in bytes.
const EXTENT_KEY: &str = "audit";
/// Maximum number of batches to delete in one transaction. The limit exists because a write transaction blocks all
/// other writes.
const MAX_EXPIRED_PER_TXN: usize = 50_000;

/// Maximum age and size of the audit trail. The oldest records are deleted when either limit is exceeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AuditRetention {
    pub(crate) age: Duration,
    pub(crate) size: ByteSize,
    /// Whether batches should be archived before they expire.
    pub(crate) archived: bool,
}

/// Returns the revision after which readers may see the audit trail. If this node lacks some revisions (a gap),
/// returns the end of the gap. Earlier records are hidden, because a reader would assume that nothing happened in the
/// gap.
pub(crate) fn visible_trail_start(trail: &AuditTrail) -> Revision {
    Revision(trail.gap.map_or(trail.after, |gap| gap.up_to))
}

/// Reads the audit trail's metadata, and returns the revision after which readers may see the trail (see
/// [`visible_trail_start`]). Returns `None` if there is no trail yet.
pub(crate) fn read_trail_start(txn: &ReadTransaction) -> Result<Option<Revision>, redb::Error> {
    Ok(read_trail_metadata(txn)?.as_ref().map(visible_trail_start))
}

/// Returns the range of revisions in which the trail is readable.
pub(crate) fn visible_trail_revisions(
    txn: &ReadTransaction,
) -> Result<RangeFrom<u64>, redb::Error> {
    let after = read_trail_start(txn)?.unwrap_or_default();
    Ok(after.0 + 1..)
}

pub(crate) fn read_trail_metadata(
    txn: &ReadTransaction,
) -> Result<Option<AuditTrail>, redb::Error> {
    let values = txn.open_table(VALUES)?;
    let trail = values.get(EXTENT_KEY)?;
    Ok(trail
        .map(|trail| decode_trail_metadata(trail.value()))
        .transpose()?)
}

fn decode_trail_metadata(bytes: &[u8]) -> io::Result<AuditTrail> {
    AuditTrail::decode(bytes).map_err(corruption_error)
}

/// The audit trail, open for changes in a write transaction.
pub(crate) struct AuditTrailWriter<'t> {
    txn: &'t WriteTransaction,
    rows: Table<'t, u64, &'static [u8]>,
    pub(crate) extent: AuditTrail,
}

impl<'t> AuditTrailWriter<'t> {
    /// Opens the trail. If there is none yet, starts one after the revision `after`.
    pub(crate) fn open(txn: &'t WriteTransaction, after: Revision) -> Result<Self, redb::Error> {
        let extent = match txn.open_table(VALUES)?.get(EXTENT_KEY)? {
            Some(trail) => decode_trail_metadata(trail.value())?,
            None => AuditTrail {
                after: after.0,
                ..AuditTrail::default()
            },
        };
        let rows = txn.open_table(AUDIT)?;
        Ok(Self { txn, rows, extent })
    }

    pub(crate) fn put(&mut self, revision: u64, batch: &[u8]) -> Result<(), redb::Error> {
        self.remove(revision)?;
        self.extent.bytes += batch.len() as u64;
        self.rows.insert(revision, batch)?;
        Ok(())
    }

    /// Removes the batch that ends at `revision` from the audit trail. Does nothing if there is no such batch.
    pub(crate) fn remove(&mut self, revision: u64) -> Result<(), redb::Error> {
        if let Some(batch) = self.rows.remove(revision)? {
            self.extent.bytes -= batch.value().len() as u64;
        }
        Ok(())
    }

    /// Deletes the oldest batches until the audit trail is within its age and size limits, but at most
    /// `MAX_EXPIRED_PER_TXN` in one call.
    ///
    /// If archiving is enabled, a batch that is not archived yet is kept beyond those limits. Such a batch is deleted
    /// only when the trail exceeds twice the size limit, so that an archive outage cannot fill the disk.
    pub(crate) fn apply_retention(
        &mut self,
        now: UnixNano,
        retention: AuditRetention,
    ) -> Result<(), redb::Error> {
        let cutoff = now.minus(retention.age);
        let archived = self.extent.archived.map_or(0, |archived| archived.up_to);
        let mut index = self.txn.open_table(SUBJECTS)?;
        for _ in 0..MAX_EXPIRED_PER_TXN {
            let Some((revision, batch)) = self.oldest_batch()? else {
                return Ok(());
            };
            let kept = revision > self.extent.after && batch.at >= cutoff;
            if kept && self.extent.bytes <= retention.size.0 {
                return Ok(());
            }
            let waits = retention.archived && revision > self.extent.after.max(archived);
            if waits && self.extent.bytes <= retention.size.0.saturating_mul(2) {
                return Ok(());
            }
            if waits {
                tracing::error!(
                    revision,
                    "an audit record was removed from the local history before it could be archived"
                );
            }
            unindex_batch(&mut index, revision, &batch)?;
            self.remove(revision)?;
            self.extent.after = self.extent.after.max(revision);
        }
        Ok(())
    }

    fn oldest_batch(&self) -> Result<Option<(u64, EventBatch)>, redb::Error> {
        let Some((revision, batch)) = self.rows.first()? else {
            return Ok(None);
        };
        Ok(Some((revision.value(), decode_batch(batch.value())?)))
    }

    pub(crate) fn save_metadata(mut self) -> Result<(), redb::Error> {
        let after = self.extent.after;
        self.extent.gap = self.extent.gap.filter(|gap| gap.up_to > after);
        put_value(self.txn, EXTENT_KEY, &self.extent.encode_to_vec())
    }
}

/// Clears the trail and restarts it after the revision `after`.
pub(crate) fn reset_trail(txn: &WriteTransaction, after: Revision) -> Result<(), redb::Error> {
    txn.open_table(AUDIT)?.retain(|_, _| false)?;
    let trail = AuditTrail {
        after: after.0,
        ..AuditTrail::default()
    };
    put_value(txn, EXTENT_KEY, &trail.encode_to_vec())
}
