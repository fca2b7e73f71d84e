//! Backs up the control log to a single file, and restores it.
//!
//! A backup contains the oldest retained snapshot (the *base*), every batch of events after the base, and the audit
//! records from before it. A restore creates the log file of a single voter, which other nodes can then join.

use std::cell::Cell;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use futures::Stream;
use openraft::{LogId, Membership, StoredMembership};
use prost::Message as _;
use redb::{Durability, ReadTransaction, ReadableTable as _};
use sha2::{Digest as _, Sha256};
use takt_control_wire::takt::control::log::v1::backup_part::Part;
use takt_control_wire::takt::control::log::v1::{self as stored, BackupPart};
use takt_domain::{ApplyOutcome, State};
use takt_model::{NodeId, Revision};
use tokio::sync::mpsc;

use crate::LEVEL;
use crate::audit::{self, AuditTrailWriter};
use crate::checkpoints::{oldest_checkpoint, reset_to_snapshot};
use crate::codec::{self, DecodeError};
use crate::handle::LogHandle;
use crate::node::{IN_PROCESS, Settings};
use crate::store::{
    APPLIED, AUDIT, Disk, HISTORY, LogStore, PURGED, QueuedHistoryBatch, SnapshotWriter, VOTE,
    decode_batch, put_value, set_current_snapshot, snapshot_reader, subjects,
};
use crate::types::{AppliedRaftPosition, LeaderId, Vote};

const VERSION: u32 = 2;
/// Approximate size of the chunks of the backup stream. The base snapshot is also split into parts of this size.
const CHUNK_BYTES: usize = 256 * 1024;
/// Maximum length of one protobuf message (a *part*) in a backup file. A larger length indicates corruption.
const PART_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Maximum number of chunks buffered for a slow reader.
const MAX_BUFFERED_CHUNKS: usize = 4;
/// Number of batches that a restore writes between two syncs.
const BATCHES_PER_SYNC: usize = 10_000;
/// Raft term and log index at which a restored voter starts.
const FIRST_TERM_AND_INDEX: u64 = 1;

impl LogHandle {
    /// Streams a backup of everything that this node has applied. Read the stream to its end: a restore rejects a
    /// file without its trailer.
    pub fn backup(&self) -> impl Stream<Item = io::Result<Bytes>> + Send + use<> {
        let (chunks, out) = mpsc::channel(MAX_BUFFERED_CHUNKS);
        let store = self.store.clone();
        let level = self.local_state().cluster.level;
        tokio::task::spawn_blocking(move || {
            let failed = chunks.clone();
            let mut sink = BackupWriter {
                chunks,
                buffer: Vec::new(),
                checksum: Sha256::new(),
            };
            let unwritten = store.unwritten_batches(Revision(0));
            let written =
                store.read_blocking(|txn| write_backup(txn, &unwritten, level, &mut sink));
            if let Err(error) = written {
                // The send fails only if the reader has disconnected.
                let _ = failed.blocking_send(Err(error));
            }
        });
        futures::stream::unfold(out, |mut out| async move { Some((out.recv().await?, out)) })
    }
}

/// Encodes and checksums the parts of a backup, and sends them to the reader in chunks.
struct BackupWriter {
    chunks: mpsc::Sender<io::Result<Bytes>>,
    buffer: Vec<u8>,
    checksum: Sha256,
}

impl BackupWriter {
    fn write_part(&mut self, part: Part) -> Result<(), redb::Error> {
        let begun = self.buffer.len();
        let part = BackupPart { part: Some(part) };
        self.buffer.extend(part.encode_length_delimited_to_vec());
        self.checksum.update(&self.buffer[begun..]);
        if self.buffer.len() >= CHUNK_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), redb::Error> {
        let chunk = Bytes::from(std::mem::take(&mut self.buffer));
        let gone = |_| {
            io::Error::new(
                io::ErrorKind::BrokenPipe,
                "the reader of the backup stream has disconnected",
            )
        };
        self.chunks.blocking_send(Ok(chunk)).map_err(gone)?;
        Ok(())
    }
}

