//! Lists, reads, creates and deletes the objects that store the entries of one log.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{Either, select};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt as _, PutMode};
use tokio::time::sleep;
use uuid::Uuid;

use super::BucketLatency;
use super::entry::{Entry, EntryHeader, EntryKind, EntryParseError};
use crate::faults::JournalFault;
use crate::{Metrics, OpenError};

/// Number of bytes to request when only an entry's header is needed. If the header is longer, the whole entry is read.
const HEAD_BYTES: u64 = 4096;
/// A write that takes longer than this is sent a second time (hedged). The first response is used.
/// While the bucket is slow, a write may take twice its typical latency.
const HEDGE_AFTER: Duration = Duration::from_secs(1);
/// Maximum number of objects in one delete request. S3 allows 1,000, but a busy SeaweedFS can then exceed the timeout.
const DELETE_BATCH: usize = 100;

#[derive(Debug, Clone)]
pub(super) struct EntryStore {
    pub(super) store: Arc<dyn ObjectStore>,
    pub(super) dir: Path,
    pub(super) metrics: Metrics,
    pub(super) latency: BucketLatency,
}

/// The result of reading an entry.
#[derive(Debug)]
pub(super) enum EntryReadResult {
    Entry(Entry),
    Damaged,
    Absent,
}

/// The result of one attempt to create an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CreateOutcome {
    Ours,
    Theirs,
    /// The store reported a conflict, but the entry does not exist.
    Nothing,
}

impl EntryStore {
    pub(super) fn path(&self, number: u64) -> Path {
        self.dir.clone().join(format!("{number:020}"))
    }

    /// Returns the numbers of all entries in ascending order.
    pub(super) async fn list_entry_numbers(&self) -> Result<Vec<u64>, Error> {
        self.list_entry_numbers_from(0).await
    }

