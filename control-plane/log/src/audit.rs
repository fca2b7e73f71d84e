//! What outlives the history: what people decided, and what is about money.
//!
//! Nothing is written twice. When the history is shortened, what lasts moves here and keeps its place in the index;
//! applying a decision costs no more for it. So all that is here is older than the history.

use std::io;
use std::ops::RangeFrom;
use std::time::Duration;

use prost::Message as _;
use redb::{ReadTransaction, ReadableTable as _, Table, WriteTransaction};
use takt_domain::Batch;
use takt_model::{ByteSize, Revision, UnixNano};
use takt_wire::takt::control::log::v1::AuditTrail;

use crate::store::subjects::{SUBJECTS, unindex};
use crate::store::{AUDIT, VALUES, corrupt, decode, put_value};

/// How far back it goes, among the single values.
const TRAIL: &str = "audit";
/// So many decisions are forgotten at once, at most: whatever is written waits meanwhile.
const FORGET_MAX: usize = 50_000;

/// How much of the trail is kept, whichever is less.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AuditKeep {
    pub(crate) age: Duration,
    pub(crate) size: ByteSize,
    /// It goes to the archive first.
    pub(crate) archived: bool,
}

/// How far back what can be shown goes. What is older than a gap is not shown: it would seem as if nothing had happened
/// in between.
pub(crate) fn shown_after(trail: &AuditTrail) -> Revision {
    Revision(trail.gap.map_or(trail.after, |gap| gap.up_to))
}

/// The same in a transaction; `None` while nothing was ever forgotten.
pub(crate) fn kept_after(txn: &ReadTransaction) -> Result<Option<Revision>, redb::Error> {
    Ok(extent(txn)?.as_ref().map(shown_after))
}

/// What can be shown of the trail.
pub(crate) fn shown(txn: &ReadTransaction) -> Result<RangeFrom<u64>, redb::Error> {
    let after = kept_after(txn)?.unwrap_or_default();
    Ok(after.0 + 1..)
}

pub(crate) fn extent(txn: &ReadTransaction) -> Result<Option<AuditTrail>, redb::Error> {
    let trail = txn.open_table(VALUES)?.get(TRAIL)?;
    Ok(trail.map(|trail| read(trail.value())).transpose()?)
}

fn read(bytes: &[u8]) -> io::Result<AuditTrail> {
    AuditTrail::decode(bytes).map_err(corrupt)
}

/// The trail in a transaction that changes it.
pub(crate) struct Trail<'t> {
    txn: &'t WriteTransaction,
    rows: Table<'t, u64, &'static [u8]>,
    pub(crate) extent: AuditTrail,
}

impl<'t> Trail<'t> {
    /// If there is none yet it begins after a revision.
    pub(crate) fn open(txn: &'t WriteTransaction, after: Revision) -> Result<Self, redb::Error> {
        let extent = match txn.open_table(VALUES)?.get(TRAIL)? {
            Some(trail) => read(trail.value())?,
            None => AuditTrail {
                after: after.0,
                ..AuditTrail::default()
            },
        };
        let rows = txn.open_table(AUDIT)?;
        Ok(Self { txn, rows, extent })
    }

    pub(crate) fn put(&mut self, revision: u64, batch: &[u8]) -> Result<(), redb::Error> {
        self.take(revision)?;
        self.extent.bytes += batch.len() as u64;
        self.rows.insert(revision, batch)?;
        Ok(())
    }

    /// Removes a batch, if it is there.
    pub(crate) fn take(&mut self, revision: u64) -> Result<(), redb::Error> {
        if let Some(batch) = self.rows.remove(revision)? {
            self.extent.bytes -= batch.value().len() as u64;
        }
        Ok(())
    }

    /// Forgets the oldest as long as they are older than wanted or all are together longer. What is not archived waits, until
    /// all are twice as long: the disk is not to fill because the archive is away.
    pub(crate) fn forget(&mut self, now: UnixNano, keep: AuditKeep) -> Result<(), redb::Error> {
        let wanted = now.minus(keep.age);
        let archived = self.extent.archived.map_or(0, |archived| archived.up_to);
        let mut index = self.txn.open_table(SUBJECTS)?;
        for _ in 0..FORGET_MAX {
            let Some((revision, batch)) = self.oldest()? else {
                return Ok(());
            };
            let kept = revision > self.extent.after && batch.at >= wanted;
            if kept && self.extent.bytes <= keep.size.0 {
                return Ok(());
            }
            let waits = keep.archived && revision > self.extent.after.max(archived);
            if waits && self.extent.bytes <= keep.size.0.saturating_mul(2) {
                return Ok(());
            }
            if waits {
                tracing::error!(
                    revision,
                    "an audit record was removed from the local history before it could be archived"
                );
            }
            unindex(&mut index, revision, &batch)?;
            self.take(revision)?;
            self.extent.after = self.extent.after.max(revision);
        }
        Ok(())
    }

    fn oldest(&self) -> Result<Option<(u64, Batch)>, redb::Error> {
        let Some((revision, batch)) = self.rows.first()? else {
            return Ok(None);
        };
        Ok(Some((revision.value(), decode(batch.value())?)))
    }

    pub(crate) fn close(mut self) -> Result<(), redb::Error> {
        let after = self.extent.after;
        self.extent.gap = self.extent.gap.filter(|gap| gap.up_to > after);
        put_value(self.txn, TRAIL, &self.extent.encode_to_vec())
    }
}

/// Forgets everything; what comes is after a revision.
pub(crate) fn begin(txn: &WriteTransaction, after: Revision) -> Result<(), redb::Error> {
    txn.open_table(AUDIT)?.retain(|_, _| false)?;
    let trail = AuditTrail {
        after: after.0,
        ..AuditTrail::default()
    };
    put_value(txn, TRAIL, &trail.encode_to_vec())
}