fn write_backup(
    txn: &ReadTransaction,
    unwritten: &[Arc<QueuedHistoryBatch>],
    level: u32,
    sink: &mut BackupWriter,
) -> Result<(), redb::Error> {
    let history = txn.open_table(HISTORY)?;
    let base = oldest_checkpoint(txn)?;
    let after = base.as_ref().map_or(0, |(revision, _)| *revision);
    let in_file = history
        .last()?
        .map_or(after, |(revision, _)| revision.value());
    let rest = unwritten.iter().filter(|row| row.revision > in_file);
    let newest = unwritten.last().map_or(0, |row| row.revision);
    let first = history
        .first()?
        .map(|(_, batch)| decode_batch(batch.value()));
    let oldest = match (audit::read_trail_start(txn)?, first) {
        (Some(oldest), _) => oldest,
        (None, Some(first)) => first?.decided_at,
        (None, None) => Revision(after),
    };
    sink.write_part(Part::Header(stored::BackupHeader {
        version: VERSION,
        level,
        revision: newest.max(in_file),
        earlier_after: Some(oldest.0),
    }))?;
    if let Some((_, sealed)) = base {
        let mut base = snapshot_reader(txn, &sealed)?;
        loop {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES);
            base.by_ref()
                .take(CHUNK_BYTES as u64)
                .read_to_end(&mut chunk)?;
            if chunk.is_empty() {
                break;
            }
            sink.write_part(Part::Base(chunk))?;
        }
    }
    let earlier = txn.open_table(AUDIT)?;
    let shown = earlier.range(audit::visible_trail_revisions(txn)?)?;
    for entry in shown.chain(history.range(..=after)?) {
        let batch = entry?.1;
        if !decode_batch(batch.value())?.is_routine_for_audit() {
            let batch = stored::Batch::decode(batch.value()).map_err(io::Error::other)?;
            sink.write_part(Part::Earlier(batch))?;
        }
    }
    let mut batches = 0;
    for entry in history.range(after + 1..)? {
        let (_, batch) = entry?;
        let batch = stored::Batch::decode(batch.value()).map_err(io::Error::other)?;
        sink.write_part(Part::Batch(batch))?;
        batches += 1;
    }
    for row in rest {
        let batch = stored::Batch::decode(row.batch.as_slice()).map_err(io::Error::other)?;
        sink.write_part(Part::Batch(batch))?;
        batches += 1;
    }
    let checksum = sink.checksum.clone().finalize().to_vec();
    sink.write_part(Part::Trailer(stored::BackupTrailer { batches, checksum }))?;
    sink.flush()
}

/// Summary of a backup: its first and last revision, and the number of commands applied between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BackupSummary {
    pub oldest: Revision,
    pub newest: Revision,
    pub batches: u64,
}

/// Error from restoring a backup. A failed restore removes its partial log file.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error(
        "`{0}` already exists; stop Takt, move its `control` directory away, and restore again"
    )]
    Exists(PathBuf),
    #[error("cannot read the backup")]
    Read(#[from] io::Error),
    #[error("cannot write `{path}`")]
    Write {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("the backup is damaged: {0}")]
    Damaged(&'static str),
    #[error(
        "the backup has format version {version} and event level {level}, but this version of Takt reads only \
         up to format {VERSION} and level {LEVEL}; use a newer version"
    )]
    TooNew { version: u32, level: u32 },
    #[error("the backup contains invalid data: {0}")]
    Decode(String),
}

impl From<DecodeError> for RestoreError {
    fn from(error: DecodeError) -> Self {
        Self::Decode(error.to_string())
    }
}

impl Settings {
    /// Creates this node's log file from a backup, with this node as the only voter. Blocks the thread.
    ///
    /// # Errors
    /// Fails in the same cases as [`restore()`].
    pub fn restore(&self, backup: impl Read) -> Result<BackupSummary, RestoreError> {
        let address = self.address.as_deref().unwrap_or(IN_PROCESS);
        restore(backup, &self.dir, self.node, address)
    }
}

