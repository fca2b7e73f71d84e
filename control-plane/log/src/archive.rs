//! Copies the audit trail to an object store, if one is configured, before the local copy expires.
//!
//! The trail consists of batches, each with the events of one command. The leader uploads them as one object when it
//! has about 1 MiB, or when the oldest is a day old. An object's name contains the revisions that it covers, so any
//! node can learn what is archived by listing the objects.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use prost::Message as _;
use redb::{Durability, ReadTransaction, ReadableTable as _};
use takt_control_wire::takt::control::log::v1::{ArchivedBatches, Batch, Stretch};
use takt_domain::cluster::ClusterId;
use takt_kit::{Backoff, Tasks};
use takt_model::{Revision, UnixNano};

use crate::audit::{AuditTrailWriter, read_trail_metadata};
use crate::codec;
use crate::history::AppliedBatch;
use crate::members::MembershipManager;
use crate::store::{AUDIT, LogStore, corruption_error};

/// Interval between checks for batches to archive.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Delays between retries while the archive is unavailable.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_secs(300));
const OBJECT_BYTES: usize = 1 << 20;
/// Maximum time that a batch of events waits for more batches. An object is then uploaded even if it is smaller than
/// `OBJECT_BYTES`.
const WAIT_MAX: Duration = Duration::from_hours(24);

/// Location of the audit archive in an object store.
#[derive(Debug, Clone)]
pub struct AuditArchive {
    pub store: Arc<dyn ObjectStore>,
    /// Parent directory, with one subdirectory for each cluster.
    pub dir: Path,
}

/// Error from reading the audit archive.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    #[error("the audit archive in the object store is unavailable")]
    Unavailable(#[from] object_store::Error),
    #[error("the audit archive contains invalid data: {0}")]
    Corrupt(String),
}

/// The parsed name of an archive object, which covers the revisions `(after, up_to]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ArchiveObjectName {
    up_to: u64,
    after: u64,
    /// Latest timestamp of any batch in the object.
    at: UnixNano,
}

impl ArchiveObjectName {
    fn file_name(self) -> String {
        let Self { up_to, after, at } = self;
        format!("{up_to:020}-{after:020}-{:020}.pb", at.0)
    }

    /// Parses an object name. Returns `None` for objects that the archiver did not write.
    fn parse(name: &str) -> Option<Self> {
        let mut numbers = name.strip_suffix(".pb")?.split('-').map(str::parse);
        let mut next = || numbers.next()?.ok();
        let (up_to, after, at) = (next()?, next()?, UnixNano(next()?));
        Some(Self { up_to, after, at })
    }
}

impl AuditArchive {
    /// Lists the cluster's archive objects in revision order.
    async fn list_objects(
        &self,
        cluster: ClusterId,
    ) -> Result<Vec<ArchiveObjectName>, object_store::Error> {
        let dir = self.dir.clone().join(cluster.to_string());
        let objects: Vec<_> = self.store.list(Some(&dir)).try_collect().await?;
        let names = objects
            .iter()
            .filter_map(|object| object.location.filename());
        let mut object_names: Vec<ArchiveObjectName> =
            names.filter_map(ArchiveObjectName::parse).collect();
        object_names.sort_unstable();
        Ok(object_names)
    }

