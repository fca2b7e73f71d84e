//! A segment: one file of a log on the local disk.

mod erase;
pub(crate) mod tenants;

use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use parking_lot::RwLock;
use rustix::buffer::spare_capacity;
use rustix::io::{pread, retry_on_intr};
use uuid::Uuid;

use crate::record::{self, DecodedEntry, FIXED, HEADER, SYNC_MARKER_BYTES, SyncMarker};
use crate::{
    Checkpoint, CheckpointState, LogId, Metrics, Offset, OpenError, ReadError, Record, io_error,
};

pub(crate) const EXTENSION: &str = "journal";
/// The extension of quarantined files, which are partly or completely unreadable.
pub(crate) const DAMAGED: &str = "damaged";
/// The magic bytes at the start of a segment. The last byte is the format version.
const MAGIC: &[u8; 8] = b"TAKTJNL2";
/// Size of the file header: the magic bytes, the first offset and the log ID.
const PREFIX: usize = 32;
/// Approximate number of bytes between two entries of the in-memory index that readers use to find a record.
const STRIDE: u64 = 64 << 10;

/// A file of records with consecutive offsets. Many threads may read it while one thread appends to it.
#[derive(Debug)]
pub(crate) struct SegmentFile {
    pub(crate) path: PathBuf,
    pub(crate) file: File,
    pub(crate) first: Offset,
    pub(crate) log: LogId,
    lost: Vec<DamagedRange>,
    state: RwLock<SegmentFileState>,
}

/// An unreadable byte range, and the offset of the first record after it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct DamagedRange {
    bytes: Range<u64>,
    next: Offset,
    /// Whether the range had been synced to disk, and so was corrupted later. If false, the machine may have stopped
    /// before the sync.
    was_synced: bool,
}

#[derive(Debug, Clone)]
struct SegmentFileState {
    end: Offset,
    bytes: u64,
    /// A sparse index of (record offset, byte position), in ascending order. It always includes the first record.
    index: Vec<(Offset, u64)>,
}

/// The result of a read: the next offset, and the bytes read.
pub(crate) struct ReadProgress {
    pub(crate) next: Offset,
    pub(crate) bytes: usize,
}

/// The size and type of an entry that the writer has appended to a segment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WrittenEntry {
    pub(crate) bytes: usize,
    pub(crate) is_record: bool,
}

impl SegmentFile {
    /// Creates a segment that starts with a snapshot of the checkpoint state, so that earlier segments can be deleted.
    pub(crate) fn create(
        dir: &Path,
        log: LogId,
        first: Offset,
        cuts: &CheckpointState,
    ) -> io::Result<Self> {
        let path = dir.join(format!("{:020}.{EXTENSION}", first.0));
        let head = encode_file_start(log, first, cuts);
        let mut options = OpenOptions::new();
        let options = options.read(true).write(true).create(true).truncate(true);
        let file = options.open(&path)?;
        let written = file
            .write_all_at(&head, 0)
            .and_then(|()| file.sync_all())
            .and_then(|()| File::open(dir)?.sync_all());
        if let Err(error) = written {
            // The file would claim offsets that the previous segment may still use.
            let _already_failed = std::fs::remove_file(&path);
            return Err(error);
        }
        let bytes = head.len() as u64;
        Ok(Self {
            path,
            file,
            first,
            log,
            lost: Vec::new(),
            state: RwLock::new(SegmentFileState {
                end: first,
                bytes,
                index: vec![(first, bytes)],
            }),
        })
    }