/// Creates the log file of a single voter in `dir` from a backup. Blocks the thread.
///
/// # Errors
/// Fails if the backup is damaged or too new, if `dir` already contains a log, or on an I/O error.
pub fn restore(
    backup: impl Read,
    dir: &Path,
    node: NodeId,
    address: &str,
) -> Result<BackupSummary, RestoreError> {
    let path = dir.join(crate::node::FILE);
    if path.exists() {
        return Err(RestoreError::Exists(path));
    }
    let failed = |source| RestoreError::Write {
        path: path.clone(),
        source,
    };
    takt_kit::file::create_private_dir(dir).map_err(failed)?;
    let unfinished = path.with_extension("restoring");
    // Remove the partial file of a restore that was killed.
    match std::fs::remove_file(&unfinished) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
        Ok(()) | Err(_) => {}
    }
    let made = restore_into_file(backup, &unfinished, node, address);
    let finished = made.and_then(|restored| {
        takt_kit::file::rename_durably(&unfinished, &path).map_err(failed)?;
        Ok(restored)
    });
    if finished.is_err() {
        // The file may not exist, and the original error matters more.
        let _ = std::fs::remove_file(&unfinished);
    }
    finished
}

fn restore_into_file(
    backup: impl Read,
    path: &Path,
    node: NodeId,
    address: &str,
) -> Result<BackupSummary, RestoreError> {
    let failed = |source| RestoreError::Write {
        path: path.to_owned(),
        source,
    };
    let store = LogStore::open(Disk::File, path, LEVEL).map_err(failed)?;
    let store = store.ok_or_else(|| RestoreError::Exists(path.to_owned()))?;
    let mut waiting = Vec::new();
    let base = Cell::new(Revision(0));
    let on_batch = |revision: Revision, batch| {
        waiting.push((revision, batch));
        if waiting.len() >= BATCHES_PER_SYNC {
            write_batches(&store, base.get(), &mut waiting).map_err(failed)?;
        }
        Ok(())
    };
    let begin = |begun: BaseSnapshot| {
        base.set(begun.revision);
        let begun = begun.base.finish(begun.applied).and_then(|sealed| {
            store.write_blocking(Durability::Immediate, |txn| {
                reset_to_snapshot(txn, base.get(), &sealed)?;
                audit::reset_trail(txn, begun.earlier_after)
            })
        });
        begun.map_err(failed)
    };
    let (state, restored) =
        read_backup(backup, Some(SnapshotWriter::begin(&store)), begin, on_batch)?;
    write_batches(&store, base.get(), &mut waiting).map_err(failed)?;
    subjects::rebuild_index(&store).map_err(failed)?;
    init_as_only_voter(&store, &state, node, address).map_err(failed)?;
    Ok(restored)
}

/// Reads, verifies and replays a whole backup, and returns the resulting state. Blocks the thread.
///
/// # Errors
/// Fails if the backup is unreadable, damaged or too new.
pub fn replay_backup(backup: impl Read) -> Result<(State, BackupSummary), RestoreError> {
    read_backup(backup, None, |_| Ok(()), |_, _| Ok(()))
}

/// Reads the bytes of the snapshot at the start of a backup, and also writes them to `copy_to`, if set.
struct BaseSnapshotReader<'a, R> {
    source: &'a mut BackupReader<R>,
    /// The next part, which is read ahead.
    next: Option<Part>,
    chunk: io::Cursor<Vec<u8>>,
    copy_to: Option<SnapshotWriter>,
}

impl<R: Read> Read for BaseSnapshotReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.chunk.read(buffer)?;
            if read > 0 || buffer.is_empty() {
                return Ok(read);
            }
            let Some(Part::Base(chunk)) = &mut self.next else {
                return Ok(0);
            };
            let chunk = std::mem::take(chunk);
            if let Some(keep) = &mut self.copy_to {
                keep.write(&chunk)?;
            }
            self.chunk = io::Cursor::new(chunk);
            self.next = self.source.next_part()?;
        }
    }
}

/// The snapshot at the start of a backup, during a restore. Its bytes are written to `base`, and the caller must still
/// finish that writer.
struct BaseSnapshot {
    base: SnapshotWriter,
    revision: Revision,
    applied: AppliedRaftPosition,
    /// Revision after which the backup's audit trail starts.
    earlier_after: Revision,
}

