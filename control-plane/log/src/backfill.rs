//! Fetches from other nodes the events that this node skipped when it caught up by installing a snapshot.
//!
//! The skipped revisions are called the *gap*. The node fills the gap from newest to oldest, so that what it can serve
//! stays contiguous. It hides its own older events until the gap is closed.

use std::io;
use std::time::Duration;

use prost::Message as _;
use redb::{Durability, ReadableTable as _, WriteTransaction};
use takt_control_wire::takt::control::log::v1::{Batch, Stretch};
use takt_control_wire::takt::control::raft::v1::PastResponse;
use takt_kit::Tasks;
use takt_model::Revision;

use crate::audit::{AuditTrailWriter, read_trail_metadata, visible_trail_revisions};
use crate::checkpoints;
use crate::codec;
use crate::members::MembershipManager;
use crate::store::subjects::{index_batches, subject_keys};
use crate::store::{AUDIT, HISTORY, LogStore, corruption_error, decode_batch};

/// Interval between checks for a gap.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Approximate size of one response to another node. No batch of events is added once this size is exceeded.
const PAGE_BYTES: usize = 2 << 20;

/// Periodically fetches from other nodes the events that this node skipped by installing a snapshot, until shutdown.
pub(crate) async fn run_history_backfill(
    members: MembershipManager,
    store: LogStore,
    tasks: Tasks,
) -> io::Result<()> {
    loop {
        tokio::select! {
            biased;
            () = tasks.stopped() => return Ok(()),
            fetch = fetch_missing_batches(&members, &store) => fetch?,
        }
        tokio::select! {
            biased;
            () = tasks.stopped() => return Ok(()),
            () = tokio::time::sleep(CHECK_INTERVAL) => {}
        }
    }
}

/// Requests the batches of events that this node skipped by installing a snapshot, from each other node in turn. If
/// all of them report that they have no older batches, gives up, and discards this node's batches from before the gap.
async fn fetch_missing_batches(members: &MembershipManager, store: &LogStore) -> io::Result<()> {
    if read_history_gap(store).await?.is_none() {
        return Ok(());
    }
    let others = members.other_members();
    let mut exhausted = 0;
    for (node, address) in &others {
        while let Some(gap) = read_history_gap(store).await? {
            let up_to = Revision(gap.up_to);
            let fetch = members
                .client
                .fetch_history(*node, address, up_to, REQUEST_TIMEOUT);
            let response = match fetch.await {
                Ok(response) => response,
                Err(error) => {
                    tracing::debug!(%node, %error, "cannot fetch older control log history from a peer yet");
                    break;
                }
            };
            if response.after >= gap.up_to {
                exhausted += usize::from(response.end);
                break;
            }
            let filled = store.write(Durability::None, move |txn| {
                store_fetched_batches(txn, gap, response)
            });
            filled.await?;
        }
    }
    match read_history_gap(store).await? {
        None => {
            tracing::info!(
                "fetched older control log history from other nodes; this node had only the history since its snapshot"
            )
        }
        Some(gap) if exhausted == others.len() && exhausted > 0 => {
            let given_up = store.write(Durability::None, move |txn| abandon_history_gap(txn, gap));
            given_up.await?;
            tracing::info!(
                after = gap.up_to,
                "the other nodes have no older control log history"
            );
        }
        Some(_) => {}
    }
    Ok(())
}

async fn read_history_gap(store: &LogStore) -> io::Result<Option<Stretch>> {
    let trail = store.read(read_trail_metadata).await?;
    Ok(trail.and_then(|trail| trail.gap))
}

/// Stores the batches of events in another node's `response`, and shrinks `gap`, the range of revisions that this node
/// lacks. Does nothing if the gap has changed since the request.
fn store_fetched_batches(
    txn: &WriteTransaction,
    gap: Stretch,
    response: PastResponse,
) -> Result<(), redb::Error> {
    let mut trail = AuditTrailWriter::open(txn, Revision(gap.after))?;
    if trail.extent.gap != Some(gap) {
        // Another snapshot was installed in the meantime.
        return Ok(());
    }
    let mut history = txn.open_table(HISTORY)?;
    let first = history
        .first()?
        .map(|(_, batch)| decode_batch(batch.value()));
    let mut begins = match first {
        Some(first) => first?.decided_at,
        None => checkpoints::newest_checkpoint_revision(txn)?,
    };
    let mut added = Vec::new();
    for stored in response.batches {
        let bytes = stored.encode_to_vec();
        let batch = codec::batch_from_stored(stored).map_err(corruption_error)?;
        let revision = batch.end_revision();
        if revision.0 <= gap.after {
            break;
        }
        if revision == begins {
            trail.remove(revision.0)?;
            history.insert(revision.0, bytes.as_slice())?;
            begins = batch.decided_at;
        } else if batch.is_routine_for_audit() {
            continue;
        } else {
            trail.put(revision.0, &bytes)?;
        }
        added.push((revision.0, subject_keys(&batch)));
    }
    index_batches(txn, added.iter().map(|(revision, keys)| (*revision, keys)))?;
    trail.extent.gap = (response.after > gap.after).then_some(Stretch {
        up_to: response.after,
        ..gap
    });
    trail.save_metadata()
}

/// Gives up on fetching the missing revisions in `gap`. The audit trail then starts at the end of the gap, and older
/// records are deleted when the history is next trimmed.
fn abandon_history_gap(txn: &WriteTransaction, gap: Stretch) -> Result<(), redb::Error> {
    let mut trail = AuditTrailWriter::open(txn, Revision(gap.after))?;
    if trail.extent.gap == Some(gap) {
        trail.extent.gap = None;
        trail.extent.after = gap.up_to;
    }
    trail.save_metadata()
}

/// Returns one page of stored batches of events, newest first from the revision `up_to`, for a node that lacks them.
pub(crate) async fn read_history_page(
    store: &LogStore,
    up_to: Revision,
) -> io::Result<PastResponse> {
    store.wait_for_writes().await?;
    store
        .read(move |txn| {
            let (history, audit) = (txn.open_table(HISTORY)?, txn.open_table(AUDIT)?);
            let shown = visible_trail_revisions(txn)?;
            let newest = history.range(..=up_to.0)?.rev();
            let rows = newest.chain(audit.range(shown.start..=up_to.0)?.rev());
            let (mut batches, mut bytes) = (Vec::new(), 0);
            for row in rows {
                let row = row?.1;
                bytes += row.value().len();
                let batch = Batch::decode(row.value()).map_err(corruption_error)?;
                let after = batch.decided_at;
                batches.push(batch);
                if bytes > PAGE_BYTES {
                    return Ok(PastResponse {
                        batches,
                        after,
                        end: false,
                    });
                }
            }
            let trail = read_trail_metadata(txn)?;
            let first = history
                .first()?
                .map(|(_, batch)| decode_batch(batch.value()));
            let after = match (&trail, first) {
                (None, Some(first)) => first?.decided_at.0,
                (None, None) => up_to.0,
                (Some(_), _) => shown.start - 1,
            };
            Ok(PastResponse {
                batches,
                after: after.min(up_to.0),
                end: trail.is_none_or(|trail| trail.gap.is_none()),
            })
        })
        .await
}