    /// Opens and scans a segment, and returns it with its checkpoints. Unreadable parts are skipped and logged.
    ///
    /// `next` is the first offset of the following segment, or `None` for the newest segment. An incomplete write at
    /// the end of the newest segment is truncated. Returns `None` if this call has deleted the file (a newest segment
    /// without a complete entry) or quarantined it (a segment with a damaged header).
    pub(crate) fn open(
        path: &Path,
        next: Option<Offset>,
        metrics: &Metrics,
    ) -> Result<Option<(Self, Vec<Checkpoint>)>, OpenError> {
        let io = io_error(path);
        let mut options = OpenOptions::new();
        let file = options.read(true).write(true).open(path).map_err(io)?;
        let length = file.metadata().map_err(io)?.len();
        let Some((first, log)) = read_file_header(&file, length) else {
            // A crash during the creation of the file leaves it in this state.
            let is_unmade = next.is_none() && is_blank_file(&file, length).map_err(io)?;
            if is_unmade {
                std::fs::remove_file(path).map_err(io)?;
                return Ok(None);
            }
            if has_other_format_version(&file) {
                let path = path.to_owned();
                return Err(OpenError::Foreign { path });
            }
            metrics.count_loss();
            tracing::error!(path = %path.display(), "a journal segment has a damaged header and is being quarantined; any of its spans not yet stored in a block are lost");
            takt_kit::file::rename_durably(path, &path.with_extension(DAMAGED)).map_err(io)?;
            return Ok(None);
        };
        let mut walk = SegmentFileScanner::new(&file, log, first, length);
        walk.scan_all(next).map_err(io)?;
        let SegmentFileScanner {
            state,
            lost,
            checkpoints,
            ..
        } = walk;
        if next.is_none() && checkpoints.is_empty() && state.end == first {
            std::fs::remove_file(path).map_err(io)?;
            return Ok(None);
        }
        for lost in &lost {
            // A power failure can damage a write that was never synced, and so never promised to be durable.
            match lost.was_synced {
                true => metrics.count_loss(),
                false => _ = metrics.lost.inc(),
            }
            tracing::error!(path = %path.display(), from_byte = lost.bytes.start, to_byte = lost.bytes.end, next_record = lost.next.0, was_synced = lost.was_synced, "skipping an unreadable part of the journal; any of its spans not yet stored in a block are lost");
        }
        if next.is_none() && state.bytes < length {
            tracing::warn!(path = %path.display(), cut_bytes = length - state.bytes, "truncating an incomplete write at the end of the journal; this is normal after a crash, and no acknowledged spans are lost unless the disk itself lost data");
            metrics.torn.inc();
            file.set_len(state.bytes).map_err(io)?;
            file.sync_all().map_err(io)?;
        }
        let this = Self {
            path: path.to_owned(),
            file,
            first,
            log,
            lost,
            state: RwLock::new(state),
        };
        Ok(Some((this, checkpoints)))
    }

    /// Parses a segment's first offset from its file name.
    pub(crate) fn parse_first_offset(path: &Path) -> Option<Offset> {
        path.file_stem()?.to_str()?.parse().ok().map(Offset)
    }

    /// Deletes the file. If part of it is unreadable, renames it instead, for manual recovery.
    pub(crate) fn delete(&self) -> io::Result<()> {
        if self.lost.is_empty() {
            return std::fs::remove_file(&self.path);
        }
        takt_kit::file::rename_durably(&self.path, &self.path.with_extension(DAMAGED))
    }

    /// Returns the offset after the last acknowledged record.
    pub(crate) fn end_offset(&self) -> Offset {
        self.state.read().end
    }

    /// Returns the size of the segment, which is the position of the next entry.
    pub(crate) fn size_bytes(&self) -> u64 {
        self.state.read().bytes
    }

    /// Makes the entries that the writer has appended visible to readers.
    pub(crate) fn publish_entries(&self, written: &[WrittenEntry]) {
        let mut state = self.state.write();
        for entry in written {
            state.add_entry(entry.bytes as u64, entry.is_record);
        }
    }