/// Reads and verifies a backup, and returns the state at its end with a summary.
///
/// If the backup starts with a snapshot and `copy_to` is set, writes the snapshot there and passes it to `begin`. Then
/// calls `on_batch` with the last revision and the encoded bytes of each batch of events, oldest first.
fn read_backup(
    backup: impl Read,
    copy_to: Option<SnapshotWriter>,
    begin: impl FnOnce(BaseSnapshot) -> Result<(), RestoreError>,
    mut on_batch: impl FnMut(Revision, Vec<u8>) -> Result<(), RestoreError>,
) -> Result<(State, BackupSummary), RestoreError> {
    let mut source = BackupReader::new(backup);
    let Some(Part::Header(header)) = source.next_part()? else {
        return Err(RestoreError::Damaged(
            "the file does not start with a backup header",
        ));
    };
    // Format 1 is format 2 without the `Part::Earlier` parts, which contain the audit trail.
    if header.version > VERSION || header.level > LEVEL {
        let (version, level) = (header.version, header.level);
        return Err(RestoreError::TooNew { version, level });
    }
    let mut next = source.next_part()?;
    let mut state = State::default();
    if let Some(Part::Base(_)) = next {
        let mut base = BaseSnapshotReader {
            source: &mut source,
            next,
            chunk: io::Cursor::default(),
            copy_to,
        };
        let applied;
        (state, applied) = codec::read_snapshot(&mut base, LEVEL)?;
        next = base.next;
        if let Some(copy_to) = base.copy_to {
            let revision = state.revision;
            begin(BaseSnapshot {
                base: copy_to,
                revision,
                applied,
                earlier_after: header.earlier_after.map_or(revision, Revision),
            })?;
        }
    }
    let oldest = state.revision;
    let mut earlier = Revision(0);
    while let Some(Part::Earlier(stored)) = next {
        let encoded = stored.encode_to_vec();
        let batch = codec::batch_from_stored(stored)?;
        let revision = batch.end_revision();
        if batch.decided_at < earlier || revision > oldest {
            return Err(RestoreError::Damaged(
                "the backup's records are out of order",
            ));
        }
        earlier = revision;
        on_batch(revision, encoded)?;
        next = source.next_part()?;
    }
    let mut batches = 0;
    while let Some(Part::Batch(stored)) = next {
        let encoded = stored.encode_to_vec();
        let batch = codec::batch_from_stored(stored)?;
        if !matches!(state.apply(&batch), ApplyOutcome::Applied(_)) {
            return Err(RestoreError::Damaged("its history has a gap"));
        }
        batches += 1;
        on_batch(state.revision, encoded)?;
        next = source.next_part()?;
    }
    let whole = matches!(next, Some(Part::Trailer(ref trailer)) if trailer.batches == batches
        && trailer.checksum == source.checksum_before_trailer);
    if !whole {
        return Err(RestoreError::Damaged(
            "the backup is truncated, or its checksum is wrong",
        ));
    }
    // The cluster's level may have been raised after the header's level was read.
    if state.cluster.level > LEVEL {
        let (version, level) = (header.version, state.cluster.level);
        return Err(RestoreError::TooNew { version, level });
    }
    let newest = state.revision;
    let restored = BackupSummary {
        oldest,
        newest,
        batches,
    };
    Ok((state, restored))
}

/// Writes the encoded batches of events in `waiting` to the log file, and empties `waiting`. `base` is the revision of
/// the backup's snapshot: batches up to it go to the audit trail, and later batches go to the history.
fn write_batches(
    store: &LogStore,
    base: Revision,
    waiting: &mut Vec<(Revision, Vec<u8>)>,
) -> io::Result<()> {
    let earlier = waiting.partition_point(|(revision, _)| *revision <= base);
    store.write_blocking(Durability::Immediate, |txn| {
        let mut trail = AuditTrailWriter::open(txn, base)?;
        for (revision, batch) in waiting.drain(..earlier) {
            trail.put(revision.0, &batch)?;
        }
        trail.save_metadata()?;
        let mut table = txn.open_table(HISTORY)?;
        for (revision, batch) in waiting.drain(..) {
            table.insert(revision.0, batch.as_slice())?;
        }
        Ok(())
    })
}

