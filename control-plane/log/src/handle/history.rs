//! Methods that read the history, the audit trail and past states.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use redb::{AccessGuard, ReadTransaction, ReadableTable as _, StorageError};
use takt_domain::{ResourceKey, State};
use takt_model::{Revision, UnixNano};

use super::{LogHandle, ReadError};
use crate::archive::{self, ArchiveError};
use crate::audit::{
    read_trail_metadata, read_trail_start, visible_trail_revisions, visible_trail_start,
};
use crate::checkpoints::{PastStateError, state_at};
use crate::history::{AppliedBatch, READ_BYTES, batches_since};
use crate::store::{AUDIT, HISTORY, decode_batch, subjects};

/// Result of reading the changes after a revision from the control log.
#[derive(Debug, Clone)]
pub enum HistoryPage {
    /// The events of consecutive commands, oldest first. Empty if there are no newer changes.
    Batches(Vec<AppliedBatch>),
    /// The requested events were deleted, or the requested revision is ahead of this log. Contains the current state,
    /// from which the caller must start again.
    TooOld(Arc<State>),
}

/// One page of audit records, oldest first.
#[derive(Debug, Clone)]
pub struct AuditPage {
    pub recorded: Vec<AppliedBatch>,
    /// Whether more records may follow.
    pub more: bool,
    /// Revision after which audit records are available, locally or in the archive. Routine events, such as usage
    /// reports, are available only after [`LogHandle::history_start_revision`].
    pub kept_after: Revision,
}

/// Error from reading a page of audit records.
#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
}

/// Assumed maximum clock skew between leaders. A later batch can have a timestamp that is earlier by up to this much.
const MAX_CLOCK_SKEW: Duration = Duration::from_hours(1);

