//! Backs up the control log to a single file, and restores it.
//!
//! A backup contains the oldest checkpoint (the *base*), every batch after it, and the non-routine batches before it,
//! which preserve the audit trail. A restore creates the log file of a single voter, which other nodes can then join.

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
use takt_domain::{Applied, State};
use takt_model::{NodeId, Revision};
use takt_wire::takt::control::log::v1::backup_part::Part;
use takt_wire::takt::control::log::v1::{self as stored, BackupPart};
use tokio::sync::mpsc;

use crate::audit::{self, Trail};
use crate::codec::{self, DecodeError, LEVEL};
use crate::handle::Handle;
use crate::node::{IN_PROCESS, Settings};
use crate::past::{begin_with, oldest_checkpoint};
use crate::store::{
    APPLIED, AUDIT, Disk, HISTORY, PURGED, Row, Sealing, Store, VOTE, decode, name, put_value,
    reader, subjects,
};
use crate::types::{AppliedAt, LeaderId, Vote};

const VERSION: u32 = 2;
/// Approximate size of the chunks of the backup stream. The base snapshot is also split into parts of this size.
const PIECE_BYTES: usize = 256 * 1024;
/// Maximum length of one part of a backup file. A larger length indicates corruption.
const PART_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Maximum number of chunks buffered for a slow reader.
const PIECES_WAITING: usize = 4;
/// Number of batches that a restore writes between two syncs.
const BATCHES_PER_SYNC: usize = 10_000;
/// Raft term and log index at which a restored voter starts.
const BEGINNING: u64 = 1;

impl Handle {
    /// Streams a backup of everything that this node has applied. Read the stream to its end: a restore rejects a
    /// file without its trailer.
    pub fn backup(&self) -> impl Stream<Item = io::Result<Bytes>> + Send + use<> {
        let (pieces, out) = mpsc::channel(PIECES_WAITING);
        let store = self.store.clone();
        let level = self.state().cluster.level;
        tokio::task::spawn_blocking(move || {
            let failed = pieces.clone();
            let mut sink = Sink {
                pieces,
                waiting: Vec::new(),
                checksum: Sha256::new(),
            };
            let unwritten = store.unwritten(Revision(0));
            let written = store.read_now(|txn| write(txn, &unwritten, level, &mut sink));
            if let Err(error) = written {
                // The send fails only if the reader has disconnected.
                let _ = failed.blocking_send(Err(error));
            }
        });
        futures::stream::unfold(out, |mut out| async move { Some((out.recv().await?, out)) })
    }
}

/// Encodes and checksums the parts of a backup, and sends them to the reader in chunks.
struct Sink {
    pieces: mpsc::Sender<io::Result<Bytes>>,
    waiting: Vec<u8>,
    checksum: Sha256,
}

impl Sink {
    fn part(&mut self, part: Part) -> Result<(), redb::Error> {
        let begun = self.waiting.len();
        let part = BackupPart { part: Some(part) };
        self.waiting.extend(part.encode_length_delimited_to_vec());
        self.checksum.update(&self.waiting[begun..]);
        if self.waiting.len() >= PIECE_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), redb::Error> {
        let piece = Bytes::from(std::mem::take(&mut self.waiting));
        let gone = |_| {
            io::Error::new(
                io::ErrorKind::BrokenPipe,
                "the reader of the backup stream has disconnected",
            )
        };
        self.pieces.blocking_send(Ok(piece)).map_err(gone)?;
        Ok(())
    }
}

