//! The entries of one log as objects.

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

use super::entry::{Entry, Head, Kind, Unreadable};
use crate::flaws::Flaw;
use crate::{Metrics, OpenError};

/// A head is nearly always within so many bytes, and often the notes are.
const HEAD_BYTES: u64 = 4096;
/// An entry that takes longer is sent a second time; whichever comes first counts.
const HEDGE_AFTER: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
pub(super) struct Objects {
    pub(super) store: Arc<dyn ObjectStore>,
    pub(super) dir: Path,
    pub(super) metrics: Metrics,
}

/// What stands under a number.
#[derive(Debug)]
pub(super) enum Found {
    Entry(Entry),
    Damaged,
    Absent,
}

/// What came of one attempt to create an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Created {
    Ours,
    Theirs,
    /// The store told of a conflict, and nothing is there.
    Nothing,
}

impl Objects {
    pub(super) fn path(&self, number: u64) -> Path {
        self.dir.clone().join(format!("{number:020}"))
    }

    /// Returns the numbers of all entries in ascending order.
    pub(super) async fn numbers(&self) -> Result<Vec<u64>, Error> {
        self.numbers_from(0).await
    }

    /// Returns the numbers of the entries from `from` on, in ascending order.
    ///
    /// A versioned bucket keeps a delete marker for each deleted entry. A listing that starts after them does not scan them.
    pub(super) async fn numbers_from(&self, from: u64) -> Result<Vec<u64>, Error> {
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

    /// All of an entry.
    pub(super) async fn whole(&self, number: u64) -> Result<Found, OpenError> {
        let path = self.path(number);
        let bytes = async { self.store.get(&path).await?.bytes().await };
        found(&path, bytes.await)
    }

    /// At least the head of an entry.
    pub(super) async fn beginning(&self, number: u64) -> Result<Found, OpenError> {
        let path = self.path(number);
        match self.store.get_range(&path, 0..HEAD_BYTES).await {
            Ok(bytes) if Entry::parse(&bytes).is_ok() => found(&path, Ok(bytes)),
            Err(Error::NotFound { .. }) => Ok(Found::Absent),
            // A long head, or no bytes at all, of which there is no range.
            Ok(_) | Err(_) => self.whole(number).await,
        }
    }

    /// The highest number there is, with the last head that can be read.
    pub(super) async fn newest(&self) -> Result<Option<(u64, Head)>, OpenError> {
        self.newest_from(0).await
    }

    /// Returns the result of [`Self::newest`], but lists the entries before `from` only if no later one can be read.
    pub(super) async fn newest_from(&self, from: u64) -> Result<Option<(u64, Head)>, OpenError> {
        self.newest_among(self.numbers_from(from).await?, from)
            .await
    }

    /// Returns the result of [`Self::newest_from`] for a caller that has just listed the `numbers` from `from` on.
    pub(super) async fn newest_among(
        &self,
        mut numbers: Vec<u64>,
        mut from: u64,
    ) -> Result<Option<(u64, Head)>, OpenError> {
        loop {
            let last = numbers.last().copied();
            let mut is_outdated = false;
            while !is_outdated && let Some(number) = numbers.pop() {
                match self.beginning(number).await? {
                    Found::Entry(entry) => return Ok(last.map(|last| (last, entry.head))),
                    Found::Absent => is_outdated = true,
                    Found::Damaged => {}
                }
            }
            match (is_outdated, from) {
                (true, _) => {}
                (false, 0) => return Ok(last.map(|last| (last, Head::default()))),
                (false, _) => from = 0,
            }
            numbers = self.numbers_from(from).await?;
        }
    }

    /// "Exists already" is not yet a refusal: it may be an earlier attempt of ours whose answer was lost.
    pub(super) async fn create(
        &self,
        number: u64,
        id: Uuid,
        bytes: &Bytes,
    ) -> Result<Created, OpenError> {
        let path = self.path(number);
        let put = || {
            self.store
                .put_opts(&path, bytes.clone().into(), PutMode::Create.into())
        };
        let put = match select(put(), pin!(sleep(HEDGE_AFTER))).await {
            Either::Left((done, _)) => done,
            Either::Right(((), first)) => {
                self.metrics.hedges.inc();
                select(first, put()).await.factor_first().0
            }
        };
        match put {
            Ok(_) => return Ok(Created::Ours),
            Err(Error::AlreadyExists { .. }) if Flaw::TrustExists.is_on() => {
                return Ok(Created::Theirs);
            }
            Err(Error::AlreadyExists { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(match self.beginning(number).await {
            Ok(Found::Entry(entry)) if entry.head.id == id => Created::Ours,
            Ok(Found::Absent) => Created::Nothing,
            Ok(Found::Entry(_)) => match self.newest_from(number).await? {
                // Ours was here, was read and deleted; this is of one who slept and fenced the gap.
                Some((last, head)) if last > number && !head.fences.contains(&number) => {
                    Created::Ours
                }
                Some(_) | None => Created::Theirs,
            },
            Ok(Found::Damaged) | Err(OpenError::Newer(_)) => Created::Theirs,
            Err(error) => return Err(error),
        })
    }

    /// Counts an entry that cannot be read. What there is of it is copied to a name that is not deleted with the log.
    pub(super) async fn give_up(&self, number: u64) {
        self.metrics.lost.inc();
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

    /// Deletes all of a log that has ended but its fences and its end.
    pub(super) async fn clear(&self) -> Result<(), OpenError> {
        let Some((last, head)) = self
            .newest()
            .await?
            .filter(|(_, head)| head.kind == Kind::End)
        else {
            return Ok(());
        };
        let stays = |number: &u64| head.fences.contains(number) && !Flaw::ForgetFences.is_on();
        let numbers = self.numbers().await?.into_iter();
        Ok(self
            .delete(numbers.filter(|number| *number < last && !stays(number)))
            .await?)
    }
}

fn found(path: &Path, bytes: Result<Bytes, Error>) -> Result<Found, OpenError> {
    let bytes = match bytes {
        Err(Error::NotFound { .. }) => return Ok(Found::Absent),
        bytes => bytes?,
    };
    match Entry::parse(&bytes) {
        Ok(entry) => Ok(Found::Entry(entry)),
        Err(Unreadable::Damaged) => Ok(Found::Damaged),
        Err(Unreadable::Newer) => Err(OpenError::Newer(path.to_string())),
    }
}

/// In as few requests as the store allows. What is not there counts as deleted.
pub(super) async fn delete(store: &dyn ObjectStore, paths: Vec<Path>) -> Result<(), Error> {
    if paths.is_empty() {
        return Ok(());
    }
    let mut deleted = store.delete_stream(stream::iter(paths).map(Ok).boxed());
    while let Some(deleted) = deleted.next().await {
        match deleted {
            Ok(_) | Err(Error::NotFound { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