impl LogHandle {
    /// Returns the revision after which this node still stores every event. Of earlier events, only audit records
    /// remain.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn history_start_revision(&self) -> BoxFuture<'_, Result<Revision, ReadError>> {
        async move {
            let now = self.published.state.load().revision;
            let store = self.store.clone();
            let oldest = tokio::task::spawn_blocking(move || batches_since(&store, Revision(0), 1))
                .await
                .map_err(io::Error::other)??;
            Ok(oldest.first().map_or(now, |batch| batch.decided_at))
        }
        .boxed()
    }

    /// Returns whether this node still stores every change since the first, apart from routine events.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn has_whole_audit_trail(&self) -> BoxFuture<'_, Result<bool, ReadError>> {
        async move {
            let start = self.store.read(read_trail_start).await?;
            let start = match start {
                Some(start) => start,
                None => self.history_start_revision().await?,
            };
            Ok(start == Revision(0))
        }
        .boxed()
    }

    /// Returns the events of up to `limit` commands after the revision `after`. If those events are not stored, returns
    /// the current state instead.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn history(
        &self,
        after: Revision,
        limit: usize,
    ) -> BoxFuture<'_, Result<HistoryPage, ReadError>> {
        async move {
            let state = self.published.state.load_full();
            if after > state.revision {
                return Ok(HistoryPage::TooOld(state));
            }
            let store = self.store.clone();
            let disk = self.store.disk();
            let batches = disk
                .run_blocking(move || batches_since(&store, after, limit))
                .await?;
            let contiguous = batches
                .first()
                .map_or(after == state.revision, |first| first.decided_at == after);
            if !contiguous {
                return Ok(HistoryPage::TooOld(self.published.state.load_full()));
            }
            let recorded = batches.into_iter().map(AppliedBatch::from);
            Ok(HistoryPage::Batches(recorded.collect()))
        }
        .boxed()
    }

    /// Returns the events of the latest commands, one batch per command, newest first. Returns at most `limit` batches,
    /// and fewer if they are large.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn newest_batches(
        &self,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<AppliedBatch>, ReadError>> {
        self.read_batches(move |txn| {
            let table = txn.open_table(HISTORY)?;
            let (mut batches, mut bytes) = (Vec::new(), 0);
            for entry in table.iter()?.rev().take(limit) {
                let batch = batch_bytes(entry)?;
                bytes += batch.len();
                batches.push(batch);
                if bytes >= READ_BYTES {
                    break;
                }
            }
            Ok(batches)
        })
        .boxed()
    }

    /// Returns up to `limit` batches (the events of one command) that end before the revision `before`, newest first.
    /// Routine batches, such as usage reports, are missing before [`LogHandle::history_start_revision`].
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn batches_before(
        &self,
        before: Revision,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<AppliedBatch>, ReadError>> {
        self.read_batches(move |txn| {
            let (history, audit) = (txn.open_table(HISTORY)?, txn.open_table(AUDIT)?);
            let newest = history.range(..before.0)?.rev();
            let earlier = visible_trail_revisions(txn)?.start..before.0;
            let newest = newest.chain(audit.range(earlier)?.rev());
            newest.take(limit).map(batch_bytes).collect()
        })
        .boxed()
    }

    /// Returns up to `limit` batches (the events of one command) that end after the revision `after`, oldest first.
    /// Routine batches, such as usage reports, are missing before [`LogHandle::history_start_revision`].
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn batches_after(
        &self,
        after: Revision,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<AppliedBatch>, ReadError>> {
        self.read_batches(move |txn| {
            let (history, audit) = (txn.open_table(HISTORY)?, txn.open_table(AUDIT)?);
            let after = after.0.saturating_add(1);
            let oldest = audit.range(after.max(visible_trail_revisions(txn)?.start)..)?;
            let oldest = oldest.chain(history.range(after..)?);
            oldest.take(limit).map(batch_bytes).collect()
        })
        .boxed()
    }

    /// Returns up to `limit` batches (the events of one command) that concern the resource `subject` and end before the
    /// revision `before`, newest first.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn batches_about_resource(
        &self,
        subject: &ResourceKey,
        before: Revision,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<AppliedBatch>, ReadError>> {
        let key = subjects::subject_key(subject);
        self.read_batches(move |txn| {
            let Some(index) = subjects::open(txn)? else {
                return Ok(Vec::new());
            };
            let (history, audit) = (txn.open_table(HISTORY)?, txn.open_table(AUDIT)?);
            let oldest = visible_trail_revisions(txn)?.start;
            let range = (key.as_slice(), oldest)..(key.as_slice(), before.0);
            let mut batches = Vec::new();
            for entry in index.range(range)?.rev().take(limit) {
                let (_, revision) = entry?.0.value();
                let found = match history.get(revision)? {
                    Some(batch) => Some(batch),
                    None => audit.get(revision)?,
                };
                batches.extend(found.map(|batch| batch.value().to_vec()));
            }
            Ok(batches)
        })
        .boxed()
    }

    async fn read_batches(
        &self,
        read: impl FnOnce(&ReadTransaction) -> Result<Vec<Vec<u8>>, redb::Error> + Send + 'static,
    ) -> Result<Vec<AppliedBatch>, ReadError> {
        self.store.wait_for_writes().await?;
        let batches = self.store.read(read).await?;
        let recorded = batches
            .iter()
            .map(|bytes| decode_batch(bytes).map(AppliedBatch::from));
        Ok(recorded.collect::<io::Result<_>>()?)
    }

    /// Returns up to `limit` audit records after the revision `after`, oldest first, from the local file or the
    /// archive. The time `from` only avoids needless archive reads: records older than it may or may not be included.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or if the archive is needed and cannot be read.
    pub fn read_audit_page(
        &self,
        after: Revision,
        from: UnixNano,
        limit: usize,
    ) -> BoxFuture<'_, Result<AuditPage, AuditError>> {
        async move {
            // Read the batches before reading the trail's range, so that a batch that expires in between is found in
            // the archive.
            let recorded = self.batches_after(after, limit).await?;
            let trail = self
                .store
                .read(read_trail_metadata)
                .await
                .map_err(ReadError::Storage)?;
            let here = match &trail {
                Some(trail) => visible_trail_start(trail),
                None => self.history_start_revision().await?,
            };
            let archived = trail.and_then(|trail| trail.archived);
            let archived = archived.filter(|archived| archived.up_to >= here.0);
            let kept_after = archived.map_or(here, |archived| Revision(archived.after));
            let oldest = recorded.first().map(|first| first.batch.at);
            let earlier =
                after < here && oldest.is_none_or(|oldest| oldest.plus(MAX_CLOCK_SKEW) > from);
            let needed = earlier && kept_after < here;
            if let Some(archive) = self.archive.as_ref().filter(|_| needed) {
                let cluster = archive::archive_cluster_id(&self.members);
                let earlier = archive.batches_after(cluster, after, from, here).await?;
                if !earlier.is_empty() {
                    return Ok(AuditPage {
                        recorded: earlier.into_iter().take(limit).collect(),
                        more: true,
                        kept_after,
                    });
                }
            }
            Ok(AuditPage {
                more: recorded.len() == limit,
                recorded,
                kept_after,
            })
        }
        .boxed()
    }

    /// Returns the state as it was at `revision`. A revision within the events of one command is rounded down to the
    /// state before that command.
    ///
    /// # Errors
    /// Fails if the revision does not exist yet or is no longer stored, or if the file cannot be read.
    pub fn state_at(
        &self,
        revision: Revision,
    ) -> BoxFuture<'_, Result<Arc<State>, PastStateError>> {
        async move {
            let now = self.local_state();
            if revision == now.revision {
                return Ok(now);
            }
            if revision > now.revision {
                return Err(PastStateError::Future {
                    asked: revision,
                    current: now.revision,
                });
            }
            let store = self.store.clone();
            let disk = store.disk().clone();
            let state = disk
                .run_blocking(move || Ok(state_at(&store, revision)))
                .await??;
            Ok(Arc::new(state))
        }
        .boxed()
    }
}

type TableEntry<'a> = (AccessGuard<'a, u64>, AccessGuard<'a, &'static [u8]>);

fn batch_bytes(entry: Result<TableEntry<'_>, StorageError>) -> Result<Vec<u8>, redb::Error> {
    Ok(entry?.1.value().to_vec())
}