fn write(
    txn: &ReadTransaction,
    unwritten: &[Arc<Row>],
    level: u32,
    sink: &mut Sink,
) -> Result<(), redb::Error> {
    let history = txn.open_table(HISTORY)?;
    let base = oldest_checkpoint(txn)?;
    let after = base.as_ref().map_or(0, |(revision, _)| *revision);
    let in_file = history
        .last()?
        .map_or(after, |(revision, _)| revision.value());
    let rest = unwritten.iter().filter(|row| row.revision > in_file);
    let newest = unwritten.last().map_or(0, |row| row.revision);
    let first = history.first()?.map(|(_, batch)| decode(batch.value()));
    let oldest = match (audit::kept_after(txn)?, first) {
        (Some(oldest), _) => oldest,
        (None, Some(first)) => first?.decided_at,
        (None, None) => Revision(after),
    };
    sink.part(Part::Header(stored::BackupHeader {
        version: VERSION,
        level,
        revision: newest.max(in_file),
        earlier_after: Some(oldest.0),
    }))?;
    if let Some((_, sealed)) = base {
        let mut base = reader(txn, &sealed)?;
        loop {
            let mut piece = Vec::with_capacity(PIECE_BYTES);
            base.by_ref()
                .take(PIECE_BYTES as u64)
                .read_to_end(&mut piece)?;
            if piece.is_empty() {
                break;
            }
            sink.part(Part::Base(piece))?;
        }
    }
    let earlier = txn.open_table(AUDIT)?;
    let shown = earlier.range(audit::shown(txn)?)?;
    for entry in shown.chain(history.range(..=after)?) {
        let batch = entry?.1;
        if !decode(batch.value())?.is_routine() {
            let batch = stored::Batch::decode(batch.value()).map_err(io::Error::other)?;
            sink.part(Part::Earlier(batch))?;
        }
    }
    let mut batches = 0;
    for entry in history.range(after + 1..)? {
        let (_, batch) = entry?;
        let batch = stored::Batch::decode(batch.value()).map_err(io::Error::other)?;
        sink.part(Part::Batch(batch))?;
        batches += 1;
    }
    for row in rest {
        let batch = stored::Batch::decode(row.batch.as_slice()).map_err(io::Error::other)?;
        sink.part(Part::Batch(batch))?;
        batches += 1;
    }
    let checksum = sink.checksum.clone().finalize().to_vec();
    sink.part(Part::Trailer(stored::BackupTrailer { batches, checksum }))?;
    sink.flush()
}

/// Summary of a backup: the revision of its base, its last revision, and the number of batches between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restored {
    pub oldest: Revision,
    pub newest: Revision,
    pub batches: u64,
}

/// Error from restoring a backup. A failed restore removes its partial log file.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error("`{0}` already exists; restore into an empty directory")]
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
    pub fn restore(&self, backup: impl Read) -> Result<Restored, RestoreError> {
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
) -> Result<Restored, RestoreError> {
    let path = dir.join(crate::node::FILE);
    if path.exists() {
        return Err(RestoreError::Exists(path));
    }
    let failed = |source| RestoreError::Write {
        path: path.clone(),
        source,
    };
    std::fs::create_dir_all(dir).map_err(failed)?;
    let unfinished = path.with_extension("restoring");
    // Remove the partial file of a restore that was killed.
    match std::fs::remove_file(&unfinished) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
        Ok(()) | Err(_) => {}
    }
    let made = fill(backup, &unfinished, node, address);
    let finished = made.and_then(|restored| {
        takt_kit::file::rename(&unfinished, &path).map_err(failed)?;
        Ok(restored)
    });
    if finished.is_err() {
        // The file may not exist, and the original error matters more.
        let _ = std::fs::remove_file(&unfinished);
    }
    finished
}

fn fill(
    backup: impl Read,
    path: &Path,
    node: NodeId,
    address: &str,
) -> Result<Restored, RestoreError> {
    let failed = |source| RestoreError::Write {
        path: path.to_owned(),
        source,
    };
    let store = Store::open(Disk::File, path, LEVEL).map_err(failed)?;
    let store = store.ok_or_else(|| RestoreError::Exists(path.to_owned()))?;
    let mut waiting = Vec::new();
    let base = Cell::new(Revision(0));
    let take = |revision: Revision, batch| {
        waiting.push((revision, batch));
        if waiting.len() >= BATCHES_PER_SYNC {
            put(&store, base.get(), &mut waiting).map_err(failed)?;
        }
        Ok(())
    };
    let begin = |begun: Begun| {
        base.set(begun.revision);
        let begun = begun.base.finish(begun.applied).and_then(|sealed| {
            store.write_now(Durability::Immediate, |txn| {
                begin_with(txn, base.get(), &sealed)?;
                audit::begin(txn, begun.earlier_after)
            })
        });
        begun.map_err(failed)
    };
    let (state, restored) = read(backup, Some(Sealing::begin(&store)), begin, take)?;
    put(&store, base.get(), &mut waiting).map_err(failed)?;
    subjects::index_all(&store).map_err(failed)?;
    become_voter(&store, &state, node, address).map_err(failed)?;
    Ok(restored)
}