    /// Uploads the batches in `waiting` as one object, whose name is `part`. Skips the upload if `part` is `None`, or
    /// if the archive already has revisions after `waiting.after`. In either case, returns the newest range of
    /// revisions that the archive covers without a gap.
    async fn upload_if_missing(
        &self,
        cluster: ClusterId,
        waiting: UnarchivedBatches,
        part: Option<ArchiveObjectName>,
    ) -> Result<Stretch, object_store::Error> {
        let archived =
            newest_contiguous_range(&self.list_objects(cluster).await?).unwrap_or(Stretch {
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

    fn path(&self, cluster: ClusterId, part: ArchiveObjectName) -> Path {
        self.dir
            .clone()
            .join(cluster.to_string())
            .join(part.file_name())
    }

    /// Returns archived batches of events whose last revision is in `(after, up_to]`, oldest first. Reads at most one
    /// object, so the caller must call again for more. Skips objects whose batches are all older than the time `from`.
    pub(crate) async fn batches_after(
        &self,
        cluster: ClusterId,
        after: Revision,
        from: UnixNano,
        up_to: Revision,
    ) -> Result<Vec<AppliedBatch>, ArchiveError> {
        let object_names = self.list_objects(cluster).await?;
        let mut object_names = object_names.into_iter();
        let Some(part) = object_names.find(|part| part.up_to > after.0 && part.at >= from) else {
            return Ok(Vec::new());
        };
        let object = self.store.get(&self.path(cluster, part)).await?;
        let object = ArchivedBatches::decode(object.bytes().await?);
        let object = object.map_err(|error| ArchiveError::Corrupt(error.to_string()))?;
        let mut found = Vec::new();
        for batch in object.batches {
            let batch = codec::batch_from_stored(batch);
            let recorded = AppliedBatch::from(
                batch.map_err(|error| ArchiveError::Corrupt(error.to_string()))?,
            );
            if recorded.revision > after && recorded.revision <= up_to {
                found.push(recorded);
            }
        }
        Ok(found)
    }
}

/// Returns the revision range of the newest contiguous sequence of objects. The archive can have gaps, because batches
/// may have expired while it was unavailable or not configured.
fn newest_contiguous_range(object_names: &[ArchiveObjectName]) -> Option<Stretch> {
    let newest = object_names.last()?;
    let mut after = newest.after;
    for part in object_names.iter().rev() {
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

/// Returns the cluster ID that names this cluster's directory in the archive. Prefers the ID in the replicated state
/// to the node's own, because a restore from a backup changes only the node's own.
pub(crate) fn archive_cluster_id(members: &MembershipManager) -> ClusterId {
    let named = members.published.state.load().cluster.id;
    let own = named.or_else(|| members.identity.cluster());
    own.unwrap_or(ClusterId(uuid::Uuid::nil()))
}

/// Archives new batches of the audit trail periodically, until shutdown.
pub(crate) async fn run_archiver(
    archive: AuditArchive,
    members: MembershipManager,
    store: LogStore,
    tasks: Tasks,
) -> io::Result<()> {
    let mut pause = CHECK_INTERVAL;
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
            archived = archive_if_due(&archive, &members, &store) => archived?,
        };
        pause = match archived {
            Ok(()) => {
                backoff.reset();
                CHECK_INTERVAL
            }
            Err(error) => {
                let error = &error as &dyn std::error::Error;
                tracing::warn!(error, "failed to archive audit records; retrying");
                backoff.next_delay()
            }
        };
    }
}

/// Batches of the audit trail that are not archived yet, as far as this node knows.
struct UnarchivedBatches {
    /// Range that the archive covers, or `None` if this node has not listed the archive yet.
    archived: Option<Stretch>,
    after: u64,
    /// The oldest waiting batches, up to about the size of one object.
    batches: Vec<Batch>,
}

/// Reads the batches to archive next. Returns `None` if there is no audit trail yet, or if it has a gap.
fn read_unarchived_batches(
    txn: &ReadTransaction,
) -> Result<Option<UnarchivedBatches>, redb::Error> {
    let Some(trail) = read_trail_metadata(txn)?.filter(|trail| trail.gap.is_none()) else {
        return Ok(None);
    };
    let archived = trail.archived;
    let after = archived.map_or(0, |archived| archived.up_to);
    let after = after.max(trail.after);
    let (mut batches, mut bytes) = (Vec::new(), 0);
    for row in txn.open_table(AUDIT)?.range(after + 1..)? {
        let batch = row?.1;
        bytes += batch.value().len();
        batches.push(Batch::decode(batch.value()).map_err(corruption_error)?);
        if bytes >= OBJECT_BYTES {
            break;
        }
    }
    Ok(Some(UnarchivedBatches {
        archived,
        after,
        batches,
    }))
}

impl UnarchivedBatches {
    /// Returns the name under which to upload these batches, or `None` if they are still too small and too recent.
    fn due_object_name(&self, now: UnixNano) -> Option<ArchiveObjectName> {
        let (first, last) = (self.batches.first()?, self.batches.last()?);
        let bytes: usize = self.batches.iter().map(prost::Message::encoded_len).sum();
        let due = bytes >= OBJECT_BYTES || now.since(UnixNano(first.at)) >= WAIT_MAX;
        let latest = self.batches.iter().map(|batch| batch.at).max();
        due.then_some(ArchiveObjectName {
            up_to: last.decided_at + last.events.len() as u64,
            after: self.after,
            at: UnixNano(latest?),
        })
    }
}

/// Uploads the next archive object if one is due and this node is the leader. Leaders and followers both list the
/// archive when needed, and record locally which revisions are archived.
async fn archive_if_due(
    archive: &AuditArchive,
    members: &MembershipManager,
    store: &LogStore,
) -> io::Result<Result<(), object_store::Error>> {
    let Some(waiting) = store.read(read_unarchived_batches).await? else {
        return Ok(Ok(()));
    };
    let part = waiting.due_object_name(members.published.state.load().at);
    if part.is_none() && waiting.archived.is_some() {
        return Ok(Ok(()));
    }
    let after = waiting.after;
    let leads = members.leader() == Some(members.node);
    let written =
        archive.upload_if_missing(archive_cluster_id(members), waiting, part.filter(|_| leads));
    let archived = match written.await {
        Ok(archived) => archived,
        Err(error) => return Ok(Err(error)),
    };
    let noted = store.write(Durability::None, move |txn| {
        let mut trail = AuditTrailWriter::open(txn, Revision(after))?;
        trail.extent.archived = Some(archived);
        trail.save_metadata()
    });
    noted.await.map(Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_with_a_hole_is_whole_only_after_it() {
        let part = |after, up_to| ArchiveObjectName {
            up_to,
            after,
            at: UnixNano(0),
        };
        let stretch = |object_names: &[ArchiveObjectName]| {
            newest_contiguous_range(object_names).map(|all| (all.after, all.up_to))
        };
        assert_eq!(stretch(&[]), None);
        assert_eq!(stretch(&[part(0, 10), part(10, 20)]), Some((0, 20)));
        let all = [part(0, 10), part(15, 20), part(20, 30)];
        assert_eq!(stretch(&all), Some((15, 30)));
    }
}