    /// Reads records in `from..end` into `out`, until their size reaches `max_bytes`. Reads at least one, if there is
    /// one.
    pub(crate) fn read(
        &self,
        from: Offset,
        end: Offset,
        max_bytes: usize,
        out: &mut Vec<Record>,
    ) -> Result<ReadProgress, ReadError> {
        let (mut offset, mut at, stop, limit) = {
            let state = self.state.read();
            let place = state.index.partition_point(|(offset, _)| *offset <= from);
            let (offset, at) = state.index[place.saturating_sub(1)];
            (offset, at, state.end.min(end), state.bytes)
        };
        let io = |source| ReadError::Io {
            path: self.path.clone(),
            source,
        };
        let damaged = |byte, kind| ReadError::Damaged {
            path: self.path.clone(),
            byte,
            kind,
        };
        let mut read_bytes = 0;
        let mut window = ReadAheadBuffer::default();
        while offset < stop && (read_bytes < max_bytes || read_bytes == 0) {
            if let Some(lost) = self.lost.iter().find(|lost| lost.bytes.start == at) {
                (at, offset) = (lost.bytes.end, lost.next);
                continue;
            }
            let head = window
                .get(&self.file, at, HEADER + FIXED, limit)
                .map_err(io)?;
            let (length, crc) = decode_header(&head);
            if record::is_record(&head[HEADER..]) {
                if offset >= from {
                    let payload = window
                        .get(&self.file, at + HEADER as u64, length, limit)
                        .map_err(io)?;
                    if crc32fast::hash(&payload) != crc {
                        return Err(damaged(at, "the journal entry's checksum is wrong"));
                    }
                    match record::parse(offset, &payload) {
                        Some(DecodedEntry::Record(record)) => out.push(record),
                        _ => return Err(damaged(at, "the record cannot be decoded")),
                    }
                    read_bytes += HEADER + length;
                }
                offset = Offset(offset.0 + 1);
            }
            at += (HEADER + length) as u64;
        }
        Ok(ReadProgress {
            next: offset.max(from),
            bytes: read_bytes,
        })
    }
}

/// Encodes the file header, and the snapshot of the checkpoint state that follows it.
fn encode_file_start(log: LogId, first: Offset, state: &CheckpointState) -> Vec<u8> {
    let mut bytes = Vec::new();
    bytes.extend_from_slice(MAGIC);
    bytes.extend_from_slice(&first.0.to_le_bytes());
    bytes.extend_from_slice(log.0.as_bytes());
    record::encode_checkpoints(&mut bytes, &[Checkpoint::All(state.clone())]);
    bytes
}

fn decode_header(bytes: &[u8]) -> (usize, u32) {
    record::decode_header(bytes[..HEADER].try_into().expect("asked for a header"))
}

/// Reads the first offset and the log ID from the file header. Returns `None` if the header is invalid.
fn read_file_header(file: &File, length: u64) -> Option<(Offset, LogId)> {
    let mut prefix = [0; PREFIX];
    if length < PREFIX as u64
        || file.read_exact_at(&mut prefix, 0).is_err()
        || prefix[..8] != *MAGIC
    {
        return None;
    }
    let first = u64::from_le_bytes(prefix[8..16].try_into().ok()?);
    let log = Uuid::from_slice(&prefix[16..]).ok()?;
    Some((Offset(first), LogId(log)))
}

fn has_other_format_version(file: &File) -> bool {
    let mut magic = [0; MAGIC.len()];
    let is_read = file.read_exact_at(&mut magic, 0).is_ok();
    is_read && magic != *MAGIC && magic[..7] == MAGIC[..7]
}

/// Returns whether the file is shorter than a header, or contains only zeros.
fn is_blank_file(file: &File, length: u64) -> io::Result<bool> {
    let mut window = ReadAheadBuffer::default();
    let mut at = 0;
    while length >= PREFIX as u64 && at < length {
        let bytes = window.get(
            file,
            at,
            READ_AHEAD.min(saturating_usize(length - at)),
            length,
        )?;
        if bytes.iter().any(|byte| *byte != 0) {
            return Ok(false);
        }
        at += bytes.len() as u64;
    }
    Ok(true)
}