/// Reads, verifies and replays a whole backup, and returns the resulting state. Blocks the thread.
///
/// # Errors
/// Fails if the backup is unreadable, damaged or too new.
pub fn replay(backup: impl Read) -> Result<(State, Restored), RestoreError> {
    read(backup, None, |_| Ok(()), |_, _| Ok(()))
}

/// Reads the base snapshot from the parts of a backup, and copies each part to `keep`, if set.
struct Base<'a, R> {
    source: &'a mut Source<R>,
    /// The next part, which is read ahead.
    next: Option<Part>,
    piece: io::Cursor<Vec<u8>>,
    keep: Option<Sealing>,
}

impl<R: Read> Read for Base<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.piece.read(buffer)?;
            if read > 0 || buffer.is_empty() {
                return Ok(read);
            }
            let Some(Part::Base(piece)) = &mut self.next else {
                return Ok(0);
            };
            let piece = std::mem::take(piece);
            if let Some(keep) = &mut self.keep {
                keep.add(&piece)?;
            }
            self.piece = io::Cursor::new(piece);
            self.next = self.source.next()?;
        }
    }
}

/// The base snapshot of a backup, after its chunks were passed to the store.
struct Begun {
    base: Sealing,
    revision: Revision,
    applied: AppliedAt,
    /// Revision after which the backup's audit trail starts.
    earlier_after: Revision,
}

