//! What was decided, and the state as it was.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use redb::{AccessGuard, ReadTransaction, ReadableTable as _, StorageError};
use takt_domain::{State, Subject};
use takt_model::{Revision, UnixNano};

use super::{Handle, ReadError};
use crate::archive::{self, ArchiveError};
use crate::audit::{extent, shown, shown_after};
use crate::history::{READ_BYTES, Recorded, since};
use crate::past::{PastError, bring_back};
use crate::store::{AUDIT, HISTORY, decode, subjects};

/// What came after a revision.
#[derive(Debug, Clone)]
pub enum History {
    /// In order and without a hole; empty when nothing came.
    Batches(Vec<Recorded>),
    /// The details are forgotten (or the revision is not one of ours): start from the state as it stands.
    TooOld(Arc<State>),
}

/// Decisions in a row, oldest first.
#[derive(Debug, Clone)]
pub struct AuditPage {
    pub recorded: Vec<Recorded>,
    /// There may be more after these.
    pub more: bool,
    /// What lasts is kept from this revision on; see [`Handle::kept_after`] for the rest.
    pub kept_after: Revision,
}

/// Why there is no page.
#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
}

/// Leaders' clocks differ: a later decision may be of an earlier moment, by less than this.
const SKEW: Duration = Duration::from_hours(1);

impl Handle {
    /// The revision from which on every decision is kept.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn kept_after(&self) -> BoxFuture<'_, Result<Revision, ReadError>> {
        async move {
            let now = self.published.state.load().revision;
            let store = self.store.clone();
            let oldest = tokio::task::spawn_blocking(move || since(&store, Revision(0), 1))
                .await
                .map_err(io::Error::other)??;
            Ok(oldest.first().map_or(now, |batch| batch.decided_at))
        }
        .boxed()
    }

    /// What came after a revision, at most `limit` batches of it.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn history(
        &self,
        after: Revision,
        limit: usize,
    ) -> BoxFuture<'_, Result<History, ReadError>> {
        async move {
            let state = self.published.state.load_full();
            if after > state.revision {
                return Ok(History::TooOld(state));
            }
            let store = self.store.clone();
            let disk = self.store.disk();
            let batches = disk.run(move || since(&store, after, limit)).await?;
            let contiguous = batches
                .first()
                .map_or(after == state.revision, |first| first.decided_at == after);
            if !contiguous {
                return Ok(History::TooOld(self.published.state.load_full()));
            }
            let recorded = batches.into_iter().map(Recorded::from);
            Ok(History::Batches(recorded.collect()))
        }
        .boxed()
    }

    /// The newest decisions, newest first and without a hole: at most `limit`, and fewer if they are long.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn newest(&self, limit: usize) -> BoxFuture<'_, Result<Vec<Recorded>, ReadError>> {
        self.recorded(move |txn| {
            let table = txn.open_table(HISTORY)?;
            let (mut batches, mut bytes) = (Vec::new(), 0);
            for entry in table.iter()?.rev().take(limit) {
                let batch = batch_of(entry)?;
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

    /// The decisions that are kept and ended before a revision, newest first. Before [`Handle::kept_after`] there are
    /// holes: only what lasts is kept.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn before(
        &self,
        before: Revision,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<Recorded>, ReadError>> {
        self.recorded(move |txn| {
            let (history, audit) = (txn.open_table(HISTORY)?, txn.open_table(AUDIT)?);
            let newest = history.range(..before.0)?.rev();
            let earlier = shown(txn)?.start..before.0;
            let newest = newest.chain(audit.range(earlier)?.rev());
            newest.take(limit).map(batch_of).collect()
        })
        .boxed()
    }

    /// The same that ended after a revision, oldest first.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn after(
        &self,
        after: Revision,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<Recorded>, ReadError>> {
        self.recorded(move |txn| {
            let (history, audit) = (txn.open_table(HISTORY)?, txn.open_table(AUDIT)?);
            let after = after.0.saturating_add(1);
            let oldest = audit.range(after.max(shown(txn)?.start)..)?;
            let oldest = oldest.chain(history.range(after..)?);
            oldest.take(limit).map(batch_of).collect()
        })
        .boxed()
    }

    /// The same as [`Handle::before`], of those that have an event about `subject`.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn about(
        &self,
        subject: &Subject,
        before: Revision,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<Recorded>, ReadError>> {
        let key = subjects::key(subject);
        self.recorded(move |txn| {
            let Some(index) = subjects::open(txn)? else {
                return Ok(Vec::new());
            };
            let (history, audit) = (txn.open_table(HISTORY)?, txn.open_table(AUDIT)?);
            let oldest = shown(txn)?.start;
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

    async fn recorded(
        &self,
        read: impl FnOnce(&ReadTransaction) -> Result<Vec<Vec<u8>>, redb::Error> + Send + 'static,
    ) -> Result<Vec<Recorded>, ReadError> {
        self.store.settled().await?;
        let batches = self.store.read(read).await?;
        let recorded = batches
            .iter()
            .map(|bytes| decode(bytes).map(Recorded::from));
        Ok(recorded.collect::<io::Result<_>>()?)
    }

    /// The decisions that ended after a revision, oldest first, from the archive too. Those before the moment `from` may be
    /// left out.
    ///
    /// # Errors
    /// When the file cannot be read, or the archive is needed and cannot.
    pub fn audit(
        &self,
        after: Revision,
        from: UnixNano,
        limit: usize,
    ) -> BoxFuture<'_, Result<AuditPage, AuditError>> {
        async move {
            // In this order: what is forgotten in between is in the archive.
            let recorded = self.after(after, limit).await?;
            let trail = self.store.read(extent).await.map_err(ReadError::Storage)?;
            let here = match &trail {
                Some(trail) => shown_after(trail),
                None => self.kept_after().await?,
            };
            let archived = trail.and_then(|trail| trail.archived);
            let archived = archived.filter(|archived| archived.up_to >= here.0);
            let kept_after = archived.map_or(here, |archived| Revision(archived.after));
            let oldest = recorded.first().map(|first| first.batch.at);
            let earlier = after < here && oldest.is_none_or(|oldest| oldest.plus(SKEW) > from);
            let needed = earlier && kept_after < here;
            if let Some(archive) = self.archive.as_ref().filter(|_| needed) {
                let cluster = archive::cluster(&self.members);
                let earlier = archive.after(cluster, after, from, here).await?;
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

    /// The state after the last decision that ended at or before `revision`.
    ///
    /// # Errors
    /// When that is in the future, or was forgotten.
    pub fn state_at(&self, revision: Revision) -> BoxFuture<'_, Result<Arc<State>, PastError>> {
        async move {
            let now = self.state();
            if revision == now.revision {
                return Ok(now);
            }
            if revision > now.revision {
                return Err(PastError::Future {
                    asked: revision,
                    current: now.revision,
                });
            }
            let store = self.store.clone();
            let disk = store.disk().clone();
            let state = disk.run(move || Ok(bring_back(&store, revision))).await??;
            Ok(Arc::new(state))
        }
        .boxed()
    }
}

type Entry<'a> = (AccessGuard<'a, u64>, AccessGuard<'a, &'static [u8]>);

fn batch_of(entry: Result<Entry<'_>, StorageError>) -> Result<Vec<u8>, redb::Error> {
    Ok(entry?.1.value().to_vec())
}