fn saturating_usize(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

impl SegmentFileState {
    fn add_entry(&mut self, bytes: u64, is_record: bool) {
        if is_record {
            let last = self.index.last();
            if last.is_none_or(|(_, at)| self.bytes - at >= STRIDE) {
                self.index.push((self.end, self.bytes));
            }
            self.end = Offset(self.end.0 + 1);
        }
        self.bytes += bytes;
    }
}

/// Scans a segment file entry by entry, and skips damaged parts.
struct SegmentFileScanner<'a> {
    file: &'a File,
    log: LogId,
    length: u64,
    window: ReadAheadBuffer,
    state: SegmentFileState,
    lost: Vec<DamagedRange>,
    checkpoints: Vec<Checkpoint>,
}

impl<'a> SegmentFileScanner<'a> {
    fn new(file: &'a File, log: LogId, first: Offset, length: u64) -> Self {
        Self {
            file,
            log,
            length,
            window: ReadAheadBuffer::default(),
            state: SegmentFileState {
                end: first,
                bytes: PREFIX as u64,
                index: vec![(first, PREFIX as u64)],
            },
            lost: Vec::new(),
            checkpoints: Vec::new(),
        }
    }

    fn scan_all(&mut self, next: Option<Offset>) -> io::Result<()> {
        while self.state.bytes < self.length {
            let at = self.state.bytes;
            let entry = self.read_entry(at, self.state.end)?;
            match entry {
                // The next segment starts at this offset, so this is a rejected write that could not be removed.
                Some((DecodedEntry::Record(_), _)) if next == Some(self.state.end) => return Ok(()),
                Some((DecodedEntry::Record(record), bytes)) => {
                    self.checkpoints
                        .extend(record.origin.map(Checkpoint::Copied));
                    self.state.add_entry(bytes, true);
                }
                Some((DecodedEntry::Checkpoints(notes), bytes)) => {
                    self.checkpoints.extend(notes);
                    self.state.add_entry(bytes, false);
                }
                Some((DecodedEntry::SyncMarker(_), bytes)) => self.state.add_entry(bytes, false),
                None if next == Some(self.state.end) => return Ok(()),
                None => match (self.find_sync_marker(at + 1)?, next) {
                    (Some(mark), _) if next.is_none_or(|next| mark.next <= next) => {
                        self.skip_damaged(mark.at, mark.next, mark.synced > at);
                    }
                    (_, Some(next)) => self.skip_damaged(self.length, next, true),
                    // No sync marker follows, so this is a torn write.
                    (_, None) => return Ok(()),
                },
            }
        }
        Ok(())
    }

    fn skip_damaged(&mut self, to: u64, next: Offset, was_synced: bool) {
        let next = next.max(self.state.end);
        self.lost.push(DamagedRange {
            bytes: self.state.bytes..to,
            next,
            was_synced,
        });
        (self.state.bytes, self.state.end) = (to, next);
        self.state.index.push((next, to));
    }

    /// Returns the entry at byte `at` and its length, or `None` if there is no valid entry there.
    fn read_entry(&mut self, at: u64, offset: Offset) -> io::Result<Option<(DecodedEntry, u64)>> {
        let left = self.length - at;
        if left < (HEADER + FIXED) as u64 {
            return Ok(None);
        }
        let head = self
            .window
            .get(self.file, at, HEADER + FIXED, self.length)?;
        let (length, crc) = decode_header(&head);
        let body = at + HEADER as u64;
        if length < FIXED || self.length - body < length as u64 {
            return Ok(None);
        }
        let (mut payload, found) =
            self.window
                .read_with_checksum(self.file, body, length, self.length)?;
        if found != crc {
            return Ok(None);
        }
        if !record::is_record(&payload) && payload.len() < length {
            payload = self.window.get(self.file, body, length, self.length)?;
        }
        let entry = record::parse(offset, &payload);
        Ok(entry.map(|entry| (entry, (HEADER + length) as u64)))
    }