/// Reads and verifies a backup. If `keep` is set, writes the base snapshot to it and calls `begin`. Then calls `take`
/// with each batch and its end revision: first the audit trail, then the history.
fn read(
    backup: impl Read,
    keep: Option<Sealing>,
    begin: impl FnOnce(Begun) -> Result<(), RestoreError>,
    mut take: impl FnMut(Revision, Vec<u8>) -> Result<(), RestoreError>,
) -> Result<(State, Restored), RestoreError> {
    let mut source = Source::new(backup);
    let Some(Part::Header(header)) = source.next()? else {
        return Err(RestoreError::Damaged(
            "the file does not start with a backup header",
        ));
    };
    // Format 1 is format 2 without the `Earlier` parts.
    if header.version > VERSION || header.level > LEVEL {
        let (version, level) = (header.version, header.level);
        return Err(RestoreError::TooNew { version, level });
    }
    let mut next = source.next()?;
    let mut state = State::default();
    if let Some(Part::Base(_)) = next {
        let mut base = Base {
            source: &mut source,
            next,
            piece: io::Cursor::default(),
            keep,
        };
        let applied;
        (state, applied) = codec::read_snapshot(&mut base, LEVEL)?;
        next = base.next;
        if let Some(keep) = base.keep {
            let revision = state.revision;
            begin(Begun {
                base: keep,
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
        let batch = codec::batch_from(stored)?;
        let revision = batch.ends_at();
        if batch.decided_at < earlier || revision > oldest {
            return Err(RestoreError::Damaged(
                "the backup's records are out of order",
            ));
        }
        earlier = revision;
        take(revision, encoded)?;
        next = source.next()?;
    }
    let mut batches = 0;
    while let Some(Part::Batch(stored)) = next {
        let encoded = stored.encode_to_vec();
        let batch = codec::batch_from(stored)?;
        if !matches!(state.apply(&batch), Applied::At(_)) {
            return Err(RestoreError::Damaged("its history has a gap"));
        }
        batches += 1;
        take(state.revision, encoded)?;
        next = source.next()?;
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
    let restored = Restored {
        oldest,
        newest,
        batches,
    };
    Ok((state, restored))
}

/// Writes the waiting batches: those up to `base` to the audit trail, and the rest to the history.
fn put(store: &Store, base: Revision, waiting: &mut Vec<(Revision, Vec<u8>)>) -> io::Result<()> {
    let earlier = waiting.partition_point(|(revision, _)| *revision <= base);
    store.write_now(Durability::Immediate, |txn| {
        let mut trail = Trail::open(txn, base)?;
        for (revision, batch) in waiting.drain(..earlier) {
            trail.put(revision.0, &batch)?;
        }
        trail.close()?;
        let mut table = txn.open_table(HISTORY)?;
        for (revision, batch) in waiting.drain(..) {
            table.insert(revision.0, batch.as_slice())?;
        }
        Ok(())
    })
}

/// Stores `state` as if the only voter of a cluster had installed it from a snapshot.
fn become_voter(store: &Store, state: &State, node: NodeId, address: &str) -> io::Result<()> {
    let node = node.0;
    let at = LogId::new(BEGINNING.into(), BEGINNING);
    let nodes = [(node, openraft::BasicNode::new(address))];
    let membership = Membership::new(
        vec![[node].into()],
        nodes
            .into_iter()
            .collect::<std::collections::BTreeMap<_, _>>(),
    );
    let membership = membership.map_err(io::Error::other)?;
    let applied = AppliedAt {
        last: Some(at),
        membership: StoredMembership::new(Some(at), membership),
    };
    let vote = Vote {
        leader_id: LeaderId {
            term: BEGINNING,
            voted_for: node,
        },
        committed: false,
    };
    let sealed = store.seal(state, &applied)?;
    store.write_now(Durability::Immediate, |txn| {
        name(txn, &sealed)?;
        put_value(txn, APPLIED, &codec::applied_to(&applied).encode_to_vec())?;
        put_value(txn, PURGED, &codec::log_id_to(&at).encode_to_vec())?;
        put_value(txn, VOTE, &codec::vote_to(&vote).encode_to_vec())
    })
}

/// Reads the parts of a backup file and computes their checksum.
struct Source<R> {
    file: io::BufReader<R>,
    checksum: Sha256,
    /// Checksum of all bytes before the trailer. Empty until the trailer is read.
    checksum_before_trailer: Vec<u8>,
}

impl<R: Read> Source<R> {
    fn new(file: R) -> Self {
        Self {
            file: io::BufReader::with_capacity(PIECE_BYTES, file),
            checksum: Sha256::new(),
            checksum_before_trailer: Vec::new(),
        }
    }

    /// Reads the next part. Returns `None` at the end of the file, or if this version does not know the kind of part.
    fn next(&mut self) -> io::Result<Option<Part>> {
        let before = self.checksum.clone();
        let Some(length) = self.length()? else {
            return Ok(None);
        };
        let mut bytes = vec![0; length];
        self.file.read_exact(&mut bytes)?;
        self.checksum.update(&bytes);
        let part = BackupPart::decode(bytes.as_slice())
            .map_err(io::Error::other)?
            .part;
        if let Some(Part::Trailer(_)) = part {
            self.checksum_before_trailer = before.finalize().to_vec();
        }
        Ok(part)
    }

    fn length(&mut self) -> io::Result<Option<usize>> {
        let mut prefix = Vec::with_capacity(5);
        loop {
            let mut byte = [0];
            if self.file.read(&mut byte)? == 0 {
                return match prefix.as_slice() {
                    [] => Ok(None),
                    _ => Err(io::ErrorKind::UnexpectedEof.into()),
                };
            }
            prefix.push(byte[0]);
            if byte[0] < 0x80 {
                break;
            }
            if prefix.len() == 5 {
                return Err(too_large());
            }
        }
        self.checksum.update(&prefix);
        let length = prost::decode_length_delimiter(prefix.as_slice()).map_err(io::Error::other)?;
        if length > PART_BYTES_MAX {
            return Err(too_large());
        }
        Ok(Some(length))
    }
}

fn too_large() -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        "a record in the backup declares a length above the maximum",
    )
}
