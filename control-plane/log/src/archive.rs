//! Decisions that outlived the history also go to an object store, if there is one, before they are forgotten here.
//!
//! The leader writes them in objects of about a MiB or, where less is decided, of a day. An object's name says what is
//! in it, so one list tells every node how far the archive goes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use prost::Message as _;
use redb::{Durability, ReadTransaction};
use takt_domain::cluster::ClusterId;
use takt_kit::{Backoff, Tasks};
use takt_model::{Revision, UnixNano};
use takt_wire::takt::control::log::v1::{ArchivedBatches, Batch, Stretch};

use crate::audit::{Trail, extent};
use crate::codec;
use crate::history::Recorded;
use crate::members::Members;
use crate::store::{AUDIT, Store, corrupt};

/// How often it looks whether there is something to write.
const EVERY: Duration = Duration::from_secs(5);
/// Delays while the archive is unavailable.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_secs(300));
const OBJECT_BYTES: usize = 1 << 20;
/// Less than that is written when the oldest of it is so old.
const WAIT_MAX: Duration = Duration::from_hours(24);

/// A directory of an object store.
#[derive(Debug, Clone)]
pub struct Archive {
    pub store: Arc<dyn ObjectStore>,
    /// Each cluster has a directory of its own in it.
    pub dir: Path,
}

/// Why the archive says nothing.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    #[error("the audit archive in the object store is unavailable")]
    Silent(#[from] object_store::Error),
    #[error("the audit archive contains invalid data: {0}")]
    Damaged(String),
}

/// What the name of an object says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Part {
    up_to: u64,
    after: u64,
    /// The latest moment at which any of it was decided.
    at: UnixNano,
}

impl Part {
    fn name(self) -> String {
        let Self { up_to, after, at } = self;
        format!("{up_to:020}-{after:020}-{:020}.pb", at.0)
    }

    /// `None` for what others have put there.
    fn parse(name: &str) -> Option<Self> {
        let mut numbers = name.strip_suffix(".pb")?.split('-').map(str::parse);
        let mut next = || numbers.next()?.ok();
        let (up_to, after, at) = (next()?, next()?, UnixNano(next()?));
        Some(Self { up_to, after, at })
    }
}

impl Archive {
    /// In order.
    async fn parts(&self, cluster: ClusterId) -> Result<Vec<Part>, object_store::Error> {
        let dir = self.dir.clone().join(cluster.to_string());
        let objects: Vec<_> = self.store.list(Some(&dir)).try_collect().await?;
        let names = objects
            .iter()
            .filter_map(|object| object.location.filename());
        let mut parts: Vec<Part> = names.filter_map(Part::parse).collect();
        parts.sort_unstable();
        Ok(parts)
    }

    /// How far the archive goes, after it was given an object unless somebody else had written that.
    async fn go_on(
        &self,
        cluster: ClusterId,
        waiting: Waiting,
        part: Option<Part>,
    ) -> Result<Stretch, object_store::Error> {
        let archived = newest_stretch(&self.parts(cluster).await?).unwrap_or(Stretch {
            after: waiting.after,
            up_to: waiting.after,
        });
        let Some(part) = part.filter(|_| archived.up_to <= waiting.after) else {
            return Ok(archived);
        };
        let batches = waiting.batches;
        let object = ArchivedBatches { batches }.encode_to_vec();
        self.store
            .put(&self.path(cluster, part), object.into())
            .await?;
        let up_to = part.up_to;
        Ok(Stretch { up_to, ..archived })
    }

    fn path(&self, cluster: ClusterId, part: Part) -> Path {
        self.dir.clone().join(cluster.to_string()).join(part.name())
    }

    /// Decisions after one revision and up to another, oldest first: those of the first object that has any from the
    /// moment `from` on.
    pub(crate) async fn after(
        &self,
        cluster: ClusterId,
        after: Revision,
        from: UnixNano,
        up_to: Revision,
    ) -> Result<Vec<Recorded>, ArchiveError> {
        let parts = self.parts(cluster).await?;
        let mut parts = parts.into_iter();
        let Some(part) = parts.find(|part| part.up_to > after.0 && part.at >= from) else {
            return Ok(Vec::new());
        };
        let object = self.store.get(&self.path(cluster, part)).await?;
        let object = ArchivedBatches::decode(object.bytes().await?);
        let object = object.map_err(|error| ArchiveError::Damaged(error.to_string()))?;
        let mut found = Vec::new();
        for batch in object.batches {
            let batch = codec::batch_from(batch);
            let recorded =
                Recorded::from(batch.map_err(|error| ArchiveError::Damaged(error.to_string()))?);
            if recorded.revision > after && recorded.revision <= up_to {
                found.push(recorded);
            }
        }
        Ok(found)
    }
}

