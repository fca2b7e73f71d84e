//! Implements openraft's log storage traits for the store.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use prost::Message as _;
use redb::{Durability, ReadableTable as _};
use takt_control_wire::takt::control::log::v1 as stored;

use super::{LOG, LogStore, PURGED, VOTE, corruption_error, put_value};
use crate::codec;
use crate::types::{Entry, RaftLogId, TypeConfig, Vote};

/// Maximum bytes of Raft entries to return when openraft allows a partial read. openraft then requests the rest.
const READ_BYTES: usize = 8 << 20;

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let from = match range.start_bound() {
            Bound::Included(from) => *from,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let until = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(until) => *until,
            Bound::Unbounded => u64::MAX,
        };
        self.read_entries(from, until, usize::MAX).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read_entries(start, end, READ_BYTES).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        let Some(bytes) = self.get_value(VOTE).await? else {
            return Ok(None);
        };
        let vote = stored::Vote::decode(bytes.as_slice()).map_err(corruption_error)?;
        Ok(Some(codec::vote_from_stored(vote)))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        self.wait_for_writes().await?;
        let purged = self.read_log_id(PURGED).await?;
        let last = self
            .read(|txn| {
                let table = txn.open_table(LOG)?;
                Ok(table.last()?.map(|(_, entry)| entry.value().to_vec()))
            })
            .await?;
        let last = match last {
            Some(bytes) => Some(
                codec::decode_entry(&bytes)
                    .map_err(corruption_error)?
                    .log_id,
            ),
            None => purged,
        };
        Ok(LogState {
            last_purged_log_id: purged,
            last_log_id: last,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let bytes = codec::vote_to_stored(vote).encode_to_vec();
        self.write(Durability::Immediate, move |txn| {
            put_value(txn, VOTE, &bytes)
        })
        .await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().map(|entry| {
            let bytes = codec::entry_to_stored(&entry).encode_to_vec();
            (entry, bytes)
        });
        self.write_queue.append(entries.collect(), callback)
    }

    async fn truncate_after(&mut self, last: Option<RaftLogId>) -> io::Result<()> {
        let from = last.map_or(Bound::Unbounded, |last| Bound::Excluded(last.index));
        self.wait_for_writes().await?;
        self.write_queue
            .truncate_cache_after(last.map(|last| last.index));
        self.write(Durability::Immediate, move |txn| {
            txn.open_table(LOG)?
                .retain_in((from, Bound::Unbounded), |_, _| false)?;
            Ok(())
        })
        .await
    }

    async fn purge(&mut self, last: RaftLogId) -> io::Result<()> {
        let bytes = codec::log_id_to_stored(&last).encode_to_vec();
        self.wait_for_writes().await?;
        self.write_queue.purge_cache_up_to(last.index);
        self.write(Durability::Immediate, move |txn| {
            txn.open_table(LOG)?
                .retain_in(..=last.index, |_, _| false)?;
            put_value(txn, PURGED, &bytes)
        })
        .await
    }
}

impl LogStore {
    /// Returns the Raft entries in `from..until`, limited to about `bytes` in size but including at least the first.
    /// Reads the cache before the file, so that an entry that moves from the cache to the file meanwhile is not missed.
    async fn read_entries(&self, from: u64, until: u64, bytes: usize) -> io::Result<Vec<Entry>> {
        let mut recent = self.write_queue.cached_entries(from, until, bytes);
        let in_memory = recent.first().map_or(until, |first| first.log_id.index);
        if in_memory == from || from >= until {
            return Ok(recent);
        }
        let stored = self
            .read(move |txn| {
                let table = txn.open_table(LOG)?;
                let (mut entries, mut left) = (Vec::new(), bytes);
                for entry in table.range(from..in_memory)? {
                    let entry = entry?.1.value().to_vec();
                    if !entries.is_empty() && entry.len() > left {
                        return Ok((entries, false));
                    }
                    left = left.saturating_sub(entry.len());
                    entries.push(entry);
                }
                Ok((entries, bytes == usize::MAX))
            })
            .await?;
        let (stored, more) = stored;
        let stored = stored
            .iter()
            .map(|bytes| codec::decode_entry(bytes).map_err(corruption_error));
        let mut entries = stored.collect::<io::Result<Vec<_>>>()?;
        if more || entries.is_empty() {
            entries.append(&mut recent);
        }
        Ok(entries)
    }

    async fn read_log_id(&self, name: &'static str) -> io::Result<Option<RaftLogId>> {
        let Some(bytes) = self.get_value(name).await? else {
            return Ok(None);
        };
        let id = stored::LogId::decode(bytes.as_slice()).map_err(corruption_error)?;
        Ok(Some(codec::log_id_from_stored(id)))
    }
}
