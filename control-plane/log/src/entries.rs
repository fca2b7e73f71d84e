//! Raw access to a node's Raft log and snapshot, which the simulation checks.

use futures::FutureExt as _;
use futures::future::BoxFuture;
use redb::ReadableTable as _;
use takt_model::Term;

use crate::codec;
use crate::handle::{LogHandle, ReadError};
use crate::store::{LOG, corruption_error};

/// One entry of the Raft log of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncodedRaftEntry {
    pub index: u64,
    pub term: Term,
    /// The entry in its stored encoding.
    pub bytes: Vec<u8>,
}

impl LogHandle {
    /// Returns the index of the last Raft entry in the snapshot that this node would load at a
    /// restart, or `None` if it has no snapshot.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn stored_snapshot_index(&self) -> BoxFuture<'_, Result<Option<u64>, ReadError>> {
        async move {
            let store = self.store.clone();
            let read = move || store.current_snapshot();
            let snapshot = self.store.disk().run_blocking(read).await?;
            let last = snapshot.and_then(|snapshot| snapshot.applied.last);
            Ok(last.map(|id| id.index))
        }
        .boxed()
    }

    /// Returns all Raft log entries in this node's file, applied or not, in order.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn encoded_raft_entries(&self) -> BoxFuture<'_, Result<Vec<EncodedRaftEntry>, ReadError>> {
        async move {
            let stored = self.store.read(|txn| {
                let table = txn.open_table(LOG)?;
                let mut entries = Vec::new();
                for entry in table.iter()? {
                    let (index, bytes) = entry?;
                    entries.push((index.value(), bytes.value().to_vec()));
                }
                Ok(entries)
            });
            let mut entries = Vec::new();
            for (index, bytes) in stored.await? {
                let entry = codec::decode_entry(&bytes).map_err(corruption_error)?;
                let term = Term(entry.log_id.leader_id.term);
                entries.push(EncodedRaftEntry { index, term, bytes });
            }
            Ok(entries)
        }
        .boxed()
    }
}
