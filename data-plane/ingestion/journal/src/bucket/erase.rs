//! Rewrites the entries of a log without the spans of one tenant (ADR 43).
//!
//! An entry keeps its number, its ID and its offsets, so fencing is not affected. The write is not conditional. A
//! paused owner can therefore bring back an entry that the next owner has deleted, and must then delete it again.

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use object_store::ObjectStoreExt as _;
use takt_model::TenantId;

use super::entry::{self, Entry, EntryKind};
use super::objects::{EntryReadResult, EntryStore};
use crate::OpenError;

/// Number of entries that are rewritten concurrently. Each is decompressed in memory.
const CONCURRENT_REWRITES: usize = 8;

#[derive(Debug, thiserror::Error)]
pub(super) enum EraseError {
    #[error("entry {0} is damaged, so its spans stay until the journal discards it")]
    Damaged(u64),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error("cannot access the journal's bucket: {0}")]
    Store(#[from] object_store::Error),
}

impl EntryStore {
    /// Empties the tenant's records in the entries `numbers`, which are in ascending order.
    pub(super) async fn erase(&self, tenant: &TenantId, numbers: &[u64]) -> Result<(), EraseError> {
        let rewrites = numbers.iter().map(|it| self.erase_entry(tenant, *it));
        let rewrites = stream::iter(rewrites.collect::<Vec<_>>());
        let results: Vec<_> = rewrites
            .buffer_unordered(CONCURRENT_REWRITES)
            .collect()
            .await;

        self.delete_if_obsolete(numbers).await?;
        results.into_iter().collect()
    }

    async fn erase_entry(&self, tenant: &TenantId, number: u64) -> Result<(), EraseError> {
        let entry = match self.read_entry(number).await? {
            EntryReadResult::Entry(entry) => entry,
            EntryReadResult::Damaged => return Err(EraseError::Damaged(number)),
            EntryReadResult::Absent => return Ok(()),
        };

        let tenant = tenant.clone();
        let rewritten = takt_kit::blocking(move || encode_without(&tenant, number, entry));
        if let Some(bytes) = rewritten.await? {
            self.store.put(&self.path(number), bytes.into()).await?;
        }
        Ok(())
    }

    /// Deletes the entries among `numbers` that the log no longer needs, according to its newest entry.
    async fn delete_if_obsolete(&self, numbers: &[u64]) -> Result<(), EraseError> {
        let Some(last) = numbers.last() else {
            return Ok(());
        };
        let Some((_, newest)) = self.newest_header_from(*last).await? else {
            return Ok(());
        };

        let has_ended = newest.kind == EntryKind::End;
        let mut obsolete = numbers.to_vec();
        obsolete.retain(|number| has_ended || *number < newest.needed);
        Ok(self.delete(obsolete.into_iter()).await?)
    }
}

/// Encodes the entry `number` with empty records for `tenant`. Returns `None` if it has no spans of that tenant.
fn encode_without(
    tenant: &TenantId,
    number: u64,
    mut entry: Entry,
) -> Result<Option<Bytes>, EraseError> {
    let content = entry.checkpoints().zip(entry.records());
    let (checkpoints, records) = content.ok_or(EraseError::Damaged(number))?;
    if !records.iter().any(|record| record.has_spans_of(tenant)) {
        return Ok(None);
    }

    let records = Vec::from_iter(records.into_iter().map(|it| it.without_spans_of(tenant)));
    Ok(Some(entry::encode(
        &mut entry.header,
        &checkpoints,
        &records,
    )))
}
