//! Takes over a log. The procedure is the same whether the owner has crashed, has restarted, or is still running.
//!
//! In a versioned bucket, a takeover must scan the delete markers of the journal once, which delays
//! it. A busy process deletes 345,600 entries a day.

use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::entry::{self, EntryHeader, EntryKind};
use super::log::StoredEntry;
use super::objects::{CreateOutcome, EntryReadResult, EntryStore};
use super::writer::LogTail;
use crate::faults::JournalFault;
use crate::{Checkpoint, Offset, OpenError};

/// Number of entries that a takeover reads concurrently.
pub(super) const MAX_CONCURRENT_READS: usize = 32;

/// The state of a log as its previous owner left it.
#[derive(Debug, Default)]
pub(super) struct RecoveredLog {
    pub(super) tail: LogTail,
    /// The entries with records that are still needed, in order.
    pub(super) stored: Vec<StoredEntry>,
    /// The number of the oldest entry that may still exist. Deletion resumes there.
    pub(super) oldest: u64,
}

/// Takes over a log and returns its state. First writes a *fence*: an entry with the number that the previous owner
/// would use next. An entry can be created only once, so that owner's next write fails.
///
/// # Errors
/// Fails with [`OpenError::Ended`] if the log has ended. Also fails if a request to the store fails, or this version
/// cannot read the log.
pub(super) async fn fence_and_recover(
    objects: &EntryStore,
    node: &str,
) -> Result<RecoveredLog, OpenError> {
    // Only a listing from the start finds the entries that the last owner has not deleted yet. Later listings skip
    // them.
    let listed = objects.list_entry_numbers().await?;
    let oldest = listed.first().copied().unwrap_or_default();
    let mut newest = objects.newest_header_in_listing(listed, 0).await?;
    loop {
        let (number, last) = match newest {
            Some((_, head)) if head.kind == EntryKind::End => return Err(OpenError::Ended),
            Some((last, head)) => (last + 1, head),
            None => (0, EntryHeader::default()),
        };
        let mut head = last.for_next_entry(EntryKind::Fence, node);
        head.fences.push(number);
        let bytes = entry::encode(&mut head, &[], &[]);
        if objects.create(number, head.id, &bytes).await? == CreateOutcome::Ours {
            // If this process was paused after the listing, the fence may fill the place of a deleted entry. Such a
            // fence stays in the bucket but has no effect.
            let numbers = objects.list_entry_numbers_from(number).await?;
            if numbers.last() == Some(&number) || JournalFault::NoSecondLook.is_enabled() {
                return recover_log(objects, oldest, number, head).await;
            }
        }
        newest = objects.newest_header_from(number.saturating_sub(1)).await?;
    }
}

/// Rebuilds the state of a log from the entries before entry number `fence`, which this process has just written with
/// the header `head`. `oldest` is the lowest listed entry number. Unreadable entries are quarantined and skipped.
async fn recover_log(
    objects: &EntryStore,
    oldest: u64,
    fence: u64,
    head: EntryHeader,
) -> Result<RecoveredLog, OpenError> {
    let from = if JournalFault::NoMark.is_enabled() {
        oldest
    } else {
        head.needed
    };
    let base = head.base;
    let entries = stream::iter(from..fence).map(|number| async move {
        let entry_lookup = objects.read_for_recovery(number, base).await?;
        Ok::<_, OpenError>((number, entry_lookup))
    });
    let mut entries = entries.buffered(MAX_CONCURRENT_READS);
    let (mut tail, mut stored) = (LogTail::default(), Vec::new());
    while let Some((number, entry_lookup)) = entries.try_next().await? {
        let notes = match &entry_lookup {
            EntryReadResult::Entry(entry) => {
                stored.extend(StoredEntry::from_header(number, &entry.header));
                if number < base {
                    Some(Vec::new())
                } else {
                    entry.checkpoints()
                }
            }
            EntryReadResult::Damaged | EntryReadResult::Absent => None,
        };
        match notes {
            Some(notes) => notes.iter().for_each(|note| tail.state.apply(note)),
            // An even newer owner has deleted the entry. The first write will detect its fence.
            None if objects.list_entry_numbers_from(fence).await?.last() > Some(&fence) => break,
            None => objects.quarantine_entry(number).await,
        }
    }
    tail.state.apply(&Checkpoint::Mark(Offset(head.mark)));
    if let Some(first) = stored.first().filter(|_| JournalFault::NoMark.is_enabled()) {
        tail.state.rewind_watermark(Offset(first.first));
    }
    (tail.number, tail.head) = (fence + 1, head);
    Ok(RecoveredLog {
        tail,
        stored,
        oldest,
    })
}