    /// Returns the first sync marker at or after byte `from`.
    fn find_sync_marker(&mut self, from: u64) -> io::Result<Option<SyncMarker>> {
        const ID_AT: usize = HEADER + FIXED;
        let id = self.log.0.into_bytes();
        let mut at = from;
        while self.length - at >= SYNC_MARKER_BYTES as u64 {
            let bytes = READ_AHEAD.min(saturating_usize(self.length - at));
            let bytes = self.window.get(self.file, at, bytes, self.length)?;
            let found = bytes.windows(id.len()).position(|window| window == id);
            let Some(found) = found else {
                // Overlap the chunks, because the ID may start in this one and end in the next.
                at += (bytes.len() - (id.len() - 1)) as u64;
                continue;
            };
            let begin = (at + found as u64).checked_sub(ID_AT as u64);
            if let Some(begin) = begin.filter(|begin| *begin >= from)
                && let Some((DecodedEntry::SyncMarker(mark), _)) =
                    self.read_entry(begin, Offset(0))?
                && (mark.at, mark.log) == (begin, self.log)
            {
                return Ok(Some(mark));
            }
            at += found as u64 + 1;
        }
        Ok(None)
    }
}

/// A read-ahead buffer, so that small records do not cost one system call each.
#[derive(Default)]
struct ReadAheadBuffer {
    at: u64,
    bytes: Bytes,
}

const READ_AHEAD: usize = 1 << 20;

impl ReadAheadBuffer {
    /// Returns up to `READ_AHEAD` of the `length` bytes at position `at`, and the CRC-32 of all `length` bytes. `limit`
    /// is the size of the file. Reads in chunks, because a damaged `length` must not cause a huge allocation.
    fn read_with_checksum(
        &mut self,
        file: &File,
        at: u64,
        length: usize,
        limit: u64,
    ) -> io::Result<(Bytes, u32)> {
        let beginning = self.get(file, at, length.min(READ_AHEAD), limit)?;
        let mut crc = crc32fast::Hasher::new();
        crc.update(&beginning);
        let mut done = beginning.len();
        while done < length {
            let piece = self.get(file, at + done as u64, READ_AHEAD.min(length - done), limit)?;
            crc.update(&piece);
            done += piece.len();
        }
        Ok((beginning, crc.finalize()))
    }

    /// Returns `length` bytes at position `at`. `limit` is the size of the file.
    fn get(&mut self, file: &File, at: u64, length: usize, limit: u64) -> io::Result<Bytes> {
        let begin = at
            .checked_sub(self.at)
            .and_then(|skip| usize::try_from(skip).ok());
        if let Some(begin) = begin.filter(|begin| begin + length <= self.bytes.len()) {
            return Ok(self.bytes.slice(begin..begin + length));
        }
        let left = saturating_usize(limit.saturating_sub(at));
        if left < length {
            return Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "a journal entry extends past the end of its segment",
            ));
        }
        self.bytes = read_range(file, at, length.max(READ_AHEAD.min(left)))?.into();
        self.at = at;
        Ok(self.bytes.slice(..length))
    }
}

/// Reads exactly `length` bytes at position `at`. Unlike `read_exact_at`, it needs no buffer that is zeroed first.
fn read_range(file: &File, at: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::<u8>::with_capacity(length);
    while bytes.len() < length {
        let at = at + bytes.len() as u64;
        if retry_on_intr(|| pread(file, spare_capacity(&mut bytes), at))? == 0 {
            return Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "a journal segment is shorter than the data that was written to it",
            ));
        }
    }
    bytes.truncate(length);
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_read_completely_or_not_at_all() {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(b"abcdef", 0).unwrap();
        assert_eq!(read_range(&file, 1, 3).unwrap(), b"bcd");
        let error = read_range(&file, 4, 3).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }

    #[test]
    fn a_length_that_nothing_proves_yet_takes_no_memory() {
        const LENGTH: usize = 5 << 20;
        let file = tempfile::tempfile().unwrap();
        file.set_len(LENGTH as u64).unwrap();
        let mut window = ReadAheadBuffer::default();
        let (beginning, crc) = window
            .read_with_checksum(&file, 0, LENGTH, LENGTH as u64)
            .unwrap();
        assert_eq!(crc, crc32fast::hash(&[0; LENGTH]));
        assert!(beginning.len().max(window.bytes.len()) <= READ_AHEAD);
    }
}