/// Stores `state` as the current snapshot, with a Raft membership in which `node` at `address` is the only voter.
fn init_as_only_voter(
    store: &LogStore,
    state: &State,
    node: NodeId,
    address: &str,
) -> io::Result<()> {
    let node = node.0;
    let at = LogId::new(FIRST_TERM_AND_INDEX.into(), FIRST_TERM_AND_INDEX);
    let nodes = [(node, openraft::BasicNode::new(address))];
    let membership = Membership::new(
        vec![[node].into()],
        nodes
            .into_iter()
            .collect::<std::collections::BTreeMap<_, _>>(),
    );
    let membership = membership.map_err(io::Error::other)?;
    let applied = AppliedRaftPosition {
        last: Some(at),
        membership: StoredMembership::new(Some(at), membership),
    };
    let vote = Vote {
        leader_id: LeaderId {
            term: FIRST_TERM_AND_INDEX,
            voted_for: node,
        },
        committed: false,
    };
    let sealed = store.write_snapshot(state, &applied)?;
    store.write_blocking(Durability::Immediate, |txn| {
        set_current_snapshot(txn, &sealed)?;
        put_value(
            txn,
            APPLIED,
            &codec::applied_position_to_stored(&applied).encode_to_vec(),
        )?;
        put_value(txn, PURGED, &codec::log_id_to_stored(&at).encode_to_vec())?;
        put_value(txn, VOTE, &codec::vote_to_stored(&vote).encode_to_vec())
    })
}

/// Reads the parts of a backup file and computes their checksum.
struct BackupReader<R> {
    file: io::BufReader<R>,
    checksum: Sha256,
    /// Checksum of all bytes before the trailer. Empty until the trailer is read.
    checksum_before_trailer: Vec<u8>,
}

impl<R: Read> BackupReader<R> {
    fn new(file: R) -> Self {
        Self {
            file: io::BufReader::with_capacity(CHUNK_BYTES, file),
            checksum: Sha256::new(),
            checksum_before_trailer: Vec::new(),
        }
    }

    /// Reads the next protobuf message of the backup. Returns `None` at the end of the file, or if this version does
    /// not know the kind of message.
    fn next_part(&mut self) -> io::Result<Option<Part>> {
        let before = self.checksum.clone();
        let Some(length) = self.read_part_length()? else {
            return Ok(None);
        };
        let mut bytes = vec![0; length];
        let read = self.file.read_exact(&mut bytes);
        read.map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => truncated_error(),
            _ => error,
        })?;
        self.checksum.update(&bytes);
        let part = BackupPart::decode(bytes.as_slice())
            .map_err(io::Error::other)?
            .part;
        if let Some(Part::Trailer(_)) = part {
            self.checksum_before_trailer = before.finalize().to_vec();
        }
        Ok(part)
    }

    fn read_part_length(&mut self) -> io::Result<Option<usize>> {
        let mut prefix = Vec::with_capacity(5);
        loop {
            let mut byte = [0];
            if self.file.read(&mut byte)? == 0 {
                return match prefix.as_slice() {
                    [] => Ok(None),
                    _ => Err(truncated_error()),
                };
            }
            prefix.push(byte[0]);
            if byte[0] < 0x80 {
                break;
            }
            if prefix.len() == 5 {
                return Err(part_too_large_error());
            }
        }
        self.checksum.update(&prefix);
        let length = prost::decode_length_delimiter(prefix.as_slice()).map_err(io::Error::other)?;
        if length > PART_BYTES_MAX {
            return Err(part_too_large_error());
        }
        Ok(Some(length))
    }
}

fn truncated_error() -> io::Error {
    io::Error::new(
        io::ErrorKind::UnexpectedEof,
        "the file is truncated or damaged; copy it again, or use another backup",
    )
}

fn part_too_large_error() -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        "a record in the backup declares a length above the maximum",
    )
}