    /// Returns the numbers of the entries from `from` on, in ascending order.
    ///
    /// A versioned bucket keeps a delete marker for each deleted entry. Starting the listing at `from` avoids scanning
    /// the delete markers of earlier entries.
    pub(super) async fn list_entry_numbers_from(&self, from: u64) -> Result<Vec<u64>, Error> {
        let dir = Some(&self.dir);
        let listed = match from.checked_sub(1) {
            Some(before) => self.store.list_with_offset(dir, &self.path(before)),
            None => self.store.list(dir),
        };
        let listed: Vec<_> = listed.try_collect().await?;
        let names = listed
            .iter()
            .filter_map(|object| object.location.filename());
        let mut numbers: Vec<u64> = names.filter_map(|name| name.parse().ok()).collect();
        // Some stores ignore the offset.
        numbers.retain(|number| *number >= from);
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Reads a whole entry.
    pub(super) async fn read_entry(&self, number: u64) -> Result<EntryReadResult, OpenError> {
        let path = self.path(number);
        let bytes = async { self.store.get(&path).await?.bytes().await };
        parse_get_response(&path, bytes.await)
    }

    /// Reads enough of an entry to parse its header.
    pub(super) async fn read_header(&self, number: u64) -> Result<EntryReadResult, OpenError> {
        let path = self.path(number);
        match self.store.get_range(&path, 0..HEAD_BYTES).await {
            Ok(bytes) if Entry::parse(&bytes).is_ok() => parse_get_response(&path, Ok(bytes)),
            Err(Error::NotFound { .. }) => Ok(EntryReadResult::Absent),
            // The header is long, or the object is empty and so has no range to read.
            Ok(_) | Err(_) => self.read_entry(number).await,
        }
    }

    /// Reads an entry's header. Also reads its checkpoints unless the entry is before `base`, the
    /// newest entry with a full checkpoint state.
    pub(super) async fn read_for_recovery(
        &self,
        number: u64,
        base: u64,
    ) -> Result<EntryReadResult, OpenError> {
        match self.read_header(number).await? {
            EntryReadResult::Entry(entry) if number >= base && entry.checkpoints().is_none() => {
                self.read_entry(number).await
            }
            found => Ok(found),
        }
    }

    /// Returns the highest entry number, and the header of the newest readable entry. Returns `None` for an empty log.
    pub(super) async fn newest_header(&self) -> Result<Option<(u64, EntryHeader)>, OpenError> {
        self.newest_header_from(0).await
    }

    /// Finds the newest header like [`Self::newest_header`], but lists the entries before `from` only if no later entry
    /// can be read.
    pub(super) async fn newest_header_from(
        &self,
        from: u64,
    ) -> Result<Option<(u64, EntryHeader)>, OpenError> {
        self.newest_header_in_listing(self.list_entry_numbers_from(from).await?, from)
            .await
    }

    /// Returns the result of [`Self::newest_header_from`], for a caller that has just listed the log. `numbers` are the
    /// listed entry numbers from `from` on. The log is listed again only if that listing turns out to be insufficient.
    pub(super) async fn newest_header_in_listing(
        &self,
        mut numbers: Vec<u64>,
        mut from: u64,
    ) -> Result<Option<(u64, EntryHeader)>, OpenError> {
        loop {
            let last = numbers.last().copied();
            let mut is_outdated = false;
            while !is_outdated && let Some(number) = numbers.pop() {
                match self.read_header(number).await? {
                    EntryReadResult::Entry(entry) => {
                        return Ok(last.map(|last| (last, entry.header)));
                    }
                    EntryReadResult::Absent => is_outdated = true,
                    EntryReadResult::Damaged => {}
                }
            }
            match (is_outdated, from) {
                (true, _) => {}
                (false, 0) => return Ok(last.map(|last| (last, EntryHeader::default()))),
                (false, _) => from = 0,
            }
            numbers = self.list_entry_numbers_from(from).await?;
        }
    }

    /// Creates the entry `number`, unless an entry with that number exists.
    ///
    /// An existing entry may come from an earlier attempt of this process whose response was lost. After a conflict,
    /// this method therefore reads the existing entry and compares its ID with `id`.
    pub(super) async fn create(
        &self,
        number: u64,
        id: Uuid,
        bytes: &Bytes,
    ) -> Result<CreateOutcome, OpenError> {
        let path = self.path(number);
        let put = || {
            self.store
                .put_opts(&path, bytes.clone().into(), PutMode::Create.into())
        };
        let hedge_after = HEDGE_AFTER.max(2 * self.latency.typical());
        let hedged = async {
            match select(put(), pin!(sleep(hedge_after))).await {
                Either::Left((done, _)) => done,
                Either::Right(((), first)) => {
                    self.metrics.hedges.inc();
                    select(first, put()).await.factor_first().0
                }
            }
        };
        match self.latency.measure(hedged).await {
            Ok(_) => return Ok(CreateOutcome::Ours),
            Err(Error::AlreadyExists { .. }) if JournalFault::TrustExists.is_enabled() => {
                return Ok(CreateOutcome::Theirs);
            }
            Err(Error::AlreadyExists { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(match self.read_header(number).await {
            Ok(EntryReadResult::Entry(entry)) if entry.header.id == id => CreateOutcome::Ours,
            Ok(EntryReadResult::Absent) => CreateOutcome::Nothing,
            Ok(EntryReadResult::Entry(_)) => match self.newest_header_from(number).await? {
                // Our entry was stored, read and deleted. A paused process has since written a stale fence in its
                // place.
                Some((last, head)) if last > number && !head.fences.contains(&number) => {
                    CreateOutcome::Ours
                }
                Some(_) | None => CreateOutcome::Theirs,
            },
            Ok(EntryReadResult::Damaged) | Err(OpenError::Newer(_)) => CreateOutcome::Theirs,
            Err(error) => return Err(error),
        })
    }

    /// Logs and counts an unreadable entry as lost. Tries to copy the entry's bytes to a `.damaged` object, which is
    /// kept when the log is truncated or ended.
    pub(super) async fn quarantine_entry(&self, number: u64) {
        self.metrics.count_loss();
        let entry = self.path(number);
        let copy = self.dir.clone().join(format!("{number:020}.damaged"));
        let copied = async {
            let bytes = self.store.get(&entry).await?.bytes().await?;
            self.store.put(&copy, bytes.into()).await
        };
        let copy = copied.await.map(|_| copy.to_string()).ok();
        tracing::error!(%entry, copy, "a journal entry is missing or damaged: its spans are lost, and other spans may be stored twice");
    }

    pub(super) async fn delete(&self, numbers: impl Iterator<Item = u64>) -> Result<(), Error> {
        delete(
            &*self.store,
            numbers.map(|number| self.path(number)).collect(),
        )
        .await
    }

    /// If the log has ended, deletes its entries, except the last one and those that record a takeover (fences).
    pub(super) async fn clean_up_ended_log(&self) -> Result<(), OpenError> {
        let Some((last, head)) = self
            .newest_header()
            .await?
            .filter(|(_, head)| head.kind == EntryKind::End)
        else {
            return Ok(());
        };
        let stays =
            |number: &u64| head.fences.contains(number) && !JournalFault::ForgetFences.is_enabled();
        let numbers = self.list_entry_numbers().await?.into_iter();
        Ok(self
            .delete(numbers.filter(|number| *number < last && !stays(number)))
            .await?)
    }
}

fn parse_get_response(
    path: &Path,
    bytes: Result<Bytes, Error>,
) -> Result<EntryReadResult, OpenError> {
    let bytes = match bytes {
        Err(Error::NotFound { .. }) => return Ok(EntryReadResult::Absent),
        bytes => bytes?,
    };
    match Entry::parse(&bytes) {
        Ok(entry) => Ok(EntryReadResult::Entry(entry)),
        Err(EntryParseError::Damaged) => Ok(EntryReadResult::Damaged),
        Err(EntryParseError::Newer) => Err(OpenError::Newer(path.to_string())),
    }
}

/// Deletes objects in batches. A missing object counts as deleted.
pub(super) async fn delete(store: &dyn ObjectStore, paths: Vec<Path>) -> Result<(), Error> {
    let mut paths = paths.into_iter();
    while !paths.as_slice().is_empty() {
        let batch = Vec::from_iter(paths.by_ref().take(DELETE_BATCH).map(Ok));
        let mut deleted = store.delete_stream(stream::iter(batch).boxed());
        while let Some(deleted) = deleted.next().await {
            match deleted {
                Ok(_) | Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}