/// The newest parts in a row between which nothing is missing. Decisions may have been forgotten while there was no archive,
/// or none that answered.
fn newest_stretch(parts: &[Part]) -> Option<Stretch> {
    let newest = parts.last()?;
    let mut after = newest.after;
    for part in parts.iter().rev() {
        if part.up_to < after {
            break;
        }
        after = after.min(part.after);
    }
    Some(Stretch {
        after,
        up_to: newest.up_to,
    })
}

/// Under which name a cluster archives: that in its state, which a restored one keeps.
pub(crate) fn cluster(members: &Members) -> ClusterId {
    let named = members.published.state.load().cluster.id;
    let own = named.or_else(|| members.identity.cluster());
    own.unwrap_or(ClusterId(uuid::Uuid::nil()))
}

/// Writes what is to be written, until told to stop.
pub(crate) async fn run(
    archive: Archive,
    members: Members,
    store: Store,
    tasks: Tasks,
) -> io::Result<()> {
    let mut pause = EVERY;
    let mut backoff = BACKOFF;
    loop {
        tokio::select! {
            biased;
            () = tasks.stopped() => return Ok(()),
            () = tokio::time::sleep(pause) => {}
        }
        let archived = tokio::select! {
            biased;
            () = tasks.stopped() => return Ok(()),
            archived = put(&archive, &members, &store) => archived?,
        };
        pause = match archived {
            Ok(()) => {
                backoff.reset();
                EVERY
            }
            Err(error) => {
                let error = &error as &dyn std::error::Error;
                tracing::warn!(error, "failed to archive audit records; retrying");
                backoff.delay()
            }
        };
    }
}

/// What outlived the history and is not archived yet, as far as this node knows.
struct Waiting {
    /// `None` until the archive was looked at.
    archived: Option<Stretch>,
    after: u64,
    /// At most about an object of them.
    batches: Vec<Batch>,
}

/// `None` while nothing was ever forgotten here, or something is missing.
fn waiting(txn: &ReadTransaction) -> Result<Option<Waiting>, redb::Error> {
    let Some(trail) = extent(txn)?.filter(|trail| trail.gap.is_none()) else {
        return Ok(None);
    };
    let archived = trail.archived;
    let after = archived.map_or(0, |archived| archived.up_to);
    let after = after.max(trail.after);
    let (mut batches, mut bytes) = (Vec::new(), 0);
    for row in txn.open_table(AUDIT)?.range(after + 1..)? {
        let batch = row?.1;
        bytes += batch.value().len();
        batches.push(Batch::decode(batch.value()).map_err(corrupt)?);
        if bytes >= OBJECT_BYTES {
            break;
        }
    }
    Ok(Some(Waiting {
        archived,
        after,
        batches,
    }))
}

impl Waiting {
    /// The object that is to be written, if there is enough for one.
    fn part(&self, now: UnixNano) -> Option<Part> {
        let (first, last) = (self.batches.first()?, self.batches.last()?);
        let bytes: usize = self.batches.iter().map(prost::Message::encoded_len).sum();
        let due = bytes >= OBJECT_BYTES || now.since(UnixNano(first.at)) >= WAIT_MAX;
        let latest = self.batches.iter().map(|batch| batch.at).max();
        due.then_some(Part {
            up_to: last.decided_at + last.events.len() as u64,
            after: self.after,
            at: UnixNano(latest?),
        })
    }
}

/// Writes the next object if this node leads; the others look what is written.
async fn put(
    archive: &Archive,
    members: &Members,
    store: &Store,
) -> io::Result<Result<(), object_store::Error>> {
    let Some(waiting) = store.read(waiting).await? else {
        return Ok(Ok(()));
    };
    let part = waiting.part(members.published.state.load().at);
    if part.is_none() && waiting.archived.is_some() {
        return Ok(Ok(()));
    }
    let after = waiting.after;
    let leads = members.leader() == Some(members.node);
    let written = archive.go_on(cluster(members), waiting, part.filter(|_| leads));
    let archived = match written.await {
        Ok(archived) => archived,
        Err(error) => return Ok(Err(error)),
    };
    let noted = store.write(Durability::None, move |txn| {
        let mut trail = Trail::open(txn, Revision(after))?;
        trail.extent.archived = Some(archived);
        trail.close()
    });
    noted.await.map(Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_with_a_hole_is_whole_only_after_it() {
        let part = |after, up_to| Part {
            up_to,
            after,
            at: UnixNano(0),
        };
        let stretch = |parts: &[Part]| newest_stretch(parts).map(|all| (all.after, all.up_to));
        assert_eq!(stretch(&[]), None);
        assert_eq!(stretch(&[part(0, 10), part(10, 20)]), Some((0, 20)));
        let all = [part(0, 10), part(15, 20), part(20, 30)];
        assert_eq!(stretch(&all), Some((15, 30)));
    }
}
